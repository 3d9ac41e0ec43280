/** Decides how long a transfer waits for a peer or a store that has stopped responding. */

const WINDOW_MAX_MS = 10 * 60_000;
const RETRY_DELAY_MS = 2000;

/**
 * Returns the delay before the next attempt, or null to give up. The transfer waits for as long as
 * it had been making progress, up to ten minutes. A short transfer therefore fails quickly, and one
 * that has run for hours survives an outage.
 */
export function transferRetryDelayMs(times: {
  readonly startedAtMs: number;
  readonly progressedAtMs: number;
  readonly nowMs: number;
}): number | null {
  const { startedAtMs, progressedAtMs, nowMs } = times;
  const windowMs = Math.min(progressedAtMs - startedAtMs, WINDOW_MAX_MS);
  return nowMs + RETRY_DELAY_MS <= progressedAtMs + windowMs ? RETRY_DELAY_MS : null;
}
