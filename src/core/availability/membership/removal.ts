/** Decides whether the cluster still needs a server that has been removed from the spec. */
import { failoverPriority } from '../failover/priority';
import { isReceivingWal } from '../replication/cascade';
import { pendingRestartParameters } from '../restarts/pending';
import { isReplicatingAsConfigured } from '../replication/following';
import { type ClusterView, type ServerView } from '../../model/situation';
import { hasServiceDrifted, isContainerBeingReplaced } from '../../swarm/services/drift';
import { findPortHolder } from '../../swarm/servers/placement';
import { countNeededStandbys, listSubstitutes } from '../../swarm/servers/substitutes';
import { describeArchiveLoss, findArchiveLoss } from './archive-loss';
import { hasData, isFailing } from './readiness';

/**
 * Whether a removed server is no longer needed. It is then taken out of the synchronous standbys and
 * the failover candidates, after which its service is removed.
 */
export const isRetiring = (server: ServerView, view: ClusterView): boolean =>
  server.isRemoved && findRemovalBlocker(server, view) === null;

/** Returns a clause that explains why a removed server is still needed, or null if it is not. */
export function findRemovalBlocker(server: ServerView, view: ClusterView): string | null {
  const { state, spec, primary, swarm } = view;
  if (server === primary) return `it is the primary until the switchover to ${spec.primary}`;
  if (state.change !== null) return 'the primary is being changed';
  if (primary?.asPrimary == null) return 'the primary is not accepting writes';
  if (swarm === null) return 'Swarm is not responding';
  // A user gives up on a removed server by removing its service.
  if (server.service === null) return null;
  const isWorking = server.report !== null && hasData(server, view) && !isFailing(server, view);
  const because = isWorking ? findReplicationBlocker(server, view) : null;
  if (because !== null) return because;
  const loss = findArchiveLoss(server, view);
  // Otherwise, a server whose node or disk has failed could never be removed.
  if (loss === null || loss.kind === 'unknown') return null;
  const hint = `. To give up on the server, run: docker service rm ${server.service.name}`;
  return describeArchiveLoss(loss, view) + (loss.kind === 'silent' ? '' : hint);
}

const listRemaining = ({ servers }: ClusterView): readonly ServerView[] =>
  servers.filter(({ isRemoved }) => !isRemoved);

function findReplicationBlocker(server: ServerView, view: ClusterView): string | null {
  const remaining = listRemaining(view).filter((each) => each !== view.primary);
  const joining = remaining.find(
    (each) =>
      !hasData(each, view) || !(isReplicatingAsConfigured(each, view) || isFailing(each, view)),
  );
  if (joining !== undefined) return `${joining.name} is not replicating yet`;
  const { contract } = view.state;
  // A standby with priority 0 is a peer only for as long as another one can be promoted.
  const unlisted = remaining.find(
    (each) =>
      failoverPriority(each.name, view) > 0 &&
      each.spec.delayed === undefined &&
      isReceivingWal(each, view) &&
      contract?.peers.includes(each.name) === false,
  );
  if (unlisted !== undefined) return `${unlisted.name} is not a failover candidate yet`;
  const follower = remaining.find(({ report }) => report?.follows === server.name);
  if (follower !== undefined) return `${follower.name} still streams from it`;
  if (server.spec.delayed !== undefined) return null;
  const streaming = listSubstitutes(server, view).filter((each) => isReceivingWal(each, view));
  // A primary that has no remaining successor restarts in place, and needs no standby meanwhile.
  const hasSuccessor = remaining.some(({ name }) => failoverPriority(name, view) > 0);
  const isRestarting = hasSuccessor
    ? isAnyUpdatePending(view)
    : remaining.some((each) => isUpdatePending(each, view));
  return streaming.length < countNeededStandbys(view, isRestarting)
    ? 'it is needed as a synchronous standby until the remaining servers are ready'
    : null;
}

/** Whether the operator has yet to restart a declared server. */
export const isAnyUpdatePending = (view: ClusterView): boolean =>
  listRemaining(view).some((each) => isUpdatePending(each, view));

function isUpdatePending(server: ServerView, view: ClusterView): boolean {
  if (server === view.primary && view.spec.update.primary === 'supervised') return false;
  const { generation = view.generation } = server.report?.settings ?? {};
  return (
    generation !== view.generation ||
    isContainerBeingReplaced(server, view) ||
    view.state.restart?.servers.includes(server.name) === true ||
    pendingRestartParameters(server).length > 0 ||
    findPortHolder(server, view) !== null ||
    hasServiceDrifted(server, view)
  );
}
