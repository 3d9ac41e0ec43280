/** The steps that all scratch restores share: unpack the backup, recover it, and remove the copy. */
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { NOTHING_RESTORED } from '../../core/backups/restore/scratch-restore';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import {
  type RecoveryProblem,
  type RestoreDurations,
  type ScratchRestoreOutcome,
} from '../../core/model/types/restore';
import { ScratchServer, type RecoveryRequest, type ScratchServerOptions } from './scratch-server';

export interface ScratchCopy extends ScratchServerOptions {
  /** The ID of the backup to restore. */
  readonly backup: string;
  /** Unpacks the backup into the data directory, ready for recovery. No fsync is required. */
  readonly unpackBackup: () => Promise<void>;
  readonly recovery: RecoveryRequest;
  readonly signal: AbortSignal;
}

export interface RecoveredCopy {
  readonly server: ScratchServer;
  /** Describes where recovery stopped. */
  readonly message: string;
  /** It can have a problem although the server is running. */
  readonly outcome: ScratchRestoreOutcome;
  readonly timed: <T>(phase: keyof RestoreDurations, work: () => Promise<T>) => Promise<T>;
}

/**
 * Calls `use` if the copy is running after recovery, and adds its findings to the outcome. Always
 * removes the copy. Throws only if the restore is aborted.
 */
export async function withRecoveredCopy(
  copy: ScratchCopy,
  fallbackReason: Reason,
  use: (recovered: RecoveredCopy) => Promise<Pick<ScratchRestoreOutcome, 'problem' | 'upgrade'>>,
): Promise<ScratchRestoreOutcome> {
  const server = new ScratchServer(copy);
  let outcome: ScratchRestoreOutcome = { ...NOTHING_RESTORED, backup: copy.backup };
  const timed: RecoveredCopy['timed'] = (phase, work) => {
    const fromMs = performance.now();
    return work().finally(() => {
      const tookMs = Math.round(performance.now() - fromMs);
      outcome = { ...outcome, durations: { ...outcome.durations, [phase]: tookMs } };
    });
  };
  try {
    await timed('unpackMs', copy.unpackBackup);
    const { restoredTo, problem, message, end } = await timed('recoverMs', () =>
      server.recover(copy.recovery, copy.signal),
    );
    outcome = { ...outcome, restoredTo, problem };
    if (end === 'exited') return outcome;
    const findings = await use({ server, message, outcome, timed });
    return { ...outcome, ...findings };
  } catch (error) {
    copy.signal.throwIfAborted();
    const attempted = 'could not restore the backup into a temporary server';
    const explained = explainPostgresFailure(error, attempted, fallbackReason);
    return { ...outcome, problem: outcome.problem ?? toRecoveryProblem(explained, fallbackReason) };
  } finally {
    await server.remove();
  }
}

export const toRecoveryProblem = (error: unknown, fallbackReason: Reason): RecoveryProblem => ({
  reason: error instanceof OperatingError ? error.code : fallbackReason,
  message: errorMessage(error),
});
