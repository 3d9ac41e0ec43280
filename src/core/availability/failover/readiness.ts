/** Warns while the primary is running but could not be replaced, although the spec asks for that. */
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ClusterView } from '../../model/situation';
import { isUnsupported } from '../../model/unsupported-servers';
import {
  computeManagerQuorum,
  describeManagerQuorum,
  describeMissingOperators,
} from '../../swarm/services/managers';
import { evaluateFailoverCandidates } from './candidates';
import { isFencingQuorumReachable } from './fencing-quorum';
import { failoverPriority } from './priority';
import { hasAutomaticFailover } from './two-managers';

export function describeUnavailableFailover(view: ClusterView): string | null {
  const obstacle = isFailoverExpected(view)
    ? (findManagerObstacle(view) ?? findClusterObstacle(view))
    : null;
  return obstacle === null
    ? null
    : `${view.state.primary ?? ''} would not be replaced if its node failed (${obstacle}).`;
}

export interface CandidateEligibility {
  readonly server: string;
  readonly isFit: boolean;
  readonly because: string;
}

/** Lists the standbys, best first. None is eligible if `obstacle` prevents every failover. */
export function explainCandidates(
  view: ClusterView,
  obstacle: string | null,
): readonly CandidateEligibility[] {
  const { eligible, rejected } = evaluateFailoverCandidates(view);
  return [
    ...eligible.map(({ server, receivedLsn, priority }) => ({
      server: server.name,
      isFit: obstacle === null,
      because: obstacle ?? `received WAL up to ${receivedLsn}, priority ${priority}`,
    })),
    ...rejected.map(({ server, because }) => ({ server, isFit: false, because })),
  ];
}

/** Ignores the Swarm's managers, which waiting does not change. */
export const findTemporaryFailoverObstacle = (view: ClusterView): string | null =>
  isFailoverExpected(view) ? findClusterObstacle(view) : null;

function isFailoverExpected(view: ClusterView): boolean {
  const { state, primary, servers } = view;
  if (!hasAutomaticFailover(view) || primary?.asPrimary == null || state.change !== null) {
    return false;
  }
  return servers.some(
    (each) =>
      each !== primary && !hasDelayedReplay(each.spec) && failoverPriority(each.name, view) > 0,
  );
}

/** A Swarm with fewer than three managers has the warning `TooFewManagers` instead. */
function findManagerObstacle({ swarm, primary }: ClusterView): string | null {
  const [nodes, own] = [swarm?.nodes ?? [], primary?.nodeId ?? ''];
  const quorum = computeManagerQuorum(nodes, [own]);
  if (quorum.all < 3) return null;
  if (!quorum.haveQuorum) return `the Swarm would have ${describeManagerQuorum(quorum)}`;
  return describeMissingOperators(nodes, [own]);
}

function findClusterObstacle(view: ClusterView): string | null {
  if (view.state.paused !== null) return 'the cluster is paused';
  if (view.servers.some(isUnsupported)) return 'a server is older than pgswarm 0.5.0';
  if (view.state.contract === null) return 'it has not confirmed the failover settings';
  if (!isFencingQuorumReachable(view)) return 'too few standbys are reporting';
  // A promise only delays a failover.
  const servers = view.servers.map((each) => ({
    ...each,
    report: each.report && { ...each.report, promiseLeftMs: null },
  }));
  const { eligible, rejected } = evaluateFailoverCandidates({ ...view, servers });
  return eligible.length > 0
    ? null
    : rejected.map(({ server, because }) => `${server}: ${because}`).join('; ');
}
