/**
 * Applies the retention policy to this server's archive volume. Each server bases its decisions on
 * its own volume, because every archive must be sufficient to restore the cluster. A server that is
 * partitioned or not on the latest timeline deletes nothing, because it could mistake an abandoned
 * timeline for the current one.
 */
import { type Log } from '../../adapters/log';
import { type SegmentInventory } from '../../core/model/types/archive';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { hasRetentionRules } from '../../core/backups/retention/pruning';
import { summarizeBackup } from '../../core/backups/backup';
import { type BackupSummary } from '../../core/model/types/backup';
import { OperatingError } from '../../core/base/errors';
import { type TimelineHistoryFiles } from '../../core/postgres/timelines';
import { type BackupCatalogue } from '../backup/catalogue';
import { type WorkerRunContext } from '../workers/worker';
import {
  ruleOnRetention,
  type RetentionEvidence,
  type RetentionRuling,
} from '../../core/backups/retention/gate';
import { partOf, type Permitted } from '../../core/backups/retention/permit';
import { type Clocks } from '../../core/backups/retention/clocks';

/**
 * The latest retention policy from the operator leader, together with the state of the local
 * PostgreSQL server.
 */
export interface RetentionContext extends Pick<
  RetentionEvidence,
  'rules' | 'offSiteRules' | 'storedOffSite' | 'timeline' | 'replayedLsn' | 'oldestNeededLsn'
> {
  /** The operator leader's time in Unix milliseconds, or null if it did not send one. */
  readonly leaderMs: number | null;
  readonly clockHistory?: Clocks['history'];
}

export const readClocks = ({ leaderMs, clockHistory = [] }: RetentionContext): Clocks => ({
  serverMs: Date.now(),
  leaderMs,
  history: clockHistory,
});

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
    floors: Permitted<readonly WalRetentionDecision[]>,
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
  'systemIdentifier' | 'inUse' | 'list' | 'ids' | 'remove'
>;

interface Verdicts extends RetentionRuling {
  readonly localWal: LocalWalInventory;
  readonly listed: readonly BackupSummary[];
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
  /** Called before the WAL of deleted backups is removed, so that the status stops offering them. */
  readonly onBackupsDeleted?: () => Promise<unknown>;
  readonly wal: WalRetentionPort;
  readonly signal: AbortSignal;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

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
   * Deletes expired backups and WAL, and returns why each backup is kept or deleted, by its ID.
   * `offered` lists the backups that only peers have.
   */
  async apply(
    catalogue: RetentionCatalogue,
    offered: readonly BackupSummary[],
    run: WorkerRunContext = { signal: this.#options.signal, progress: () => undefined },
  ): Promise<ReadonlyMap<string, string>> {
    const verdicts = await this.#evaluate(catalogue, offered);
    const { retained, expired, backups } = verdicts;
    const obstacle = this.#logSuspension(verdicts.suspension);
    const expiredIds = backups.map(({ id }) => id);
    // Publish the WAL cutoffs first, because WAL repair needs them and must not wait for backup
    // verification.
    this.#options.wal.setRetentionCutoffs(verdicts.fetchCutoffs);
    if ((await this.#options.checkNextSuccessor?.(expiredIds, run)) === true) {
      // Evaluate the policy again, because the verification may have taken hours or found damage.
      return await this.apply(catalogue, offered, run);
    }
    await this.#remove(catalogue, backups, run);
    const deleted = verdicts.listed.filter(({ id }) => expiredIds.includes(id));
    if (deleted.length > 0) await this.#options.onBackupsDeleted?.();
    await this.#pruneWal(
      deleted.length === 0 ? verdicts : await this.#evaluate(catalogue, offered, deleted),
      run,
    );
    return new Map([
      ...expired.map(({ id, because }) => [id, describeExpiry(because, obstacle)] as const),
      ...retained.map(({ id, because }) => [id, `kept: ${because}`] as const),
    ]);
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
    deleted: readonly BackupSummary[] = [],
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
    const { backups, broken } = await catalogue.list();
    const relistedIds = await catalogue.ids();
    const listed = backups.map((each) => summarizeBackup(each));
    const evidence = {
      ...this.#context,
      archive: { ...localWal, backups: listed },
      clusterInventory: localWal.clusterInventory,
      unreadable: broken,
      relistedIds,
      offered,
      inUse: catalogue.inUse,
      isPaused: wal.isPaused,
      clocks: readClocks(this.#context),
      policyAgeMs: performance.now() - this.#context.atMs,
    };
    return { ...ruleOnRetention(evidence, deleted), localWal, listed };
  }

  /**
   * Deletes backups from newest to oldest, so that incremental backups are removed before their
   * parents.
   */
  async #remove(
    catalogue: RetentionCatalogue,
    expired: RetentionRuling['backups'],
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const { log } = this.#options;
    for (const backup of expired.toSorted((a, b) => (a.id < b.id ? 1 : -1))) {
      const { id, because } = backup;
      // Stop if the run was aborted after a stall, because the retention decisions may be out of
      // date.
      if (signal.aborted) return;
      try {
        await catalogue.remove(partOf(backup, id));
        progress();
        log.info('Deleted an expired backup', { id, because });
      } catch (error) {
        if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error;
        log.info('Postponed the deletion of an expired backup', { id, because: error.message });
      }
    }
  }

  async #pruneWal(
    { localWal: here, wal: floors, fetchCutoffs }: Verdicts,
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const { wal, log } = this.#options;
    wal.setRetentionCutoffs(fetchCutoffs);
    if (floors === null) return;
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

const describeExpiry = (because: string, obstacle: string | null): string =>
  obstacle === null
    ? `will be deleted: ${because}`
    : `expired (${because}), but deletion is suspended because ${obstacle}`;
