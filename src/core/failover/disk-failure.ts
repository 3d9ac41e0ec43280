/** Decides whether a primary is replaced because its data disk hangs or returns errors. */
import { DEFAULT_DISK_TIMEOUT_MS, type DiskHealth } from '../servers/disk-health';
import { usesSharedStorage } from '../shared-storage/shared-storage';
import { type ClusterView, type ServerView } from '../situation';
import { formatDuration } from '../spec/quantities';
import { evaluateFailoverCandidates } from './candidates';

/** If a failover could lose commits, a failing disk is given this long to recover. */
const ASYNC_ERROR_TIMEOUT_MS = 10_000;

/** Explains why the primary is not replaced despite its disk fault; null if a failover is due. */
export function findDiskFailoverObstacle(view: ClusterView, fault: DiskHealth): string | null {
  const { spec, state, servers } = view;
  if (servers.length === 1) return 'the cluster has no standby';
  // Blocked processes cannot exit, so only an expired lease proves that they have been fenced.
  if (spec.failover.mode === 'manual' || state.contract === null) {
    return 'automatic failover is disabled';
  }
  const timeoutMs = faultTimeoutMs(view, fault);
  if (timeoutMs === null) return 'failover is disabled because failover.diskTimeout is 0s';
  const { fit, rejected } = evaluateFailoverCandidates(view);
  if (fit.length === 0) {
    const reasons = rejected.map(({ server, because }) => `${server}: ${because}`);
    return `no standby can be promoted (${reasons.join('; ')})`;
  }
  const waitMs = timeoutMs + spec.failover.delayMs;
  if (fault.stateAgeMs < waitMs) {
    return `a failover starts if the fault lasts for ${formatDuration(waitMs)}`;
  }
  // After a stall on all servers, the disks do not return at exactly the same time. The primary
  // therefore gets the full timeout again, counted from the recovery of a standby's disk.
  return fault.state === 'stalled' && !fit.some(({ server }) => hasDiskWorkedFor(server, timeoutMs))
    ? `a failover requires a standby whose disk has worked for ${formatDuration(timeoutMs)}`
    : null;
}

/** Returns null if this kind of fault never causes a failover. */
function faultTimeoutMs(view: ClusterView, fault: DiskHealth): number | null {
  if (fault.state === 'failing') {
    const isLossless = view.state.sync.guaranteed !== null || usesSharedStorage(view);
    return isLossless ? 0 : ASYNC_ERROR_TIMEOUT_MS;
  }
  const { diskTimeoutMs = DEFAULT_DISK_TIMEOUT_MS } = view.spec.failover;
  return diskTimeoutMs === 0 ? null : diskTimeoutMs;
}

const hasDiskWorkedFor = ({ report }: ServerView, ms: number): boolean =>
  report?.dataDisk?.state === 'ok' && report.dataDisk.stateAgeMs >= ms;
