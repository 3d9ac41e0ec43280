/**
 * The leading operator should run on a node without a primary. If one node fails with both, the
 * failover cannot begin until the leadership expires and another operator takes over.
 */
import { type ObservedNode } from '../observation';

/** The current topology and the time since which it has been stable. */
export interface TopologyStability {
  readonly formation: string;
  readonly sinceMs: number;
}

/** `formation` identifies the replication topology and the nodes; it is null during a change. */
export function trackTopologyStability(
  before: TopologyStability | null,
  formation: string | null,
  nowMs: number,
): TopologyStability | null {
  if (formation === null) return null;
  return before?.formation === formation ? before : { formation, sinceMs: nowMs };
}

/**
 * The host name of the node to which the leader on `own` should hand over; null if it is already
 * well placed or no manager is better. `primaryNodes` holds the ids of the nodes that run a primary
 * of any cluster.
 */
export function findBetterLeaderNode(
  own: string,
  nodes: readonly ObservedNode[],
  primaryNodes: ReadonlySet<string>,
): string | null {
  const [here, twin] = nodes.filter(({ hostname }) => hostname === own);
  // If two nodes share the host name, the operator cannot tell which one it runs on.
  if (here === undefined || twin !== undefined || !primaryNodes.has(here.id)) return null;
  const free = nodes.filter(
    ({ id, isManager, state, availability }) =>
      isManager && state === 'ready' && availability === 'active' && !primaryNodes.has(id),
  );
  return free.map(({ hostname }) => hostname).toSorted()[0] ?? null;
}
