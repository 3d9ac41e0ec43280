/** Decides whether to fail over when the primary's data disk is hung or returning errors. */
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterView, type ServerView } from '../../model/situation';
import { formatDuration } from '../../base/quantities';
import { type DiskHealth } from '../../model/types/storage';
import { suggestSuccessor, evaluateFailoverCandidates } from './candidates';

/** If a failover could lose commits, a failing disk is given this long to recover. */
const ASYNC_ERROR_TIMEOUT_MS = 10_000;

/**
 * Returns the reason for not failing over despite the primary's disk fault, or null if the failover
 * should proceed.
 */
export function findDiskFailoverBlocker(view: ClusterView, fault: DiskHealth): string | null {
  const { spec, state, servers } = view;
  if (servers.length === 1) return 'the cluster has no standby';
  const forced = `. If the disk does not recover, power off its node, then run: pgswarm promote ${spec.cluster} ${suggestSuccessor(view)} --accept-data-loss --primary-is-dead`;
  // Processes that are blocked on disk I/O cannot exit, so lease expiry is the only proof that the
  // primary has been fenced.
  if (spec.failover.mode === 'manual' || state.contract === null) {
    return `automatic failover is disabled${forced}`;
  }
  const timeoutMs = faultTimeoutMs(view, fault);
  if (timeoutMs === null) return `failover is disabled because failover.diskTimeout is 0s${forced}`;
  const { eligible, rejected } = evaluateFailoverCandidates(view);
  if (eligible.length === 0) {
    const reasons = rejected.map(({ server, because }) => `${server}: ${because}`);
    return `no standby can be promoted (${reasons.join('; ')})${forced}`;
  }
  const waitMs = timeoutMs + spec.failover.delayMs;
  if (fault.stateAgeMs < waitMs) {
    return `a failover will start if the fault persists for ${formatDuration(waitMs)}`;
  }
  // If the disks of all servers stall, they may not recover at the same time. To avoid an
  // unnecessary failover, require that a candidate's disk has been working for the entire timeout.
  return fault.state === 'stalled' &&
    !eligible.some(({ server }) => hasDiskWorkedFor(server, timeoutMs))
    ? `a failover requires a standby whose disk has been healthy for ${formatDuration(timeoutMs)}`
    : null;
}

/**
 * Returns how long a disk fault is tolerated before a failover, or null if this kind of fault never
 * causes one.
 */
function faultTimeoutMs(view: ClusterView, fault: DiskHealth): number | null {
  if (fault.state === 'failing') {
    const isLossless = view.state.sync.guaranteed !== null || usesSharedStorage(view);
    return isLossless ? 0 : ASYNC_ERROR_TIMEOUT_MS;
  }
  const { diskTimeoutMs } = view.spec.failover;
  return diskTimeoutMs === 0 ? null : diskTimeoutMs;
}

const hasDiskWorkedFor = ({ report }: ServerView, ms: number): boolean =>
  report?.dataDisk?.state === 'ok' && report.dataDisk.stateAgeMs >= ms;
