/** Checks for unavailable nodes, duplicate host names and differences between nodes. */
import { groupBy } from '../../base/group-by';
import { resolveNode } from '../../model/node-selection';
import { type Spec } from '../../model/spec/spec';
import { isNewerVersion } from '../../base/versions';
import { MIN_DOCKER_VERSION } from './engine';
import { type NodeDiagnostics, type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';
import { pluralize } from '../../base/plural';

type Nodes = Pick<DiagnosticData, 'nodes'>;

const isReady = ({ state }: NodeDiagnostics): boolean => state === 'ready';

/** Groups of nodes that share a host name. */
const groupDuplicateHostnames = ({ nodes }: Nodes): readonly (readonly NodeDiagnostics[])[] =>
  [...groupBy(nodes, ({ hostname }) => hostname).values()].filter(({ length }) => length > 1);

export function checkDuplicateHostnames(inputs: Nodes): DoctorFinding[] {
  return groupDuplicateHostnames(inputs).map((nodes): DoctorFinding => {
    const hostname = nodes[0]?.hostname ?? '';
    const ready = nodes.filter(isReady);
    const staleIds = nodes.filter((node) => !isReady(node)).map(({ id }) => id);
    if (ready.length > 1) {
      return {
        severity: 'warning',
        code: 'HostnamesRepeat',
        what: `${ready.length} nodes share the host name ${hostname}: ${joinWithAnd(ready.map(({ id }) => id))}.`,
        why: 'A server that selects its node by this host name cannot start because the name is ambiguous.',
        remedy:
          'Give each machine a unique host name (`hostnamectl set-hostname`) and restart Docker, or select nodes by ID: `node: { id: … }`.',
      };
    }
    return {
      severity: 'note',
      code: 'NodesLeft',
      what: `${hostname} appears ${nodes.length} times in the node list, and ${ready.length === 0 ? 'no' : 'only one'} entry is ready.`,
      why: 'Stale entries are usually caused by a machine leaving and rejoining the Swarm.',
      remedy: `Remove the stale entries: \`docker node rm ${staleIds.join(' ')}\`.`,
    };
  });
}

/** Reports nodes that are not ready, except unreachable managers, which have their own check. */
export function checkNodeReadiness(inputs: Nodes): DoctorFinding[] {
  const duplicates = new Set(groupDuplicateHostnames(inputs).flat());
  const notReady = inputs.nodes.filter(
    (node) =>
      !isReady(node) &&
      !duplicates.has(node) &&
      (!node.isManager || node.reachability === 'reachable'),
  );
  if (notReady.length === 0) return [];
  return [
    {
      severity: 'warning',
      code: 'NodesAway',
      what: `${joinWithAnd(notReady.map(({ hostname, state }) => `${hostname} is ${state}`))}.`,
      why: 'Swarm cannot run tasks on a node that is not ready.',
      remedy: `Check that Docker is running on the affected ${pluralize(notReady.length, 'node', 'nodes')} and that ports 2377/tcp, 7946/tcp, 7946/udp and 4789/udp are open between all nodes.`,
    },
  ];
}

// ── server placement ─────────────────────────────────────────────────────────────────────────

export function checkServerPlacement({
  nodes,
  clusters,
}: Nodes & { readonly clusters: readonly Spec[] }): DoctorFinding[] {
  return clusters.flatMap(({ cluster, servers }) =>
    servers.flatMap(({ name, node: selector }): DoctorFinding[] => {
      const found = resolveNode(selector, nodes);
      if ('problem' in found) {
        return [
          {
            severity: 'error',
            code: 'ServerWithoutNode',
            what: `Could not determine the node for server ${name} in cluster ${cluster}.`,
            why: found.problem,
            remedy: null,
          },
        ];
      }
      const node = nodes.find(({ id }) => id === found.nodeId);
      // Nodes that are down are reported by a separate check.
      if (node === undefined || !isReady(node) || node.availability === 'active') return [];
      return [inactiveNodeFinding(`${name} in cluster ${cluster}`, node)];
    }),
  );
}

const inactiveNodeFinding = (
  server: string,
  { hostname, availability }: NodeDiagnostics,
): DoctorFinding => ({
  severity: 'warning',
  code: 'ServerAway',
  what:
    availability === 'pause'
      ? `Server ${server} cannot restart if it stops, because its node ${hostname} is paused.`
      : `Server ${server} is not running because its node ${hostname} is drained.`,
  why: 'Each server is pinned to the node that holds its volumes.',
  remedy: `After maintenance, run \`docker node update --availability active ${hostname}\`.`,
});

// ── version and platform differences ─────────────────────────────────────────────────────────

/**
 * Describes how a property differs between nodes, for example `24.0.7 on n1, 29.1.3 on n2 and n3`.
 * Returns null if all known values are equal.
 */
function describeDifferences(
  nodes: readonly NodeDiagnostics[],
  valueOf: (node: NodeDiagnostics) => string | null,
): string | null {
  const values = [...new Set(nodes.flatMap((node) => valueOf(node) ?? []))].toSorted();
  if (values.length < 2) return null;
  return values
    .map((value) => {
      const having = nodes.filter((node) => valueOf(node) === value);
      return `${value} on ${joinWithAnd(having.map(({ hostname }) => hostname))}`;
    })
    .join(', ');
}

const haveMixedMajorVersions = (nodes: readonly NodeDiagnostics[]): boolean =>
  new Set(nodes.flatMap(({ engineVersion }) => engineVersion?.split('.')[0] ?? [])).size > 1;

export function checkNodeCompatibility({ nodes }: Nodes): DoctorFinding[] {
  const versions = haveMixedMajorVersions(nodes)
    ? describeDifferences(nodes, ({ engineVersion }) => engineVersion)
    : null;
  const platforms = describeDifferences(nodes, ({ platform }) => platform);
  const old = nodes.filter(
    ({ engineVersion }) =>
      engineVersion !== null && isNewerVersion(MIN_DOCKER_VERSION, engineVersion) === true,
  );
  return [
    ...(old.length === 0 ? [] : [outdatedDockerFinding(old)]),
    ...(versions === null ? [] : [mixedVersions(versions)]),
    ...(platforms === null ? [] : [mixedPlatforms(platforms)]),
  ];
}

const outdatedDockerFinding = (old: readonly NodeDiagnostics[]): DoctorFinding => ({
  severity: 'warning',
  code: 'NodesTooOld',
  what: `Docker is too old on ${joinWithAnd(old.map(({ hostname, engineVersion }) => `${hostname} (${engineVersion ?? ''})`))}.`,
  why: `The operator requires Docker ${MIN_DOCKER_VERSION} or later.`,
  remedy: 'Upgrade Docker on the affected nodes.',
});

const mixedVersions = (versions: string): DoctorFinding => ({
  severity: 'note',
  code: 'VersionsDiffer',
  what: `Docker versions differ: ${versions}.`,
  why: 'All nodes should run the same Docker version, except during an upgrade.',
  remedy: 'Upgrade Docker on the outdated nodes, one node at a time.',
});

const mixedPlatforms = (platforms: string): DoctorFinding => ({
  severity: 'note',
  code: 'PlatformsDiffer',
  what: `The nodes have different platforms: ${platforms}.`,
  why: 'Each platform needs its own image, and PostgreSQL physical replication requires the same platform on all servers.',
  remedy: 'Place all servers of a cluster on nodes with the same platform.',
});
