/** Estimates when a long transfer will finish. */

/** The rate is too unsteady for an estimate until it has been observed for this long. */
const OBSERVATION_MIN_MS = 10_000;
/** After this time without progress, an estimate is replaced by a notice. */
export const STALL_NOTICE_MS = 30_000;
const MINUTE_MS = 60_000;

export interface TransferSample {
  readonly done: number;
  readonly total: number;
  readonly atMs: number;
}

/**
 * Returns a suffix such as `, about 12 min left`, based on the average rate since `first`. Returns
 * an empty string if there is no basis for an estimate.
 */
export function describeRemainingTime(first: TransferSample, now: TransferSample): string {
  const [elapsedMs, moved] = [now.atMs - first.atMs, now.done - first.done];
  if (elapsedMs < OBSERVATION_MIN_MS || moved <= 0 || now.done >= now.total) return '';
  const leftMs = ((now.total - now.done) * elapsedMs) / moved;
  if (leftMs < MINUTE_MS) return ', less than 1 min left';
  const minutes = Math.round(leftMs / MINUTE_MS);
  if (minutes < 60) return `, about ${minutes} min left`;
  return `, about ${Math.floor(minutes / 60)} h ${minutes % 60} min left`;
}
