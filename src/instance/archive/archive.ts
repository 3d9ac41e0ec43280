/**
 * This server's WAL archive. It serves PostgreSQL's archive and restore requests, and exchanges
 * missing files with the archives of its peers.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { type Server } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { type ArchivedFile } from '../../adapters/control/peer-server';
import { type PeerClient } from '../../adapters/control/peer-client';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type Log } from '../../adapters/log';
import { createTimeoutSignal } from '../../adapters/timeout';
import { type BaseBackup } from '../../core/backups/archive/backups';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import {
  findArchiveGap,
  isPersistentArchiveGap,
  trackArchiveGap,
  type TrackedArchiveGap,
} from '../../core/backups/archive/gap';
import { mergeSegmentInventories } from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import { type ArchivedSystem } from '../../core/backups/earlier-systems/history';
import { type ArchiveWithKnownPositions } from '../../core/backups/restore/later-wal';
import { formatStoredWalFileName, truncateFileHash } from '../../core/backups/archive/stored-files';
import {
  segmentFileEndLsn,
  parseWalFileName,
  formatWalFileName,
  type WalFile,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { listTimelineWal } from '../../core/backups/restore/replay-range';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { classifyVolumeSpace } from '../../core/model/disk-space';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { DEFAULTS } from '../../core/model/spec/generated';
import { type ArchivedWalInventory, type ArchiveReport } from '../../core/model/protocol';
import {
  timelineHistoryDirectory,
  shutdownMarkerPath,
  promotionMarkerPath,
} from '../../core/databases/settings';
import { type Compression } from '../../core/model/spec/spec';
import { readSystemChanges } from '../major-upgrade/earlier-archives';
import { type PutOptions, ArchiveStore, type ArchiveDiskSpace } from './archive-store';
import { Archiver, type RoleChangeStage, type LastArchivedFile } from './archiver';
import { OpenSegmentArchiver, type TimestampedWalPosition } from './open-segment-archiver';
import { type WalRetentionPort, type LocalWalInventory } from '../retention/retention';
import { discardWal } from '../retention/discard-wal';
import { TimelineHistoryCache } from './histories';
import {
  ManualPromotionGuard,
  type ManualPromotionGuardOptions,
} from '../manual-runs/manual-promotion';
import { setMarkerFile } from './marker-files';
import { GrowthRateEstimator } from '../volume/growth-rate';
import { type ArchiveMetricsRecorder } from '../instance-metrics';
import { PeerArchives, type DatabaseSystemIdentity } from './peer-archives';
import { listWalFilesReadyToArchive } from './ready-files';
import {
  openRecoverySource,
  type RecoverySource,
  type RecoverySourceOptions,
} from './recovery-source';
import { RecoveryWindowTracker } from './recovery-window';
import {
  archiveUnfinishedSegments,
  archiveUnmarkedSegments,
  findLastMarkedSegment,
  refillEmptiedWal,
} from './remaining-wal';
import { ArchiveRepairer } from './repair';
import { WalRestorer, type WalRestorerOptions } from './restorer';
import { ArchiveScrubber, SCRUB_INTERVAL_MS } from './scrub';
import { ArchiveReplayTracker } from './replay-tracker';
import { describeStoredWal, readOpenCopy, readStoredWal } from './stored-wal';
import {
  createRetryResponse,
  openWalSocket,
  type WalResponse,
  type WalRequest,
} from './wal-socket';
import { workerInterval } from '../workers/interval';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import {
  findTimelineHistory,
  newestTimelineHistory,
  parseTimelineHistory,
  type TimelineHistory,
} from '../../core/postgres/timelines';
import { type VolumeSpace } from '../../core/model/types/storage';
import { ScrubPosition } from './scrub-position';
import {
  findBlockingDamage,
  listGapSegments,
  mayBeUnfinished,
} from '../../core/backups/archive/damaged-wal';
import { type Permitted } from '../../core/backups/retention/permit';

export interface ArchiveOptions extends Pick<ManualPromotionGuardOptions, 'readControl'> {
  /** Mount point of the archive volume. */
  readonly volume: string;
  readonly socket: string;
  readonly walDirectory: string;
  /** Whether `pg_wal` may hold partly copied segments, which must never be archived. */
  readonly isWalUnusable?: () => Promise<boolean>;
  /** A scratch directory on the data volume. Its contents are always disposable. */
  readonly spoolDirectory: string;
  readonly peers: Pick<PeerClient, 'listArchive' | 'openArchived'>;
  /** Returns the backups on this volume from which recovery can start. */
  readonly backups: () => readonly BaseBackup[];
  /** The recorder for archive metrics. If absent, no metrics are recorded. */
  readonly meter?: ArchiveMetricsRecorder;
  /** False if the segments are placeholders, as in benchmarks. */
  readonly checksRecords?: false;
  readonly log: Log;
}

export type AvailableWal = Omit<ArchiveWithKnownPositions, 'backups'> & {
  /** Absent if the system was chosen for the recovery target. */
  readonly system?: Pick<ArchivedSystem, 'systemIdentifier' | 'changes'>;
};

/** Read access to the archived files, for components that copy them. */
export interface WalArchiveReader extends DatabaseSystemIdentity {
  /** A token that changes whenever the set of archived files changes. */
  readonly revision: string;
  readonly inventory: SegmentInventory;
  readonly otherFiles: ArchiveStore['otherFiles'];
  readonly invalidVersions: ArchiveStore['invalidVersions'];
  readonly locationOf: ArchiveStore['locationOf'];
  readonly locate: ArchiveStore['locate'];
  readonly verify: ArchiveStore['verify'];
  readonly histories: () => TimelineHistoryCache['all'];
}

interface ArchiveComponents {
  readonly database: DatabaseSystemIdentity;
  readonly store: ArchiveStore;
  readonly archiver: Archiver;
  readonly restorer: WalRestorer;
  readonly openSegmentArchiver: OpenSegmentArchiver;
  readonly scrub: ArchiveScrubber;
}

/** Interval between checks of the volume and of the peers' archives. */
const MAINTENANCE_INTERVAL_MS = workerInterval(10_000);
/**
 * How often the open WAL segment, which PostgreSQL is still writing, is copied to the archive. For
 * comparison, the server's LSN is polled once a second.
 */
const OPEN_SEGMENT_INTERVAL_MS = 500;
const OPEN_SEGMENT_STALL_MS = 30_000;
/**
 * The minimum sampling period for the archive's growth rate, so that a single new backup is not
 * mistaken for sustained growth.
 */
const GROWTH_KNOWN_AFTER_MS = 10 * 60_000;
/** The maximum time to wait for the archive to open before starting PostgreSQL. */
const PREPARE_MAX_MS = 1500;
const ARCHIVED_POLL_MS = 50;
/** Timeout for archiving at shutdown. Docker kills the container after its stop grace period. */
const FINISH_MAX_MS = 2000;
/** How long the peers have to offer an intact copy before a damaged segment is reported. */
const REPLACEMENT_WAIT_MS = 3 * MAINTENANCE_INTERVAL_MS;
const FETCH_TIMEOUT_MS = 60_000;
/**
 * How long WAL restores may be suspended during a switchover. The limit is short because standbys
 * switch to the new primary soon after the old primary stops.
 */
const RESTORE_SUSPENSION_MAX_MS = 3000;

/** Reasons for not serving archived WAL to PostgreSQL. */
type WithholdReason = 'detached' | 'promoting' | 'switchover';

export class Archive implements WalRetentionPort {
  /** Makes the primary complete its current segment. Returns null on failure. */
  switchWal: (() => Promise<unknown>) | null = null;
  readonly manualPromotions: ManualPromotionGuard;
  readonly #options: ArchiveOptions;
  readonly #peers: PeerArchives;
  readonly #histories: TimelineHistoryCache;
  readonly #repair: ArchiveRepairer;
  #components: ArchiveComponents | null = null;
  #compression: Compression = DEFAULTS.archive.compression;
  #server: Server | null = null;
  #workers: readonly SupervisedWorker[] = [];
  #isStopping = false;
  #replayTracker = new ArchiveReplayTracker();
  #space: VolumeSpace | null = null;
  readonly #growth = new GrowthRateEstimator(GROWTH_KNOWN_AFTER_MS);
  #window: RecoveryWindowTracker | null = null;
  #gap: TrackedArchiveGap | null = null;
  #damage: { readonly file: string | null; readonly sinceMs: number } = { file: null, sinceMs: 0 };
  #walEnd: () => WalEndPosition | null = () => null;
  readonly #withheld = new Set<WithholdReason>();
  #suspensionTimer: NodeJS.Timeout | null = null;

  constructor(options: ArchiveOptions) {
    this.#options = options;
    const { socket, spoolDirectory, log } = options;
    const peers = new PeerArchives(options.peers, log);
    const histories = new TimelineHistoryCache({ socket, spoolDirectory, peers, log });
    this.manualPromotions = new ManualPromotionGuard(options);
    this.#peers = peers;
    this.#histories = histories;
    this.#repair = new ArchiveRepairer({ spoolDirectory, peers, histories, log });
  }

  /**
   * Starts accepting requests from PostgreSQL. PostgreSQL is told to retry until a database system
   * has been selected with `use()`.
   */
  async listen(): Promise<void> {
    const { socket } = this.#options;
    for (const mark of [shutdownMarkerPath(socket), promotionMarkerPath(socket)]) {
      await rm(mark, { force: true });
    }
    await rm(timelineHistoryDirectory(socket), { recursive: true, force: true });
    await mkdir(timelineHistoryDirectory(socket), { mode: 0o700 });
    this.#server = await openWalSocket(
      this.#options.socket,
      async (request, disconnectSignal) => await this.#handleWalRequest(request, disconnectSignal),
    );
  }

  close(): void {
    this.#components?.restorer.stopPrefetching();
    this.#server?.close();
  }

  /**
   * Starts the background workers. `walEnd` returns the server's WAL position, or null if the
   * server has no WAL that should be archived.
   */
  startWorkers(supervisor: WorkerSupervisor, walEnd: () => WalEndPosition | null): void {
    this.#walEnd = walEnd;
    const isEnabled = (): boolean => this.#components !== null;
    const maintenanceSchedule = {
      intervalMs: MAINTENANCE_INTERVAL_MS,
      maxBackoffMs: MAINTENANCE_INTERVAL_MS,
      isEnabled,
    };
    this.#workers = [
      supervisor.start({
        name: 'archive-maintenance',
        ...maintenanceSchedule,
        run: () => this.#inspect(),
      }),
      supervisor.start({
        name: 'archive-repair',
        ...maintenanceSchedule,
        run: ({ signal }) => this.repair(signal),
      }),
      supervisor.start({
        name: 'open-segment',
        intervalMs: OPEN_SEGMENT_INTERVAL_MS,
        maxBackoffMs: OPEN_SEGMENT_INTERVAL_MS,
        stallAfterMs: OPEN_SEGMENT_STALL_MS,
        isEnabled,
        run: async () => {
          const end = walEnd();
          const isManual = end !== null && (await this.manualPromotions.detect());
          await this.#components?.openSegmentArchiver.follow(isManual ? null : end);
        },
      }),
    ];
    // Keep the scrubber out of `#workers`. Otherwise, `prepare()` would wake it and cause it to
    // exceed its rate limit while PostgreSQL is starting.
    const isDue = (): boolean => !this.isPaused && !this.isQuiet && !this.#isStopping;
    supervisor.start({
      name: 'archive-scrub',
      intervalMs: SCRUB_INTERVAL_MS,
      maxBackoffMs: SCRUB_INTERVAL_MS,
      isEnabled,
      isDue,
      run: async ({ signal, progress }) => {
        const mayContinue = (): boolean => {
          progress();
          return !signal.aborted && isDue();
        };
        await this.#components?.scrub.run({ nowMs: performance.now(), mayContinue });
      },
    });
  }

  /**
   * Archives the remaining WAL after PostgreSQL has shut down for the last time in this container,
   * so that no WAL is lost if the data volume is deleted. This is necessary because PostgreSQL
   * closes its last segment after its archiver has been told to exit.
   */
  async finish(): Promise<void> {
    const parts = this.#components;
    if (parts === null || this.isPaused) return;
    const { walDirectory, log } = this.#options;
    const putAll = (async (): Promise<void> => {
      if (await this.isWalUnusable()) return;
      for (const file of await listWalFilesReadyToArchive(walDirectory)) {
        await parts.store.put(file, join(walDirectory, formatWalFileName(file)));
      }
      await this.putUnmarked();
    })().catch((error: unknown) => {
      log.warn('Could not archive the remaining WAL at shutdown', { error: errorMessage(error) });
    });
    await Promise.race([putAll, pause(FINISH_MAX_MS, undefined, { ref: false })]);
  }

  /** Sets the peers from which missing files are fetched. */
  setPeers(others: readonly string[]): void {
    this.#peers.setPeers(others);
  }

  /**
   * Pauses archiving at the user's request, or resumes it if `forMs` is null. Called for every
   * assignment, because each one states how much longer archiving should stay paused.
   */
  pause(forMs: number | null): void {
    if (forMs === null) this.#components?.archiver.resume();
    else this.#components?.archiver.pause(forMs);
  }

  /**
   * Briefly defers archiving during a role change, so that it does not compete with PostgreSQL for
   * CPU.
   */
  deferBackgroundWork(stage: RoleChangeStage | null): void {
    this.#components?.archiver.deferBackgroundWork(stage);
  }

  /**
   * Briefly stops serving WAL to a streaming standby whose primary is about to stop. Further WAL
   * will come from the new primary, and archive lookups would take CPU time from the switchover.
   */
  suspendWalRestore(): void {
    if (this.#suspensionTimer !== null) return;
    this.withhold(true, 'switchover');
    const end = (): void => this.withhold(false, 'switchover');
    this.#suspensionTimer = setTimeout(end, RESTORE_SUSPENSION_MAX_MS).unref();
  }

  /** Resumes serving archived WAL after a switchover. */
  resumeWalRestore(): void {
    if (this.#suspensionTimer === null) return;
    clearTimeout(this.#suspensionTimer);
    this.#suspensionTimer = null;
    this.withhold(false, 'switchover');
  }

  /** Whether hashing and compression are suspended because a role change is in progress. */
  get isQuiet(): boolean {
    return this.#components?.archiver.isQuiet === true;
  }

  /** The archived part of the open segment, or null if there is none. */
  get segmentInUse(): OpenSegmentArchiver['segment'] {
    return this.#components?.openSegmentArchiver.segment ?? null;
  }

  /** Returns a reader for the local archive, or null until `use` has been called. */
  async stored(): Promise<WalArchiveReader | null> {
    const parts = this.#components;
    if (parts === null) return null;
    await parts.store.open();
    const { revision, inventory, otherFiles } = parts.store;
    return {
      ...parts.database,
      revision,
      inventory,
      otherFiles,
      invalidVersions: parts.store.invalidVersions,
      locationOf: (stored) => parts.store.locationOf(stored),
      locate: (file) => parts.store.locate(file),
      verify: async (stored) => await parts.store.verify(stored),
      histories: () => this.#histories.all,
    };
  }

  get unlistedPeers(): readonly string[] {
    return this.#peers.unlisted;
  }

  get isPaused(): boolean {
    return this.#components !== null && this.#components.archiver.state.pausedForMs !== null;
  }

  /**
   * The rate, in bytes per second, at which WAL accumulates on the data volume while archiving is
   * failing or paused. Null if archiving works or the rate is unknown.
   */
  get walBacklogGrowthRate(): number | null {
    if (this.#components === null) return null;
    const { failure, pausedForMs, bytesPerSecond } = this.#components.archiver.state;
    return failure === null && pausedForMs === null ? null : bytesPerSecond;
  }

  /** The LSN up to which PostgreSQL is known to have replayed archived WAL, or null if unknown. */
  get shippedLsn(): Lsn | null {
    return this.#replayTracker.lsn(this.#components?.database.segmentBytes ?? null);
  }

  /** The database system whose WAL is archived, or null until `use` has been called. */
  get database(): DatabaseSystemIdentity | null {
    return this.#components?.database ?? null;
  }

  /** Sets the compression method for new files. Existing files are not recompressed. */
  set compression(compression: Compression) {
    this.#compression = compression;
    if (this.#components !== null) this.#components.store.compression = compression;
  }

  /**
   * Selects the database system whose WAL is archived. This succeeds even if the volume is
   * unusable, in which case the next archiving attempt reports the error.
   */
  use(database: DatabaseSystemIdentity): void {
    this.#components?.restorer.stopPrefetching();
    this.#histories.forget(this.#components?.store);
    this.#components = this.#createComponents(database);
    this.#repair.setRetentionCutoffs(null);
    this.#window = null;
    this.#gap = null;
  }

  /**
   * Stops archiving until the next call of `use`, and discards everything that is known about the
   * database system. Call this before replacing the data directory with that of a different system.
   */
  async detach(): Promise<void> {
    const previous = this.#components;
    previous?.restorer.stopPrefetching();
    this.#components = null;
    this.#peers.forget();
    await this.#histories.discard(previous?.store);
  }

  /**
   * Loads the timeline histories, which determine the segments to serve. Must be called before
   * starting PostgreSQL. A slow or unreadable volume does not prevent startup.
   */
  async prepare(): Promise<void> {
    const parts = this.#components;
    if (parts === null) return;
    parts.openSegmentArchiver.reset();
    // The data directory may have been replaced, so earlier requests say nothing about its replay.
    this.#replayTracker = new ArchiveReplayTracker();
    await this.#histories.publish();
    const prepared = (async (): Promise<void> => {
      await parts.restorer.open();
      await parts.store.open();
      await this.#histories.read(parts.store);
    })().catch((error: unknown) => {
      this.#options.log.warn('Could not open the WAL archive before starting PostgreSQL', {
        error: errorMessage(error),
      });
    });
    await Promise.race([prepared, pause(PREPARE_MAX_MS, undefined, { ref: false })]);
    for (const worker of this.#workers) worker.wake();
  }

  /**
   * Sets whether PostgreSQL is shutting down. PostgreSQL's archiver is then told to exit, so that
   * it does not delay the shutdown. This state is also stored in a marker file, which is updated
   * synchronously because later calls of `archive_command` check only that file.
   */
  stopping(isStopping: boolean): void {
    if (isStopping === this.#isStopping) return;
    this.#isStopping = isStopping;
    this.#components?.archiver.stopping(isStopping);
    setMarkerFile(shutdownMarkerPath(this.#options.socket), isStopping, this.#options.log);
  }

  /**
   * Disables archive lookups during a promotion, when PostgreSQL requests files that do not exist
   * on any server.
   */
  async whilePromoting(promote: () => Promise<void>): Promise<void> {
    this.withhold(true, 'promoting');
    try {
      await this.manualPromotions.expectRole('primary');
      await this.#histories.withoutTimelineLimit(promote);
    } finally {
      // Clear all reasons for withholding WAL: none applies to a primary, and `pg_rewind` may need
      // archived WAL later.
      this.#withheld.clear();
      this.withhold(false);
    }
  }

  /**
   * Sets or clears a reason for withholding archived WAL. While any reason is set, PostgreSQL is
   * told that the requested WAL does not exist.
   */
  withhold(isWithheld: boolean, reason: WithholdReason = 'detached'): void {
    const { socket, log } = this.#options;
    if (isWithheld) this.#withheld.add(reason);
    else this.#withheld.delete(reason);
    setMarkerFile(promotionMarkerPath(socket), this.#withheld.size > 0, log);
    if (isWithheld) this.#components?.restorer.abortPeerRequests();
  }

  /** The highest timeline that this archive or a peer's is known to have. */
  get newestTimeline(): number {
    return newestTimelineHistory(this.#histories.all).timeline;
  }

  /** Returns a timeline's history if this archive or a peer's is known to have it. */
  findTimelineHistory(timeline: number): TimelineHistory | null {
    return findTimelineHistory(timeline, this.#histories.all);
  }

  /** Keeps PostgreSQL from replaying archived WAL that the upstream's history has abandoned. */
  followHistory(upstream: TimelineHistory | null): void {
    this.#histories.follow(upstream);
  }

  /** Hides all timelines above `limit` from PostgreSQL. Null removes the limit. */
  limitTimeline(limit: number | null): void {
    this.#histories.limitTimeline(limit);
  }

  /** Archives a file that PostgreSQL does not pass to `archive_command`. */
  async put(file: WalFile, path: string, options?: PutOptions): Promise<void> {
    if (this.#components === null) throw new Error('the WAL archive has not been opened yet');
    await this.#components.store.put(file, path, options);
  }

  /** Waits for PostgreSQL to archive a file. Returns false on timeout. */
  async untilArchived(name: string, maxMs: number): Promise<boolean> {
    const file = parseWalFileName(name);
    const deadlineMs = performance.now() + maxMs;
    while (file !== null && performance.now() < deadlineMs) {
      if (this.#components?.store.has(file) === true) return true;
      if (this.#components?.store.isInvalid(file) === true && !this.#peers.hasPeers) return false;
      await pause(ARCHIVED_POLL_MS);
    }
    return false;
  }

  report(): ArchiveReport | null {
    if (this.#components === null) return null;
    const { archiver, openSegmentArchiver, database } = this.#components;
    const { lastArchived: last, waiting, pausedForMs } = archiver.state;
    const failure = archiver.state.failure ?? openSegmentArchiver.failure;
    return {
      last:
        last === null ? null : buildLastArchivedReport(last, database, openSegmentArchiver.copied),
      failure: failure === null ? null : { ...failure, forMs: Date.now() - failure.sinceMs },
      // The report format requires a number even if the files could not be counted. That error is
      // reported separately as a worker failure.
      waiting: waiting ?? 0,
      pausedLeftMs: pausedForMs === null ? null : Math.round(pausedForMs),
      room: this.#space,
      window: this.#window?.report(this.#options.backups(), this.#histories.all) ?? null,
      ...(isPersistentArchiveGap(this.#gap) ? { missingFile: this.#gap.file } : {}),
      ...this.#reportDamage(this.#components),
      behindMs: openSegmentArchiver.measureLagMs(this.#walEnd()),
      hasWalOf: this.#repair.copiedPeers,
    };
  }

  // ── for peers ────────────────────────────────────────────────────────────────────────────

  walInventory(): ArchivedWalInventory | null {
    if (this.#components === null || !this.#histories.wasRead) return null;
    const { systemIdentifier } = this.#components.database;
    return {
      systemIdentifier,
      ranges: this.#components.store.inventory,
      histories: this.#histories.own,
    };
  }

  /**
   * Returns all WAL that is available for recovery, locally or from peers. Returns null until `use`
   * has been called.
   */
  async contents(): Promise<AvailableWal | null> {
    const parts = this.#components;
    if (parts === null) return null;
    const { store, database } = parts;
    await store.open();
    await this.#histories.read(parts.store);
    await this.#peers.refresh(database);
    const { systemIdentifier, segmentBytes } = database;
    const elsewhere = mergeSegmentInventories(
      ...this.#peers.walInventories.map(({ ranges }) => ranges),
    );
    return {
      ...(await describeStoredWal(store, segmentBytes, elsewhere)),
      histories: this.#histories.all,
      system: {
        systemIdentifier,
        changes: await readSystemChanges(this.#options.volume, systemIdentifier),
      },
    };
  }

  async isWalUnusable(): Promise<boolean> {
    return (await this.#options.isWalUnusable?.()) === true;
  }

  /** Saves the complete segments that PostgreSQL has not marked, if it stopped before they were noticed. */
  async putUnmarked(): Promise<void> {
    if (this.#components === null) throw new Error('the WAL archive has not been opened yet');
    const { store, database } = this.#components;
    const { walDirectory } = this.#options;
    const last = await findLastMarkedSegment(walDirectory, database.segmentBytes);
    await archiveUnmarkedSegments(last, { ...database, store, walDirectory });
  }

  /** Saves the last WAL of the data directory. PostgreSQL must be stopped. `fetched` has files from the store. */
  async putUnfinished(checkpoint: WalEndPosition | null, fetched?: ArchiveStore): Promise<void> {
    if (this.#components === null) throw new Error('the WAL archive has not been opened yet');
    const { store, database } = this.#components;
    const { walDirectory, spoolDirectory } = this.#options;
    await this.#peers.refresh(database);
    const lineage = newestTimelineHistory(this.#histories.all);
    const inventory = mergeSegmentInventories(
      store.inventory,
      ...this.#peers.walInventories.map(({ ranges }) => ranges),
    );
    const last = listTimelineWal(lineage, { ...database, inventory }).segments.at(-1);
    await archiveUnfinishedSegments({
      store,
      database,
      walDirectory: (await this.isWalUnusable()) ? null : walDirectory,
      checkpoint,
      next: last === undefined ? null : { timeline: lineage.timeline, number: last.to + 1 },
      readPeerCopies: async (file) =>
        fetched !== undefined
          ? [await readOpenCopy(fetched, file)]
          : await this.#peers.readOpenCopies(file, {
              database,
              destination: join(spoolDirectory, file.segment),
            }),
    });
  }

  /** Call this after `prepare`, before a standby starts. */
  async refillEmptiedWal(): Promise<void> {
    const parts = this.#components;
    if (parts === null) return;
    await refillEmptiedWal(
      { ...parts.database, store: parts.store, walDirectory: this.#options.walDirectory },
      (file) => this.#histories.mayReplay(file, parts.database.segmentBytes),
    );
  }

  /** The local WAL for a restore. A peer's complete segment takes precedence over an open copy. */
  #restorable({ store, database }: ArchiveComponents): WalRestorerOptions['store'] {
    return {
      has: (file) => store.has(file),
      get: (file, path) =>
        this.#peers.has(file, database)
          ? store.get(file, path)
          : readStoredWal(store, file, path, database.segmentBytes),
    };
  }

  /** Segments that failed verification and have not been replaced. */
  damaged(): SegmentInventory {
    return this.#components?.store.losses.segments('damaged') ?? [];
  }

  /** Whether a segment is known to be damaged or missing. */
  get lacksWal(): boolean {
    return this.#gap !== null || (this.#components?.store.losses.segments().length ?? 0) > 0;
  }

  /** Like `fetchFile`, but also returns an open segment, padded with zeros. */
  async fetchForRestore(file: WalFile, path: string): Promise<boolean> {
    const parts = this.#components;
    return (
      (parts !== null && (await this.#restorable(parts).get(file, path))) ||
      (await this.fetchFile(file, path))
    );
  }

  /** Fetches a file from the local archive or from a peer. Returns false if no server has it. */
  async fetchFile(file: WalFile, path: string): Promise<boolean> {
    const parts = this.#components;
    if (parts === null) throw new Error('the WAL archive has not been opened yet');
    if (await parts.store.get(file, path)) return true;
    const answer = await this.#createPeerFetcher(parts.database)(
      file,
      path,
      createTimeoutSignal(FETCH_TIMEOUT_MS),
    );
    if (answer !== 'unreachable') return answer === 'fetched';
    const message = `could not fetch ${formatWalFileName(file)}: the file is not in the local archive, and another server that may have it is unreachable. Try again later`;
    throw new OperatingError('transient', 'PeerSilent', message);
  }

  /** Opens a WAL source for a copy of the data directory. `fetchLost` is called if no server has a planned segment. */
  async recoverySource(
    options: Omit<RecoverySourceOptions, 'store' | 'fetchFromPeer'>,
    fetchLost?: () => Promise<void>,
  ): Promise<RecoverySource> {
    const parts = this.#components;
    if (parts === null) throw new Error('the WAL archive has not been opened yet');
    const fetchFromPeer = this.#createPeerFetcher(parts.database);
    const local = this.#restorable(parts);
    const get: typeof local.get = async (file, path) => {
      if (await local.get(file, path)) return true;
      if (
        fetchLost === undefined ||
        file.kind !== 'segment' ||
        this.#peers.has(file, parts.database)
      ) {
        return false;
      }
      await fetchLost();
      return await local.get(file, path);
    };
    return await openRecoverySource({ ...options, store: { ...local, get }, fetchFromPeer });
  }

  async open(name: string, systemIdentifier: string): Promise<ArchivedFile | null> {
    const file = parseWalFileName(name);
    if (file === null || this.#components?.database.systemIdentifier !== systemIdentifier) {
      return null;
    }
    const { store } = this.#components;
    const copy =
      file.kind === 'partial' ? await readOpenCopy(store, { ...file, kind: 'segment' }) : null;
    if (copy !== null && copy.length > 0) {
      const hash = truncateFileHash(createHash('sha256').update(copy).digest('hex'));
      const stored = formatStoredWalFileName({ file, hash, compression: 'none' });
      return { stored, bytes: copy.length, stream: Readable.from([copy]) };
    }
    const found = store.locate(file);
    if (found === null) return null;
    const { size: bytes } = await stat(found.path);
    const stream = createReadStream(found.path);
    return { stored: formatStoredWalFileName(found.stored), bytes, stream };
  }

  // ── for retention ────────────────────────────────────────────────────────────────────────

  async retained(): Promise<LocalWalInventory | null> {
    const parts = this.#components;
    if (parts === null) return null;
    await parts.store.open();
    await this.#histories.read(parts.store);
    const inventory = parts.store.inventory;
    return {
      ...parts.database,
      inventory,
      clusterInventory: mergeSegmentInventories(
        inventory,
        ...this.#peers.walInventories.map(({ ranges }) => ranges),
      ),
      histories: this.#histories.all,
    };
  }

  setRetentionCutoffs(floors: readonly WalRetentionDecision[]): void {
    this.#repair.setRetentionCutoffs(floors);
  }

  async discard(
    { systemIdentifier, segmentBytes }: LocalWalInventory,
    verdicts: Permitted<readonly WalRetentionDecision[]>,
    signal: AbortSignal,
    progress?: () => void,
  ): Promise<number> {
    if (this.#components?.database.systemIdentifier !== systemIdentifier) return 0;
    return await discardWal(this.#components.store, { segmentBytes, verdicts, signal, progress });
  }

  // ── for PostgreSQL ───────────────────────────────────────────────────────────────────────

  #createComponents(database: DatabaseSystemIdentity): ArchiveComponents {
    const { volume, walDirectory, spoolDirectory, meter, log } = this.#options;
    const { segmentBytes } = database;
    const recordCheck = {
      mayBeUnfinished: async (segment: WalSegment): Promise<boolean> =>
        await this.#mayBeUnfinished(segment, store, segmentBytes),
    };
    const store: ArchiveStore = new ArchiveStore({
      ...database,
      volume,
      compression: this.#compression,
      mayDiffer: (file) =>
        file.kind === 'partial' || !this.#histories.isInHistory(file, segmentBytes),
      ...(this.#options.checksRecords === false ? {} : { recordCheck }),
      onCorrupt: (stored, because) => {
        const file = formatStoredWalFileName(stored);
        log.error('Dropped a WAL file from the archive because it is corrupt or missing on disk', {
          file,
          because,
        });
      },
    });
    const restorer = new WalRestorer({
      store,
      spoolDirectory,
      segmentBytes,
      isInHistory: (file) => this.#histories.mayReplay(file, segmentBytes),
      mayAskPeers: () => !this.#isStopping,
      fetchFromPeer: this.#createPeerFetcher(database),
    });
    // No notification is needed, because the archive's status is polled on every heartbeat.
    const onChange = (): void => undefined;
    const put: ArchiveStore['put'] = async (file, path) => {
      await this.manualPromotions.detect();
      return await store.put(file, path);
    };
    const archiver = new Archiver({
      store: { put },
      walDirectory,
      segmentBytes,
      meter,
      log,
      onChange,
    });
    const histories = this.#histories;
    const openSegmentArchiver = new OpenSegmentArchiver({
      store,
      archiver,
      histories,
      switchWal: async () => await this.switchWal?.(),
      walDirectory,
      segmentBytes,
    });
    return {
      database,
      store,
      archiver,
      restorer,
      openSegmentArchiver,
      scrub: new ArchiveScrubber(
        store,
        new ScrubPosition(join(store.directory, 'scrub-position'), log),
      ),
    };
  }

  /** A standby archives the last segment of a timeline before the history file that ends it. */
  async #mayBeUnfinished(
    segment: WalSegment,
    store: ArchiveStore,
    segmentBytes: number,
  ): Promise<boolean> {
    const { walDirectory } = this.#options;
    const names = await readdir(walDirectory).catch(fallbackIfNotFound([]));
    const name =
      names
        .filter((each) => each.endsWith('.history'))
        .toSorted()
        .at(-1) ?? '';
    const timeline = parseWalFileName(name)?.timeline ?? 0;
    let newest = newestTimelineHistory(this.#histories.all);
    if (timeline > newest.timeline) {
      newest = {
        timeline,
        history: parseTimelineHistory(await readFile(join(walDirectory, name), 'utf8')),
      };
    }
    // Until the archived history files have been loaded, the decision is left to the scrubber.
    const archived = store.historyFiles().at(-1)?.file.timeline ?? 0;
    return (
      archived > Math.max(newest.timeline, segment.timeline) ||
      mayBeUnfinished(segment, newest, segmentBytes)
    );
  }

  #reportDamage({ store, database }: ArchiveComponents): Pick<ArchiveReport, 'damagedSegment'> {
    const lineage = newestTimelineHistory(this.#histories.all);
    const gaps = listGapSegments(lineage, database.segmentBytes);
    const damaged = mergeSegmentInventories(this.damaged(), gaps);
    const file =
      damaged.length === 0
        ? null
        : findBlockingDamage(
            {
              segmentBytes: database.segmentBytes,
              backups: this.#options.backups(),
              inventory: mergeSegmentInventories(
                store.inventory,
                ...this.#peers.walInventories.map(({ ranges }) => ranges),
              ),
            },
            damaged,
            lineage,
          );
    if (file !== this.#damage.file) this.#damage = { file, sinceMs: performance.now() };
    const isWaiting =
      this.#peers.hasPeers && performance.now() - this.#damage.sinceMs < REPLACEMENT_WAIT_MS;
    return file === null || isWaiting ? {} : { damagedSegment: file };
  }

  #createPeerFetcher(database: DatabaseSystemIdentity): WalRestorerOptions['fetchFromPeer'] {
    return async (file, destination, signal) =>
      await this.#peers.fetch(file, { database, destination }, signal);
  }

  async #handleWalRequest(
    request: WalRequest,
    disconnectSignal: AbortSignal,
  ): Promise<WalResponse> {
    if (this.#components === null) {
      return createRetryResponse('the instance manager has not opened the WAL archive yet');
    }
    const { archiver, restorer, store } = this.#components;
    if (request.verb !== 'archive') {
      this.#replayTracker.recordRequest(request.file);
      return await restorer.restore(request, disconnectSignal);
    }
    const answer = await archiver.archive(request.file, request.path);
    if (answer.kind === 'done') await this.#histories.tryLoad(store, request.file, request.path);
    return answer;
  }

  // ── upkeep ───────────────────────────────────────────────────────────────────────────────

  /**
   * Measures the archiving backlog, the free space and the recovery window. The backlog is counted
   * first, so that it is still reported if the archive volume is failing, which is when it matters
   * most.
   */
  async #inspect(): Promise<void> {
    const parts = this.#components;
    if (parts === null) return;
    try {
      // There is no data directory during a clone or a restore.
      await parts.archiver.countWaiting().catch(fallbackIfNotFound(0));
    } finally {
      await this.#inspectVolume(parts);
    }
  }

  async #inspectVolume(parts: ArchiveComponents): Promise<void> {
    await parts.store.open();
    this.#space = this.#measureSpace(await parts.store.space());
    await this.#histories.read(parts.store);
    const window = await RecoveryWindowTracker.open(parts);
    if (parts === this.#components) this.#window = window;
    this.#trackGap(parts);
  }

  /** Fetches missing files from the peers' archives. Throws if a running peer is unreachable. */
  async repair(signal: AbortSignal): Promise<void> {
    const parts = this.#components;
    if (parts === null) return;
    const errors = await this.#peers.refresh(parts.database);
    if (!this.isPaused && !parts.archiver.isQuiet) {
      await parts.store.open();
      await this.#histories.read(parts.store);
      await this.#repair.run(parts, signal);
    }
    if (errors.length > 0) {
      throw new OperatingError('transient', 'PeerUnreachable', errors.join('; '));
    }
  }

  #trackGap(parts: ArchiveComponents): void {
    const { store, database } = parts;
    const inventory = parts.store.inventory;
    const peerInventories = this.#peers.walInventories.map(({ ranges }) => ranges);
    const gap = findArchiveGap({
      segmentBytes: database.segmentBytes,
      inventory,
      known: mergeSegmentInventories(inventory, store.losses.segments(), ...peerInventories),
      backups: this.#options.backups(),
      histories: this.#histories.all,
      hasHistory: (timeline) => store.has({ kind: 'history', timeline }),
    });
    this.#gap = trackArchiveGap(this.#gap, gap, {
      nowMs: performance.now(),
      isPaused: this.isPaused,
    });
  }

  #measureSpace({ totalBytes: sizeBytes, freeBytes }: ArchiveDiskSpace): VolumeSpace {
    const nowMs = performance.now();
    this.#growth.addSample(sizeBytes - freeBytes, nowMs);
    const bytesPerSecond = this.#growth.bytesPerSecond(nowMs);
    const trendBytesPerSecond = this.#growth.trendBytesPerSecond(freeBytes);
    return classifyVolumeSpace(
      { sizeBytes, freeBytes, bytesPerSecond, trendBytesPerSecond },
      this.#space?.stage ?? 'ample',
    );
  }
}

/**
 * Describes the last archived file. If the open segment was copied more recently, the time of that
 * copy is reported instead.
 */
function buildLastArchivedReport(
  { file, atMs }: LastArchivedFile,
  { segmentBytes }: DatabaseSystemIdentity,
  copied: TimestampedWalPosition | null,
): ArchiveReport['last'] {
  const endLsn = segmentFileEndLsn(file, segmentBytes);
  const at = new Date(atMs).toISOString();
  const latest = copied !== null && copied.at > at ? copied.at : at;
  return { file, at: latest, ...(endLsn === null ? {} : { endLsn }) };
}
