/** Pure functions that evaluate the writes of several clients during a fault. */
import { longestGap, type Attempt, type Gap, type TimeWindow } from './writes';

/** Evidence that two servers acknowledged writes at the same time. */
export interface TwoWriters {
  /** The number of writes that an old primary acknowledged after a newer primary's first write. */
  readonly lateWrites: number;
  /** The number of late writes that were also sent after the newer primary's first write. */
  readonly newLateWrites: number;
  /**
   * The time from the first to the last late write. It is at least 1 ms, or 0 if there are none.
   */
  readonly durationMs: number;
  /** Timelines on which more than one server acknowledged writes. This must always be empty. */
  readonly sharedTimelines: readonly number[];
}

interface Acknowledged extends Attempt {
  readonly timeline: number;
}

/** Merges the attempts of several clients in order of completion. */
export const merged = (histories: readonly (readonly Attempt[])[]): Attempt[] =>
  histories.flat().sort((a, b) => a.endedAtMs - b.endedAtMs);

/** Returns the longest period in which no client wrote successfully. */
export const gapOfAll = (histories: readonly (readonly Attempt[])[], window: TimeWindow): Gap =>
  longestGap(merged(histories), window);

/**
 * Detects split-brain. Each promotion starts a new timeline, after which no write may be
 * acknowledged on an older timeline. A restart in place keeps the same timeline.
 */
export function twoWriters(attempts: readonly Attempt[]): TwoWriters {
  const acknowledged = attempts.filter(isAcknowledged);
  const first = firstEnds(acknowledged);
  const late = acknowledged.filter((attempt) => isLate(attempt, first));
  const ends = late.map(({ endedAtMs }) => endedAtMs);
  const durationMs = late.length === 0 ? 0 : Math.max(1, Math.max(...ends) - Math.min(...ends));
  const begun = late.filter((each) => isLate({ ...each, endedAtMs: each.sentAtMs }, first));
  return {
    lateWrites: late.length,
    newLateWrites: begun.length,
    durationMs,
    sharedTimelines: shared(acknowledged),
  };
}

const isAcknowledged = (attempt: Attempt): attempt is Acknowledged =>
  attempt.outcome === 'acknowledged' && attempt.timeline !== null;

/** When the first write on each timeline was acknowledged. */
function firstEnds(attempts: readonly Acknowledged[]): ReadonlyMap<number, number> {
  const ends = new Map<number, number>();
  for (const { timeline, endedAtMs } of attempts) {
    ends.set(timeline, Math.min(endedAtMs, ends.get(timeline) ?? Infinity));
  }
  return ends;
}

const isLate = (
  { timeline, endedAtMs }: Acknowledged,
  first: ReadonlyMap<number, number>,
): boolean => [...first].some(([later, atMs]) => later > timeline && atMs < endedAtMs);

function shared(attempts: readonly Acknowledged[]): number[] {
  const writers = new Map<number, Set<string>>();
  for (const { timeline, server } of attempts) {
    writers.set(timeline, (writers.get(timeline) ?? new Set()).add(server));
  }
  return [...writers].filter(([, servers]) => servers.size > 1).map(([timeline]) => timeline);
}
