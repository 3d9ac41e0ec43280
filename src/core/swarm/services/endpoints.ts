/**
 * The desired Swarm objects for a cluster's endpoints: an application network and per-node
 * services.
 */
import {
  applicationNetworkName,
  CLUSTER_LABEL,
  endpointAlias,
  endpointServiceName,
  networkName,
  proxyNetworkName,
  secretName,
  serviceName,
} from '../../base/names';
import { type EndpointKind } from '../../model/types/endpoint';
import { type ObservedService } from '../../model/observation';
import { type EndpointSpec, type Spec } from '../../model/spec/spec';
import { type DesiredService, type DesiredEndpoints } from '../../model/steps';
import { nodeAddresses } from '../../model/node-selection';
import {
  userCertificateMounts,
  buildSecretMount,
  CLUSTER_UID_LABEL,
  type DesiredSwarmObjectInputs,
  buildSingleTaskSettings,
  withNetworkOptions,
} from './desired';
import { aliasesOf, JOINS_NETWORKS_LABEL } from './joined-networks';
import { publishesEndpointPorts } from '../../model/spec/published-ports';

/** Distinguishes endpoint services from server services. */
export const ENDPOINT_LABEL = 'dev.pgswarm.endpoint';

/** The presence of this variable makes an endpoint run HAProxy instead of PgBouncer. */
const PROXY_CLIENTS = 'PGSWARM_PROXY_CLIENTS=';

const NANOSECONDS = 1_000_000;
const RESTART_DELAY_MS = 500;
/** The shutdown grace period, which gives open transactions time to finish. */
const STOP_GRACE_MS = 10_000;
/**
 * Makes the kernel close a connection to a dead peer after about 13 seconds instead of 15 minutes
 * if data is in flight. TCP keepalives do not cover this case, because they apply only to idle
 * connections. A live peer that has merely stopped reading still acknowledges window probes, so it
 * stays connected.
 */
const SYSCTLS = { 'net.ipv4.tcp_retries2': '5' };

/**
 * Builds the desired network and services for a cluster's endpoints. Returns null if the spec has
 * no endpoint.
 */
export function buildDesiredEndpoints(
  spec: Spec,
  around: DesiredSwarmObjectInputs,
  existing: readonly ObservedService[] = [],
): DesiredEndpoints | null {
  const { cluster, endpoint, network } = spec;
  if (endpoint === undefined) return null;
  return {
    network: withNetworkOptions(network, { name: applicationNetworkName(cluster), cluster }),
    secret: {
      name: secretName(cluster, 'endpoint', around.fingerprints.endpoint),
      cluster,
      purpose: 'endpoint',
    },
    services: keepServiceNames(endpointPlacements(spec, around), existing).flatMap((place) =>
      kindsOf(endpoint).map((kind) => serviceOf(spec, place, { ...kind, around })),
    ),
  };
}

interface EndpointPlacement {
  readonly nodeId: string;
  /**
   * Identifies the node in the service name. This is the name of the node's first server, or a
   * prefix of the node ID if the node has no server.
   */
  readonly server: string;
  /** The host names and addresses that clients use to reach the node. */
  readonly names: readonly string[];
}

const NODE_ID_PREFIX_LENGTH = 12;

function endpointPlacements(
  { servers }: Spec,
  { nodeIds, nodeNames = {}, endpointNodes }: DesiredSwarmObjectInputs,
): readonly EndpointPlacement[] {
  if (endpointNodes !== undefined) {
    return endpointNodes.map((node) => ({
      nodeId: node.id,
      server: node.id.slice(0, NODE_ID_PREFIX_LENGTH),
      names: nodeAddresses(node),
    }));
  }
  const places = new Map<string, EndpointPlacement>();
  for (const { name: server } of servers) {
    const nodeId = nodeIds[server];
    if (nodeId !== undefined && !places.has(nodeId)) {
      places.set(nodeId, { nodeId, server, names: nodeNames[server] ?? [] });
    }
  }
  return [...places.values()];
}

/**
 * Keeps the name of an endpoint that already runs on a node, for example after `endpoint.nodes` is
 * set. A new name would replace the endpoints on all nodes at once.
 */
function keepServiceNames(
  places: readonly EndpointPlacement[],
  existing: readonly ObservedService[],
): readonly EndpointPlacement[] {
  return places.map((place) => {
    const names = existing.flatMap(({ name, spec }) => {
      // A manual edit can remove the placement.
      const { Labels, TaskTemplate } = spec as Pick<DesiredService['spec'], 'Labels'> & {
        TaskTemplate: { Placement?: { Constraints?: readonly string[] } };
      };
      if (Labels[ENDPOINT_LABEL] !== 'rw') return [];
      const prefix = serviceName(Labels[CLUSTER_LABEL] ?? '', '');
      const isHere = (TaskTemplate.Placement?.Constraints ?? []).includes(
        nodeConstraint(place.nodeId),
      );
      return isHere ? [name.slice(prefix.length, name.lastIndexOf('_'))] : [];
    });
    const unclaimed = names.find((name) => places.every(({ server }) => server !== name));
    return names.includes(place.server) ? place : { ...place, server: unclaimed ?? place.server };
  });
}

interface Kind {
  readonly kind: EndpointKind;
  readonly port: number;
}

const kindsOf = ({ port, readOnlyPort }: EndpointSpec): readonly Kind[] => [
  { kind: 'rw', port },
  ...(readOnlyPort === null ? [] : [{ kind: 'ro', port: readOnlyPort } as const]),
];

/** Builds an endpoint's service definition (Docker API v1.41, `ServiceCreate`). */
function serviceOf(
  spec: Spec,
  { nodeId, server, names }: EndpointPlacement,
  { kind, port, around }: Kind & { readonly around: DesiredSwarmObjectInputs },
): DesiredService {
  const { cluster, endpoint } = spec;
  const isProxy = endpoint?.pooling === 'none';
  const name = endpointServiceName(cluster, server, kind);
  const identity = { [CLUSTER_LABEL]: cluster, [ENDPOINT_LABEL]: kind };
  return {
    name,
    server,
    isEndpoint: true,
    spec: {
      Name: name,
      Labels: {
        ...identity,
        [CLUSTER_UID_LABEL]: around.uid,
        ...((endpoint?.networks ?? []).length === 0 ? {} : { [JOINS_NETWORKS_LABEL]: 'true' }),
      },
      TaskTemplate: {
        ContainerSpec: {
          Image: spec.image ?? around.image,
          Args: ['endpoint'],
          Labels: identity,
          Env: [
            `PGSWARM_CLUSTER=${cluster}`,
            `PGSWARM_ENDPOINT=${kind}`,
            `${NAMES}${[endpointAlias(cluster, kind), ...names, ...extraNames(spec, kind)].join(',')}`,
            `PGSWARM_SERVERS=${spec.servers.map((each) => each.name).join(',')}`,
            ...(isProxy ? [`${PROXY_CLIENTS}${endpoint.clientsMax}`] : []),
          ],
          Init: false,
          StopGracePeriod: STOP_GRACE_MS * NANOSECONDS,
          CapabilityDrop: ['ALL'],
          Sysctls: SYSCTLS,
          Secrets: [
            buildSecretMount(
              'endpoint',
              secretName(cluster, 'endpoint', around.fingerprints.endpoint),
            ),
            ...userCertificateMounts(spec),
          ],
        },
        Placement: { Constraints: [nodeConstraint(nodeId)] },
        RestartPolicy: { Condition: 'any', Delay: RESTART_DELAY_MS * NANOSECONDS, MaxAttempts: 0 },
        Networks: [
          { Target: applicationNetworkName(cluster), Aliases: [endpointAlias(cluster, kind)] },
          { Target: networkName(cluster) },
          ...(around.proxySubnet === undefined ? [] : [{ Target: proxyNetworkName(cluster) }]),
          ...joinedNetworks(around, kind),
        ],
      },
      ...buildSingleTaskSettings(publishesEndpointPorts(spec) ? port : null),
    },
  };
}

/** Further names for PgBouncer's certificate. HAProxy passes the servers' certificates through. */
function extraNames({ endpoint, tls }: Spec, kind: EndpointKind): readonly string[] {
  if (endpoint?.pooling === 'none') return [];
  const aliases = (endpoint?.networks ?? []).flatMap((each) => aliasesOf(each, kind));
  return [...new Set([...aliases, ...(tls.names ?? [])])];
}

const joinedNetworks = (
  { joinedNetworks: networks = [] }: DesiredSwarmObjectInputs,
  kind: EndpointKind,
): DesiredService['spec']['TaskTemplate']['Networks'] =>
  networks.map((each) => {
    const Aliases = aliasesOf(each, kind);
    return { Target: each.name, ...(Aliases.length === 0 ? {} : { Aliases }) };
  });

/** The names for the certificate. The second one, the node's host name, identifies the endpoint. */
const NAMES = 'PGSWARM_NAMES=';

/** Returns the kind and node under which an endpoint reports its status. */
export function identifyEndpoint({ spec }: DesiredService): {
  readonly kind: EndpointKind;
  readonly node: string;
} {
  const names = findVariable(spec, NAMES);
  return {
    kind: spec.Labels[ENDPOINT_LABEL] === 'ro' ? 'ro' : 'rw',
    node: names?.split(',')[1] ?? '',
  };
}

const nodeConstraint = (nodeId: string): string => `node.id==${nodeId}`;

export const isPinnedToNode = ({ spec }: DesiredService, nodeId: string): boolean =>
  spec.TaskTemplate.Placement.Constraints.includes(nodeConstraint(nodeId));

const SERVERS = 'PGSWARM_SERVERS=';

/**
 * Keeps an endpoint's existing server list. The endpoint uses the list only to discover the other
 * servers, so updating it is not worth a restart that would disconnect clients.
 */
export const preserveEndpointServerList = (
  desired: DesiredService,
  actual: unknown,
): DesiredService => keepVariable(desired, actual, SERVERS);

function keepVariable(desired: DesiredService, actual: unknown, prefix: string): DesiredService {
  const present = findVariable(actual, prefix);
  if (present === undefined) return desired;
  const { TaskTemplate: template } = desired.spec;
  const Env = environmentOf(desired.spec).map((each) => (each.startsWith(prefix) ? present : each));
  const TaskTemplate = { ...template, ContainerSpec: { ...template.ContainerSpec, Env } };
  return { ...desired, spec: { ...desired.spec, TaskTemplate } };
}

/** Whether an existing endpoint service runs HAProxy. */
export const runsProxy = (actual: unknown): boolean =>
  findVariable(actual, PROXY_CLIENTS) !== undefined;

/**
 * Keeps an endpoint on PgBouncer, unless it already runs HAProxy. Used while the servers are still
 * being prepared for proxied clients.
 */
export function postponeProxy(
  desired: DesiredService,
  actual: unknown,
  cluster: string,
): DesiredService {
  if (runsProxy(actual)) return desired;
  const { TaskTemplate: template } = desired.spec;
  // PgBouncer still needs the names for its certificate, and changing them would restart it.
  const { spec } = keepVariable(desired, actual, NAMES);
  const Env = environmentOf(spec).filter((each) => !each.startsWith(PROXY_CLIENTS));
  const Networks = template.Networks.filter(({ Target }) => Target !== proxyNetworkName(cluster));
  const TaskTemplate = { ...template, Networks, ContainerSpec: { ...template.ContainerSpec, Env } };
  return { ...desired, spec: { ...desired.spec, TaskTemplate } };
}

/** Returns the servers that an existing endpoint service contacts when it starts. */
export const listEndpointServers = (actual: unknown): readonly string[] =>
  (findVariable(actual, SERVERS) ?? SERVERS).slice(SERVERS.length).split(',');

const environmentOf = (spec: unknown): readonly string[] =>
  ((spec as DesiredService['spec']).TaskTemplate.ContainerSpec['Env'] ?? []) as readonly string[];

/** Returns the whole entry that starts with `prefix`, such as `NAME=`. */
const findVariable = (spec: unknown, prefix: string): string | undefined =>
  environmentOf(spec).find((each) => each.startsWith(prefix));
