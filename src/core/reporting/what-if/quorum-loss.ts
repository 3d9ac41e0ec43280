/**
 * Predicts whether writes continue when the Swarm loses quorum after a node failure. `plan`,
 * `apply`, `status`, `doctor`, `init` and `simulate` all use `listWriteBlockersWithoutQuorum`, and a
 * test checks that the manual matches its predictions.
 */
import { countOptionalPeers, maxUnreachablePeers } from '../../availability/failover/contract';
import { isPairOnOnlyManagers, listManagers } from '../../availability/failover/two-managers';
import { type ObservedNode } from '../../model/observation';
import { type LeaseContract, type SyncStandbySet } from '../../model/protocol';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { resolveNode } from '../../model/node-selection';
import { computeManagerQuorum } from '../../swarm/services/managers';

/**
 * The requirements that must be met for the primary to commit. They cannot be changed while the
 * Swarm has no quorum.
 */
export interface WriteRequirements {
  readonly primary: string | null;
  readonly contract: LeaseContract | null;
  readonly sync: SyncStandbySet | null;
}

export interface ClusterLayout extends WriteRequirements {
  readonly nodes: readonly ObservedNode[];
  readonly servers: readonly { readonly name: string; readonly nodeId: string | null }[];
  readonly isPairOnOnlyManagers: boolean;
}

export type WriteBlocker = 'no-failover' | 'lease' | 'synchronous';

/** Lists everything that prevents writes after the `lost` servers have failed. */
export function listWriteBlockersWithoutQuorum(
  { primary, contract, sync }: WriteRequirements,
  lost: readonly string[],
): readonly WriteBlocker[] {
  if (primary === null || lost.includes(primary)) return ['no-failover'];
  const isBlocked =
    sync !== null && sync.names.filter((name) => !lost.includes(name)).length < sync.number;
  return [
    ...(findMissingPeers(contract, lost).length > 0 ? (['lease'] as const) : []),
    ...(isBlocked ? (['synchronous'] as const) : []),
  ];
}

/**
 * Returns the failed peers that prevent the primary from getting a lease extension while no
 * operator is available.
 */
export function findMissingPeers(
  contract: LeaseContract | null,
  lost: readonly string[],
): readonly string[] {
  if (contract === null) return [];
  const missing = contract.peers.filter((peer) => lost.includes(peer));
  return missing.length > maxUnreachablePeers(contract) ? missing : [];
}

/** Whether the Swarm has too few managers to tolerate the loss of one. */
export const lacksManagerFaultTolerance = (nodes: readonly ObservedNode[]): boolean =>
  listManagers(nodes).length < 3;

export const findPrimaryNode = ({
  nodes,
  servers,
  primary,
}: ClusterLayout): ObservedNode | undefined =>
  nodes.find(({ id }) => servers.some(({ name, nodeId }) => name === primary && nodeId === id));

export const isNeededForQuorum = (node: ObservedNode, nodes: readonly ObservedNode[]): boolean =>
  node.isManager && !computeManagerQuorum(nodes, [node.id]).haveQuorum;

export interface CriticalNode {
  readonly hostname: string;
  readonly obstacles: readonly WriteBlocker[];
}

/**
 * Lists the manager nodes that are a single point of failure for writes in a small Swarm.
 * Single-node clusters are skipped, because adding managers would not help them.
 */
export function findCriticalNodes(layout: ClusterLayout): readonly CriticalNode[] {
  const { nodes, servers } = layout;
  const usedNodes = new Set(servers.flatMap(({ nodeId }) => nodeId ?? []));
  if (!lacksManagerFaultTolerance(nodes) || usedNodes.size < 2) return [];
  return listManagers(nodes)
    .map(({ id, hostname }) => {
      const lost = servers.filter(({ nodeId }) => nodeId === id).map(({ name }) => name);
      return { hostname, obstacles: listWriteBlockersWithoutQuorum(layout, lost) };
    })
    .filter(({ obstacles }) => obstacles.length > 0)
    .toSorted((a, b) => a.hostname.localeCompare(b.hostname));
}

// ── layouts ──────────────────────────────────────────────────────────────────────────────────

type LayoutSpec = Pick<Spec, 'primary' | 'servers'> & {
  readonly failover: Pick<Spec['failover'], 'mode'>;
  readonly replication: { readonly synchronous: { readonly number: number } | null };
};

const placeServers = ({ servers }: LayoutSpec, nodes: readonly ObservedNode[]) =>
  servers.map(({ name, node }) => {
    const resolved = resolveNode(node, nodes);
    return { name, nodeId: 'nodeId' in resolved ? resolved.nodeId : null };
  });

/** Returns the layout that the cluster will have once the spec is fully applied. */
export function plannedLayout(spec: LayoutSpec, nodes: readonly ObservedNode[]): ClusterLayout {
  const { primary, failover, replication } = spec;
  const placement = { nodes, servers: placeServers(spec, nodes), primary };
  const isPair = isPairOnOnlyManagers(spec, null, nodes);
  const standbys = spec.servers.filter((each) => each.name !== primary && !hasDelayedReplay(each));
  const peers = standbys.map(({ name }) => name);
  const nodeOf = (server: string): string | null =>
    placement.servers.find(({ name }) => name === server)?.nodeId ?? null;
  // The duration of the lease does not affect the prediction.
  const contract = { ttlMs: 0, peers, maySkip: countOptionalPeers(peers, primary, nodeOf) };
  const number = replication.synchronous?.number ?? 0;
  // Cascading standbys become synchronous only if there are too few direct standbys.
  const direct = standbys.filter(({ upstream = primary }) => upstream === primary);
  const names = direct.length < number ? peers : direct.map(({ name }) => name);
  return {
    ...placement,
    isPairOnOnlyManagers: isPair,
    contract: failover.mode === 'manual' || isPair ? null : contract,
    sync: number === 0 ? null : { number, names },
  };
}

/** Like `plannedLayout`, but takes into account any earlier failover. */
export function layoutAfterApply({ spec, state, swarm }: ClusterView): ClusterLayout {
  const isOverridden = state.override?.declared === spec.primary;
  const primary = (isOverridden ? state.primary : null) ?? spec.primary;
  return plannedLayout({ ...spec, primary }, swarm?.nodes ?? []);
}

/** Returns the recorded layout, or the planned one if the cluster has no primary yet. */
export function currentLayout(
  spec: Spec,
  state: ClusterState | null,
  nodes: readonly ObservedNode[],
): ClusterLayout {
  if (state?.primary == null) return plannedLayout(spec, nodes);
  const { primary, contract, sync } = state;
  return { ...plannedLayout({ ...spec, primary }, nodes), contract, sync: sync.wanted };
}
