/**
 * Runs a preview: a temporary server that is restored from a backup to a recovery target and kept
 * running for users to query.
 */
import { type ScratchRestoreOutcome } from '../../core/model/types/restore';
import { type ScratchCopyInputs } from './scratch-copy';
import { ScratchServer, type RecoveryRequest, type ScratchServerAccess } from './scratch-server';
import { OpenPreview } from './open-preview';

export interface RestorePreviewOptions {
  readonly copy: ScratchCopyInputs;
  /** The ID of the backup to restore. */
  readonly backup: string;
  readonly recovery: RecoveryRequest;
  readonly access: ScratchServerAccess;
  readonly reportProgress: (description: string) => void;
  /** Called when the preview accepts connections. */
  readonly onReady: (
    description: string,
    outcome: ScratchRestoreOutcome,
    open: OpenPreview,
  ) => void;
  /** Whether the preview ends after one dump. */
  readonly isForDump?: boolean;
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
    const open = new OpenPreview({
      address: server.address,
      binDirectory: copy.options.binDirectory,
    });
    onReady(message, outcome, open);
    const isOver = (): boolean => options.isForDump === true && open.isDumpOver;
    await server.ended(signal, isOver);
    if (isOver()) return outcome;
    const description = 'the preview server exited unexpectedly. Check the log for the cause';
    return { ...outcome, problem: { reason: 'PreviewEnded', message: description } };
  } finally {
    await server.remove();
  }
}
