/**
 * Keeps the operator leader off nodes that host a primary. If the leader and a primary failed
 * together, the failover could not begin until another operator had taken over as leader. A
 * primary's only standby is avoided too, because neither could then extend the primary's lease.
 */
import { type ObservedNode } from '../../model/observation';
import { isReplicatingAsConfigured } from '../replication/following';
import { type ClusterView } from '../../model/situation';
import { resolveNode } from '../../model/node-selection';
import { findOperationBlocker } from '../operations/active';

/** How long the topology must be unchanged before leadership is transferred. */
export const LEADERSHIP_TRANSFER_QUIET_PERIOD_MS = 30_000;
const MAX_RETRY_DELAY_MS = 60 * 60_000;

/**
 * Returns a key that changes whenever the cluster's replication topology changes. Returns null if
 * operator leadership must not be transferred now: during a conflicting operation or an outage, or while one
 * of the primary's lease peers is disconnected. A standby that stays down is ignored, because
 * blocking the transfer indefinitely would slow down failovers in all other clusters.
 */
export function topologyKey(view: ClusterView): string | null {
  const { primary, state, servers } = view;
  if (findOperationBlocker(view, 'handover') !== null) return null;
  if (primary === null || state.fenced.includes(primary.name)) return 'no primary';
  if (primary.asPrimary === null) return null;
  const replicating = servers
    .filter((server) => server !== primary && isReplicatingAsConfigured(server, view))
    .map(({ name }) => name);
  const peers = state.contract?.peers ?? [];
  if (peers.some((name) => !replicating.includes(name))) return null;
  return [primary.name, ...replicating].join(' ');
}

/** This operator's consecutive attempts to transfer leadership, and the time of the last one. */
export interface LeadershipTransferAttempts {
  readonly count: number;
  readonly lastMs: number;
}

/**
 * Updates the record of leadership transfer attempts when this operator is elected. If it is
 * re-elected immediately, the transfer failed, for example because no operator runs on the target
 * node. Otherwise, the transfer succeeded and the backoff is reset.
 */
export const updateLeadershipTransferAttempts = (
  attempts: LeadershipTransferAttempts | null,
  nowMs: number,
): LeadershipTransferAttempts | null =>
  attempts !== null && nowMs - attempts.lastMs < LEADERSHIP_TRANSFER_QUIET_PERIOD_MS
    ? attempts
    : null;

/**
 * Whether it is time to attempt a leadership transfer. Failed transfers are retried with
 * exponential backoff.
 */
export const isLeadershipTransferDue = (
  attempts: LeadershipTransferAttempts | null,
  nowMs: number,
): boolean =>
  attempts === null ||
  nowMs - attempts.lastMs >=
    Math.min(LEADERSHIP_TRANSFER_QUIET_PERIOD_MS * 2 ** attempts.count, MAX_RETRY_DELAY_MS);

/** The current topology and the time when it last changed. */
export interface TopologyStability {
  readonly topology: string;
  readonly sinceMs: number;
}

/**
 * Records when the topology last changed. `topology` is a key that identifies the replication
 * topology and the nodes, or null while a change is in progress.
 */
export function trackTopologyStability(
  before: TopologyStability | null,
  topology: string | null,
  nowMs: number,
): TopologyStability | null {
  if (topology === null) return null;
  return before?.topology === topology ? before : { topology, sinceMs: nowMs };
}

/** The node ID of each primary, and of each standby that is its primary's only peer. */
export interface CriticalNodes {
  readonly primaries: readonly string[];
  readonly onlyStandbys: readonly string[];
}

export const listCriticalNodes = (views: readonly ClusterView[]): CriticalNodes => ({
  primaries: views.flatMap(({ primary }) => primary?.nodeId ?? []),
  onlyStandbys: views.flatMap(({ state, servers }) => {
    const [only, ...others] = state.contract?.peers ?? [];
    return others.length > 0 ? [] : (servers.find(({ name }) => name === only)?.nodeId ?? []);
  }),
});

/** The nodes that Swarm's own leader should leave. Standbys count only if some manager is free of both. */
export function listNodesToAvoid(
  nodes: readonly ObservedNode[],
  { primaries, onlyStandbys }: CriticalNodes,
): ReadonlySet<string> {
  const both = new Set([...primaries, ...onlyStandbys]);
  return nodes.some(({ id, isManager }) => isManager && !both.has(id)) ? both : new Set(primaries);
}

/**
 * Returns the host name of the manager whose operator should become the leader, or null if no
 * available manager is better than the current one. Fewer primaries count first, and then fewer only
 * standbys. After a failed attempt, the next best manager is chosen.
 */
export function findPreferredLeaderNode(
  ownHostname: string,
  nodes: readonly ObservedNode[],
  { primaries, onlyStandbys }: CriticalNodes,
  failedAttempts = 0,
): string | null {
  const own = resolveNode({ hostname: ownHostname }, nodes);
  const here = nodes.find(({ id }) => 'nodeId' in own && id === own.nodeId);
  // If two working nodes share the host name, the operator cannot tell which one it runs on.
  if (here === undefined) return null;
  const excess = (ids: readonly string[], a: ObservedNode, b: ObservedNode): number =>
    ids.filter((id) => id === a.id).length - ids.filter((id) => id === b.id).length;
  const compare = (a: ObservedNode, b: ObservedNode): number =>
    excess(primaries, a, b) || excess(onlyStandbys, a, b);
  const better = nodes
    .filter((node) => node.isManager && node.state === 'ready' && node.availability === 'active')
    .filter((node) => compare(node, here) < 0)
    .toSorted((a, b) => compare(a, b) || a.hostname.localeCompare(b.hostname));
  return better.length === 0 ? null : (better[failedAttempts % better.length]?.hostname ?? null);
}
