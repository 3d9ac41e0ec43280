/** Chooses the nodes, ports, memory limit and PostgreSQL version that `pgswarm init` proposes. */
import { postgresVersionFromEnv } from '../../swarm/images/base';
import { type NodeDiagnostics } from '../doctor/diagnostics';
import { OperatingError } from '../../base/errors';
import { DEFAULTS } from '../../model/spec/generated';
import { type Spec } from '../../model/spec/spec';
import { DEFAULT_POSTGRES_VERSION, stripImageDigest } from '../../swarm/services/image-name';
import { resolveNode } from '../../model/node-selection';
import { lacksManagerFaultTolerance, plannedLayout } from '../what-if/quorum-loss';
import { buildQuorumWarning } from '../what-if/quorum-warning';
import { type Reason } from '../../base/reasons';
import { publishesEndpointPorts, publishesServerPorts } from '../../model/spec/published-ports';

export interface SwarmInventory {
  readonly nodes: readonly NodeDiagnostics[];
  /** All TCP ports published by services or containers on any node. */
  readonly publishedPorts: readonly number[];
  readonly clusters: readonly Spec[];
  /** The operators' image, or null if pgswarm is not installed. */
  readonly image: InstalledImage | null;
}

export interface InstalledImage {
  readonly name: string;
  /** The image's environment variables. Empty if the connected daemon does not have the image. */
  readonly environment: readonly string[];
}

export interface NewClusterPlan {
  readonly cluster: string;
  readonly postgresVersion: number;
  /** One node per server, starting with the primary's node. */
  readonly nodes: readonly PlannedNode[];
  readonly serverPort: number;
  readonly endpointPort: number;
  /**
   * The memory limit per server. Null if a node has too little memory for a useful limit, or has
   * not reported its memory.
   */
  readonly memoryLimitMb: number | null;
  readonly warnings: readonly string[];
}

export type PlannedNode = { readonly hostname: string } | { readonly id: string };

/** Three servers are recommended, so that synchronous commits can continue if one standby fails. */
const RECOMMENDED_SERVER_COUNT = 3;
const MEMORY_STEP_MB = 256;
/** Below this limit, `shared_buffers` would be smaller than PostgreSQL's default of 128MB. */
const MEMORY_LIMIT_MIN_MB = 512;

/** These patterns mirror the cluster file's schema. */
const CLUSTER_NAME_PATTERN = /^[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?$/;
const HOSTNAME_PATTERN = /^[A-Za-z0-9][\w.-]{0,252}$/;

export const createInitError = (code: Reason, cause: string): OperatingError =>
  new OperatingError('refused', code, `could not generate a cluster file: ${cause}`);

export function assertValidClusterName(name: string): void {
  if (CLUSTER_NAME_PATTERN.test(name)) return;
  throw createInitError(
    'InvalidName',
    `invalid cluster name ${JSON.stringify(name)}. Use at most 30 lowercase letters, digits and ` +
      'hyphens, starting and ending with a letter or digit.',
  );
}

/**
 * Plans a new cluster. Throws if the name is in use, no node is usable or the PostgreSQL version is
 * unknown.
 */
export function planNewCluster(cluster: string, swarm: SwarmInventory): NewClusterPlan {
  if (swarm.clusters.some((spec) => spec.cluster === cluster)) {
    const cause = `cluster ${cluster} already exists. Choose a different name.`;
    throw createInitError('ClusterExists', cause);
  }
  const nodes = chooseNodes(swarm);
  const usedPorts = [...swarm.publishedPorts, ...swarm.clusters.flatMap(listDeclaredPorts)];
  const serverPort = findFreePort(DEFAULTS.servers.port, usedPorts);
  const memory = planMemory(nodes, swarm);
  return {
    cluster,
    postgresVersion:
      swarm.image === null ? DEFAULT_POSTGRES_VERSION : detectPostgresVersion(swarm.image),
    nodes: nodes.map((node) => buildSelector(node, swarm.nodes)),
    serverPort,
    endpointPort: findFreePort(DEFAULTS.endpoint.port, [...usedPorts, serverPort]),
    memoryLimitMb: memory.memoryLimitMb,
    warnings: [
      ...(swarm.image === null ? [NOT_INSTALLED_WARNING] : []),
      ...listRedundancyWarnings(nodes, swarm.nodes),
      ...memory.warnings,
    ],
  };
}

const NOT_INSTALLED_WARNING =
  `pgswarm is not installed, so the file assumes PostgreSQL ${DEFAULT_POSTGRES_VERSION}. ` +
  'Run `pgswarm install` before you apply the file.';

function detectPostgresVersion({ name, environment }: InstalledImage): number {
  const version =
    postgresVersionFromEnv(environment) ?? /:[^/]*-pg(\d+)[^/]*$/.exec(stripImageDigest(name))?.[1];
  if (version !== undefined) return Number(version);
  throw createInitError(
    'VersionUnknown',
    `could not determine the PostgreSQL version of the installed image ${name}. ` +
      'Pull or load the image on this node, then try again.',
  );
}

function findExclusionReason({ state, availability, platform }: NodeDiagnostics): string | null {
  if (state !== 'ready') return `its state is "${state}"`;
  if (availability !== 'active') return `its availability is "${availability}"`;
  return platform === null || platform.startsWith('linux') ? null : 'it does not run Linux';
}

/**
 * Chooses the nodes for the servers, preferring those with more memory. The first node returned
 * will host the primary.
 */
function chooseNodes(swarm: SwarmInventory): readonly NodeDiagnostics[] {
  // Avoid placing the primary on the Swarm leader's node, because losing that node would delay the
  // failover until Swarm had elected a new leader.
  const leaderLast = (a: NodeDiagnostics, b: NodeDiagnostics): number =>
    Number(a.isSwarmLeader === true) - Number(b.isSwarmLeader === true);
  const candidates = swarm.nodes
    .filter((node) => findExclusionReason(node) === null)
    .toSorted(
      (a, b) =>
        memoryBudgetMb(b, swarm) - memoryBudgetMb(a, swarm) ||
        leaderLast(a, b) ||
        a.hostname.localeCompare(b.hostname, 'en', { numeric: true }) ||
        a.id.localeCompare(b.id, 'en'),
    );
  // Physical replication requires the same CPU architecture on all servers.
  const [largestGroup] = [...new Set(candidates.map(({ platform }) => platform))]
    .map((platform) => candidates.filter((node) => node.platform === platform))
    .map((group) => group.slice(0, RECOMMENDED_SERVER_COUNT))
    .toSorted((a, b) => b.length - a.length);
  if (largestGroup !== undefined) return largestGroup.toSorted(leaderLast);
  const cause = 'no Linux node is ready and active. Check the nodes with `docker node ls`.';
  throw createInitError('NoUsableNode', cause);
}

/**
 * Selects a node by host name if the name is unique, and otherwise by ID. The uniqueness check
 * includes nodes that are down, because they may come back.
 */
function buildSelector(
  { id, hostname }: NodeDiagnostics,
  all: readonly NodeDiagnostics[],
): PlannedNode {
  const isUnique = all.every((other) => other.id === id || other.hostname !== hostname);
  // A node that has not reported a host name is listed under its ID.
  return isUnique && hostname !== id && HOSTNAME_PATTERN.test(hostname) ? { hostname } : { id };
}

function listRedundancyWarnings(
  chosen: readonly NodeDiagnostics[],
  all: readonly NodeDiagnostics[],
): readonly string[] {
  if (chosen.length === RECOMMENDED_SERVER_COUNT) return listQuorumWarnings(chosen, all);
  const skipped = all
    .filter((node) => !chosen.includes(node))
    .map((node) => {
      const reason = findExclusionReason(node) ?? 'it has a different CPU architecture';
      return `Node ${node.hostname} was skipped because ${reason}.`;
    });
  if (chosen.length === 1) {
    return [...skipped, 'Only one node is usable, so the cluster has no standby to fail over to.'];
  }
  return [
    ...skipped,
    'Only two nodes are usable, so commits have only one copy while either server is unavailable.',
    ...listQuorumWarnings(chosen, all),
  ];
}

function listQuorumWarnings(
  chosen: readonly NodeDiagnostics[],
  all: readonly NodeDiagnostics[],
): readonly string[] {
  const spec = {
    primary: 'pg1',
    servers: chosen.map(({ id }, index) => ({ name: `pg${index + 1}`, node: { id }, port: 0 })),
    failover: DEFAULTS.failover,
    replication: { synchronous: chosen.length === RECOMMENDED_SERVER_COUNT ? { number: 1 } : null },
  };
  const warning = buildQuorumWarning(plannedLayout(spec, all));
  if (warning !== null) return [warning.message];
  return lacksManagerFaultTolerance(all)
    ? ['The Swarm has fewer than three managers, so failover is impossible if a manager fails.']
    : [];
}

/**
 * Lists the ports that a cluster declares. They are treated as in use even if its services do not
 * exist yet.
 */
const listDeclaredPorts = (spec: Spec): readonly number[] =>
  [
    ...(publishesServerPorts(spec) ? spec.servers.map(({ port }) => port) : []),
    ...(publishesEndpointPorts(spec) ? [spec.endpoint?.port, spec.endpoint?.readOnlyPort] : []),
  ].flatMap((port) => port ?? []);

function findFreePort(first: number, used: readonly number[]): number {
  let port = first;
  while (used.includes(port)) port += 1;
  return port;
}

/**
 * Subtracts the memory limits of the node's existing servers from its total memory, and returns
 * half of the remainder.
 */
function memoryBudgetMb(node: NodeDiagnostics, { clusters, nodes }: SwarmInventory): number {
  const allocatedBytes = clusters
    .flatMap(({ servers, resources }) =>
      servers
        .map((server) => resolveNode(server.node, nodes))
        .filter((resolved) => 'nodeId' in resolved && resolved.nodeId === node.id)
        .map(() => resources?.limits.memoryBytes ?? 0),
    )
    .reduce((sum, bytes) => sum + bytes, 0);
  const halfMb = ((node.memoryBytes ?? 0) - allocatedBytes) / 2 / 1024 ** 2;
  return Math.floor(halfMb / MEMORY_STEP_MB) * MEMORY_STEP_MB;
}

/** Chooses one memory limit for all servers, based on the node with the least available memory. */
function planMemory(
  nodes: readonly NodeDiagnostics[],
  swarm: SwarmInventory,
): Pick<NewClusterPlan, 'memoryLimitMb' | 'warnings'> {
  const budget = (node: NodeDiagnostics): number => memoryBudgetMb(node, swarm);
  const smallest = nodes.reduce((a, b) => (budget(b) < budget(a) ? b : a));
  const memoryLimitMb = budget(smallest);
  if (memoryLimitMb < MEMORY_LIMIT_MIN_MB) {
    const cause =
      smallest.memoryBytes === undefined
        ? 'has not reported its memory size'
        : 'has less than 1GB of memory available';
    const warning = `Node ${smallest.hostname} ${cause}, so the file contains no memory settings.`;
    return { memoryLimitMb: null, warnings: [warning] };
  }
  const isUnequal = nodes.some((node) => budget(node) >= 2 * memoryLimitMb);
  const warning = `The memory settings are sized for node ${smallest.hostname}, which has the least memory available.`;
  return { memoryLimitMb, warnings: isUnequal ? [warning] : [] };
}
