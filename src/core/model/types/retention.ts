/** The retention policy as it appears in the state record. */
import { type OffSiteRetentionSpec } from './off-site';
import { type RetentionSpec } from '../spec/spec';

export interface RetentionPolicy {
  readonly local: RetentionSpec;
  /** The off-site store's own policy, if it has one. */
  readonly offSite?: OffSiteRetentionSpec;
}

/** The policy in effect. It retains more than the declared policy while a change is pending. */
export interface ActiveRetention extends RetentionPolicy {
  readonly pending?: PendingRetention;
  /** Present if the archive was adopted, and nothing shows that it ever had a policy. */
  readonly isUnknown?: true;
}

export interface PendingRetention {
  readonly policy: RetentionPolicy;
  /** The part of the delay that was left at `countedAt`. */
  readonly remainingMs: number;
  /** A reading of the operator leader's wall clock (ISO 8601) and of its monotonic clock. */
  readonly countedAt: {
    readonly leaderEpoch: number;
    readonly time: string;
    readonly monotonicMs: number;
  };
}
