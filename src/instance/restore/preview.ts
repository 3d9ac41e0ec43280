/**
 * Runs a preview: a temporary server that is restored from a backup to a recovery target and kept
 * running for users to query.
 */
import { type ScratchRestoreOutcome } from '../../core/model/types/restore';
import { OpenPreview } from './open-preview';
import { withRecoveredCopy, type RecoveredCopy, type ScratchCopy } from './recovered-copy';

export interface PreviewOptions {
  /** Called when the preview accepts connections. */
  readonly onReady: (recovered: RecoveredCopy, open: OpenPreview) => void;
  /** Whether the preview ends after one dump. */
  readonly isForDump: boolean;
}

/**
 * Runs the preview until it is aborted. Returns earlier if the target is unreachable or the
 * preview's server exits.
 */
export const runPreview = (
  copy: ScratchCopy,
  { onReady, isForDump }: PreviewOptions,
): Promise<ScratchRestoreOutcome> =>
  withRecoveredCopy(copy, 'RestoreFailed', async (recovered) => {
    const { server, outcome } = recovered;
    const open = new OpenPreview({ address: server.address, binDirectory: copy.binDirectory });
    onReady(recovered, open);
    const isOver = (): boolean => isForDump && open.isDumpOver;
    await server.ended(copy.signal, isOver);
    if (isOver()) return outcome;
    const message = 'the preview server exited unexpectedly. Check the log for the cause';
    return { problem: { reason: 'PreviewEnded', message } };
  });
