/** Carries the times at which conditions changed from one operator leader to the next. */
import { type Condition } from './tracking';

/** The status and the time of each condition, such as `True 2026-01-01T00:00:00.000Z`, by cluster and type. */
export type TransitionTimes = Readonly<Record<string, Readonly<Record<string, string>>>>;

/** A new leader has seen the real status of every condition after this time. */
const SETTLING_MS = 15_000;

export const encodeTransitions = (conditions: readonly Condition[]): TransitionTimes[string] =>
  Object.fromEntries(
    conditions.map(({ type, status, since }) => [type, `${status} ${since ?? ''}`]),
  );

/** Restores the earlier time if the new leader has found the status that its predecessor stored. */
export function backdateCondition(
  condition: Condition,
  stored: TransitionTimes[string] | undefined,
  leadingSince: Date,
): Condition {
  const [status, since = ''] = stored?.[condition.type]?.split(' ') ?? [];
  const isFirstSeen = Date.parse(condition.since ?? '') - leadingSince.getTime() < SETTLING_MS;
  return isFirstSeen && status === condition.status && since !== ''
    ? { ...condition, since }
    : condition;
}
