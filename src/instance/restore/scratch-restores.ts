/**
 * Runs the assigned restore drill or preview on a temporary copy of the database, at a lower
 * priority than the main PostgreSQL server. A drill or preview that is interrupted by a restart
 * starts over.
 */
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type InstanceSettings, type Report } from '../../core/model/protocol';
import { buildCorruptionReport } from '../../core/backups/off-site/damage';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { verifyDrillEndLsn } from '../../core/backups/restore/drill-position';
import {
  type ScratchRestoreInstruction,
  type ScratchRestoreOutcome,
  type ScratchRestoreProgress,
} from '../../core/model/types/restore';
import { NOTHING_RESTORED, formatRestoreOutcome } from '../../core/backups/restore/scratch-restore';
import { type Archive } from '../archive/archive';
import { type BackupManager } from '../backup/backups';
import { type BackupCatalogue } from '../backup/catalogue';
import { assertCaughtUpWithPrimary, retryUntilCaughtUp } from './catch-up';
import { planWithDrop } from './drop-search';
import { withScratchCopy, type ScratchCopyEnvironment } from './scratch-copy';
import { runRestoreDrill } from './restore-drill';
import { planRestore, type RestorePlan } from './plan';
import { type WalSegmentSwitcher } from './wal-switcher';
import { withOffSiteSource, type OffSiteSourceOptions } from './off-site-source';
import { withWalReader } from './wal-records';
import { type InstalledPrograms } from '../major-upgrade/installed-programs';
import { rehearseUpgrade } from '../major-upgrade/rehearsal';
import { clearScratchSpace, withScratchSpace, type ScratchVolumes } from './scratch-space';
import { type OffSiteRecall } from '../off-site/recall';
import { OpenPreview } from './open-preview';
import { toRecoveryProblem, type ScratchCopy, withRecoveredCopy } from './recovered-copy';
import { TaskRunner, type TaskRun, type TaskStatus } from '../task-runner';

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

type Status = TaskStatus<ScratchRestoreProgress>;

interface ActiveRestore extends TaskRun<Status> {
  readonly order: ScratchRestoreInstruction;
  readonly settings: InstanceSettings;
  /** Damaged off-site objects by name. */
  readonly damaged: Map<string, UploadPart>;
}

/** The backups and WAL to restore from, either local or downloaded from the off-site store. */
interface Source {
  readonly archive: Pick<Archive, 'contents' | 'fetchForRestore' | 'recoverySource' | 'damaged'>;
  readonly catalogue: BackupCatalogue;
  /** The scratch directory. */
  readonly root: string;
  /** The position that a drill must reach. Null for a preview. */
  readonly primary: WalEndPosition | null;
}

/** The text that psql prints for the boolean value true. */
const TRUE = 't';
const UNARCHIVED_WAL_CAVEAT =
  "the primary's current WAL could not be archived, so the most recent commits may be missing";

export class ScratchRestoreRunner {
  readonly #options: ScratchRestoreRunnerOptions;
  readonly #runner: TaskRunner<ScratchRestoreInstruction, Status>;
  #walSwitcher: WalSegmentSwitcher | null = null;
  #open: OpenPreview | null = null;

  constructor(options: ScratchRestoreRunnerOptions) {
    this.#options = options;
    // Remove temporary copies left by a previous process. This runs in the background to avoid
    // delaying startup.
    const cleared = clearScratchSpace(options).catch((error: unknown) => {
      options.log.warn('Could not remove a leftover temporary database copy', {
        error: errorMessage(error),
      });
    });
    this.#runner = new TaskRunner('Restore drill or preview', options.log, cleared);
  }

  /**
   * Sets the WAL switcher, which ensures that previews and drills include all transactions
   * committed before they started.
   */
  setWalSwitcher(walSwitcher: WalSegmentSwitcher): void {
    this.#walSwitcher = walSwitcher;
  }

  report(): Pick<Report, 'scratchRestore'> {
    const last = this.#runner.progress;
    const progress = last && { outcome: null, ...last };
    const isDumping = progress?.state === 'ready' && this.#open?.isDumping === true;
    return { scratchRestore: isDumping ? { ...progress, isDumping } : progress };
  }

  requirePreview(id: string): OpenPreview {
    const { progress } = this.#runner;
    if (this.#open !== null && progress?.id === id && progress.state === 'ready') return this.#open;
    throw new OperatingError('refused', 'PreviewEnded', 'the preview is not running');
  }

  applyOrder(order: ScratchRestoreInstruction | null, settings: InstanceSettings): void {
    if (order === null) return void this.giveUp('the request was cancelled');
    this.#runner.start(order, { kind: order.kind }, (run) =>
      this.#execute({ ...run, order, settings, damaged: new Map() }),
    );
  }

  /** Aborts the current restore, which the operator then repeats. Resolves after its cleanup. */
  giveUp(because: string): Promise<void> {
    return this.#runner.abandon({ state: 'given up', words: because, outcome: null });
  }

  async close(): Promise<void> {
    this.#runner.close();
    await this.giveUp('the instance manager is shutting down');
  }

  async #execute(active: ActiveRestore): Promise<Status> {
    const { abort, signal, damaged } = active;
    const outcome = await withScratchSpace(this.#options, abort, (root) =>
      this.#runRestore(active, root),
    ).catch((error: unknown) => ({
      ...NOTHING_RESTORED,
      problem: toRecoveryProblem(signal.aborted ? signal.reason : error, 'RestoreFailed'),
    }));
    const words = outcome.problem?.message ?? `completed ${formatRestoreOutcome(outcome)}`;
    const damage = damaged.size === 0 ? {} : { damage: buildCorruptionReport(damaged) };
    return { state: 'ended', words, outcome: { ...outcome, ...damage } };
  }

  async #runRestore(active: ActiveRestore, root: string): Promise<ScratchRestoreOutcome> {
    const { archive, backups, recall, remote, log } = this.#options;
    const { order, settings, signal, onProgress, damaged } = active;
    const work = { signal, onProgress };
    const primary = await this.#primaryPosition(active);
    if (order.isRemote) {
      const download = { ...work, spec: settings.archive.remote, damaged, primary };
      const beganMs = performance.now();
      return await withOffSiteSource(
        order,
        { ...remote, root, archive, log },
        download,
        async (fetched) => {
          const downloadMs = Math.round(performance.now() - beganMs);
          const source = { archive: fetched, catalogue: fetched.catalogue, root, primary };
          const plan = await this.#plan(active, source);
          const { durations, ...outcome } = await this.#restore(active, source, plan);
          return {
            ...outcome,
            durations: { ...durations, unpackMs: durations.unpackMs + downloadMs },
          };
        },
      );
    }
    const source = { archive, catalogue: await backups.catalogue(), root, primary };
    const recalled = recall.begin();
    const planRequest = (request: RestoreRequest): Promise<RestorePlan> =>
      recalled.plan(request, work, () =>
        this.#plan({ ...active, order: { ...order, ...request } }, source),
      );
    try {
      // A local drill must prove the local archive.
      const plan = await (primary === null
        ? planWithDrop(order, { ...this.#options, ...source, ...work, settings, plan: planRequest })
        : this.#plan(active, source));
      return await this.#restore(active, source, plan);
    } finally {
      await recalled.release();
    }
  }

  /** Returns the primary's WAL position, which a drill must reach. Returns null for a preview. */
  async #primaryPosition({ order, signal }: ActiveRestore): Promise<WalEndPosition | null> {
    if (order.kind !== 'drill') return null;
    const walSwitcher = this.#walSwitcher;
    if (walSwitcher === null) {
      throw new Error('could not start the restore drill: the server is still starting');
    }
    return await retryUntilCaughtUp(async () => await walSwitcher.position(), signal);
  }

  async #plan({ order, signal, onProgress }: ActiveRestore, source: Source): Promise<RestorePlan> {
    const { archive, root: scratch, primary } = source;
    const reading = { archive, scratch, binDirectory: this.#options.binDirectory };
    const planUntil = (completeUntilMs: number | null): Promise<RestorePlan> =>
      withWalReader(reading, (records) =>
        planRestore(order, { ...source, records, completeUntilMs }),
      );
    if (primary !== null) {
      onProgress(`waiting for WAL up to ${primary.lsn} to be archived`);
      return await retryUntilCaughtUp(async () => {
        const plan = await planUntil(null);
        assertCaughtUpWithPrimary(plan.expected, primary, plan.wal.histories);
        return plan;
      }, signal);
    }
    // On a busy machine, the last segment can take longer than one wait to be archived.
    const archiveWal = async (): Promise<number | null> => {
      signal.throwIfAborted();
      return (await this.#walSwitcher?.archive()) ?? null;
    };
    const completeUntilMs = (await archiveWal()) ?? (await archiveWal());
    const plan = await planUntil(completeUntilMs);
    if (completeUntilMs !== null || order.target.point.kind !== 'latest') return plan;
    return { ...plan, caveat: [plan.caveat ?? [], UNARCHIVED_WAL_CAVEAT].flat().join('; ') };
  }

  async #restore(
    active: ActiveRestore,
    { archive, catalogue, root, primary }: Source,
    plan: RestorePlan,
  ): Promise<ScratchRestoreOutcome> {
    const environment = { ...this.#options, archive, root };
    let outcome: ScratchRestoreOutcome | null = null;
    active.signal.throwIfAborted();
    const lease = await catalogue.leaseChain(plan.backup);
    try {
      outcome = await withScratchCopy(environment, { ...active, plan, lease }, (copy) =>
        primary === null
          ? this.#preview(active, plan, copy)
          : this.#drill(active, plan, copy, primary),
      );
      return outcome;
    } finally {
      lease.release();
      // Verify the local backups after any failure, because damage can cause errors at any stage.
      if (outcome?.problem !== null && !active.order.isRemote && !active.signal.aborted) {
        for (const { backup } of lease.chain) this.#options.backups.suspect(backup.id);
      }
    }
  }

  async #drill(
    { order: { query, upgrade: wanted }, settings, signal, onProgress }: ActiveRestore,
    { target: { timeline }, wal }: RestorePlan,
    copy: ScratchCopy,
    primary: WalEndPosition,
  ): Promise<ScratchRestoreOutcome> {
    const { database, owner: role } = settings;
    const name = 'the validation query in the cluster file';
    const rehearsal = { scratch: copy.scratch, programs: this.#options.programs, settings, signal };
    const { backup, restoredTo, durations, problem, upgrade } = await runRestoreDrill(copy, {
      queries: query === null ? [] : [{ name, database, role, query, expect: TRUE }],
      rehearse: async (server) => {
        if (wanted === null) return undefined;
        onProgress(`rehearsing the upgrade to PostgreSQL ${wanted.to}`);
        return await rehearseUpgrade(server, { ...wanted, ...rehearsal });
      },
    });
    const end = { timeline, lsn: restoredTo?.lsn ?? '0/0' };
    const shortfall = verifyDrillEndLsn(end, primary, wal.histories);
    const rehearsed = upgrade === undefined || shortfall !== null ? {} : { upgrade };
    return { backup, restoredTo, durations, problem: problem ?? shortfall, ...rehearsed };
  }

  /** Runs until it is aborted, unless the target is unreachable, its server exits or its dump ends. */
  async #preview(
    { order, settings, setStatus }: ActiveRestore,
    { caveat }: RestorePlan,
    copy: ScratchCopy,
  ): Promise<ScratchRestoreOutcome> {
    const access = { port: this.#options.previewPort, hba: settings.hba };
    return await withRecoveredCopy({ ...copy, access }, 'RestoreFailed', async (recovered) => {
      const { server, message, outcome } = recovered;
      // A dump of this copy would succeed with the wrong rows.
      if (outcome.problem !== null) return outcome;
      const open = new OpenPreview({ address: server.address, binDirectory: copy.binDirectory });
      this.#open = open;
      const words = caveat === null ? message : `${message}; ${caveat}`;
      setStatus({ state: 'ready', words, outcome });
      const isOver = (): boolean => order.isForDump && open.isDumpOver;
      await server.ended(copy.signal, isOver);
      if (isOver()) return outcome;
      const exited = 'the preview server exited unexpectedly. Check the log for the cause';
      return { problem: { reason: 'PreviewEnded', message: exited } };
    });
  }
}
