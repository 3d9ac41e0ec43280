/**
 * Tracks the leases that the current primary may hold, using the operator leader's clock. For
 * leases granted by a previous leader, only the maximum duration is known.
 */
import { type LeaseGrant } from '../observation';

/** The latest-expiring lease for each container. */
export type LeaseTrackingState = readonly LeaseGrant[];

/**
 * Creates a placeholder lease with an unknown holder, valid for `forMs`. Used at the start of a
 * term and when the operator leader changes.
 */
export const assumeOutstandingLease = (forMs: number, nowMs: number): LeaseTrackingState => [
  { taskId: null, endsAtMs: nowMs + forMs },
];

export interface GrantedLease {
  readonly taskId: string | null;
  readonly leaseMs: number;
  /**
   * PostgreSQL is running as primary in this container. Since the container holds the lock on the
   * data volume, all earlier containers have exited, and any lease with an unknown holder can be
   * attributed to this one.
   */
  readonly isPrimary: boolean;
}

export function recordLeaseGrant(
  before: LeaseTrackingState,
  { taskId, leaseMs, isPrimary }: GrantedLease,
  nowMs: number,
): LeaseTrackingState {
  const isHolder = ({ taskId: holder }: LeaseGrant): boolean =>
    holder === taskId || (isPrimary && holder === null);
  const known = before.filter(isHolder).map(({ endsAtMs }) => endsAtMs);
  const others = before.filter((grant) => !isHolder(grant) && grant.endsAtMs >= nowMs);
  return [...others, { taskId, endsAtMs: Math.max(...known, nowMs + leaseMs) }];
}
