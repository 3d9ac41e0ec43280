/**
 * The clocks that retention consults. A server and the operator leader can share a node, and thus a
 * wrong clock. The server therefore also remembers the time from before each jump, and advances it with
 * its monotonic clock. An outage of the server is indistinguishable from a jump.
 */
import { formatDuration } from '../../base/quantities';
import { type RetentionSpec } from '../../model/spec/spec';
import { DAY_MS } from './tiers';

export interface ClockReading {
  /** What the clock would show now if it had not jumped. */
  readonly nowMs: number;
  /** How long the server has run since the jump. */
  readonly sinceMs: number;
}

export interface Clocks {
  readonly serverMs: number;
  /** Null if the operator leader did not send its time. */
  readonly leaderMs: number | null;
  /** Oldest first. The last entry is the clock that has not jumped yet. */
  readonly history: readonly ClockReading[];
}

/** A smaller difference is drift or a restart. */
export const CLOCK_TOLERANCE_MS = 15 * 60_000;
const MIN_DOUBT_MS = 7 * DAY_MS;
const MAX_READINGS = 50;

export const earlierClockMs = ({ serverMs, leaderMs }: Clocks): number =>
  Math.min(serverMs, leaderMs ?? serverMs);

/** `elapsedMs` is the monotonic time since the history was last advanced. */
export function advanceClockHistory(clocks: Clocks, elapsedMs: number): readonly ClockReading[] {
  const nowMs = earlierClockMs(clocks);
  const others = clocks.history
    .map((each, index, { length }) => ({
      nowMs: each.nowMs + elapsedMs,
      sinceMs: index === length - 1 ? 0 : each.sinceMs + elapsedMs,
    }))
    .filter((each) => Math.abs(each.nowMs - nowMs) > CLOCK_TOLERANCE_MS);
  return [...others, { nowMs, sinceMs: 0 }].slice(-MAX_READINGS);
}

/**
 * Returns the earliest possible time, for judging the age of `dates`. A jump stops mattering once the
 * server has run for `maxAge`, because everything before it is then old enough by any clock.
 */
export function earliestPossibleMs(
  clocks: Clocks,
  { maxAgeMs }: RetentionSpec,
  dates: readonly string[],
): number {
  const oldestMs = Math.min(...dates.map((each) => Date.parse(each)));
  const relevant = clocks.history.filter(
    ({ nowMs, sinceMs }) =>
      sinceMs <= Math.max(maxAgeMs ?? 0, MIN_DOUBT_MS) &&
      oldestMs <= nowMs - sinceMs + CLOCK_TOLERANCE_MS,
  );
  return Math.min(earlierClockMs(clocks), ...relevant.map(({ nowMs }) => nowMs));
}

/** Describes a disagreement that deserves a warning. A jump of less than a day is usually an outage. */
export function describeClockDisagreement(
  clocks: Clocks,
  rules: RetentionSpec,
  dates: readonly string[],
): string | null {
  const aheadMs = clocks.serverMs - (clocks.leaderMs ?? clocks.serverMs);
  if (Math.abs(aheadMs) > CLOCK_TOLERANCE_MS) {
    return `its clock is ${formatRoughly(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} that of the operator leader`;
  }
  const jumpMs = clocks.serverMs - earliestPossibleMs(clocks, rules, dates);
  return jumpMs > DAY_MS
    ? `the time jumped ahead by ${formatRoughly(jumpMs)}, after either a clock change or an outage`
    : null;
}

function formatRoughly(ms: number): string {
  const unitMs = ms > DAY_MS ? DAY_MS : 60_000;
  return formatDuration(Math.round(ms / unitMs) * unitMs);
}
