/** Pure functions that decide whether to accept an assignment. */
import { invalidatesLeaseExtensions } from '../../core/availability/failover/lease-extension';
import { type Assignment, type AssignedTask } from '../../core/model/protocol';
import { type InstanceIdentity } from '../local-state';

/** Returns the reason for rejecting an assignment, or null if it is acceptable. */
export function assignmentRejectionReason(
  received: Assignment,
  current: Assignment | null,
  { cluster, server }: Pick<InstanceIdentity, 'cluster' | 'server'>,
): string | null {
  if (received.cluster !== cluster || received.server !== server) {
    return `the assignment is for server ${received.server} of cluster ${received.cluster}`;
  }
  if (current === null) return null;
  if (received.leaderEpoch < current.leaderEpoch) {
    return `the assignment is from a former operator leader (epoch ${received.leaderEpoch}, current epoch ${current.leaderEpoch})`;
  }
  if (received.term < current.term) {
    return `the assignment is for an outdated term (term ${received.term}, current term ${current.term})`;
  }
  return null;
}

const TASKS: Readonly<Record<AssignedTask['kind'], true>> = {
  wait: true,
  initialise: true,
  clone: true,
  primary: true,
  standby: true,
  restored: true,
  stop: true,
  idle: true,
  'take-over': true,
};

/** Turns an unknown task from a newer operator into `wait`, which leaves PostgreSQL as it is. */
export function replaceUnknownTask(received: Assignment): Assignment {
  const { kind } = received.task;
  if (kind in TASKS) return received;
  const because = `a newer operator assigned the task "${kind}", which this version of the instance manager does not support`;
  return { ...received, task: { kind: 'wait', because } };
}

/**
 * The shortest lease that a healthy operator grants. A shorter lease indicates that the operator
 * cannot renew its own leadership.
 */
const MIN_LEASE_MS = 3000;

/**
 * Returns whether to keep the previous assignment for now. Changing the lease settings invalidates
 * the extensions that peers have granted, so the new assignment is accepted only if its lease
 * leaves enough time to request new extensions.
 */
export function shouldDeferAssignment(
  { task, term }: Assignment,
  current: Assignment | null,
  leaseMs: number | null,
): boolean {
  if (task.kind !== 'primary' || task.contract === null) return false;
  if (leaseMs !== null && leaseMs >= Math.min(task.contract.ttlMs, MIN_LEASE_MS)) return false;
  if (current?.task.kind !== 'primary' || current.term !== term) return false;
  return invalidatesLeaseExtensions(current.task.contract, task.contract);
}
