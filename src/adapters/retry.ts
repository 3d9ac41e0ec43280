/** Shared uses of `p-retry`. It never retries a `TypeError`, which indicates a programming error. */
import pRetry, { type Options } from 'p-retry';
import { hasErrorKind } from '../core/base/errors';

/** Repeats a read-modify-write operation at once if its write conflicts with a concurrent one. */
export const retryOnConflict = <T>(update: () => Promise<T>, attempts = 5): Promise<T> =>
  pRetry(() => update(), {
    retries: attempts - 1,
    minTimeout: 0,
    shouldRetry: ({ error }) => hasErrorKind(error, 'stale'),
  });

/** The options for retrying at a constant interval until the timeout expires. */
export const retryEvery = (intervalMs: number, timeoutMs: number): Options => ({
  retries: Infinity,
  factor: 1,
  minTimeout: intervalMs,
  maxRetryTime: timeoutMs,
});
