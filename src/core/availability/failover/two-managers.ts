/** Recognizes the layout in which a primary runs without a lease. See docs/development/decisions/019. */
import { type ObservedNode } from '../../model/observation';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { resolveNode } from '../../model/node-selection';
import { isTemporarilyDemoted } from './swarm-lead';

export const PAIR_CAVEAT =
  "not possible, because the servers run on the Swarm's only two managers. The primary changes only in a switchover or on request";

/** Includes managers that are down or briefly demoted, because they affect the quorum size. */
export const listManagers = (nodes: readonly ObservedNode[]): readonly ObservedNode[] =>
  nodes.filter((node) => node.isManager || isTemporarilyDemoted(node));

/**
 * Whether the primary runs on one of two managers, and losing the other would leave no operator and
 * too few standbys to extend a lease.
 *
 * `nodes` is the last observation, however old. Without one, the record shows the last result.
 */
export function isPairOnOnlyManagers(
  spec: Pick<Spec, 'primary' | 'servers'>,
  state: Pick<ClusterState, 'primary' | 'volumes' | 'contract'> | null,
  nodes: readonly ObservedNode[] | undefined,
): boolean {
  if (nodes === undefined) return state?.contract === null;
  const managers = listManagers(nodes);
  if (managers.length !== 2) return false;
  const placed = spec.servers.flatMap(({ name, node, delayed }) => {
    const declared = resolveNode(node, nodes);
    const nodeId = state?.volumes[name]?.nodeId ?? ('nodeId' in declared ? declared.nodeId : null);
    return delayed === undefined ? [{ name, nodeId }] : [];
  });
  const own = placed.find(({ name }) => name === (state?.primary ?? spec.primary))?.nodeId;
  const others = managers.filter(({ id }) => id !== own);
  if (others.length !== 1) return false;
  const remote = placed.filter(({ nodeId }) => nodeId !== own);
  // The primary can do without the promise of one standby, if there are several.
  const lost = remote.filter(({ nodeId }) => nodeId === others[0]?.id);
  return lost.length > (remote.length > 1 ? 1 : 0);
}

/** Whether the primary is to hold a lease, so that it can be replaced without its cooperation. */
export const hasAutomaticFailover = (
  { spec, state, situation }: ClusterView,
  primary = state.primary,
): boolean =>
  spec.failover.mode === 'automatic' &&
  !isPairOnOnlyManagers(spec, { ...state, primary }, situation.observation.swarm?.nodes);
