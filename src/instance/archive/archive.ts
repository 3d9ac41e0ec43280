/**
 * This server's WAL archive. It selects the database system whose WAL is archived, and stores and
 * finds that system's files, here or at a peer.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { createTimeoutSignal } from '../../adapters/timeout';
import { type SegmentInventory } from '../../core/model/types/archive';
import { type ArchivedSystem } from '../../core/backups/earlier-systems/history';
import { type ArchiveWithKnownPositions } from '../../core/backups/restore/later-wal';
import {
  parseWalFileName,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { DEFAULTS } from '../../core/model/spec/generated';
import { type Compression } from '../../core/model/spec/spec';
import { readSystemChanges } from '../major-upgrade/earlier-archives';
import { type PutOptions, type ArchiveStore } from './archive-store';
import { type OpenSegmentArchiver } from './open-segment-archiver';
import { type WalRetentionPort, type LocalWalInventory } from '../retention/retention';
import { discardWal } from '../retention/discard-wal';
import { TimelineHistoryCache } from './histories';
import { ManualPromotionGuard } from '../manual-runs/manual-promotion';
import { PeerArchives, type DatabaseSystemIdentity } from './peer-archives';
import {
  openRecoverySource,
  type RecoverySource,
  type RecoverySourceOptions,
} from './recovery-source';
import { ArchiveRepairer } from './repair';
import { type WalRestorerOptions } from './restorer';
import { describeStoredWal, readStoredWal } from './stored-wal';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { findTimelineHistory, type TimelineHistory } from '../../core/postgres/timelines';
import { type Permitted } from '../../core/backups/retention/permit';
import {
  type ArchiveContext,
  type ArchiveOptions,
  createOpenArchive,
  type OpenArchive,
  requireOpen,
} from './open-archive';
import { ArchiveMonitor } from './archive-monitor';
import { WalServer } from './wal-server';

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

/** The maximum time to wait for the archive to open before starting PostgreSQL. */
const PREPARE_MAX_MS = 1500;
const ARCHIVED_POLL_MS = 50;
const FETCH_TIMEOUT_MS = 60_000;

export class Archive implements ArchiveContext, WalRetentionPort {
  /** Makes the primary complete its current segment. Returns null on failure. */
  switchWal: (() => Promise<unknown>) | null = null;
  /** The workers that `prepare` wakes. */
  wokenWorkers: readonly SupervisedWorker[] = [];
  readonly options: ArchiveOptions;
  readonly peers: PeerArchives;
  readonly histories: TimelineHistoryCache;
  readonly repairer: ArchiveRepairer;
  readonly manualPromotions: ManualPromotionGuard;
  readonly server: WalServer = new WalServer(this);
  readonly monitor: ArchiveMonitor = new ArchiveMonitor(this);
  #current: OpenArchive | null = null;
  #compression: Compression = DEFAULTS.archive.compression;

  constructor(options: ArchiveOptions) {
    const { socket, spoolDirectory, log } = options;
    const peers = new PeerArchives(options.peers, log);
    this.options = options;
    this.peers = peers;
    this.histories = new TimelineHistoryCache({ socket, spoolDirectory, peers, log });
    this.repairer = new ArchiveRepairer({ spoolDirectory, peers, histories: this.histories, log });
    this.manualPromotions = new ManualPromotionGuard(options);
  }

  get current(): OpenArchive | null {
    return this.#current;
  }

  /**
   * Pauses archiving at the user's request, or resumes it if `forMs` is null. Called for every
   * assignment, because each one states how much longer archiving should stay paused.
   */
  pause(forMs: number | null): void {
    if (forMs === null) this.#current?.archiver.resume();
    else this.#current?.archiver.pause(forMs);
  }

  /** Whether hashing and compression are suspended because a role change is in progress. */
  get isQuiet(): boolean {
    return this.#current?.archiver.isQuiet === true;
  }

  /** The archived part of the open segment, or null if there is none. */
  get segmentInUse(): OpenSegmentArchiver['segment'] {
    return this.#current?.openSegmentArchiver.segment ?? null;
  }

  /** Returns a reader for the local archive, or null until `use` has been called. */
  async stored(): Promise<WalArchiveReader | null> {
    const parts = this.#current;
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
      histories: () => this.histories.all,
    };
  }

  get isPaused(): boolean {
    return this.#current !== null && this.#current.archiver.state.pausedForMs !== null;
  }

  /** The database system whose WAL is archived, or null until `use` has been called. */
  get database(): DatabaseSystemIdentity | null {
    return this.#current?.database ?? null;
  }

  /** Sets the compression method for new files. Existing files are not recompressed. */
  set compression(compression: Compression) {
    this.#compression = compression;
    if (this.#current !== null) this.#current.store.compression = compression;
  }

  /**
   * Selects the database system whose WAL is archived. This succeeds even if the volume is
   * unusable, in which case the next archiving attempt reports the error.
   */
  use(database: DatabaseSystemIdentity): void {
    this.#current?.restorer.stopPrefetching();
    this.histories.forget(this.#current?.store);
    this.#current = createOpenArchive(this, database, {
      compression: this.#compression,
      mayAskPeers: () => !this.server.isStopping,
      switchWal: async () => await this.switchWal?.(),
    });
    this.repairer.setRetentionCutoffs(null);
  }

  /**
   * Stops archiving until the next call of `use`, and discards everything that is known about the
   * database system. Call this before replacing the data directory with that of a different system.
   */
  async detach(): Promise<void> {
    const previous = this.#current;
    previous?.restorer.stopPrefetching();
    this.#current = null;
    this.peers.forget();
    await this.histories.discard(previous?.store);
  }

  /**
   * Loads the timeline histories, which determine the segments to serve. Must be called before
   * starting PostgreSQL. A slow or unreadable volume does not prevent startup.
   */
  async prepare(): Promise<void> {
    const parts = this.#current;
    if (parts === null) return;
    parts.openSegmentArchiver.reset();
    this.server.forgetRequests();
    await this.histories.publish();
    const prepared = (async (): Promise<void> => {
      await parts.restorer.open();
      await parts.store.open();
      await this.histories.read(parts.store);
    })().catch((error: unknown) => {
      this.options.log.warn('Could not open the WAL archive before starting PostgreSQL', {
        error: errorMessage(error),
      });
    });
    await Promise.race([prepared, pause(PREPARE_MAX_MS, undefined, { ref: false })]);
    for (const worker of this.wokenWorkers) worker.wake();
  }

  /** Returns a timeline's history if this archive or a peer's is known to have it. */
  findTimelineHistory(timeline: number): TimelineHistory | null {
    return findTimelineHistory(timeline, this.histories.all);
  }

  /** Archives a file that PostgreSQL does not pass to `archive_command`. */
  async put(file: WalFile, path: string, options?: PutOptions): Promise<void> {
    await requireOpen(this).store.put(file, path, options);
  }

  /** Waits for PostgreSQL to archive a file. Returns false on timeout. */
  async untilArchived(name: string, maxMs: number): Promise<boolean> {
    const file = parseWalFileName(name);
    const deadlineMs = performance.now() + maxMs;
    while (file !== null && performance.now() < deadlineMs) {
      if (this.#current?.store.has(file) === true) return true;
      if (this.#current?.store.isInvalid(file) === true && !this.peers.hasPeers) return false;
      await pause(ARCHIVED_POLL_MS);
    }
    return false;
  }

  /**
   * Returns all WAL that is available for recovery, locally or from peers. Returns null until `use`
   * has been called.
   */
  async contents(): Promise<AvailableWal | null> {
    const parts = this.#current;
    if (parts === null) return null;
    const { store, database } = parts;
    await store.open();
    await this.histories.read(parts.store);
    await this.peers.refresh(database);
    const { systemIdentifier, segmentBytes } = database;
    const elsewhere = this.peers.mergeInventories();
    return {
      ...(await describeStoredWal(store, segmentBytes, elsewhere)),
      histories: this.histories.all,
      system: {
        systemIdentifier,
        changes: await readSystemChanges(this.options.volume, systemIdentifier),
      },
    };
  }

  async isWalUnusable(): Promise<boolean> {
    return (await this.options.isWalUnusable?.()) === true;
  }

  /** The local WAL for a restore. A peer's complete segment takes precedence over an open copy. */
  #restorable({ store, database }: OpenArchive): WalRestorerOptions['store'] {
    return {
      has: (file) => store.has(file),
      get: (file, path) =>
        this.peers.has(file, database)
          ? store.get(file, path)
          : readStoredWal(store, file, path, database.segmentBytes),
    };
  }

  /** Segments that failed verification and have not been replaced. */
  damaged(): SegmentInventory {
    return this.#current?.store.losses.segments('damaged') ?? [];
  }

  /** Whether a segment is known to be damaged or missing. */
  get lacksWal(): boolean {
    const { current } = this;
    return current !== null && (current.gap !== null || current.store.losses.segments().length > 0);
  }

  /** Like `fetchFile`, but also returns an open segment, padded with zeros. */
  async fetchForRestore(file: WalFile, path: string): Promise<boolean> {
    const parts = this.#current;
    return (
      (parts !== null && (await this.#restorable(parts).get(file, path))) ||
      (await this.fetchFile(file, path))
    );
  }

  /** Fetches a file from the local archive or from a peer. Returns false if no server has it. */
  async fetchFile(file: WalFile, path: string): Promise<boolean> {
    const parts = requireOpen(this);
    if (await parts.store.get(file, path)) return true;
    const answer = await parts.fetchFromPeer(file, path, createTimeoutSignal(FETCH_TIMEOUT_MS));
    if (answer !== 'unreachable') return answer === 'fetched';
    const message = `could not fetch ${formatWalFileName(file)}: the file is not in the local archive, and another server that may have it is unreachable. Try again later`;
    throw new OperatingError('transient', 'PeerSilent', message);
  }

  /** Opens a WAL source for a copy of the data directory. `fetchLost` is called if no server has a planned segment. */
  async recoverySource(
    options: Omit<RecoverySourceOptions, 'store' | 'fetchFromPeer'>,
    fetchLost?: () => Promise<void>,
  ): Promise<RecoverySource> {
    const parts = requireOpen(this);
    const { database, fetchFromPeer } = parts;
    const local = this.#restorable(parts);
    const get: typeof local.get = async (file, path) => {
      if (await local.get(file, path)) return true;
      if (fetchLost === undefined || file.kind !== 'segment') return false;
      if (this.peers.has(file, database)) return false;
      await fetchLost();
      return await local.get(file, path);
    };
    return await openRecoverySource({ ...options, store: { ...local, get }, fetchFromPeer });
  }

  /** Fetches missing files from the peers' archives. Throws if a running peer is unreachable. */
  async repair(signal: AbortSignal): Promise<void> {
    const parts = this.#current;
    if (parts === null) return;
    const errors = await this.peers.refresh(parts.database);
    if (!this.isPaused && !parts.archiver.isQuiet) {
      await parts.store.open();
      await this.histories.read(parts.store);
      await this.repairer.run(parts, signal);
    }
    if (errors.length > 0) {
      throw new OperatingError('transient', 'PeerUnreachable', errors.join('; '));
    }
  }

  // ── for retention ────────────────────────────────────────────────────────────────────────

  async retained(): Promise<LocalWalInventory | null> {
    const parts = this.#current;
    if (parts === null) return null;
    await parts.store.open();
    await this.histories.read(parts.store);
    const inventory = parts.store.inventory;
    return {
      ...parts.database,
      inventory,
      clusterInventory: this.peers.mergeInventories(inventory),
      histories: this.histories.all,
    };
  }

  setRetentionCutoffs(floors: readonly WalRetentionDecision[]): void {
    this.repairer.setRetentionCutoffs(floors);
  }

  async discard(
    { systemIdentifier, segmentBytes }: LocalWalInventory,
    verdicts: Permitted<readonly WalRetentionDecision[]>,
    signal: AbortSignal,
    progress?: () => void,
  ): Promise<number> {
    if (this.#current?.database.systemIdentifier !== systemIdentifier) return 0;
    return await discardWal(this.#current.store, { segmentBytes, verdicts, signal, progress });
  }
}
