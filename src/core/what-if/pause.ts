/**
 * Estimates write downtime from the protocol timings when the primary survives, but no operator can
 * renew its lease and too few peers can promise to wait. The primary then fences itself, and
 * resumes once another operator leads.
 */
import { RAFT_ELECTION, TAKE_OVER, type Outage, type Range } from '../spec/expectations';
import { LEADERSHIP_TIMING } from '../failover/leadership';
import { leaseTimes } from '../failover/lease';
import { HEARTBEAT_MS } from '../protocol';
import { type Spec } from '../spec/spec';

const { leaseMs, driftMs, renewEveryMs, lookEveryMs } = LEADERSHIP_TIMING;

/**
 * The downtime after losing the leading operator or the Swarm leader. Without a Swarm leader, no
 * other operator can take over.
 */
export function pauseWithout(leader: 'operatorLeader' | 'swarmLeader', { failover }: Spec): Outage {
  return leader === 'operatorLeader'
    ? { fault: leader, ...between(stopOf(failover.ttlMs), FOLLOWER_LEADS) }
    : { fault: leader, ...between(STANDS_DOWN, ELECTED) };
}

/** The time from the loss to an event, in the best, typical and worst case. */
interface Moments {
  readonly bestMs: number;
  readonly typicalMs: number;
  readonly worstMs: number;
}

/**
 * When the primary stops. Its lease was last renewed up to one heartbeat interval before the loss.
 */
function stopOf(ttlMs: number): Moments {
  const { stopAtMs } = leaseTimes(ttlMs);
  return moments(stopAtMs, stopAtMs - HEARTBEAT_MS / 2, stopAtMs - HEARTBEAT_MS);
}

const FOLLOWER_LEADS = moments(
  leaseMs + driftMs - renewEveryMs,
  leaseMs + driftMs - renewEveryMs / 2 + lookEveryMs / 2,
  leaseMs + driftMs + lookEveryMs,
);

/**
 * A leading operator that cannot renew its own lease keeps granting leases until its own expires.
 */
const STANDS_DOWN = moments(leaseMs, leaseMs - renewEveryMs / 2, leaseMs - renewEveryMs);
const ELECTED = moments(
  RAFT_ELECTION.bestMs,
  RAFT_ELECTION.typicalMs + lookEveryMs / 2,
  RAFT_ELECTION.worstMs + lookEveryMs,
);

function moments(bestMs: number, typicalMs: number, worstMs: number): Moments {
  return { bestMs, typicalMs, worstMs };
}

/**
 * The time from the stop until PostgreSQL runs again, assuming that startup takes as long as a
 * promotion.
 */
function between(stop: Moments, back: Moments): Range {
  return {
    bestMs: Math.max(0, back.bestMs - stop.bestMs) + TAKE_OVER.bestMs,
    typicalMs: Math.max(0, back.typicalMs - stop.typicalMs) + TAKE_OVER.typicalMs,
    worstMs: Math.max(0, back.worstMs - stop.worstMs) + HEARTBEAT_MS + TAKE_OVER.worstMs,
  };
}
