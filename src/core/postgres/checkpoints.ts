/** Decides how many checkpoints precede a planned shutdown, and when one counts as stalled. */

/** A requested checkpoint is reported as stalled after this time without progress. */
export const CHECKPOINT_STALL_WARNING_MS = 30_000;

export const describeStalledCheckpoint = (server: string): string =>
  `the CHECKPOINT on ${server} has made no progress for more than ${CHECKPOINT_STALL_WARNING_MS / 1000} s`;

/** After a checkpoint this short, the shutdown checkpoint has little left to write. */
const SHORT_CHECKPOINT_MS = 1000;
/** A checkpoint is repeated only if it took at most this fraction of the previous one's time. */
const IMPROVEMENT = 0.8;

/**
 * Whether to run another checkpoint, given the durations so far. Clients dirty new buffers during
 * each checkpoint, so the durations shrink until they reach a level that depends on the load.
 */
export function shouldRepeatCheckpoint(durationsMs: readonly number[]): boolean {
  const last = durationsMs.at(-1);
  if (last === undefined) return true;
  return last > SHORT_CHECKPOINT_MS && last <= (durationsMs.at(-2) ?? Infinity) * IMPROVEMENT;
}
