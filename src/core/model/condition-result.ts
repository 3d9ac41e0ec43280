/** The input and the result of a condition check. */
import { type ClusterView } from './situation';
import { type Reason } from '../base/reasons';

export interface ConditionCheckResult {
  /**
   * - `met`: recent observations show that the condition holds.
   * - `failed`: observations show that it does not.
   * - `unknown`: observations are missing or stale.
   * - `inactive`: there is nothing to check, so the condition is True without being verified.
   */
  readonly kind: 'met' | 'failed' | 'unknown' | 'inactive';
  readonly reason: Reason;
  readonly message: string;
  /** If the result is `unknown`, a lower bound on how long observations have been missing. */
  readonly forMs?: number;
}

/** Problems that the operator itself encountered, as opposed to those detected by a rule. */
export interface OperatorProblems {
  /** Why a new spec was rejected; the last valid one remains in effect. */
  readonly specRefusal: string | null;
  /** Why the last reconciliation step failed. */
  readonly failure: string | null;
  /**
   * The error from the last Git poll. Null if the poll succeeded, and absent if the repository has
   * not been polled.
   */
  readonly source?: GitSourceProblem | null;
}

export interface GitSourceProblem {
  /** A stable CamelCase identifier. */
  readonly reason: Reason;
  readonly message: string;
}

export interface ConditionCheckContext extends OperatorProblems {
  /**
   * Returns the failure that the rules report for a condition, if any. A null result does not imply
   * that the condition is met.
   */
  readonly getRuleFailure: (type: ConditionType) => ConditionCheckResult | null;
}

export type ConditionCheck = (
  view: ClusterView,
  context: ConditionCheckContext,
) => ConditionCheckResult;

/**
 * The reason reported when a condition has been verified. A True condition with any other reason
 * has not been verified.
 */
export const CONDITION_VERIFIED_REASON = 'AsDeclared';

const verdict =
  (kind: ConditionCheckResult['kind']) =>
  (reason: Reason, message: string): ConditionCheckResult => ({ kind, reason, message });

export const createFailedResult = verdict('failed');
export const createUnknownResult = verdict('unknown');
export const createInactiveResult = verdict('inactive');
export const createPassedResult = (message: string): ConditionCheckResult => ({
  kind: 'met',
  reason: CONDITION_VERIFIED_REASON,
  message,
});
export const createNotConfiguredResult = (message: string): ConditionCheckResult =>
  createInactiveResult('NotConfigured', message);

export const SERVER_UNAVAILABLE_REASON = 'ServerUnavailable';

/**
 * Ranks a check result by severity. Alerts ignore `ServerUnavailable`, so it ranks below other
 * unknown results to avoid masking a problem on a different server.
 */
const severity = ({ kind, reason }: ConditionCheckResult): number =>
  ({ met: 0, inactive: 1, unknown: reason === SERVER_UNAVAILABLE_REASON ? 2 : 3, failed: 4 })[kind];

/**
 * Returns the most severe check result. If several are equally severe, their messages are combined.
 */
export function pickWorstResult(
  verdicts: readonly (ConditionCheckResult | null)[],
): ConditionCheckResult | null {
  const sorted = verdicts
    .filter((each) => each !== null)
    .toSorted((a, b) => severity(b) - severity(a));
  const [worst] = sorted;
  if (worst === undefined) return null;
  const equal = sorted.filter((each) => severity(each) === severity(worst));
  return { ...worst, message: [...new Set(equal.map(({ message }) => message))].join('; ') };
}

export interface FailedCondition {
  readonly type: ConditionType;
  /** A stable CamelCase identifier. */
  readonly reason: Reason;
}

/**
 * The cluster's condition types. Rules can only set a condition to `False`. A condition becomes
 * `True` only when its health check passes (see reporting/conditions).
 */
export type ConditionType =
  | 'Ready'
  | 'ObjectsReady'
  | 'ServersReady'
  | 'Synchronous'
  | 'EndpointReady'
  | 'DatabasesReady'
  | 'WalArchived'
  | 'OffSiteCopy'
  | 'RecoveryWindow'
  | 'RestoreDrill'
  | 'BackupRecent'
  | 'DataVolume'
  | 'ArchiveVolume'
  | 'Collations'
  | 'UpToDate'
  | 'PrimaryAsDeclared'
  | 'SpecValid'
  | 'SourceFollowed'
  | 'CertificateValid'
  | 'WorkersHealthy'
  | 'ClientsServed'
  | 'TransactionAge'
  | 'DataIntact';
