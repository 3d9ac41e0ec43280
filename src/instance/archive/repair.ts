/** Fetches files that are missing from the local archive from the peers. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { timeLimit } from '../../adapters/time-limit';
import { type Inventory } from '../../core/archive/inventory';
import { lackingFiles } from '../../core/archive/lacking-files';
import { renderWalFile, type WalFile } from '../../core/archive/wal-files';
import { OperatingError } from '../../core/errors';
import { type WalVerdict } from '../../core/retention/wal';
import { type ArchiveStore } from './archive-store';
import { type KnownHistories } from './histories';
import { type Database, type PeerArchives } from './peer-archives';
import { type PeerAnswer } from './restorer';

export interface RepairOptions {
  readonly spoolDirectory: string;
  readonly peers: PeerArchives;
  readonly histories: KnownHistories;
  readonly log: Log;
}

interface Place {
  readonly store: ArchiveStore;
  readonly database: Database;
}

/** Timeout per file, long enough for a segment over a slow link. */
const FETCH_MAX_MS = 60_000;
const REPAIR_MAX_MS = 8000;
/** Disk space reserved for this server's own archiving. */
const FREE_BYTES_MIN = 256 * 1024 ** 2;

export class Repair {
  readonly #options: RepairOptions;
  /**
   * The files that were missing in the previous pass. A segment is fetched only if it is missing in
   * two consecutive passes, because this server may be about to archive it.
   */
  #lacked: ReadonlySet<string> = new Set();
  /**
   * The oldest segment to retain on each timeline. Older segments are not fetched. Until retention
   * provides these limits, no segments are fetched.
   */
  #floors: readonly WalVerdict[] | null = null;

  constructor(options: RepairOptions) {
    this.#options = options;
  }

  keepFrom(floors: readonly WalVerdict[] | null): void {
    this.#floors = floors;
  }

  /**
   * Stops after a few seconds, so that the peers' listings stay fresh and archiving has priority.
   * Throws if a missing file could not be fetched, after trying the other files.
   */
  async run(place: Place, own: Inventory, signal: AbortSignal): Promise<void> {
    const { store, database } = place;
    const { peers, histories } = this.#options;
    const lacking = lackingFiles({
      segmentBytes: database.segmentBytes,
      own,
      histories: histories.all,
      peers: peers.holdings,
      floors: this.#floors ?? [],
    }).filter((file) => !store.has(file) && (file.kind === 'history' || this.#floors !== null));
    const untilMs = performance.now() + REPAIR_MAX_MS;
    const unavailable: string[] = [];
    for (const file of lacking) {
      // Skip segments that this server may be about to archive itself.
      if (file.kind !== 'history' && !this.#lacked.has(renderWalFile(file))) continue;
      if (signal.aborted || performance.now() > untilMs) break;
      if ((await store.space()).freeBytes < FREE_BYTES_MIN) break;
      const answer = await this.#bring(file, place, timeLimit(FETCH_MAX_MS, signal));
      if (answer === 'unreachable') unavailable.push(renderWalFile(file));
    }
    this.#lacked = new Set(lacking.map(renderWalFile));
    const [first] = unavailable;
    if (first === undefined) return;
    const message = `could not fetch the missing WAL file ${first} from the archive of another server`;
    throw new OperatingError('transient', 'PeerUnreachable', message);
  }

  async #bring(
    file: WalFile,
    { store, database }: Place,
    signal: AbortSignal,
  ): Promise<PeerAnswer> {
    const { spoolDirectory, peers, histories, log } = this.#options;
    const name = renderWalFile(file);
    const destination = join(spoolDirectory, `${name}.repair`);
    try {
      const answer = await peers.fetch(file, { database, destination }, signal);
      if (answer !== 'fetched') return answer;
      if ((await store.put(file, destination)) === 'stored') {
        log.info('Fetched a missing WAL file from a peer', { file: name });
      }
      await histories.learn(file, destination);
      return answer;
    } finally {
      await rm(destination, { force: true });
    }
  }
}
