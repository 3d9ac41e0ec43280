/**
 * The leading operator should run on a node that hosts no primary. If a node that hosts both fails,
 * the failover cannot begin until the leadership expires and another operator takes over.
 */
import { type ObservedNode } from '../observation';

/** The current topology and the time when it last changed. */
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
 * Returns the host name of the manager to which this operator should hand over the leadership.
 * Returns null if its own node hosts no primary or no other manager is suitable. `primaryNodes`
 * holds the IDs of the nodes that host the primary of any cluster.
 */
export function findBetterLeaderNode(
  ownHostname: string,
  nodes: readonly ObservedNode[],
  primaryNodes: ReadonlySet<string>,
): string | null {
  const [here, twin] = nodes.filter(({ hostname }) => hostname === ownHostname);
  // If two nodes share the host name, the operator cannot tell which one it runs on.
  if (here === undefined || twin !== undefined || !primaryNodes.has(here.id)) return null;
  const free = nodes.filter(
    ({ id, isManager, state, availability }) =>
      isManager && state === 'ready' && availability === 'active' && !primaryNodes.has(id),
  );
  return free.map(({ hostname }) => hostname).toSorted()[0] ?? null;
}
