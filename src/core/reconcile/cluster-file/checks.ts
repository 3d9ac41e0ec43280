/**
 * Validation that the schema cannot express: consistency between fields and with other clusters.
 * Each check skips missing fields, so that all errors and warnings for an invalid document can be
 * reported together.
 */
import { checkAccessAllowlists, checkAllowlists } from './allowlists';
import { checkHighAvailabilitySpec } from './availability';
import { checkEndpointSpec } from '../../swarm/endpoint/checks';
import { checkBackupSchedules } from '../../backups/check-schedules';
import { checkSpecValueRanges } from './bounds';
import {
  readSpecDraft,
  type ClusterFileDraft,
  type ServerDraft,
  type SpecDraft,
} from '../../model/spec/draft';
import { DEFAULTS, type NodeChoice, type PostgresCluster } from '../../model/spec/generated';
import {
  createFieldError,
  fieldPath,
  hasErrors,
  quoteForMessage,
  sortFindings,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import {
  findFreeSubnet,
  EMPTY_VALIDATION_CONTEXT,
  listUsedSubnets,
  type ValidationContext,
} from './free-subnet';
import { checkRolesAndDatabases } from '../../databases/declared-checks';
import { checkHba } from '../../databases/access/hba';
import { checkLogicalReplication } from '../../databases/logical-checks';
import { networkName, POSTGRES_PORT, serviceName } from '../../base/names';
import { parseNodeSelector, resolveNode } from '../../model/node-selection';
import { type ObservedNode } from '../../model/observation';
import { checkParameters } from '../../databases/parameters';
import { checkResources } from './resource-checks';
import { checkOffSiteSpec } from '../../backups/off-site/checks';
import { checkBootstrapSpec } from '../../backups/restore/bootstrap';
import { checkStorage } from '../../swarm/storage/checks';
import { checkSharedStorage } from './shared-checks';
import { type NodeSelector } from '../../model/spec/spec';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import {
  containsSubnet,
  formatSubnet,
  subnetsOverlap,
  parseSubnet,
  subnetSize,
  type Subnet,
  subnetContainsAddress,
} from '../../base/subnet';
import { checkImportSpec } from '../../migration/import/spec';
import { checkOldDataHolders, checkVersionChange } from '../../migration/major-upgrade/checks';
import {
  choosePublishedPorts,
  publishesEndpointPorts,
  publishesServerPorts,
} from '../../model/spec/published-ports';

/** Validates a document whose fields already have the correct types. */
export function checkSpec(
  document: ClusterFileDraft<PostgresCluster>,
  others: readonly ExistingCluster[] = [],
  context: ValidationContext = EMPTY_VALIDATION_CONTEXT,
): ValidationFinding[] {
  const cluster = document.metadata?.name;
  const spec = readSpecDraft(document.spec);
  const otherClusters = others.filter((other) => other.cluster !== cluster);
  const own = others.find((other) => other.cluster === cluster);
  const findings = [
    ...checkServers(spec, cluster),
    ...checkPortConflicts(spec, otherClusters, context.nodes),
    ...checkServiceNames(spec, cluster, otherClusters),
    ...checkPrimary(spec),
    ...checkSubnet(spec, cluster, others, context),
    ...checkOffSiteSpec(spec, own),
    ...checkBootstrapSpec(spec, cluster),
    ...checkImportSpec(spec),
    ...checkPostgres(spec),
    ...checkVersionChange(spec, own?.dataVersion),
    ...checkOldDataHolders(spec, own),
    ...checkSharedStorage(spec, own),
    ...checkStorage(spec, cluster, others, context.nodes),
    ...checkSpecValueRanges(spec),
    ...checkResources(spec),
    ...checkHighAvailabilitySpec(spec),
    ...checkBackupSchedules(spec),
    ...checkRolesAndDatabases(spec),
    ...checkLogicalReplication(spec),
    ...(context.allowed === undefined
      ? []
      : [
          ...checkAllowlists(spec, context.allowed, own),
          ...checkAccessAllowlists(spec, cluster ?? '', context.allowed),
        ]),
  ];
  // What is invalid anyway is not reported again for the endpoint, which the file may not mention.
  const isNew = ({ path }: ValidationFinding): boolean =>
    !hasErrors(findings.filter((other) => other.path === path));
  return sortFindings([...findings, ...checkEndpointSpec(spec, cluster).filter(isNew)]);
}

// ── servers ──────────────────────────────────────────────────────────────────────────────────

interface ServerEntry {
  readonly at: string;
  readonly server: ServerDraft;
}

const listServerEntries = (spec: SpecDraft): ServerEntry[] =>
  (spec.servers ?? []).flatMap((server, index) =>
    server === undefined ? [] : [{ at: `spec.servers[${index}]`, server }],
  );

function checkServers(spec: SpecDraft, cluster: string | undefined): ValidationFinding[] {
  const first = new Map<string, string>();
  return listServerEntries(spec).flatMap(({ at, server: { name, node, port } }) => {
    const findings = [...checkLabels(at, node), ...checkPort(`${at}.port`, port)];
    if (name === undefined) return findings;
    const duplicatePath = first.get(name);
    if (duplicatePath === undefined) first.set(name, at);
    else {
      const message = `server ${name} is already declared at ${duplicatePath}`;
      findings.push(createFieldError(`${at}.name`, message, 'give each server a unique name'));
    }
    return [...findings, ...checkNameLength(at, name, cluster)];
  });
}

function checkLabels(
  at: string,
  node: ClusterFileDraft<NodeChoice> | undefined,
): ValidationFinding[] {
  if (node?.labels === undefined || Object.keys(node.labels).length > 0) return [];
  const hint = 'specify a label that identifies one node, such as `labels: { rack: b }`';
  return [
    createFieldError(`${at}.node.labels`, 'an empty label selector matches every node', hint),
  ];
}

/** TCP ports used by Swarm itself. */
const SWARM_PORTS: readonly number[] = [2377, 7946];

function checkPort(at: string, port: number | undefined): ValidationFinding[] {
  if (port === undefined || !SWARM_PORTS.includes(port)) return [];
  const hint = `use a different port, such as ${POSTGRES_PORT}`;
  return [createFieldError(at, `port ${port} is reserved by Docker Swarm`, hint)];
}

/** Swarm limits service names to the length of a DNS label. */
const MAX_SERVICE_NAME_LENGTH = 63;

function checkNameLength(
  at: string,
  name: string,
  cluster: string | undefined,
): ValidationFinding[] {
  const excess =
    cluster === undefined ? 0 : serviceName(cluster, name).length - MAX_SERVICE_NAME_LENGTH;
  if (excess <= 0) return [];
  const message = `the cluster name and the server name ${quoteForMessage(name)} are too long to form a service name`;
  return [
    createFieldError(
      `${at}.name`,
      message,
      `shorten the cluster or server name by ${excess} characters`,
    ),
  ];
}

/**
 * Detects service name collisions. For example, `pgswarm-a-b-c` could be server `b-c` of cluster
 * `a` or server `c` of cluster `a-b`.
 */
function checkServiceNames(
  spec: SpecDraft,
  cluster: string | undefined,
  others: readonly ExistingCluster[],
): ValidationFinding[] {
  if (cluster === undefined) return [];
  const taken = new Map(
    others.flatMap((other) =>
      (other.servers ?? []).map(({ name }) => [
        serviceName(other.cluster, name),
        `server ${name} in cluster ${other.cluster}`,
      ]),
    ),
  );
  return listServerEntries(spec).flatMap(({ at, server: { name } }) => {
    const owner = name === undefined ? undefined : taken.get(serviceName(cluster, name));
    if (name === undefined || owner === undefined) return [];
    const message = `the service name ${serviceName(cluster, name)} is already used by ${owner}`;
    return [createFieldError(`${at}.name`, message, 'give the server a different name')];
  });
}

/** Detects servers and endpoints that would publish the same port on the same node. */
function checkPortConflicts(
  spec: SpecDraft,
  others: readonly ExistingCluster[],
  nodes: readonly ObservedNode[],
): ValidationFinding[] {
  const published = { network: choosePublishedPorts(spec) };
  const taken = new Map<string, string>();
  const take = (binding: PortBinding | null, owner: string): void => {
    if (binding !== null) taken.set(binding.key, owner);
  };
  for (const other of others) {
    const { cluster, servers = [] } = other;
    const endpoint = publishesEndpointPorts(other) ? other.endpoint : undefined;
    for (const { name, node, port } of publishesServerPorts(other) ? servers : []) {
      take(resolvePortBinding(node, port, nodes), `server ${name} in cluster ${cluster}`);
    }
    for (const node of endpoint?.nodes ?? servers.map((server) => server.node)) {
      for (const each of [endpoint?.port, endpoint?.readOnlyPort]) {
        if (each != null) {
          take(resolvePortBinding(node, each, nodes), `the endpoint for cluster ${cluster}`);
        }
      }
    }
  }
  const ownPorts = publishesEndpointPorts(published) ? endpointPorts(spec) : {};
  const endpoints = Object.entries(ownPorts).flatMap(([field, port]) => {
    const own = spec.endpoint?.nodes?.map((name) =>
      name === undefined ? {} : parseNodeSelector(name),
    );
    const bindings = (own ?? listServerEntries(spec).map(({ server: { node } }) => node)).map(
      (node) => resolvePortBinding(node, port, nodes),
    );
    const binding = bindings.find((each) => each !== null && taken.has(each.key)) ?? null;
    if (binding === null) return [];
    const message = `port ${port} on ${binding.node} is already used by ${taken.get(binding.key) ?? ''}`;
    return [createFieldError(`spec.endpoint.${field}`, message, 'use a different port')];
  });
  if (!publishesServerPorts(published)) return endpoints;
  const servers = listServerEntries(spec).flatMap(({ at, server: { name, node, port } }) => {
    const binding = resolvePortBinding(node, port, nodes);
    if (binding === null) return [];
    const owner = taken.get(binding.key);
    if (owner === undefined) {
      taken.set(binding.key, name === undefined ? at : `server ${name}`);
      return [];
    }
    const message = `port ${port ?? DEFAULTS.servers.port} on ${binding.node} is already used by ${owner}`;
    return [createFieldError(`${at}.port`, message, 'use a different port or node')];
  });
  return [...servers, ...endpoints];
}

function endpointPorts({ endpoint }: SpecDraft): Readonly<Record<string, number>> {
  if (endpoint === undefined) return {};
  const { port = DEFAULTS.endpoint.port, readOnlyPort } = endpoint;
  return { port, ...(readOnlyPort === undefined ? {} : { readOnlyPort }) };
}

interface PortBinding {
  /** Identifies the combination of node and port. */
  readonly key: string;
  /** How the node is referred to in error messages. */
  readonly node: string;
}

/**
 * Resolves the selector against Docker's node list, because servers may select the same node by
 * host name, ID or labels. Without that list, only identical selectors count as the same node.
 */
function resolvePortBinding(
  choice: ClusterFileDraft<NodeChoice> | undefined,
  port: number = DEFAULTS.servers.port,
  nodes: readonly ObservedNode[] = [],
): PortBinding | null {
  const selector = selectorOf(choice ?? {});
  if (selector === null) return null;
  const resolved = resolveNode(selector, nodes);
  if ('problem' in resolved) return { key: JSON.stringify([selector, port]), node: 'this node' };
  const { nodeId } = resolved;
  const hostname = nodes.find(({ id }) => id === nodeId)?.hostname ?? nodeId;
  return { key: JSON.stringify([nodeId, port]), node: `node ${hostname}` };
}

/**
 * Converts the `node` field of a cluster file to a `NodeSelector`. Returns null if the field is
 * incomplete.
 */
function selectorOf({
  hostname,
  id,
  labels = {},
}: ClusterFileDraft<NodeChoice>): NodeSelector | null {
  if (hostname !== undefined) return { hostname };
  if (id !== undefined) return { id };
  const definedEntries = Object.entries(labels).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  );
  if (definedEntries.length === 0 || definedEntries.length < Object.keys(labels).length) {
    return null;
  }
  return { labels: Object.fromEntries(definedEntries.toSorted(([a], [b]) => (a < b ? -1 : 1))) };
}

function checkPrimary(spec: SpecDraft): ValidationFinding[] {
  const { primary, servers = [] } = spec;
  const names = new Set(servers.map((server) => server?.name));
  // Skip the check if any server has an invalid name, because that server might be the intended
  // primary.
  if (primary === undefined || names.size === 0 || names.has(undefined)) return [];
  if (names.has(primary)) return [];
  const known = [...names].sort().join(', ');
  const message = `unknown server ${quoteForMessage(primary)}`;
  return [createFieldError('spec.primary', message, `specify a declared server: ${known}`)];
}

// ── network ──────────────────────────────────────────────────────────────────────────────────

/** Each subnet reserves its network, broadcast and gateway addresses. */
const RESERVED_ADDRESSES_PER_SUBNET = 3;
/**
 * Each server needs addresses for its container, a replacement container, and the load balancer
 * that Swarm adds on its node.
 */
const ADDRESSES_PER_SERVER = 3;

const range = (text: string): Subnet => {
  const parsed = parseSubnet(text);
  if (parsed.kind === 'problem') throw new Error(parsed.message);
  return parsed.subnet;
};

const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'].map(range);
/**
 * Ranges that cannot be used: "this network" (0.0.0.0/8), loopback, link-local, multicast and
 * reserved addresses.
 */
const UNUSABLE = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'].map(range);

function checkSubnet(
  spec: SpecDraft,
  cluster: string | undefined,
  others: readonly ExistingCluster[],
  context: ValidationContext,
): ValidationFinding[] {
  const at = 'spec.network.subnet';
  const text = spec.network?.subnet;
  if (text === undefined) return [];
  const parsed = parseSubnet(text);
  if (parsed.kind === 'problem') return [createFieldError(at, parsed.message, parsed.hint)];
  const { subnet } = parsed;
  const isCurrentSubnet = others.some((each) => each.cluster === cluster && each.subnet === text);
  const fixed = isCurrentSubnet ? undefined : findAllocatedSubnet(cluster, others, context);
  if (fixed !== undefined && fixed !== text) {
    const message = `the cluster's network has the subnet ${fixed}, which Swarm cannot change`;
    const hint = `keep ${fixed}, or delete the cluster (the volumes are kept) and apply this file`;
    return [createFieldError(at, message, hint)];
  }
  const taken = listUsedSubnets(cluster, others, context);
  const freeSubnetHint = `choose an unused private range, such as ${findFreeSubnet(taken, context)}`;
  return [
    ...checkRange(at, subnet, freeSubnetHint),
    ...checkSize(at, subnet, spec.servers?.length ?? 1),
    // If the cluster already uses this subnet, skip the check against Docker's networks, because
    // the servers are already running in it.
    ...listUsedSubnets(cluster, others, isCurrentSubnet ? EMPTY_VALIDATION_CONTEXT : context)
      .filter((each) => subnetsOverlap(subnet, each.subnet))
      .map((each) =>
        createFieldError(
          at,
          `${text} overlaps ${formatSubnet(each.subnet)}, ${each.description}`,
          freeSubnetHint,
        ),
      ),
    ...(isCurrentSubnet ? [] : checkMachines(at, subnet, context, freeSubnetHint)),
  ];
}

/** The servers accept replication only from the declared subnet, so it must be the actual one. */
const findAllocatedSubnet = (
  cluster: string | undefined,
  others: readonly ExistingCluster[],
  { networks }: ValidationContext,
): string | undefined =>
  others.some((each) => each.cluster === cluster)
    ? networks.find(({ name }) => name === networkName(cluster ?? ''))?.subnets[0]
    : undefined;

/** Containers on the subnet would be unable to reach a node whose address lies in it. */
function checkMachines(
  at: string,
  subnet: Subnet,
  { nodes }: ValidationContext,
  freeSubnetHint: string,
): ValidationFinding[] {
  const node = nodes.find(({ address }) => subnetContainsAddress(formatSubnet(subnet), address));
  if (node === undefined) return [];
  const message = `${formatSubnet(subnet)} contains ${node.address}, the address of node ${node.hostname}, so the servers cannot communicate with that node`;
  return [createFieldWarning(at, message, freeSubnetHint)];
}

function checkRange(at: string, subnet: Subnet, freeSubnetHint: string): ValidationFinding[] {
  const text = formatSubnet(subnet);
  if (UNUSABLE.some((unusable) => subnetsOverlap(subnet, unusable))) {
    return [createFieldError(at, `${text} contains reserved addresses`, freeSubnetHint)];
  }
  if (PRIVATE.some((outer) => containsSubnet(outer, subnet))) return [];
  const message = `${text} is not a private range, so the servers cannot reach the public hosts that use these addresses`;
  return [createFieldWarning(at, message, freeSubnetHint)];
}

function checkSize(at: string, subnet: Subnet, servers: number): ValidationFinding[] {
  const needed = RESERVED_ADDRESSES_PER_SUBNET + ADDRESSES_PER_SERVER * servers;
  if (subnetSize(subnet) >= needed) return [];
  const prefix = 32 - Math.ceil(Math.log2(needed));
  const message = `${formatSubnet(subnet)} has ${subnetSize(subnet)} addresses, but ${servers} servers need ${needed}`;
  return [
    createFieldError(
      at,
      message,
      `use a /${prefix} or larger subnet; a /24 is large enough for any cluster`,
    ),
  ];
}

// ── PostgreSQL ───────────────────────────────────────────────────────────────────────────────

const RESERVED_DATABASES = ['postgres', 'template0', 'template1', 'replication', 'all'];
const RESERVED_OWNERS = [
  'postgres',
  'public',
  'none',
  'all',
  'user',
  'current_user',
  'session_user',
];
/** Keywords in `pg_hba.conf` that must not be used as the name of the database or its owner. */
const HBA_WORDS = ['sameuser', 'samerole', 'samegroup'];

export const isValidInitialDatabase = (name: string): boolean =>
  checkReservedName('', name, [...RESERVED_DATABASES, ...HBA_WORDS]).length === 0;

export const isValidInitialOwner = (name: string): boolean =>
  checkReservedName('', name, [...RESERVED_OWNERS, ...HBA_WORDS]).length === 0;

function checkPostgres(spec: SpecDraft): ValidationFinding[] {
  const { database, owner, parameters, hba } = spec.postgres ?? {};
  const at = 'spec.postgres';
  const definedEntries = Object.entries(parameters ?? {}).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  );
  return [
    ...checkReservedName(`${at}.database`, database, [...RESERVED_DATABASES, ...HBA_WORDS]),
    ...checkReservedName(`${at}.owner`, owner, [...RESERVED_OWNERS, ...HBA_WORDS]),
    ...checkParameters(
      fieldPath(at, 'parameters'),
      Object.fromEntries(definedEntries),
      spec.servers?.length ?? 1,
    ),
    ...checkHba(`${at}.hba`, hba ?? [], spec.postgres),
  ];
}

function checkReservedName(
  at: string,
  name: string | undefined,
  taken: readonly string[],
): ValidationFinding[] {
  if (name === undefined) return [];
  const hint = 'use a different name, such as app';
  // The name of an imported database or owner has not been checked by the schema.
  if (!/^[A-Za-z_][\w-]{0,62}$/.test(name)) {
    const message = `invalid PostgreSQL identifier ${quoteForMessage(name)}`;
    return [
      createFieldError(at, message, 'use at most 63 letters, digits, underscores and hyphens'),
    ];
  }
  const prefix = ['pg_', 'pgswarm_'].find((start) => name.startsWith(start));
  if (prefix !== undefined) {
    const owner = prefix === 'pg_' ? 'PostgreSQL' : 'pgswarm';
    return [createFieldError(at, `names that start with ${prefix} are reserved by ${owner}`, hint)];
  }
  if (!taken.includes(name)) return [];
  return [
    createFieldError(at, `the name ${quoteForMessage(name)} is reserved by PostgreSQL`, hint),
  ];
}
