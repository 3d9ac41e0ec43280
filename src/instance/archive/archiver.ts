/**
 * Handles PostgreSQL's `archive_command`. PostgreSQL submits only one file at a time, so the next
 * `.ready` files are archived in advance to increase throughput. If PostgreSQL stops before it has
 * submitted those files, it submits them after its next start.
 *
 * During a shutdown, requests are answered immediately so that a slow volume cannot delay the
 * shutdown. Writes that are already in progress continue.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_ARCHIVE_PAUSE_MS } from '../../core/backups/archive/pause';
import { formatWalFileName, type WalFile } from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { type Log } from '../../adapters/log';
import { type ArchiveStore } from './archive-store';
import { listWalFilesReadyToArchive } from './ready-files';
import { GrowthRateEstimator } from '../volume/growth-rate';
import { type ArchiveMetricsRecorder } from '../instance-metrics';
import {
  SUCCESS_RESPONSE,
  createRetryResponse,
  SHUTDOWN_RESPONSE,
  type WalResponse,
} from './wal-socket';

export interface ArchiverOptions {
  readonly store: Pick<ArchiveStore, 'put'>;
  /** The path of the `pg_wal` directory. */
  readonly walDirectory: string;
  readonly segmentBytes: number;
  readonly log: Pick<Log, 'info' | 'warn' | 'error'>;
  /** The recorder for archive metrics. If absent, no metrics are recorded. */
  readonly meter?: ArchiveMetricsRecorder | undefined;
}

export interface ArchivingFailure {
  readonly file: string;
  /** The error's code: `ArchiveVolumeFull`, `ArchiveConflict`, … */
  readonly reason: Reason;
  readonly message: string;
  /** When archiving started to fail, as a wall-clock timestamp (`Date.now()`). */
  readonly sinceMs: number;
}

/**
 * The stage of a role change. `preparing` may last as long as a CHECKPOINT. During `changing`, no
 * server accepts writes.
 */
export type RoleChangeStage = 'preparing' | 'changing';

export interface LastArchivedFile {
  readonly file: string;
  readonly atMs: number;
}

export interface ArchiverState {
  /** The last file that was acknowledged to PostgreSQL as archived. */
  readonly lastArchived: LastArchivedFile | null;
  readonly failure: ArchivingFailure | null;
  /** Number of files waiting to be archived at the last count. Null before the first count. */
  readonly waiting: number | null;
  /** Remaining duration of the pause, or null if archiving is not paused. */
  readonly pausedForMs: number | null;
  /** WAL generation rate, or null if not yet known. */
  readonly bytesPerSecond: number | null;
}

/**
 * Two files are archived concurrently, so that one can be synced while the other is read, hashed
 * and compressed.
 */
const CONCURRENCY = 2;
/** The maximum number of files to archive before PostgreSQL requests them. */
const AHEAD_MAX = 16;
/**
 * How long archiving stays deferred after a role change, while clients reconnect and servers start.
 */
const SETTLING_MS = 1000;
/**
 * How long archiving may be deferred in each stage of a role change. The limit prevents WAL from
 * accumulating.
 */
const DEFERRAL_MAX_MS = 5000;
/**
 * The number of acknowledged files to remember. They are tracked because PostgreSQL does not mark
 * them `.done` immediately.
 */
const ACKNOWLEDGED_FILES_MAX = 2 * AHEAD_MAX;

class ManualTimelineError extends Error {
  override readonly message =
    'this standby was not promoted by pgswarm, so its own WAL is not archived';
}

export class Archiver {
  readonly #options: ArchiverOptions;
  readonly #rate = new GrowthRateEstimator();
  /**
   * Jobs for files that are being archived, or that were archived in advance and have not been
   * requested yet.
   */
  readonly #jobs = new Map<string, Promise<void>>();
  /** Files that were `.ready` at the last scan and have no job yet. */
  readonly #ahead = new Map<string, WalFile>();
  readonly #acknowledged = new Set<string>();
  /** Callbacks that answer the pending requests by telling PostgreSQL's archiver to exit. */
  readonly #pendingRequests = new Set<() => void>();
  #running = 0;
  #isScanning = false;
  #isStopping = false;
  #pausedUntilMs = -Infinity;
  /**
   * The stage of the current role change and its start time, or null if there is no role change.
   */
  #changing: { readonly stage: RoleChangeStage; readonly sinceMs: number } | null = null;
  #quietUntilMs = -Infinity;
  #archivedBytes = 0;
  #lastArchived: ArchiverState['lastArchived'] = null;
  #failure: ArchivingFailure | null = null;
  #waiting: number | null = null;

  constructor(options: ArchiverOptions) {
    this.#options = options;
  }

  get state(): ArchiverState {
    const pausedForMs = this.#pausedUntilMs - performance.now();
    return {
      lastArchived: this.#lastArchived,
      failure: this.#failure,
      waiting: this.#waiting,
      pausedForMs: pausedForMs > 0 ? pausedForMs : null,
      bytesPerSecond: this.#rate.bytesPerSecond(performance.now()),
    };
  }

  /** Handles one archive_command request. */
  async archive(file: WalFile, path: string): Promise<WalResponse> {
    if (this.#isStopping) return SHUTDOWN_RESPONSE;
    const { pausedForMs } = this.state;
    if (pausedForMs !== null) {
      return createRetryResponse(
        `archiving is paused for another ${Math.ceil(pausedForMs / 1000)} s`,
      );
    }
    const name = formatWalFileName(file);
    try {
      if (this.isQuiet && (await this.#waitWhileSuspended()) === 'leave') return SHUTDOWN_RESPONSE;
      const job = this.#jobFor(file, path);
      void this.archiveReadyFiles();
      if ((await this.#raceWithShutdown(job)) === 'leave') return SHUTDOWN_RESPONSE;
      this.#jobs.delete(name);
      this.#recordArchived(file);
      return SUCCESS_RESPONSE;
    } catch (error) {
      // The server is about to be rewound, so no later success would clear a failure.
      if (!(error instanceof ManualTimelineError)) this.#recordFailure(name, error);
      return createRetryResponse(errorMessage(error));
    }
  }

  /**
   * Defers archiving during a role change, so that it does not compete with PostgreSQL for CPU. The
   * deferral has a time limit for each stage, and expires unless it is renewed. Pass null when no
   * role change is in progress.
   */
  deferBackgroundWork(stage: RoleChangeStage | null): void {
    if (stage === null) this.#changing = null;
    else {
      const nowMs = performance.now();
      if (this.#changing?.stage !== stage) this.#changing = { stage, sinceMs: nowMs };
      this.#quietUntilMs = Math.min(nowMs + SETTLING_MS, this.#changing.sinceMs + DEFERRAL_MAX_MS);
    }
  }

  /** Pauses archiving for at most `MAX_ARCHIVE_PAUSE_MS`. Returns the effective duration. */
  pause(forMs: number): number {
    const boundedMs = Math.min(forMs, MAX_ARCHIVE_PAUSE_MS);
    if (this.state.pausedForMs === null) {
      this.#options.log.warn('WAL archiving paused', { seconds: Math.round(boundedMs / 1000) });
    }
    this.#pausedUntilMs = performance.now() + boundedMs;
    return boundedMs;
  }

  resume(): void {
    if (this.state.pausedForMs === null) return;
    this.#pausedUntilMs = -Infinity;
    this.#options.log.info('WAL archiving resumed');
  }

  /**
   * During a shutdown, tells PostgreSQL's archiver to exit immediately. Files that were archived in
   * advance are forgotten, so that they are compared with the archive again after a restart, when
   * `pg_wal` may have been replaced.
   */
  stopping(isStopping: boolean): void {
    this.#isStopping = isStopping;
    if (!isStopping) return;
    for (const leave of this.#pendingRequests) leave();
    this.#jobs.clear();
    this.#ahead.clear();
  }

  /**
   * Counts the `.ready` files. Call periodically, so that the count stays current between requests.
   */
  async countWaiting(): Promise<number> {
    const { length } = await listWalFilesReadyToArchive(this.#options.walDirectory);
    this.#recordBacklog(length);
    return length;
  }

  /** Whether copying and compression are suspended because of a role change. */
  get isQuiet(): boolean {
    return performance.now() < this.#quietUntilMs;
  }

  async #waitWhileSuspended(): Promise<'done' | 'leave'> {
    while (this.isQuiet) {
      const forMs = Math.ceil(this.#quietUntilMs - performance.now());
      if ((await this.#raceWithShutdown(sleep(forMs))) === 'leave') return 'leave';
    }
    return 'done';
  }

  #jobFor(file: WalFile, path: string): Promise<void> {
    const name = formatWalFileName(file);
    const known = this.#jobs.get(name);
    if (known !== undefined) return known;
    // Forget jobs for files that PostgreSQL never requested and no longer needs archived.
    if (this.#jobs.size > AHEAD_MAX) this.#jobs.clear();
    const job = this.#store(file, path);
    this.#jobs.set(name, job);
    this.#ahead.delete(name);
    // A failed job is retried when PostgreSQL requests the file.
    job.catch(() => {
      if (this.#jobs.get(name) === job) this.#jobs.delete(name);
    });
    return job;
  }

  async #store(file: WalFile, path: string): Promise<void> {
    const { store, meter, segmentBytes } = this.#options;
    const startedAtMs = performance.now();
    this.#running += 1;
    try {
      if ((await store.put(file, path)) === 'declined') throw new ManualTimelineError();
      const bytes = file.kind === 'segment' ? segmentBytes : 0;
      meter?.archived(bytes, performance.now() - startedAtMs);
    } catch (error) {
      meter?.archiveFailed();
      throw error;
    } finally {
      this.#running -= 1;
    }
    void this.archiveReadyFiles();
  }

  /** Starts archiving the files that PostgreSQL will request next. */
  async archiveReadyFiles(): Promise<void> {
    if (this.#isScanning || !this.#canArchiveAhead()) return;
    if (this.#ahead.size === 0) await this.#scanReadyFiles();
    for (const [name, file] of this.#ahead) {
      if (!this.#canArchiveAhead()) return;
      void this.#jobFor(file, join(this.#options.walDirectory, name));
    }
  }

  async #scanReadyFiles(): Promise<void> {
    this.#isScanning = true;
    try {
      const ready = await listWalFilesReadyToArchive(this.#options.walDirectory);
      this.#recordBacklog(ready.length);
      for (const file of ready) {
        const name = formatWalFileName(file);
        const isHandled = this.#jobs.has(name) || this.#acknowledged.has(name);
        if (!isHandled) this.#ahead.set(name, file);
      }
    } catch {
      // Ignore the error. It is reported later, when PostgreSQL requests the file.
    } finally {
      this.#isScanning = false;
    }
  }

  #canArchiveAhead(): boolean {
    return (
      this.#running < CONCURRENCY &&
      this.#jobs.size < AHEAD_MAX &&
      !this.#isStopping &&
      !this.isQuiet &&
      this.state.pausedForMs === null
    );
  }

  async #raceWithShutdown(job: Promise<void>): Promise<'done' | 'leave'> {
    return await new Promise((resolve, reject) => {
      const leave = (): void => resolve('leave');
      this.#pendingRequests.add(leave);
      job.then(() => resolve('done'), reject).finally(() => this.#pendingRequests.delete(leave));
    });
  }

  #recordArchived(file: WalFile): void {
    const { log, segmentBytes } = this.#options;
    const name = formatWalFileName(file);
    this.#acknowledged.add(name);
    const [oldest] = this.#acknowledged;
    if (this.#acknowledged.size > ACKNOWLEDGED_FILES_MAX && oldest !== undefined) {
      this.#acknowledged.delete(oldest);
    }
    if (this.#failure !== null) log.info('WAL archiving recovered', { file: name });
    this.#failure = null;
    this.#lastArchived = { file: name, atMs: Date.now() };
    if (file.kind === 'segment') this.#archivedBytes += segmentBytes;
    if (this.#waiting !== null) this.#recordBacklog(Math.max(0, this.#waiting - 1));
  }

  #recordBacklog(waiting: number): void {
    this.#waiting = waiting;
    const bytes = this.#archivedBytes + waiting * this.#options.segmentBytes;
    this.#rate.addSample(bytes, performance.now());
  }

  /** Records an archiving failure. Repeated failures are logged only if the reason changes. */
  #recordFailure(file: string, error: unknown): void {
    const { log } = this.#options;
    const reason = error instanceof OperatingError ? error.code : 'ArchiveFailed';
    const before = this.#failure;
    const sinceMs = before?.sinceMs ?? Date.now();
    this.#failure = { file, reason, message: errorMessage(error), sinceMs };
    if (before?.reason === reason) return;
    log.error('WAL archiving failed', { ...this.#failure });
  }
}
