/**
 * Moves Swarm's Raft leadership away from nodes that run a primary. If the Raft leader fails, no
 * record can be written during the 10 to 20 s election, which delays the failover of a primary on
 * that node. Docker has no command to transfer leadership, so the manager is demoted and
 * immediately promoted again.
 */
import { type ObservedNode } from '../../model/observation';

/**
 * The node label that tracks a transfer of Swarm leadership. Its value is `moving <time>` until the
 * node is a manager again, and then `moved <time>`.
 */
export const SWARM_LEADERSHIP_TRANSFER_LABEL = 'pgswarm.swarm-lead';
/**
 * Minimum interval between leadership transfers. The old leader needs up to 30 s to fully rejoin
 * the Raft group.
 */
const PAUSE_MS = 10 * 60_000;
/**
 * The minimum number of managers for a leadership transfer. With fewer, the remaining managers
 * would have no quorum while the leader is demoted.
 */
const MANAGERS_MIN = 3;

const MOVING = 'moving';
const MOVED = 'moved';

export const formatTransferStartedLabel = (now: string): string => `${MOVING} ${now}`;
export const formatTransferFinishedLabel = (now: string): string => `${MOVED} ${now}`;

/**
 * Whether the node has been temporarily demoted to a worker in order to transfer Swarm leadership.
 */
export const isTemporarilyDemoted = ({ isManager, labels }: ObservedNode): boolean =>
  !isManager && labels[SWARM_LEADERSHIP_TRANSFER_LABEL]?.startsWith(MOVING) === true;

export interface SwarmLeadershipTransfer {
  /** `begin` starts a leadership transfer, and `finish` completes an interrupted one. */
  readonly kind: 'begin' | 'finish';
  readonly node: ObservedNode;
}

/**
 * Returns the Swarm leader's node if it hosts a primary and leadership can safely be transferred to
 * a manager without a primary. Returns null otherwise.
 */
export function findSwarmLeaderOnPrimaryNode(
  nodes: readonly ObservedNode[],
  primaryNodes: ReadonlySet<string>,
): ObservedNode | null {
  const managers = nodes.filter(({ isManager }) => isManager);
  const areReady = managers.every(({ state }) => state === 'ready');
  if (managers.length < MANAGERS_MIN || !areReady) return null;
  const lead = managers.find(({ isSwarmLeader }) => isSwarmLeader === true);
  const isFree = managers.some(({ id }) => !primaryNodes.has(id));
  return lead !== undefined && primaryNodes.has(lead.id) && isFree ? lead : null;
}

/**
 * Plans a transfer of Swarm leadership, if one is needed. `mayStartTransfer` is true if the feature
 * is enabled and no other change is in progress.
 */
export function planSwarmLeadershipTransfer(
  nodes: readonly ObservedNode[],
  primaryNodes: ReadonlySet<string>,
  { mayStartTransfer, now }: { readonly mayStartTransfer: boolean; readonly now: string },
): SwarmLeadershipTransfer | null {
  const demoted = nodes.find(isTemporarilyDemoted);
  if (demoted !== undefined) return { kind: 'finish', node: demoted };
  if (!mayStartTransfer) return null;
  const isRecent = nodes.some(({ labels }) => {
    const [, at = ''] = labels[SWARM_LEADERSHIP_TRANSFER_LABEL]?.split(' ') ?? [];
    return Date.parse(now) - Date.parse(at) < PAUSE_MS;
  });
  const lead = isRecent ? null : findSwarmLeaderOnPrimaryNode(nodes, primaryNodes);
  return lead === null ? null : { kind: 'begin', node: lead };
}

/** Says what can be done about a primary on the Swarm leader's node. */
export function adviseOnSwarmLeader(isEnabled: boolean, obstacle: string | null): string {
  if (obstacle !== null) {
    return `pgswarm cannot move the leadership, because ${obstacle}. You can switch over to another node instead.`;
  }
  return isEnabled
    ? 'The operator moves the leadership when the clusters are stable, at most every ten minutes.'
    : 'To avoid this, run: pgswarm install --move-swarm-lead';
}
