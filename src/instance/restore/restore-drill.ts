/**
 * A restore drill restores a backup into a temporary server, checks it and deletes it. This proves
 * that the backup is usable and measures the recovery time.
 */
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type RecoveryResult } from '../../core/backups/restore/recovery';
import {
  type RecoveredPosition,
  type RecoveryProblem,
  type RestoreDurations,
} from '../../core/model/types/restore';
import { ZERO_RESTORE_DURATIONS } from '../../core/backups/restore/scratch-restore';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import { measureDirectorySize } from '../rejoin/disk-space';
import {
  runValidationQuery,
  checkTableIntegrity,
  type RestoreCheckResult,
  type ValidationQueryCheck,
} from './checks';
import { ScratchServer, type RecoveryRequest, type ScratchServerOptions } from './scratch-server';
import { type UpgradeRehearsal } from '../../core/model/types/major-upgrade';

export interface DrillRequest extends RecoveryRequest {
  /** The ID of the backup to restore. */
  readonly backup: string;
  readonly queries: readonly ValidationQueryCheck[];
}

export interface RestoreDrillOptions extends ScratchServerOptions {
  /** Unpacks the backup into `dataDirectory`, ready for recovery. No fsync is required. */
  readonly unpackBackup: (dataDirectory: string, signal: AbortSignal) => Promise<void>;
  /** Rehearses a major upgrade on the copy, after it has passed its checks. */
  readonly rehearseUpgrade?: (server: ScratchServer) => Promise<UpgradeRehearsal>;
}

export interface DrillReport {
  /** The start time in ISO 8601 format. */
  readonly startedAt: string;
  readonly backup: string;
  /** Human-readable description of the recovery target. */
  readonly target: string;
  /** The position that recovery reached, or null if recovery did not run. */
  readonly restoredTo: RecoveredPosition | null;
  /** Size of the data directory before replay. */
  readonly bytes: number;
  readonly durations: RestoreDurations;
  readonly checks: readonly RestoreCheckResult[];
  /** The reason why the drill failed, or null if it succeeded. */
  readonly problem: RecoveryProblem | null;
  readonly upgrade?: UpgradeRehearsal;
}

/**
 * Runs a restore drill and then removes the temporary copy, whatever the outcome. Throws if the
 * drill is aborted.
 */
export async function runRestoreDrill(
  order: DrillRequest,
  options: RestoreDrillOptions,
  signal: AbortSignal,
): Promise<DrillReport> {
  const scratchServer = new ScratchServer(options);
  const drill = new Drill(order);
  try {
    await drill.run(scratchServer, options, signal);
  } catch (error) {
    signal.throwIfAborted();
    drill.fail(problemOf(error));
  } finally {
    await scratchServer.remove();
  }
  return drill.report;
}

/** Runs the steps of a drill and accumulates its report. */
class Drill {
  readonly #order: DrillRequest;
  #report: DrillReport;

  constructor(order: DrillRequest) {
    this.#order = order;
    this.#report = {
      startedAt: new Date().toISOString(),
      backup: order.backup,
      target: describeRecoveryTarget(order.target),
      restoredTo: null,
      bytes: 0,
      durations: ZERO_RESTORE_DURATIONS,
      checks: [],
      problem: null,
    };
  }

  get report(): DrillReport {
    return this.#report;
  }

  /** Records a problem, unless an earlier problem has already been recorded. */
  fail(problem: RecoveryProblem | null): void {
    this.#report = { ...this.#report, problem: this.#report.problem ?? problem };
  }

  async run(
    scratchServer: ScratchServer,
    options: RestoreDrillOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const { dataDirectory } = options.scratch;
    await this.#timed('unpackMs', async () => await options.unpackBackup(dataDirectory, signal));
    this.#report = { ...this.#report, bytes: await measureDirectorySize(dataDirectory) };
    const recovery = await this.#timed('recoverMs', async () => {
      return await scratchServer.recover(this.#recoveryOrder(), signal);
    });
    this.#report = { ...this.#report, restoredTo: recovery.restoredTo };
    this.fail(recovery.problem);
    if (!isRunning(recovery)) return;
    const server = { address: scratchServer.address, binDirectory: options.binDirectory };
    await this.#timed('checkMs', async () => {
      for (const result of await checkTableIntegrity(server, signal)) this.#recordCheck(result);
      for (const query of this.#order.queries) {
        this.#recordCheck(await runValidationQuery(server, query, signal));
      }
    });
    if (this.#report.problem !== null || options.rehearseUpgrade === undefined) return;
    const upgrade = await options.rehearseUpgrade(scratchServer);
    this.#report = { ...this.#report, upgrade };
  }

  /**
   * Builds the recovery request. The copy is always promoted, because installing the amcheck
   * extension requires a writable server.
   */
  #recoveryOrder(): RecoveryRequest {
    return { ...this.#order, target: { ...this.#order.target, action: 'promote' } };
  }

  #recordCheck(result: RestoreCheckResult): void {
    this.#report = { ...this.#report, checks: [...this.#report.checks, result] };
    const { name, detail, passed } = result;
    if (!passed) this.fail({ reason: 'CheckFailed', message: `${name} failed: ${detail}` });
  }

  async #timed<T>(name: keyof DrillReport['durations'], work: () => Promise<T>): Promise<T> {
    const fromMs = performance.now();
    try {
      return await work();
    } finally {
      const tookMs = Math.round(performance.now() - fromMs);
      const durations = { ...this.#report.durations, [name]: tookMs };
      this.#report = { ...this.#report, durations };
    }
  }
}

const isRunning = ({ end }: RecoveryResult): boolean => end === 'promoted' || end === 'paused';

function problemOf(error: unknown): RecoveryProblem {
  const explained = explainPostgresFailure(error, {
    attempted: 'could not restore the backup into a temporary server',
    fallbackReason: 'DrillFailed',
  });
  const reason = explained instanceof OperatingError ? explained.code : 'DrillFailed';
  return { reason, message: errorMessage(explained) };
}
