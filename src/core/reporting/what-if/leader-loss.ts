/**
 * Estimates the write downtime when the primary survives a failure, but no operator can renew its
 * lease and too few peers can extend it. The primary then fences itself, and resumes once another
 * operator becomes leader. The estimate is based on the protocol's timing constants.
 */
import {
  RAFT_ELECTION_DURATION,
  PROMOTION_DURATION,
  type DowntimeEstimate,
  type DurationRange,
} from './expectations';
import { LEADERSHIP_TIMING } from '../../availability/failover/leadership';
import { computeLeaseTimings } from '../../availability/failover/lease';
import { HEARTBEAT_INTERVAL_MS } from '../../model/protocol';
import { type Spec } from '../../model/spec/spec';

const { leaseMs, driftMs, renewIntervalMs, pollIntervalMs } = LEADERSHIP_TIMING;

/**
 * Estimates the write downtime after the operator leader or the Swarm leader fails. While the Swarm
 * has no leader, no other operator can take over.
 */
export function estimateLeaderLossDowntime(
  leader: 'operatorLeader' | 'swarmLeader',
  { failover }: Spec,
): DowntimeEstimate {
  const { ttlMs } = failover;
  const [expiry, takeover] =
    leader === 'operatorLeader'
      ? [lastLeaseExpiry(ttlMs), OPERATOR_TAKEOVER_TIME]
      : [OPERATOR_STEP_DOWN_TIME, SWARM_ELECTION_TIME];
  return { fault: leader, ...downtimeBetween(primaryStopTime(expiry, ttlMs), takeover) };
}

/**
 * Estimates when the primary's last lease expires. That lease was granted up to one heartbeat
 * interval before the failure, and cannot outlast the operator's own leadership lease.
 */
function lastLeaseExpiry(ttlMs: number): DurationRange {
  const { bestMs, typicalMs, worstMs } = OPERATOR_STEP_DOWN_TIME;
  return timeEstimate(
    Math.min(ttlMs, bestMs),
    Math.min(ttlMs, typicalMs) - HEARTBEAT_INTERVAL_MS / 2,
    Math.min(ttlMs, worstMs) - HEARTBEAT_INTERVAL_MS,
  );
}

/**
 * Estimates when the primary stops. It stops early enough for fencing to finish before its lease
 * expires.
 */
function primaryStopTime(
  { bestMs, typicalMs, worstMs }: DurationRange,
  ttlMs: number,
): DurationRange {
  const marginMs = ttlMs - computeLeaseTimings(ttlMs).stopAtMs;
  return timeEstimate(bestMs - marginMs, typicalMs - marginMs, worstMs - marginMs);
}

const OPERATOR_TAKEOVER_TIME = timeEstimate(
  leaseMs + driftMs - renewIntervalMs,
  leaseMs + driftMs - renewIntervalMs / 2 + pollIntervalMs / 2,
  leaseMs + driftMs + pollIntervalMs,
);

/**
 * The estimated time until an operator steps down if it cannot renew its leadership. It keeps
 * granting leases to primaries until then.
 */
const OPERATOR_STEP_DOWN_TIME = timeEstimate(
  leaseMs,
  leaseMs - renewIntervalMs / 2,
  leaseMs - renewIntervalMs,
);
const SWARM_ELECTION_TIME = timeEstimate(
  RAFT_ELECTION_DURATION.bestMs,
  RAFT_ELECTION_DURATION.typicalMs + pollIntervalMs / 2,
  RAFT_ELECTION_DURATION.worstMs + pollIntervalMs,
);

/** The time from the failure to a later event, in the best, typical and worst case. */
function timeEstimate(bestMs: number, typicalMs: number, worstMs: number): DurationRange {
  return { bestMs, typicalMs, worstMs };
}

/** Estimates how long PostgreSQL is down, assuming that startup takes as long as a promotion. */
function downtimeBetween(stop: DurationRange, back: DurationRange): DurationRange {
  return {
    bestMs: Math.max(0, back.bestMs - stop.bestMs) + PROMOTION_DURATION.bestMs,
    typicalMs: Math.max(0, back.typicalMs - stop.typicalMs) + PROMOTION_DURATION.typicalMs,
    worstMs:
      Math.max(0, back.worstMs - stop.worstMs) + HEARTBEAT_INTERVAL_MS + PROMOTION_DURATION.worstMs,
  };
}
