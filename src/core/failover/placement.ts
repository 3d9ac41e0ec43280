/**
 * Keeps the leading operator off nodes that host a primary. If both failed together, the failover
 * could not begin until another operator had taken over as leader.
 */
import { type ObservedNode } from '../observation';

/** The current topology and the time when it last changed. */
export interface TopologyStability {
  readonly formation: string;
  readonly sinceMs: number;
}

/**
 * Records when the topology last changed. `formation` is a key that identifies the replication
 * topology and the nodes, or null while a change is in progress.
 */
export function trackTopologyStability(
  before: TopologyStability | null,
  formation: string | null,
  nowMs: number,
): TopologyStability | null {
  if (formation === null) return null;
  return before?.formation === formation ? before : { formation, sinceMs: nowMs };
}

/**
 * Returns the host name of the manager whose operator should take over as leader. Returns null if
 * the current node hosts no primary or no other manager is suitable. `primaryNodes` contains the
 * IDs of all nodes that host a primary.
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
