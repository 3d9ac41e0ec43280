/** Looks after the room in the data volume: what is decided of it is in core/disk-space.ts. */
import { type StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../adapters/postgres/durable-files';
import { type Log } from '../../adapters/log';
import { limitsOf, spaceOf, type VolumeSpace } from '../../core/disk-space';
import { messageOf } from '../../core/errors';
import { LOAD_FILE, renderLoad } from '../../core/postgres/settings';
import { GrowthRate } from './growth-rate';
import { type LocalPostgres } from '../postgres/local-postgres';
import { giveUpHalf, giveUpReserve, hasReserve, makeReserve } from './reserve';
import { dataDirectory, reserveFile } from './volume';
import { type Worker } from '../workers/worker';

export interface DiskSpaceKeeperOptions {
  /** Where the data volume is mounted. */
  readonly volume: string;
  readonly postgres: Pick<LocalPostgres, 'report' | 'reload'>;
  /** While WAL is not archived all of it stays: bytes in a second, null when it goes or is not known. */
  readonly walPilingUp: () => number | null;
  readonly log: Log;
  /** Called when the stage is another one. */
  readonly onChange: () => void;
}

const LOOK_EVERY_MS = 1000;
/** A checkpoint's peak is no trend. */
const GROWTH_KNOWN_AFTER_MS = 60_000;
const RESERVE_BYTES = 64 * 1024 * 1024;
/** Of a small volume it is this part. */
const RESERVE_SHARE = 1 / 8;
/** Two WAL segments: with less, PostgreSQL cannot recover from a crash. */
const NEEDED_TO_START_BYTES = 32 * 1024 * 1024;
/** One of them: with less, it cannot even do its last CHECKPOINT. */
const NEEDED_TO_END_BYTES = 16 * 1024 * 1024;
/** The reserve is made when there has been room for so long: not in the midst of a failover. */
const CALM_MS = 15_000;

export class DiskSpaceKeeper implements Worker {
  readonly name = 'disk-space';
  readonly intervalMs = LOOK_EVERY_MS;
  /** A volume that is filling up cannot wait for a backoff. */
  readonly maxBackoffMs = LOOK_EVERY_MS;
  readonly stallAfterMs = 60_000;
  readonly #options: DiskSpaceKeeperOptions;
  readonly #growth = new GrowthRate(GROWTH_KNOWN_AFTER_MS);
  #room: VolumeSpace | null = null;
  /** What the settings file says, since this boot; null: not known. */
  #isLoadRefused: boolean | null = null;
  #calmSinceMs: number | null = null;
  #hasReserve = false;

  constructor(options: DiskSpaceKeeperOptions) {
    this.#options = options;
  }

  /** null until it was seen. */
  report(): VolumeSpace | null {
    return this.#room;
  }

  /**
   * PostgreSQL is about to be started: it finds the room that it needs, if there is a reserve, and does
   * not begin with load that takes it at once.
   */
  async beforeStart(): Promise<void> {
    const { volume, log } = this.#options;
    // The data directory may be another one than before: a clone has its source's settings.
    this.#isLoadRefused = null;
    try {
      await this.#look();
      if ((this.#room?.freeBytes ?? Infinity) < NEEDED_TO_START_BYTES) {
        this.#hasReserve = false;
        this.#calmSinceMs = null;
        if (await giveUpReserve(reserveFile(volume))) {
          log.warn('The data volume is full: its reserve is given up to start PostgreSQL');
        }
        await this.#look();
      }
      await this.#refuseLoad();
    } catch (error) {
      log.warn('The disk space of the data volume cannot be looked after', {
        error: messageOf(error),
      });
    }
  }

  async run(): Promise<void> {
    await this.#look();
    if (!['primary', 'standby'].includes(this.#options.postgres.report.state)) return;
    if (await this.#refuseLoad()) await this.#options.postgres.reload();
    await this.#keepReserve();
  }

  async #look(): Promise<void> {
    const { volume, walPilingUp, onChange } = this.#options;
    const found = await statfs(volume);
    // Before anybody hears that the volume is full, and asks for a switchover.
    const { blocks, bfree, bavail, bsize } = (await this.#makeWay(found))
      ? await statfs(volume)
      : found;
    const nowMs = performance.now();
    this.#growth.note((blocks - bfree) * bsize, nowMs);
    const rates = [walPilingUp(), this.#growth.bytesPerSecond(nowMs)];
    const known = rates.filter((rate) => rate !== null);
    const bytesPerSecond = known.length === 0 ? null : Math.max(...known);
    const seen = { sizeBytes: blocks * bsize, freeBytes: bavail * bsize, bytesPerSecond };
    const before = this.#room?.stage ?? 'ample';
    this.#room = spaceOf(seen, before);
    if (this.#room.stage === before) return;
    this.#options.log.warn('The disk space of the data volume has changed', {
      before,
      ...this.#room,
    });
    onChange();
  }

  /** A running PostgreSQL that has no room gets some; whether there was any to give. */
  async #makeWay({ blocks, bavail, bsize }: StatsFs): Promise<boolean> {
    const { volume, postgres, log } = this.#options;
    if (postgres.report.state === 'stopped' || bavail * bsize >= NEEDED_TO_END_BYTES) return false;
    if (!(await giveUpHalf(reserveFile(volume), reserveBytes(blocks * bsize)))) return false;
    this.#hasReserve = false;
    log.warn('The data volume is full: half of its reserve is given up');
    return true;
  }

  /** Whether the settings had to be changed. */
  async #refuseLoad(): Promise<boolean> {
    const isRefused = this.#room?.stage === 'full';
    if (isRefused === this.#isLoadRefused) return false;
    const directory = dataDirectory(this.#options.volume);
    const isNew = await writeDurably(join(directory, LOAD_FILE), renderLoad(isRefused));
    this.#isLoadRefused = isRefused;
    return isNew;
  }

  async #keepReserve(): Promise<void> {
    if (this.#hasReserve || this.#room === null) return;
    const { sizeBytes, freeBytes } = this.#room;
    const bytes = reserveBytes(sizeBytes);
    const path = reserveFile(this.#options.volume);
    this.#hasReserve = await hasReserve(path, bytes);
    const isCalm = freeBytes - bytes > limitsOf(sizeBytes).tight;
    if (this.#hasReserve || !isCalm) this.#calmSinceMs = null;
    else if (this.#calmSinceMs === null) this.#calmSinceMs = performance.now();
    else if (performance.now() - this.#calmSinceMs >= CALM_MS) {
      // Once: where it takes no room there is no use in writing it again and again.
      this.#hasReserve = true;
      await makeReserve(path, bytes);
      this.#options.log.info('A reserve is kept in the data volume', { bytes });
    }
  }
}

const reserveBytes = (volumeBytes: number): number =>
  Math.floor(Math.min(RESERVE_BYTES, volumeBytes * RESERVE_SHARE));
