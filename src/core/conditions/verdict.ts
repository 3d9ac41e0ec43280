/** The input and the result of a condition check. */
import { type ConditionType } from '../rules/rule';
import { type ClusterView } from '../situation';

export interface Verdict {
  /**
   * - `met`: recent evidence shows that the condition holds.
   * - `failed`: evidence shows that it does not.
   * - `unknown`: evidence is missing or stale.
   * - `inactive`: there is nothing to verify, so the condition is True but claims nothing.
   */
  readonly kind: 'met' | 'failed' | 'unknown' | 'inactive';
  readonly reason: string;
  readonly message: string;
  /** For an `unknown` verdict, a lower bound on how long the evidence has been missing. */
  readonly forMs?: number;
}

/** Problems that the operator itself encountered, as opposed to those detected by a rule. */
export interface OperatorProblems {
  /** Why a new spec was rejected; the last valid one remains in effect. */
  readonly specRefusal: string | null;
  /** Why the last step failed. */
  readonly failure: string | null;
  /**
   * The error from the last Git poll. Null if the poll succeeded, and absent if the repository has
   * not been polled.
   */
  readonly source?: GitSourceProblem | null;
}

export interface GitSourceProblem {
  /** A stable CamelCase identifier. */
  readonly reason: string;
  readonly message: string;
}

export interface ConditionCheckContext extends OperatorProblems {
  /**
   * Returns the failure that the rules report for a condition, if any. A null result does not imply
   * that the condition is met.
   */
  readonly objection: (type: ConditionType) => Verdict | null;
}

export type ConditionCheck = (view: ClusterView, context: ConditionCheckContext) => Verdict;

/**
 * The reason reported when a condition has been verified. A True condition with any other reason
 * has not been verified.
 */
export const CONDITION_VERIFIED_REASON = 'AsDeclared';

const verdict =
  (kind: Verdict['kind']) =>
  (reason: string, message: string): Verdict => ({ kind, reason, message });

export const failedVerdict = verdict('failed');
export const unknownVerdict = verdict('unknown');
export const inactiveVerdict = verdict('inactive');
export const passedVerdict = (message: string): Verdict => ({
  kind: 'met',
  reason: CONDITION_VERIFIED_REASON,
  message,
});
export const notConfiguredVerdict = (message: string): Verdict =>
  inactiveVerdict('NotConfigured', message);

export const SERVER_UNAVAILABLE_REASON = 'ServerUnavailable';

/**
 * Alerts ignore `ServerUnavailable`. It therefore ranks below other unknown verdicts, so that it
 * cannot mask a problem on a different server.
 */
const severity = ({ kind, reason }: Verdict): number =>
  ({ met: 0, inactive: 1, unknown: reason === SERVER_UNAVAILABLE_REASON ? 2 : 3, failed: 4 })[kind];

/** Returns the most severe verdict. If several are equally severe, their messages are combined. */
export function worstVerdict(verdicts: readonly (Verdict | null)[]): Verdict | null {
  const sorted = verdicts
    .filter((each) => each !== null)
    .toSorted((a, b) => severity(b) - severity(a));
  const [worst] = sorted;
  if (worst === undefined) return null;
  const equal = sorted.filter((each) => severity(each) === severity(worst));
  return { ...worst, message: equal.map(({ message }) => message).join('; ') };
}
