/**
 * Runs a preview: a temporary server that is restored from a backup to a recovery target and kept
 * running for users to query.
 */
import { type ScratchRestoreOutcome } from '../../core/restore/types';
import { type ScratchCopyInputs } from './scratch-copy';
import { ScratchServer, type RecoveryRequest, type ScratchServerAccess } from './scratch-server';

export interface RestorePreviewOptions {
  readonly copy: ScratchCopyInputs;
  /** The ID of the backup to restore. */
  readonly backup: string;
  readonly recovery: RecoveryRequest;
  readonly access: ScratchServerAccess;
  readonly reportProgress: (description: string) => void;
  /** Called when the preview accepts connections. */
  readonly onReady: (description: string, outcome: ScratchRestoreOutcome) => void;
}

/**
 * Runs the preview until `signal` is aborted. Returns earlier if the target is unreachable or the
 * preview's server exits. Always removes the copy.
 */
export async function runRestorePreview(
  options: RestorePreviewOptions,
  signal: AbortSignal,
): Promise<ScratchRestoreOutcome> {
  const { copy, backup, access, reportProgress, onReady } = options;
  const server = new ScratchServer({ ...copy.options, access });
  try {
    const beganMs = performance.now();
    await copy.unpackBackup(signal, reportProgress);
    const unpackedMs = performance.now();
    const recovery = await server.recover(options.recovery, signal);
    const durations = {
      unpackMs: Math.round(unpackedMs - beganMs),
      recoverMs: Math.round(performance.now() - unpackedMs),
      checkMs: 0,
    };
    const { restoredTo, problem, message, end } = recovery;
    const outcome = { backup, restoredTo, durations, problem };
    if (end === 'failed' || end === 'shut down') return outcome;
    onReady(message, outcome);
    await server.ended(signal);
    const description = 'the preview server exited unexpectedly. Check the log for the cause';
    return { ...outcome, problem: { reason: 'PreviewEnded', message: description } };
  } finally {
    await server.remove();
  }
}
