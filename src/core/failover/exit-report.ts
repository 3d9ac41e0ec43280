import { listCommitDefaults } from '../replication/commit-defaults';
import { type ClusterView } from '../situation';
import { listAsyncCommitSessions } from '../spec/unprotected-commits';
import { STOP_GRACE_PERIOD_MS } from '../swarm/desired';

/**
 * Whether a promotion may rely on an exit that Swarm reports. The report can be wrong, so the primary must
 * have announced its shutdown, or be unable to commit without the standbys that the election disconnects.
 */
export function isExitReportSufficient(view: ClusterView): boolean {
  const { sync, request } = view.state;
  const needsStandbys =
    sync.guaranteed !== null &&
    request?.acceptsLoss !== true &&
    listAsyncCommitSessions(view.spec, listCommitDefaults(view)).length === 0;
  return needsStandbys || hasShutdownTimeElapsed(view);
}

/** Whether the last lease holder announced its own shutdown more than a grace period ago. */
function hasShutdownTimeElapsed({ primary, spec, situation, nowMs }: ClusterView): boolean {
  const { isLeaving, taskId } = primary?.lastReport ?? {};
  const silentMs = nowMs - (primary?.lastSeenMs ?? nowMs);
  const [latest] = situation.observation.grants.toSorted((a, b) => b.endsAtMs - a.endsAtMs);
  return (
    isLeaving === true &&
    latest?.taskId === taskId &&
    silentMs >= (spec.stopGracePeriodMs ?? STOP_GRACE_PERIOD_MS)
  );
}
