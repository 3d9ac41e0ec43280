/**
 * Applies the retention policy to this server's archive volume. Each server bases its decisions on
 * its own volume, because every archive must be sufficient to restore the cluster. A server that is
 * partitioned or not on the latest timeline deletes nothing, because it could mistake an abandoned
 * timeline for the current one.
 */
import { type Log } from '../../adapters/log';
import { selectVerifiedBackups } from '../../core/archive/backups';
import { type SegmentInventory } from '../../core/archive/types';
import { type BackupRetentionDecision } from '../../core/retention/backups';
import { type WalRetentionDecision } from '../../core/retention/wal';
import {
  decideBackupRetention,
  hasRetentionRules,
  computeWalCutoffs,
  type PrunableArchive,
} from '../../core/retention/pruning';
import { summarizeBackup } from '../../core/backup/backup';
import { type BackupSummary } from '../../core/backup/types';
import { OperatingError } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { newestTimelineHistory, type TimelineHistoryFiles } from '../../core/replication/timelines';
import { type BackupCatalogue, type BackupListing } from '../backup/catalogue';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteRetentionSpec } from '../../core/remote/types';
import { type StoredOffSite } from '../../core/remote/report';
import { listBackupsOwedToStore, withWalOwedToStore } from '../../core/retention/off-site';

/**
 * The latest retention policy from the operator leader, together with the state of the local
 * PostgreSQL server.
 */
export interface RetentionContext {
  readonly rules: OffSiteRetentionSpec;
  /** Set if the off-site store has a policy of its own. */
  readonly offSiteRules?: OffSiteRetentionSpec | undefined;
  readonly storedOffSite?: StoredOffSite | undefined;
  /**
   * The timeline on which PostgreSQL accepts writes or follows the primary. Null if it does
   * neither.
   */
  readonly timeline: number | null;
  /** A standby's replay position, or null on a primary. */
  readonly replayedLsn: Lsn | null;
  /** The operator leader's time in Unix milliseconds, or null if it did not send one. */
  readonly leaderMs: number | null;
}

/** The WAL archive that shares a volume with the backups. */
export interface WalRetentionPort {
  /**
   * True while archiving is paused for volume maintenance. No files may be written or deleted
   * during that time.
   */
  readonly isPaused: boolean;
  /** Returns the local WAL inventory, or null if the system identifier is not yet known. */
  retained(): Promise<LocalWalInventory | null>;
  /** Prevents WAL older than these per-timeline cutoffs from being fetched again from peers. */
  setRetentionCutoffs(floors: readonly WalRetentionDecision[]): void;
  /** Deletes WAL older than the per-timeline cutoffs, and returns the number of deleted files. */
  discard(
    here: LocalWalInventory,
    floors: readonly WalRetentionDecision[],
    signal: AbortSignal,
    progress?: () => void,
  ): Promise<number>;
}

export interface LocalWalInventory {
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
  readonly inventory: SegmentInventory;
  /** The WAL segments available on this server or any of its peers. */
  readonly clusterInventory: SegmentInventory;
  readonly histories: TimelineHistoryFiles;
}

/** The catalogue operations that retention needs. */
export type RetentionCatalogue = Pick<
  BackupCatalogue,
  'systemIdentifier' | 'inUse' | 'list' | 'remove'
>;

export interface RetentionResult {
  /** Whether a peer's backup would be retained here, and is therefore worth copying. */
  readonly wouldRetain: (id: string) => boolean;
  /** Why each backup is kept or deleted, by backup ID. */
  readonly reasons: ReadonlyMap<string, string>;
}

interface Verdicts {
  readonly localWal: LocalWalInventory;
  readonly listing: BackupListing;
  readonly retained: readonly BackupRetentionDecision[];
  readonly expired: readonly BackupRetentionDecision[];
}

export interface RetentionOptions {
  /**
   * Before expired backups are deleted, the backups that replace them must be verified. This
   * callback verifies the next one, and returns false if none remain.
   */
  readonly checkNextSuccessor?: (
    expired: readonly string[],
    run: WorkerRunContext,
  ) => Promise<boolean>;
  readonly wal: WalRetentionPort;
  readonly signal: AbortSignal;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

/**
 * The maximum age of the last operator response. An older response is not trusted, because the
 * leader or the primary may have changed.
 */
const CONTEXT_MAX_AGE_MS = 60_000;

export class RetentionEnforcer {
  readonly #options: RetentionOptions;
  #context: (RetentionContext & { readonly atMs: number }) | null = null;
  #obstacle: string | null = null;

  constructor(options: RetentionOptions) {
    this.#options = options;
  }

  setContext(context: RetentionContext): void {
    this.#context = { ...context, atMs: performance.now() };
  }

  /** Whether the leader has sent the retention policy. */
  get hasPolicy(): boolean {
    return this.#context !== null;
  }

  /** Whether the policy has any rule that permits deletion. */
  get hasRules(): boolean {
    return this.#context !== null && hasRetentionRules(this.#context.rules);
  }

  /**
   * Returns the earlier of the local time and the operator's time, so that a clock jump cannot
   * expire backups prematurely.
   */
  get #nowMs(): number {
    const { leaderMs = null, atMs = 0 } = this.#context ?? {};
    const nowMs = Date.now();
    return leaderMs === null ? nowMs : Math.min(nowMs, leaderMs + performance.now() - atMs);
  }

  /** Deletes expired backups and WAL. `offered` lists the backups that only peers have. */
  async apply(
    catalogue: RetentionCatalogue,
    offered: readonly BackupSummary[],
    run: WorkerRunContext = { signal: this.#options.signal, progress: () => undefined },
  ): Promise<RetentionResult> {
    const verdicts = await this.#evaluate(catalogue, offered);
    const { localWal, listing, retained, expired } = verdicts;
    const obstacle = this.#logSuspension(this.#findSuspensionReason(localWal, listing));
    const expiredIds = obstacle === null ? expired.map(({ id }) => id) : [];
    // Publish the WAL cutoffs first, because WAL repair needs them and must not wait for backup
    // verification.
    if (expiredIds.length > 0) await this.#pruneWal(catalogue, verdicts, false, run);
    if ((await this.#options.checkNextSuccessor?.(expiredIds, run)) === true) {
      // Evaluate the policy again, because the verification may have taken hours or found damage.
      return await this.apply(catalogue, offered, run);
    }
    if (obstacle === null) await this.#remove(catalogue, expired, run);
    await this.#pruneWal(catalogue, verdicts, obstacle === null && !this.#mayOweWal(verdicts), run);
    return {
      wouldRetain: (id) => retained.some((each) => each.id === id),
      reasons: new Map([
        ...expired.map(describeExpired(obstacle)),
        ...retained.map(describeRetained),
      ]),
    };
  }

  /**
   * Returns the IDs of the backups that the policy would retain, including backups on peers.
   * Nothing is deleted.
   */
  async listRetainedIds(
    catalogue: RetentionCatalogue,
    offered: readonly BackupSummary[],
  ): Promise<ReadonlySet<string>> {
    const retained = this.hasRules ? (await this.#evaluate(catalogue, offered)).retained : offered;
    return new Set(retained.map(({ id }) => id));
  }

  async #evaluate(
    catalogue: RetentionCatalogue,
    offered: readonly BackupSummary[],
  ): Promise<Verdicts> {
    const { wal } = this.#options;
    const localWal = await wal.retained();
    if (localWal?.systemIdentifier !== catalogue.systemIdentifier || this.#context === null) {
      throw new OperatingError(
        'transient',
        'NoDatabase',
        'could not remove expired backups and WAL: the WAL archive or the retention policy is not available yet',
      );
    }
    const { rules, offSiteRules, storedOffSite } = this.#context;
    const listing = await catalogue.list();
    const archive = { ...localWal, backups: listing.backups.map((each) => summarizeBackup(each)) };
    const policy = { rules, nowMs: this.#nowMs };
    // A peer's backup may have been copied to this server since it was discovered, and must not be
    // counted twice.
    const missing = offered.filter(({ id }) => listing.backups.every((each) => each.id !== id));
    const all = { ...archive, backups: [...archive.backups, ...missing] };
    const owed =
      offSiteRules === undefined
        ? []
        : listBackupsOwedToStore(
            { ...all, inventory: localWal.clusterInventory },
            { ...policy, rules: offSiteRules },
            storedOffSite,
          );
    const pinned = [...catalogue.inUse, ...owed.map(({ id }) => id)];
    const own = decideBackupRetention(archive, pinned, policy);
    const retained = decideBackupRetention(all, pinned, policy)
      .filter(isKept)
      .map(
        (each) => owed.find(({ id }) => id === each.id && !catalogue.inUse.includes(id)) ?? each,
      );
    // Keep an expired backup if a backup that is about to be copied from a peer depends on it.
    const expired = own.filter(
      (each) => !isKept(each) && !retained.some(({ id }) => id === each.id),
    );
    return { localWal, listing, retained, expired };
  }

  /**
   * While the store's contents are unknown, it may lack WAL that precedes every local backup. That WAL
   * has left the store's recovery window once a backup expires.
   */
  #mayOweWal({ listing, expired }: Verdicts): boolean {
    const { offSiteRules, storedOffSite } = this.#context ?? {};
    if (offSiteRules === undefined || storedOffSite !== undefined) return false;
    const counted = selectVerifiedBackups(listing.backups);
    return !expired.some(({ id }) => counted.some((each) => each.id === id));
  }

  /** Why deletion is currently suspended, or null if it is allowed. */
  #findSuspensionReason(
    { histories }: LocalWalInventory,
    { broken }: BackupListing,
  ): string | null {
    const { timeline = null, atMs = 0 } = this.#context ?? {};
    if (this.#options.wal.isPaused) return 'archiving is paused';
    const [unread] = broken;
    if (unread !== undefined) {
      return `backup ${unread.id} is unreadable (${unread.problem}). Remove its directory if the backup is no longer needed`;
    }
    if (performance.now() - atMs > CONTEXT_MAX_AGE_MS) {
      return 'the operator leader has not responded for over a minute';
    }
    if (timeline === null) {
      return 'this server is neither the primary nor replicating from the primary';
    }
    const newest = newestTimelineHistory(histories).timeline;
    return newest === timeline
      ? null
      : `PostgreSQL is on timeline ${timeline}, but the latest timeline in the archive is ${newest}`;
  }

  /**
   * Deletes backups from newest to oldest, so that incremental backups are removed before their
   * parents.
   */
  async #remove(
    catalogue: RetentionCatalogue,
    expired: readonly BackupRetentionDecision[],
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const { log } = this.#options;
    for (const { id, because } of expired.toSorted((a, b) => (a.id < b.id ? 1 : -1))) {
      // Stop if the run was aborted after a stall, because the retention decisions may be out of
      // date.
      if (signal.aborted) return;
      try {
        await catalogue.remove(id);
        progress();
        log.info('Deleted an expired backup', { id, because });
      } catch (error) {
        if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error;
        log.info('Postponed the deletion of an expired backup', { id, because: error.message });
      }
    }
  }

  /**
   * Applies the retention policy to archived WAL. Expired backups must be deleted before their WAL,
   * so that a crash never leaves a backup without its WAL.
   */
  async #pruneWal(
    catalogue: RetentionCatalogue,
    { localWal: here, retained }: Verdicts,
    mayDelete: boolean,
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const { wal, log } = this.#options;
    const { backups, broken } = await catalogue.list();
    const withoutWal = new Set(
      retained.flatMap(({ id, isWithoutWal }) => (isWithoutWal === true ? id : [])),
    );
    const left: PrunableArchive = {
      ...here,
      backups: backups.filter(({ id }) => !withoutWal.has(id)).map((each) => summarizeBackup(each)),
    };
    const { replayedLsn = null, offSiteRules, storedOffSite } = this.#context ?? {};
    const stored = offSiteRules === undefined ? undefined : storedOffSite;
    const cutoffsOf = (archive: PrunableArchive): readonly WalRetentionDecision[] =>
      withWalOwedToStore(computeWalCutoffs(archive, replayedLsn), archive, stored);
    const everywhere = { ...left, inventory: here.clusterInventory };
    wal.setRetentionCutoffs(this.hasRules ? cutoffsOf(everywhere) : []);
    if (!mayDelete || !this.hasRules || broken.length > 0) return;
    const floors = cutoffsOf(left);
    const files = await wal.discard(here, floors, signal, progress);
    if (files === 0) return;
    const because = floors.map((each) => each.because);
    log.info('Deleted archived WAL that is no longer needed by any backup', { files, because });
  }

  /**
   * Logs each new reason for suspending retention once, provided that a retention rule is
   * configured.
   */
  #logSuspension(obstacle: string | null): string | null {
    const isNew = obstacle !== null && obstacle !== this.#obstacle && this.hasRules;
    if (isNew) {
      this.#options.log.warn('Retention is suspended; no backups or WAL will be deleted', {
        obstacle,
      });
    }
    this.#obstacle = obstacle;
    return obstacle;
  }
}

const isKept = ({ verdict }: BackupRetentionDecision): boolean => verdict === 'keep';

const describeRetained = ({ id, because }: BackupRetentionDecision): readonly [string, string] => [
  id,
  `kept: ${because}`,
];

const describeExpired =
  (obstacle: string | null) =>
  ({ id, because }: BackupRetentionDecision): readonly [string, string] => [
    id,
    obstacle === null
      ? `will be deleted: ${because}`
      : `expired (${because}), but deletion is suspended because ${obstacle}`,
  ];
