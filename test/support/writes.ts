/** Computes write downtime and lost writes from a writer's recorded attempts. */

/**
 * A write is `acknowledged` if the server confirmed the commit, `refused` if the server rejected
 * it, and `unknown` if the connection was lost before the response.
 */
export type Outcome = 'acknowledged' | 'refused' | 'unknown';

/** One write attempt with a unique ID. All times use the same monotonic clock. */
export interface Attempt {
  readonly id: number;
  /** The target server, as `host:port`. */
  readonly server: string;
  readonly sentAtMs: number;
  /** When the response arrived or the attempt was abandoned. */
  readonly endedAtMs: number;
  readonly outcome: Outcome;
  /** PostgreSQL's timeline on which it was acknowledged; null for any other outcome. */
  readonly timeline: number | null;
  /** Null for an acknowledged write. */
  readonly problem: string | null;
}

/** Time without an acknowledged write. */
export interface Gap {
  readonly durationMs: number;
  readonly fromMs: number;
  readonly toMs: number;
  /**
   * The servers that acknowledged the writes before and after the gap, or null if there was none.
   */
  readonly fromServer: string | null;
  readonly toServer: string | null;
}

export interface TimeWindow {
  readonly sinceMs: number;
  readonly untilMs: number;
}

interface Point {
  readonly atMs: number;
  readonly server: string | null;
}

/**
 * Returns the longest interval between acknowledged writes that ends in the window. The time after
 * the last write also counts, so that an ongoing outage is not missed.
 */
export function longestGap(attempts: readonly Attempt[], window: TimeWindow): Gap {
  return gapsIn(attempts, window).reduce((most, gap) =>
    gap.durationMs > most.durationMs ? gap : most,
  );
}

/** Lists the intervals between acknowledged writes that end in the window. */
export function gapsIn(attempts: readonly Attempt[], window: TimeWindow): Gap[] {
  const points = attempts
    .filter(({ outcome, endedAtMs }) => outcome === 'acknowledged' && endedAtMs <= window.untilMs)
    .map(({ endedAtMs, server }): Point => ({ atMs: endedAtMs, server }));
  const first = points.findIndex(({ atMs }) => atMs >= window.sinceMs);
  const inside = first === -1 ? [] : points.slice(first);
  const before = first === -1 ? points.at(-1) : points[first - 1];
  const end: Point = { atMs: window.untilMs, server: null };
  const all = [before ?? { atMs: window.sinceMs, server: null }, ...inside, end];
  return all.slice(1).map((to, index) => gapBetween(all[index] ?? to, to));
}

const gapBetween = (from: Point, to: Point): Gap => ({
  durationMs: to.atMs - from.atMs,
  fromMs: from.atMs,
  toMs: to.atMs,
  fromServer: from.server,
  toServer: to.server,
});

/** Ids of acknowledged writes that are not in the table: each one is a lost commit. */
export function missingIds(attempts: readonly Attempt[], present: Iterable<number>): number[] {
  const found = new Set(present);
  return attempts
    .filter(({ id, outcome }) => outcome === 'acknowledged' && !found.has(id))
    .map(({ id }) => id);
}

/** Counts the attempts with the given outcome. */
export const countOf = (attempts: readonly Attempt[], outcome: Outcome): number =>
  attempts.filter((attempt) => attempt.outcome === outcome).length;
