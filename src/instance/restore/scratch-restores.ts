/**
 * Runs the assigned restore drill or preview on a temporary copy of the database, at a lower
 * priority than the main PostgreSQL server. A drill or preview that is interrupted by a restart
 * starts over.
 */
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type InstanceSettings, type Report } from '../../core/model/protocol';
import { buildCorruptionReport } from '../../core/backups/off-site/damage';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { verifyDrillEndLsn } from '../../core/backups/restore/drill-position';
import { selectScratchParameters } from '../../core/backups/restore/scratch-settings';
import {
  type RecoveryProblem,
  type ScratchRestoreInstruction,
  type ScratchRestoreOutcome,
  type ScratchRestoreProgress,
} from '../../core/model/types/restore';
import {
  DRILL_RECOVERY_TARGET,
  ZERO_RESTORE_DURATIONS,
  formatRestoreOutcome,
} from '../../core/backups/restore/scratch-restore';
import { type Archive } from '../archive/archive';
import { type BackupManager } from '../backup/backups';
import { type BackupCatalogue, type BackupPin } from '../backup/catalogue';
import { assertCaughtUpWithPrimary, retryUntilCaughtUp } from './catch-up';
import {
  withScratchCopy,
  type ScratchCopyInputs,
  type ScratchCopyEnvironment,
} from './scratch-copy';
import { runRestoreDrill, type RestoreDrillOptions } from './restore-drill';
import { planRestore, type RestorePlan } from './plan';
import { type WalSegmentSwitcher } from './wal-switcher';
import { runRestorePreview } from './preview';
import { withOffSiteSource, type OffSiteSourceOptions } from './off-site-source';
import { type RecoveryRequest } from './scratch-server';
import { withWalReader } from './wal-records';
import { type InstalledPrograms } from '../major-upgrade/installed-programs';
import { rehearseUpgrade } from '../major-upgrade/rehearsal';
import { clearScratchSpace, withScratchSpace, type ScratchVolumes } from './scratch-space';
import { type OffSiteRecall } from '../off-site/recall';
import { type OpenPreview } from './open-preview';

export interface ScratchRestoreRunnerOptions
  extends Omit<ScratchCopyEnvironment, 'root'>, ScratchVolumes {
  readonly recall: Pick<OffSiteRecall, 'begin'>;
  readonly archive: Pick<
    Archive,
    'contents' | 'fetchForRestore' | 'recoverySource' | 'database' | 'damaged'
  >;
  readonly backups: Pick<BackupManager, 'catalogue' | 'suspect'>;
  readonly remote: Omit<OffSiteSourceOptions, 'root' | 'archive' | 'log'>;
  readonly programs: InstalledPrograms;
  /** The port on which a preview server listens. */
  readonly previewPort: number;
}

interface ActiveRestore {
  readonly order: ScratchRestoreInstruction;
  readonly settings: InstanceSettings;
  readonly abort: AbortController;
  /** Damaged off-site objects by name. */
  readonly damaged: Map<string, UploadPart>;
}

/** The backups and WAL to restore from, either local or downloaded from the off-site store. */
interface Source {
  readonly archive: Pick<Archive, 'contents' | 'fetchForRestore' | 'recoverySource' | 'damaged'>;
  readonly catalogue: BackupCatalogue;
  /** The scratch directory. */
  readonly root: string;
}

interface Attempt {
  readonly plan: RestorePlan;
  readonly copy: ScratchCopyInputs;
}

/** The text that psql prints for the boolean value true. */
const TRUE = 't';
const UNARCHIVED_WAL_CAVEAT =
  "the primary's current WAL could not be archived, so the most recent commits may be missing";

export class ScratchRestoreRunner {
  readonly #options: ScratchRestoreRunnerOptions;
  #active: ActiveRestore | null = null;
  #walSwitcher: WalSegmentSwitcher | null = null;
  #progress: ScratchRestoreProgress | null = null;
  #open: OpenPreview | null = null;
  /** Serializes the restores, because they share one scratch directory. */
  #last: Promise<void>;

  constructor(options: ScratchRestoreRunnerOptions) {
    this.#options = options;
    // Remove temporary copies left by a previous process. This runs in the background to avoid
    // delaying startup.
    this.#last = clearScratchSpace(options).catch((error: unknown) => {
      options.log.warn('Could not remove a leftover temporary database copy', {
        error: errorMessage(error),
      });
    });
  }

  /**
   * Sets the WAL switcher, which ensures that previews and drills include all transactions
   * committed before they started.
   */
  setWalSwitcher(walSwitcher: WalSegmentSwitcher): void {
    this.#walSwitcher = walSwitcher;
  }

  report(): Pick<Report, 'scratchRestore'> {
    const progress = this.#progress;
    const isDumping = progress?.state === 'ready' && this.#open?.isDumping === true;
    return { scratchRestore: isDumping ? { ...progress, isDumping } : progress };
  }

  requirePreview(id: string): OpenPreview {
    if (this.#open !== null && this.#progress?.id === id && this.#progress.state === 'ready') {
      return this.#open;
    }
    throw new OperatingError('refused', 'PreviewEnded', 'the preview is not running');
  }

  applyOrder(order: ScratchRestoreInstruction | null, settings: InstanceSettings): void {
    if (order?.id === this.#active?.order.id) return;
    this.abortBackgroundWork('the request was cancelled');
    if (order === null || this.#progress?.id === order.id) return;
    const active = {
      order,
      settings,
      abort: new AbortController(),
      damaged: new Map<string, UploadPart>(),
    };
    this.#active = active;
    this.#setStatus(order, { state: 'running', words: 'starting' });
    this.#last = this.#last.then(async () => await this.#execute(active));
  }

  abortBackgroundWork(because: string): void {
    if (this.#active === null) return;
    const { order, abort } = this.#active;
    this.#setStatus(order, { state: 'given up', words: because });
    this.#active = null;
    abort.abort();
  }

  /** Aborts the current restore and waits for its cleanup. */
  async close(because = 'the instance manager is shutting down'): Promise<void> {
    this.abortBackgroundWork(because);
    await this.#last;
  }

  async #execute(active: ActiveRestore): Promise<void> {
    const { log } = this.#options;
    const { order, abort } = active;
    const { id, kind } = order;
    log.info('Restore drill or preview started', { id, kind });
    const outcome = await withScratchSpace(this.#options, abort, (root) =>
      this.#runRestore(active, root),
    ).catch((error: unknown): ScratchRestoreOutcome => {
      const problem = problemOf(abort.signal.aborted ? abort.signal.reason : error);
      return { backup: null, restoredTo: null, durations: ZERO_RESTORE_DURATIONS, problem };
    });
    const words = outcome.problem?.message ?? `completed ${formatRestoreOutcome(outcome)}`;
    log.info('Restore drill or preview finished', { id, kind, words });
    const damage =
      active.damaged.size === 0 ? {} : { damage: buildCorruptionReport(active.damaged) };
    this.#setStatus(order, { state: 'ended', words, outcome: { ...outcome, ...damage } });
    if (this.#active === active) this.#active = null;
  }

  async #runRestore(active: ActiveRestore, root: string): Promise<ScratchRestoreOutcome> {
    const { archive, backups, recall, remote, log } = this.#options;
    const { order, settings, abort, damaged } = active;
    const work = { signal: abort.signal, onProgress: this.#progressReporter(order) };
    const primary = await this.#primaryPosition(active);
    if (order.isRemote === true) {
      const download = { ...work, spec: settings.archive.remote, damaged, primary };
      const beganMs = performance.now();
      return await withOffSiteSource(
        order,
        { ...remote, root, archive, log },
        download,
        async (fetched) => {
          const downloadMs = Math.round(performance.now() - beganMs);
          const source = { archive: fetched, catalogue: fetched.catalogue, root };
          const plan = await this.#plan(active, source, primary);
          const { durations, ...outcome } = await this.#restore(active, source, primary, plan);
          return {
            ...outcome,
            durations: { ...durations, unpackMs: durations.unpackMs + downloadMs },
          };
        },
      );
    }
    const source = { archive, catalogue: await backups.catalogue(), root };
    const planLocally = (): Promise<RestorePlan> => this.#plan(active, source, primary);
    const recalled = recall.begin();
    try {
      // A local drill must prove the local archive.
      const plan = await (primary === null
        ? recalled.plan(order, work, planLocally)
        : planLocally());
      return await this.#restore(active, source, primary, plan);
    } finally {
      await recalled.release();
    }
  }

  /** Returns the primary's WAL position, which a drill must reach. Returns null for a preview. */
  async #primaryPosition({ order, abort }: ActiveRestore): Promise<WalEndPosition | null> {
    if (order.kind !== 'drill') return null;
    const walSwitcher = this.#walSwitcher;
    if (walSwitcher === null) {
      throw new Error('could not start the restore drill: the server is still starting');
    }
    return await retryUntilCaughtUp(async () => await walSwitcher.position(), abort.signal);
  }

  async #plan(
    { order, abort }: ActiveRestore,
    source: Source,
    primary: WalEndPosition | null,
  ): Promise<RestorePlan> {
    const reading = {
      archive: source.archive,
      scratch: source.root,
      binDirectory: this.#options.binDirectory,
    };
    const planUntil = (completeUntilMs: number | null): Promise<RestorePlan> =>
      withWalReader(reading, (records) =>
        planRestore(order, { ...source, records, completeUntilMs }),
      );
    if (primary !== null) {
      this.#progressReporter(order)(`waiting for WAL up to ${primary.lsn} to be archived`);
      return await retryUntilCaughtUp(async () => {
        const plan = await planUntil(null);
        assertCaughtUpWithPrimary(plan.expected, primary, plan.wal.histories);
        return plan;
      }, abort.signal);
    }
    // On a busy machine, the last segment can take longer than one wait to be archived.
    const archiveWal = async (): Promise<number | null> => {
      abort.signal.throwIfAborted();
      return (await this.#walSwitcher?.archive()) ?? null;
    };
    const completeUntilMs = (await archiveWal()) ?? (await archiveWal());
    const plan = await planUntil(completeUntilMs);
    if (completeUntilMs !== null || order.target.point.kind !== 'latest') return plan;
    return { ...plan, caveat: [plan.caveat ?? [], UNARCHIVED_WAL_CAVEAT].flat().join('; ') };
  }

  async #restore(
    active: ActiveRestore,
    source: Source,
    primary: WalEndPosition | null,
    plan: RestorePlan,
  ): Promise<ScratchRestoreOutcome> {
    const { archive, catalogue, root } = source;
    const { abort } = active;
    const environment = { ...this.#options, archive, root };
    let outcome: ScratchRestoreOutcome | null = null;
    abort.signal.throwIfAborted();
    const lease = await catalogue.leaseChain(plan.backup);
    try {
      outcome = await withScratchCopy(environment, { plan, lease }, async (copy) =>
        primary !== null
          ? await this.#drill(active, { plan, copy }, primary)
          : await this.#preview(active, { plan, copy }),
      );
      return outcome;
    } finally {
      lease.release();
      if (outcome?.problem !== null) this.#scheduleVerification(active, lease);
    }
  }

  /**
   * Schedules a verification of the local backups after any failure, because a damaged backup can
   * cause errors at any stage.
   */
  #scheduleVerification({ order, abort }: ActiveRestore, { chain }: BackupPin): void {
    if (order.isRemote === true || abort.signal.aborted) return;
    for (const { backup } of chain) this.#options.backups.suspect(backup.id);
  }

  async #drill(
    { order, settings, abort }: ActiveRestore,
    { plan, copy }: Attempt,
    primary: WalEndPosition,
  ): Promise<ScratchRestoreOutcome> {
    const { signal } = abort;
    const {
      backup,
      target: { timeline },
    } = plan;
    const query = { name: 'the validation query in the cluster file', database: settings.database };
    const { restoredTo, durations, problem, upgrade } = await runRestoreDrill(
      {
        ...this.#recoveryOf(order, settings, { plan, copy }),
        target: { ...DRILL_RECOVERY_TARGET, timeline },
        backup,
        queries:
          order.query === null
            ? []
            : [{ ...query, role: settings.owner, query: order.query, expect: TRUE }],
      },
      {
        ...copy.options,
        unpackBackup: async () => await copy.unpackBackup(signal, this.#progressReporter(order)),
        ...this.#upgradeRehearsal({ order, settings, abort }, copy),
      },
      signal,
    );
    const end = { timeline, lsn: restoredTo?.lsn ?? '0/0' };
    const shortfall = verifyDrillEndLsn(end, primary, plan.wal.histories);
    const rehearsed = upgrade === undefined || shortfall !== null ? {} : { upgrade };
    return { backup, restoredTo, durations, problem: problem ?? shortfall, ...rehearsed };
  }

  #upgradeRehearsal(
    { order, settings, abort: { signal } }: Omit<ActiveRestore, 'damaged'>,
    { options: { scratch } }: ScratchCopyInputs,
  ): Pick<RestoreDrillOptions, 'rehearseUpgrade'> {
    const { upgrade } = order;
    if (upgrade === undefined) return {};
    const { programs } = this.#options;
    return {
      rehearseUpgrade: async (server) => {
        this.#progressReporter(order)(`rehearsing the upgrade to PostgreSQL ${upgrade.to}`);
        return await rehearseUpgrade(server, { ...upgrade, scratch, programs, settings, signal });
      },
    };
  }

  async #preview(
    { order, settings, abort }: ActiveRestore,
    { plan, copy }: Attempt,
  ): Promise<ScratchRestoreOutcome> {
    const preview = {
      copy,
      backup: plan.backup,
      recovery: this.#recoveryOf(order, settings, { plan, copy }),
      access: { port: this.#options.previewPort, hba: settings.hba },
      reportProgress: this.#progressReporter(order),
      isForDump: order.isForDump === true,
      onReady: (message: string, outcome: ScratchRestoreOutcome, open: OpenPreview) => {
        this.#open = open;
        const words = plan.caveat === null ? message : `${message}; ${plan.caveat}`;
        this.#setStatus(order, { state: 'ready', words, outcome });
      },
    };
    return await runRestorePreview(preview, abort.signal);
  }

  #recoveryOf(
    order: ScratchRestoreInstruction,
    settings: InstanceSettings,
    { plan, copy }: Attempt,
  ): RecoveryRequest {
    const reportProgress = this.#progressReporter(order);
    const { target, expected, isBehindAll } = plan;
    const { restoreCommand, inspectArchive } = copy;
    const onProgress: RecoveryRequest['onProgress'] = ({ share }) =>
      reportProgress(`replaying WAL, ${share}`);
    const parameters = selectScratchParameters(settings);
    return {
      target,
      expected,
      isBehindAll,
      parameters,
      restoreCommand,
      inspectArchive,
      onProgress,
    };
  }

  #progressReporter(order: ScratchRestoreInstruction): (words: string) => void {
    return (words) => this.#setStatus(order, { state: 'running', words });
  }

  /** Updates the reported status. Late updates from an earlier restore are ignored. */
  #setStatus(
    { id }: ScratchRestoreInstruction,
    status: Pick<ScratchRestoreProgress, 'state' | 'words'> & Partial<ScratchRestoreProgress>,
  ): void {
    if (this.#active?.order.id === id) this.#progress = { id, outcome: null, ...status };
  }
}

function problemOf(error: unknown): RecoveryProblem {
  const reason = error instanceof OperatingError ? error.code : 'RestoreFailed';
  return { reason, message: errorMessage(error) };
}
