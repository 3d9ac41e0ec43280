/**
 * Monitors an in-place restore. It reports whether the target is reachable before any data is
 * changed, and then reports recovery progress.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pLimit from 'p-limit';
import { rejectExternalTablespaces } from '../../adapters/postgres/tablespaces';
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { parseWalSegmentName, segmentStartLsn } from '../../core/backups/archive/wal-files';
import { describeCorruptBackup } from '../../core/backups/damage';
import { errorMessage, OperatingError, hasErrorCode } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { type Position } from '../../core/postgres/position';
import { type PostgresReport, type Report, type Assignment } from '../../core/model/protocol';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { RESTORE_REFUSALS } from '../../core/backups/restore/bootstrap';
import { RESTORE_FILE_NAMES, type RestoreJournal } from '../../core/backups/restore/in-place';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import {
  type InPlaceRestoreRequest,
  type RestoreFeasibility,
  type RestoreProgress,
} from '../../core/model/types/restore';
import { type Archive } from '../archive/archive';
import { type BackupManager } from '../backup/backups';
import { checkDataVolumeReserve, requireDiskSpace, whileSpaceLasts } from '../backup/disk-space';
import { estimateBackupChainBytes, requireScratchSpace, unpackBackupChain } from '../backup/unpack';
import {
  LOST_TAIL_CAVEAT,
  findUnconfirmedEnd,
  awaitPeerArchives,
  describeKnownLoss,
  requireWalOfEarlierAttempt,
} from './lost-tail';
import { unpackedBackupDirectory } from '../volume/volume';
import { type DropSearchOptions, planWithDrop, refuseDrop } from './drop-search';
import { planRestore, type RestorePlan } from './plan';
import { type WalSegmentSwitcher } from './wal-switcher';
import { withWalReader } from './wal-records';
import { type Log } from '../../adapters/log';
import { type OffSiteRecall, type RecalledFiles } from '../off-site/recall';
import {
  RestorePreparation,
  type RestorePreparationOptions,
  type Work,
} from './restore-preparation';
import { RESTORE_JOURNAL } from '../../adapters/stored/restore-journal';

export interface RestoreMonitorOptions extends RestorePreparationOptions {
  readonly recall: Pick<OffSiteRecall, 'begin'>;
  readonly log: Log;
  readonly archive: Pick<
    Archive,
    'contents' | 'fetchForRestore' | 'damaged' | 'database' | 'peers' | 'isWalUnusable'
  >;
  /** A scratch directory for WAL segments fetched while searching for the recovery target. */
  readonly scratch: string;
  readonly present: Pick<WalSegmentSwitcher, 'archive'>;
  readonly backups: Pick<
    BackupManager,
    'catalogue' | 'runWorkersOnce' | 'ensureIntact' | 'hasPolicy'
  >;
  /** Opens the archive if PostgreSQL has not been started in this container yet. */
  readonly ensureArchiveOpen: () => Promise<void>;
  /** How far the primary's WAL has reached according to the operator. */
  readonly reachedPositions: () => readonly Position[];
  readonly archiveRemainingWal: () => Promise<void>;
  readonly postgres: { readonly report: PostgresReport };
  /** Whether PostgreSQL is about to run as the primary, and has not failed to start. */
  readonly isStarting: () => boolean;
  /** Returns the ID of the restore that produced the current data directory, or null. */
  readonly restored: () => string | null;
  /** The outcome of the last recovery of a restored copy. */
  readonly recovered: () => RestoreProgress | null;
  readonly copy: () => Omit<DropSearchOptions, keyof Work | 'root' | 'plan' | 'catalogue'>;
  readonly onChange: () => void;
}

const START_POLL_MS = 500;

export class RestoreMonitor {
  readonly #options: RestoreMonitorOptions;
  #isArchiveOffered = false;
  #requestedId: string | null = null;
  #checkAbort: AbortController | null = null;
  readonly #preparation: RestorePreparation;
  readonly #recalled: RecalledFiles;
  /** The steps that use the preparation run one at a time. */
  readonly #inTurn = pLimit(1);
  /** True at first, because an earlier process may have left an unpacked backup. */
  #needsCleanup = true;
  /** The approximate replay position: the start of the most recently requested segment. */
  #requestedLsn: Lsn | null = null;
  /** Set if the target became unreachable after the check, for example because the last WAL is damaged. */
  #refusal: RestoreProgress | null = null;
  /** A warning if the archive is not known to have the last commit. */
  #lostTail: string | null = null;
  #checkProgress: string | null = null;
  #feasibility: RestoreFeasibility | null = null;
  /**
   * Caches the plan. A recovery target's position never changes, so the WAL is searched only once,
   * while the primary is still running.
   */
  #cachedPlan: { readonly id: string; readonly plan: RestorePlan } | null = null;

  constructor(options: RestoreMonitorOptions) {
    this.#options = options;
    this.#preparation = new RestorePreparation(options);
    this.#recalled = options.recall.begin();
  }

  report(): Pick<Report, 'restoreFeasibility' | 'restoreCheckProgress' | 'restored'> {
    const progress =
      this.#checkProgress === null ? {} : { restoreCheckProgress: this.#checkProgress };
    return {
      restoreFeasibility: this.#feasibility,
      ...progress,
      restored: this.#refusal ?? this.#restored(),
    };
  }

  #restored(): RestoreProgress | null {
    const { restored, recovered, postgres } = this.#options;
    const [id, outcome] = [restored(), recovered()];
    if (id === null) return null;
    const isRunning = postgres.report.state === 'primary';
    if (outcome?.id === id && (isRunning || outcome.state === 'ended')) return outcome;
    return { id, state: 'replaying', lsn: this.#requestedLsn, lastCommitAt: null };
  }

  recordRequest(name: string, segmentBytes: number): void {
    const segment = parseWalSegmentName(name, segmentBytes);
    if (segment !== null) this.#requestedLsn = segmentStartLsn(segment.number, segmentBytes);
  }

  /** Plans a restore whose backup is already unpacked. */
  async replan(journal: RestoreJournal, signal: AbortSignal): Promise<RestorePlan> {
    const work = { signal, onProgress: () => undefined };
    return await this.#inTurn(() =>
      this.#recalled.plan(journal, work, () => this.#choose(journal)),
    );
  }

  /** Replaces WAL whose loss is first noticed during replay. Without it, the restore fails at its end. */
  async fetchLostWal(journal: RestoreJournal, signal: AbortSignal): Promise<void> {
    await this.#inTurn(() =>
      this.#recalled.fetchLostWal(journal, { signal, onProgress: () => undefined }),
    ).catch((error: unknown) =>
      this.#options.log.warn('Could not fetch lost WAL from the off-site store', {
        error: errorMessage(error),
      }),
    );
  }

  follow({
    plannedRestore,
    task,
    replacementVolume,
  }: Pick<Assignment, 'plannedRestore' | 'task' | 'replacementVolume'>): void {
    this.#offerArchive(replacementVolume !== undefined);
    this.#requestFeasibilityCheck(plannedRestore);
    if (task.kind !== 'restored' || task.order.id !== this.#refusal?.id) this.#refusal = null;
    const isRestoring = plannedRestore !== null || task.kind === 'restored';
    // The server also stops or waits between the steps of a restore.
    if (isRestoring || !this.#needsCleanup || !['primary', 'standby', 'idle'].includes(task.kind)) {
      this.#needsCleanup ||= isRestoring;
      return;
    }
    this.#needsCleanup = false;
    this.#inTurn(() => this.#preparation.discard().finally(() => this.#recalled.release())).catch(
      (error: unknown) =>
        this.#options.log.warn('Could not remove the temporary files of a restore', {
          error: errorMessage(error),
        }),
    );
  }

  /** The archive of a server that cannot run may have WAL that another server's restore needs. */
  #offerArchive(isNeeded: boolean): void {
    const { archive, ensureArchiveOpen, log } = this.#options;
    if (isNeeded && !this.#isArchiveOffered && archive.database === null) {
      this.#inTurn(() => ensureArchiveOpen().then(() => archive.contents())).catch(
        (error: unknown) =>
          log.warn('Could not open the archive for a restore', { error: errorMessage(error) }),
      );
    }
    this.#isArchiveOffered = isNeeded;
  }

  #requestFeasibilityCheck(order: InPlaceRestoreRequest | null): void {
    if (order?.id === this.#requestedId) return;
    this.#checkAbort?.abort();
    this.#requestedId = order?.id ?? null;
    if (order === null || order.id === this.#feasibility?.id) return;
    this.#checkAbort = new AbortController();
    const { signal } = this.#checkAbort;
    void this.#inTurn(() => this.#checkFeasibility(order, signal));
  }

  /** Plans the restore, and fills the empty `directory` with its backup. */
  async unpack(order: InPlaceRestoreRequest, directory: string, work: Work): Promise<RestorePlan> {
    const { backups, binDirectory } = this.#options;
    return await this.#inTurn(async () => {
      const plan = await this.#plan(order, work).catch((error: unknown) => {
        if (hasErrorCode(error, ...RESTORE_REFUSALS)) {
          const remark = errorMessage(error);
          this.#refusal = { id: order.id, state: 'ended', lsn: null, lastCommitAt: null, remark };
        }
        throw error;
      });
      this.#refusal = null;
      const { backup } = plan;
      this.#requestedLsn = null;
      if (await this.#preparation.moveTo(directory, backup)) return plan;
      const catalogue = await backups.catalogue();
      const { chain, release } = await catalogue.leaseChain(backup);
      await catalogue
        .withWorkDirectory('restore', backup, (scratch) =>
          unpackBackupChain(chain, directory, { ...work, binDirectory, scratch }),
        )
        .finally(release);
      return plan;
    });
  }

  /**
   * Plans a restore using a backup that passes checksum verification. Damaged backups are repaired
   * if possible and skipped otherwise. Throws if the target is unreachable.
   */
  async #plan(order: InPlaceRestoreRequest, work: Work): Promise<RestorePlan> {
    if (this.#cachedPlan?.id !== order.id) this.#lostTail = await this.#recoverLostTail(work);
    const planRequest = (request: RestoreRequest): Promise<RestorePlan> =>
      this.#recalled
        .plan(request, { ...work, mayLackBackups: this.#lostTail !== null }, () =>
          this.#choose({ ...request, id: request === order ? order.id : randomUUID() }),
        )
        .catch(async (error: unknown) => {
          throw await this.#withDamage(error);
        });
    for (;;) {
      work.signal.throwIfAborted();
      const { point } = order.target;
      if (point.kind === 'name' && point.drop && this.#cachedPlan?.id !== order.id) {
        const plan = await this.#planBeforeDrop(order, work, planRequest);
        this.#cachedPlan = { id: order.id, plan };
      }
      const plan = await planRequest(order);
      if (await this.#preparation.prepare(plan.backup, work)) return plan;
      this.#cachedPlan = null;
    }
  }

  /** The search borrows the space of the unpacked backup. Without all WAL, it would find an earlier drop. */
  async #planBeforeDrop(order: RestoreRequest, work: Work, plan: DropSearchOptions['plan']) {
    const { postgres, restored, present, volume, isStarting, backups, copy } = this.#options;
    const isStopped = postgres.report.state !== 'primary' && !isStarting();
    if (restored() === null && isStopped) await this.#options.archiveRemainingWal();
    else if (restored() === null && (await present.archive()) === null) {
      throw refuseDrop('could not archive the latest WAL');
    }
    const [root, catalogue] = [unpackedBackupDirectory(volume), await backups.catalogue()];
    const check = () => checkDataVolumeReserve(volume, 'could not search for the drop');
    await this.#preparation.discard();
    return await whileSpaceLasts(check, work.signal, (signal) =>
      planWithDrop(order, { ...copy(), ...work, root, plan, catalogue, signal }),
    );
  }

  async #recoverLostTail(work: Work): Promise<string | null> {
    const { postgres, restored, volume, archive } = this.#options;
    if (restored() === null && postgres.report.state === 'primary') return null;
    const end = await findUnconfirmedEnd(volume, archive, this.#options.reachedPositions());
    if (end === null) return null;
    // An earlier attempt has already fetched this WAL.
    if (restored() !== null) return LOST_TAIL_CAVEAT;
    const warning = await awaitPeerArchives(archive, this.#options.backups, work.signal);
    const caveat = await this.#recalled.fetchLastWal(end.timeline, work).then(
      () => warning,
      (error: unknown) =>
        `${warning}. The off-site copy may have them, but could not be read: ${errorMessage(error)}`,
    );
    // The restore would otherwise end on an earlier timeline, and reuse the ID of a later one.
    if (
      newestTimelineHistory((await archive.contents())?.histories ?? {}).timeline >= end.timeline
    ) {
      return caveat;
    }
    const message = `could not restore in place: no available archive has the cluster's timeline ${end.timeline}, and ${caveat}. Restore into a new cluster instead (spec.bootstrap.restore)`;
    throw new OperatingError('refused', 'WalMissing', message);
  }

  /**
   * Adds details of any damaged backup to a planning error, because the planner skips damaged
   * backups silently.
   */
  async #withDamage(error: unknown): Promise<unknown> {
    if (!(error instanceof OperatingError) || error.code !== 'TargetUnreachable') return error;
    const catalogue = await this.#options.backups.catalogue();
    const { backups } = await catalogue.list();
    const damage = describeCorruptBackup(backups.filter(({ method }) => method !== 'dump'));
    if (damage === null) return error;
    // Discard the cached plan, because it may use the damaged backup.
    this.#cachedPlan = null;
    const message = `${error.message}. Note that ${damage}. Start a server that has an intact copy and retry, or restore the off-site copy into a new cluster`;
    return new OperatingError(error.kind, error.code, message, error);
  }

  async #choose({
    id,
    target,
    backup,
  }: Omit<InPlaceRestoreRequest, 'by' | 'at'>): Promise<RestorePlan> {
    const { archive, backups, volume, scratch, binDirectory } = this.#options;
    for (const name of [RESTORE_FILE_NAMES.data, RESTORE_FILE_NAMES.before]) {
      await rejectExternalTablespaces(
        join(volume, name),
        `could not restore to ${describeRecoveryTarget(target)}`,
      );
    }
    const catalogue = await backups.catalogue();
    if (this.#cachedPlan?.id === id) return this.#cachedPlan.plan;
    // Treat all commits so far as restorable, because any remaining WAL will be archived before the
    // data directory is set aside.
    const completeUntilMs = this.#lostTail === null ? Date.now() : null;
    const plan = await withWalReader(
      { archive, scratch, binDirectory },
      async (records) =>
        await planRestore({ target, backup }, { archive, catalogue, records, completeUntilMs }),
    );
    // Do not cache a plan that depends on the end of WAL, which is still advancing.
    if (plan.target.point.kind !== 'latest' && !plan.isBehindAll) {
      this.#cachedPlan = { id, plan };
      return plan;
    }
    requireWalOfEarlierAttempt(plan, (await RESTORE_JOURNAL.read(volume))?.replay?.expected);
    if (this.#lostTail !== null) {
      return {
        ...plan,
        caveat: this.#lostTail + describeKnownLoss(plan.wal, this.#options.reachedPositions()),
      };
    }
    return plan;
  }

  async #checkFeasibility(order: InPlaceRestoreRequest, signal: AbortSignal): Promise<void> {
    const { id } = order;
    try {
      await this.#options.ensureArchiveOpen();
      const { backup, target, caveat } = await this.#planWithLatestWal(order, signal);
      await this.#requireSpace(backup);
      signal.throwIfAborted();
      const from = `from backup ${backup} on timeline ${target.timeline}`;
      const words = caveat === null ? from : `${from}; ${caveat}`;
      this.#feasibility = { id, isPossible: true, words };
    } catch (error) {
      if (signal.aborted) return;
      this.#feasibility = { id, isPossible: false, words: errorMessage(error) };
    } finally {
      this.#checkProgress = null;
    }
    this.#options.onChange();
  }

  async #planWithLatestWal(
    order: InPlaceRestoreRequest,
    signal: AbortSignal,
  ): Promise<RestorePlan> {
    const { restored, present, isStarting, postgres, backups } = this.#options;
    const work = { signal, onProgress: (text: string) => void (this.#checkProgress = text) };
    // A restored copy has archiving disabled, and its WAL is not needed.
    const isComplete = restored() !== null || (await present.archive()) !== null;
    try {
      return await this.#plan(order, work);
    } catch (error) {
      signal.throwIfAborted();
      const isBeyondWal = error instanceof OperatingError && error.code === 'TargetNotReached';
      if (isComplete && isBeyondWal) throw error;
    }
    // A refusal would advise giving up commits that a starting server is about to archive.
    while (!isComplete && isStarting()) await sleep(START_POLL_MS, undefined, { signal });
    if (!isComplete) {
      await (postgres.report.state === 'primary'
        ? present.archive()
        : this.#options.archiveRemainingWal());
    }
    // The required backup may still have to be copied from a peer.
    for (let passes = 0; passes < 2; passes += 1) await backups.runWorkersOnce();
    return await this.#plan(order, work);
  }

  /**
   * Checks that the volume has space for both the restored copy and the current data. This runs
   * before any server is stopped.
   */
  async #requireSpace(backup: string): Promise<void> {
    if (this.#preparation.isUnpacked(backup)) return;
    const catalogue = await this.#options.backups.catalogue();
    const { chain, release } = await catalogue.leaseChain(backup);
    try {
      await requireDiskSpace(this.#options.volume, {
        errorPrefix: `could not restore backup ${backup}`,
        volumeLabel: 'the data volume',
        bytes: await estimateBackupChainBytes(chain),
        hint: 'Nothing was written. Free up disk space on the volume, or restore the backup into a new cluster',
      });
      await requireScratchSpace(chain, catalogue.directory);
    } finally {
      release();
    }
  }
}
