/** Analyzes client histories on shared storage for write downtime and split-brain. */
import { type Attempt } from '../../support/writes';

/** Returns the longest write downtime. `acknowledged` must be in order of acknowledgement. */
export function gapSince(
  acknowledged: readonly Attempt[],
  sinceMs: number,
  untilMs: number,
): number {
  const times = acknowledged.map(({ endedAtMs }) => endedAtMs).filter((ms) => ms >= sinceMs);
  const points = [sinceMs, ...times, untilMs];
  return Math.max(...points.slice(1).map((ms, index) => ms - (points[index] ?? ms)));
}

/**
 * Finds evidence of split-brain: writes that an earlier timeline acknowledged although they were
 * sent after a later timeline's first acknowledgement.
 */
export function lateWrites(acknowledged: readonly Attempt[]): readonly Attempt[] {
  const firstOf = new Map<number, number>();
  for (const { timeline, endedAtMs } of acknowledged) {
    if (timeline !== null && !firstOf.has(timeline)) firstOf.set(timeline, endedAtMs);
  }
  const timelines = [...firstOf];
  return acknowledged.filter(({ timeline, sentAtMs }) =>
    timelines.some(([later, sinceMs]) => later > (timeline ?? Infinity) && sentAtMs > sinceMs),
  );
}
