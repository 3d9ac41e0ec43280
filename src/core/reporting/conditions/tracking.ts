/**
 * Converts check results to conditions, applying the grace period and recording when each status
 * changed.
 */
import { type ClusterSnapshot } from '../../model/situation';
import { type EvaluatedCondition } from './verdicts';
import { type Reason } from '../../base/reasons';
import { type ConditionType } from '../../model/condition-result';

export interface Condition {
  readonly type: ConditionType;
  readonly status: 'True' | 'False';
  readonly reason: Reason;
  readonly message: string;
  /**
   * When the operator leader saw `status` change (ISO 8601); absent if no operator is reachable.
   */
  readonly since?: string;
}

export interface TrackedCondition {
  readonly condition: Condition;
  /**
   * When the check result became `unknown`, on the operator leader's monotonic clock; null for any
   * other result.
   */
  readonly unknownSinceMs: number | null;
}

/**
 * How long a condition stays True without recent measurements. This allows enough time for a
 * replacement container to start and report.
 */
export const MISSING_MEASUREMENT_GRACE_PERIOD_MS = 60_000;
export const AWAITING_EVIDENCE_REASON = 'AwaitingEvidence';

/**
 * Converts a check result to a condition. No grace period applies, because the previous status is
 * unknown.
 */
export const checkResultToCondition = ({
  type,
  kind,
  reason,
  message,
}: EvaluatedCondition): Condition => ({
  type,
  status: kind === 'met' || kind === 'inactive' ? 'True' : 'False',
  reason,
  message,
});

/**
 * Updates the conditions from new check results. If a result is unknown, a True condition stays
 * True for a grace period, and a False condition stays False.
 */
export function trackConditions(
  before: readonly TrackedCondition[],
  verdicts: readonly EvaluatedCondition[],
  { now, nowMs }: Pick<ClusterSnapshot, 'now' | 'nowMs'>,
): readonly TrackedCondition[] {
  return verdicts.map((verdict) => {
    const { condition: previous, unknownSinceMs: earlierMs } =
      before.find(({ condition }) => condition.type === verdict.type) ?? {};
    const { kind, forMs = 0 } = verdict;
    const unknownSinceMs = kind === 'unknown' ? Math.min(earlierMs ?? nowMs, nowMs - forMs) : null;
    const isInGrace =
      unknownSinceMs !== null &&
      nowMs - unknownSinceMs < MISSING_MEASUREMENT_GRACE_PERIOD_MS &&
      allowsGracePeriod(previous);
    const condition = checkResultToCondition(
      isInGrace ? { ...verdict, kind: 'inactive', reason: AWAITING_EVIDENCE_REASON } : verdict,
    );
    const since = previous?.status === condition.status ? previous.since : undefined;
    return { condition: { ...condition, since: since ?? now }, unknownSinceMs };
  });
}

/**
 * Whether the grace period applies to a condition. It also applies in a newly created cluster,
 * which needs time to take its first measurements.
 */
const allowsGracePeriod = (previous: Condition | undefined): boolean =>
  previous?.status === 'True' || previous?.reason === 'Creating';
