/** Monitors and protects the free space on the data volume. The policy is in core/model/disk-space.ts. */
import { type StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { type Log } from '../../adapters/log';
import { freeSpaceThresholds, classifyVolumeSpace } from '../../core/model/disk-space';
import { errorMessage } from '../../core/base/errors';
import { READ_ONLY_CONFIG_FILE, renderReadOnlyConfig } from '../../core/databases/settings';
import { type VolumeSpace } from '../../core/model/types/storage';
import { GrowthRateEstimator } from './growth-rate';
import { type LocalPostgres } from '../postgres/local-postgres';
import { shrinkReserveFile, removeReserveFile, hasReserveFile, createReserveFile } from './reserve';
import { dataDirectory, reserveFilePath } from './volume';
import { type Worker } from '../workers/worker';

export interface DiskSpaceMonitorOptions {
  /** Where the data volume is mounted. */
  readonly volume: string;
  readonly postgres: Pick<LocalPostgres, 'report' | 'reload'>;
  /**
   * Returns the rate at which unarchived WAL accumulates, in bytes per second. Null if no WAL is
   * accumulating or the rate is unknown.
   */
  readonly walPilingUp: () => number | null;
  readonly log: Log;
  /** Called when the volume crosses a disk space threshold. */
  readonly onChange: () => void;
}

const CHECK_INTERVAL_MS = 1000;
/** The file system type that statfs(2) returns for a tmpfs. */
const TMPFS_MAGIC = 0x01021994;
/**
 * How long disk usage must be observed before its growth rate is estimated, so that a checkpoint
 * spike is not mistaken for sustained growth.
 */
const GROWTH_KNOWN_AFTER_MS = 60_000;
const RESERVE_BYTES = 64 * 1024 * 1024;
/** The maximum fraction of the volume that the reserve file may occupy. */
const RESERVE_SHARE = 1 / 8;
/** PostgreSQL needs free space for two WAL segments to recover from a crash. */
const NEEDED_TO_START_BYTES = 32 * 1024 * 1024;
/** PostgreSQL needs free space for one WAL segment to write its shutdown checkpoint. */
const NEEDED_TO_END_BYTES = 16 * 1024 * 1024;
/**
 * How long free space must remain sufficient before the reserve file is created. The delay keeps
 * this I/O from slowing down a failover.
 */
const RESERVE_DELAY_MS = 15_000;

export class DiskSpaceMonitor implements Worker {
  readonly name = 'disk-space';
  readonly intervalMs = CHECK_INTERVAL_MS;
  /** Retries do not back off, because a volume can fill up quickly. */
  readonly maxBackoffMs = CHECK_INTERVAL_MS;
  readonly stallAfterMs = 60_000;
  readonly #options: DiskSpaceMonitorOptions;
  readonly #growth = new GrowthRateEstimator(GROWTH_KNOWN_AFTER_MS);
  #space: VolumeSpace | null = null;
  /** Whether the settings file makes transactions read-only by default. Null if unknown. */
  #isReadOnly: boolean | null = null;
  #ampleSinceMs: number | null = null;
  #hasReserve = false;

  constructor(options: DiskSpaceMonitorOptions) {
    this.#options = options;
  }

  /** Returns the latest measurement, or null if none has been taken yet. */
  report(): VolumeSpace | null {
    return this.#space;
  }

  /**
   * Releases reserved disk space if PostgreSQL needs it to start. On a full volume, also makes
   * transactions read-only by default, so that clients do not immediately use up the freed space.
   */
  async beforeStart(): Promise<void> {
    const { volume, log } = this.#options;
    // The data directory may have been replaced, and a clone has its source's settings.
    this.#isReadOnly = null;
    try {
      await this.#measure();
      if ((this.#space?.freeBytes ?? Infinity) < NEEDED_TO_START_BYTES) {
        this.#hasReserve = false;
        this.#ampleSinceMs = null;
        if (await removeReserveFile(reserveFilePath(volume))) {
          log.warn('The data volume is full; released the reserved disk space to start PostgreSQL');
        }
        await this.#measure();
      }
      await this.#updateReadOnlyMode();
    } catch (error) {
      log.warn('Could not check or free disk space on the data volume', {
        error: errorMessage(error),
      });
    }
  }

  async run(): Promise<void> {
    await this.#measure();
    if (!['primary', 'standby'].includes(this.#options.postgres.report.state)) return;
    if (await this.#updateReadOnlyMode()) await this.#options.postgres.reload();
    await this.#keepReserve();
  }

  async #measure(): Promise<void> {
    const { volume, walPilingUp, onChange } = this.#options;
    const found = await statfs(volume);
    // Free some space before reporting a full volume, because the report may trigger a switchover.
    const { blocks, bfree, bavail, bsize } = (await this.#releaseSpaceIfFull(found))
      ? await statfs(volume)
      : found;
    const nowMs = performance.now();
    this.#growth.addSample((blocks - bfree) * bsize, nowMs);
    const rates = [walPilingUp(), this.#growth.bytesPerSecond(nowMs)];
    const known = rates.filter((rate) => rate !== null);
    const bytesPerSecond = known.length === 0 ? null : Math.max(...known);
    const freeBytes = bavail * bsize;
    const trendBytesPerSecond = Math.max(
      walPilingUp() ?? 0,
      this.#growth.trendBytesPerSecond(freeBytes),
    );
    const measurement = {
      sizeBytes: blocks * bsize,
      freeBytes,
      bytesPerSecond,
      trendBytesPerSecond,
      inodes: { total: found.files, free: found.ffree },
    };
    const before = this.#space?.stage ?? 'ample';
    this.#space = {
      ...classifyVolumeSpace(measurement, before),
      ...(found.type === TMPFS_MAGIC ? { isInMemory: true } : {}),
    };
    if (this.#space.stage === before) return;
    this.#options.log.warn('Disk space status changed on the data volume', {
      before,
      ...this.#space,
    });
    onChange();
  }

  /**
   * Shrinks the reserve file by half if the volume fills up while PostgreSQL is running. Returns
   * whether any space was released.
   */
  async #releaseSpaceIfFull({ blocks, bavail, bsize }: StatsFs): Promise<boolean> {
    const { volume, postgres, log } = this.#options;
    if (postgres.report.state === 'stopped' || bavail * bsize >= NEEDED_TO_END_BYTES) return false;
    if (!(await shrinkReserveFile(reserveFilePath(volume), reserveBytes(blocks * bsize)))) {
      return false;
    }
    this.#hasReserve = false;
    log.warn('The data volume is full; released half of the reserved disk space');
    return true;
  }

  /**
   * Enables `default_transaction_read_only` while the volume is full. Returns whether the settings
   * file changed.
   */
  async #updateReadOnlyMode(): Promise<boolean> {
    const isFull = this.#space?.stage === 'full';
    if (isFull === this.#isReadOnly) return false;
    const directory = dataDirectory(this.#options.volume);
    const isNew = await writeFileDurably(
      join(directory, READ_ONLY_CONFIG_FILE),
      renderReadOnlyConfig(isFull),
    );
    this.#isReadOnly = isFull;
    return isNew;
  }

  async #keepReserve(): Promise<void> {
    if (this.#hasReserve || this.#space === null) return;
    const { sizeBytes, freeBytes } = this.#space;
    const bytes = reserveBytes(sizeBytes);
    const path = reserveFilePath(this.#options.volume);
    this.#hasReserve = await hasReserveFile(path, bytes);
    const hasAmpleSpace = freeBytes - bytes > freeSpaceThresholds(sizeBytes).tight;
    if (this.#hasReserve || !hasAmpleSpace) this.#ampleSinceMs = null;
    else if (this.#ampleSinceMs === null) this.#ampleSinceMs = performance.now();
    else if (performance.now() - this.#ampleSinceMs >= RESERVE_DELAY_MS) {
      // Set the flag so that creating the reserve file is not retried. If the file system does not
      // allocate the file's blocks, another attempt would not help.
      this.#hasReserve = true;
      await createReserveFile(path, bytes);
      this.#options.log.info('Reserved emergency disk space on the data volume', { bytes });
    }
  }
}

const reserveBytes = (volumeBytes: number): number =>
  Math.floor(Math.min(RESERVE_BYTES, volumeBytes * RESERVE_SHARE));
