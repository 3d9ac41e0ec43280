import { runAfterPendingIo } from '../timeout';
import { TransferStalledError } from './s3-errors';

/** Aborts a request that transfers nothing for `idleMs`. */
export function watchProgress(
  idleMs: number,
  controller: AbortController,
): Record<'progress' | 'stop', () => void> {
  let isIdle = false;
  const timer = setTimeout(() => {
    isIdle = true;
    runAfterPendingIo(() => {
      if (isIdle) {
        controller.abort(
          new TransferStalledError(`timed out after ${idleMs / 1000} s of inactivity`),
        );
      }
    });
  }, idleMs);
  return {
    progress: () => {
      isIdle = false;
      timer.refresh();
    },
    stop: () => clearTimeout(timer),
  };
}
