/** Reads the Swarm state relevant to one cluster or to all clusters. */
import { nullOnErrorCode } from '../../core/base/errors';
import { CLUSTER_LABEL, OPERATOR_SERVICE } from '../../core/base/names';
import {
  type ObservedImageCheck,
  type ObservedNetwork,
  type ObservedNetworkNames,
  type ObservedNode,
  type ObservedSecret,
  type ObservedService,
  type ObservedSwarm,
  type ObservedTask,
} from '../../core/model/observation';
import { ABANDONED_TASK } from '../../core/swarm/services/tasks';
import { type Docker } from './docker';
import { type SwarmSnapshotLookup } from './batched-observer';
import { JOINS_NETWORKS_LABEL } from '../../core/swarm/services/joined-networks';
import { readServiceImage } from '../../core/swarm/services/image';
import { IMAGE_CHECK_LABEL } from '../../core/swarm/services/image-checks';
import { groupBy } from '../../core/base/group-by';
import {
  type NodeResponse,
  type NetworkResponse,
  type SecretResponse,
  type ServiceResponse,
  type TaskResponse,
} from './responses';

export async function observeSwarm(
  docker: Docker,
  cluster: string,
  nowMs: () => number,
): Promise<ObservedSwarm> {
  return buildSnapshot(await querySwarm(docker, `${CLUSTER_LABEL}=${cluster}`, nowMs));
}

/**
 * Fetches the Swarm state for all clusters at once. The number of Docker requests does not depend
 * on the number of clusters.
 */
export async function observeAllClusters(
  docker: Docker,
  nowMs: () => number,
): Promise<SwarmSnapshotLookup> {
  const { services, secrets, tasks, ...rest } = await querySwarm(docker, CLUSTER_LABEL, nowMs);
  const servicesOf = groupBy(services, ({ Spec: spec }) => spec.Labels?.[CLUSTER_LABEL] ?? '');
  const secretsOf = groupBy(secrets, ({ Spec: spec }) => spec.Labels?.[CLUSTER_LABEL] ?? '');
  const tasksOfService = groupBy(tasks, ({ ServiceID: id }) => id);
  const snapshotForCluster = (cluster: string): ObservedSwarm => {
    const own = servicesOf.get(cluster) ?? [];
    return buildSnapshot({
      ...rest,
      services: own,
      secrets: secretsOf.get(cluster) ?? [],
      tasks: own.flatMap(({ ID: id }) => tasksOfService.get(id) ?? []),
    });
  };
  // Convert eagerly so that Docker's much larger responses are not retained.
  const clusters = [...new Set([...servicesOf.keys(), ...secretsOf.keys()])];
  const known = new Map(clusters.map((cluster) => [cluster, snapshotForCluster(cluster)]));
  const unknown = snapshotForCluster('');
  return (cluster) => known.get(cluster) ?? unknown;
}

/** The results of querying Docker for the objects that have a cluster label. */
interface SwarmResponses extends Pick<ObservedSwarm, 'seenAtMs' | 'nodes' | 'networks'> {
  readonly services: readonly ServiceResponse[];
  readonly secrets: readonly SecretResponse[];
  readonly tasks: readonly TaskResponse[];
  /** Empty unless one of `services` joins networks. */
  readonly networkNames: readonly ObservedNetworkNames[];
}

/**
 * Queries Docker for the Swarm state. The requests run in parallel so that one slow response does
 * not delay the others.
 */
async function querySwarm(
  docker: Docker,
  label: string,
  nowMs: () => number,
): Promise<SwarmResponses> {
  // Record the timestamp before querying, so that the data never appears fresher than it is.
  const seenAtMs = nowMs();
  const query = { filters: { label: [label] } };
  const [nodes, services, networks, secrets, tasks, operatorNodes] = await Promise.all([
    docker.get('/nodes') as Promise<NodeResponse[]>,
    docker.get('/services', { query }) as Promise<ServiceResponse[]>,
    docker.get('/networks') as Promise<NetworkResponse[]>,
    docker.get('/secrets', { query }) as Promise<SecretResponse[]>,
    docker.get('/tasks', { query }) as Promise<TaskResponse[]>,
    listOperatorNodes(docker),
  ]);
  return {
    seenAtMs,
    nodes: nodes
      .filter(hasJoined)
      .map((node) => ({ ...parseDockerNode(node), ...findManagerFaults(node, operatorNodes) }))
      .toSorted((a, b) => a.hostname.localeCompare(b.hostname)),
    networks: networks.map(parseDockerNetwork).toSorted(byName),
    services,
    secrets,
    tasks,
    networkNames: services.some(joinsNetworks) ? await listNetworkNames(docker) : [],
  };
}

/** A failed `docker swarm join` leaves an entry, which matters only if it is a member of Raft. */
const hasJoined = ({ Description, ManagerStatus }: NodeResponse): boolean =>
  Description.Hostname !== undefined || ManagerStatus != null;

/** Returns the IDs of the nodes that run an operator, or null if the operators have no service. */
async function listOperatorNodes(docker: Docker): Promise<readonly string[] | null> {
  const query = { filters: { service: [OPERATOR_SERVICE], 'desired-state': ['running'] } };
  const tasks = await docker.get('/tasks', { query }).catch(nullOnErrorCode('NotFound'));
  if (tasks === null) return null;
  return (tasks as TaskResponse[])
    .filter(({ Status }) => Status.State === 'running')
    .flatMap(({ NodeID }) => NodeID ?? []);
}

function findManagerFaults(
  { ID, Spec, ManagerStatus }: NodeResponse,
  operatorNodes: readonly string[] | null,
): Pick<ObservedNode, 'isOutOfRaft' | 'lacksOperator'> {
  if (Spec.Role !== 'manager') return {};
  return {
    isOutOfRaft: ManagerStatus == null || ManagerStatus.Reachability === 'unreachable',
    lacksOperator: operatorNodes?.includes(ID) === false,
  };
}

const joinsNetworks = ({ Spec: spec }: ServiceResponse): boolean =>
  spec.Labels?.[JOINS_NETWORKS_LABEL] !== undefined;

async function listNetworkNames(docker: Docker): Promise<readonly ObservedNetworkNames[]> {
  const services = (await docker.get('/services')) as ServiceResponse[];
  return services.flatMap(({ Spec: { Name: service, TaskTemplate, Networks } }) =>
    [...(TaskTemplate.Networks ?? []), ...(Networks ?? [])].map(({ Target, Aliases }) => ({
      service,
      network: Target,
      names: [service, ...(Aliases ?? [])],
    })),
  );
}

function buildSnapshot({
  services: all,
  secrets,
  tasks,
  networkNames,
  ...rest
}: SwarmResponses): ObservedSwarm {
  const services = all.filter(({ Spec: spec }) => spec.Labels?.[IMAGE_CHECK_LABEL] === undefined);
  return {
    ...rest,
    ...(services.some(joinsNetworks) ? { networkNames } : {}),
    services: services.map(parseService).toSorted(byName),
    secrets: secrets.map(parseSecret).toSorted(byName),
    tasks: services.flatMap((service) => listServiceTasks(tasks, service)),
    imageChecks: all.flatMap((service) => parseImageCheck(service, tasks) ?? []),
  };
}

function parseImageCheck(
  response: ServiceResponse,
  all: readonly TaskResponse[],
): ObservedImageCheck | null {
  const nodeId = response.Spec.Labels?.[IMAGE_CHECK_LABEL];
  if (nodeId === undefined) return null;
  const service = parseService(response);
  const tasks = listServiceTasks(all, response);

  return {
    files: response.Spec.TaskTemplate.ContainerSpec?.Args ?? [],
    id: service.id,
    name: service.name,
    nodeId,
    image: readServiceImage(service) ?? '',
    isRunning: tasks.at(-1)?.state === 'running',
    error: tasks.findLast(({ error }) => error !== null)?.error ?? null,
  };
}

// ── conversion to pgswarm types ──────────────────────────────────────────────────────────────

const byName = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name.localeCompare(b.name);

export function parseDockerNode(node: NodeResponse): ObservedNode {
  return {
    id: node.ID,
    hostname: node.Description.Hostname ?? node.ID,
    labels: node.Spec.Labels ?? {},
    state: node.Status.State,
    availability: node.Spec.Availability,
    isManager: node.Spec.Role === 'manager',
    isSwarmLeader: node.ManagerStatus?.Leader === true,
    address: nodeAddress(node),
  };
}

/**
 * Returns a node's address. A manager that joined without an explicit address reports 0.0.0.0, in
 * which case the address is taken from ManagerStatus.
 */
function nodeAddress({
  Status: { Addr: address = '' },
  ManagerStatus: manager,
}: NodeResponse): string {
  if (address !== '' && address !== '0.0.0.0') return address;
  return (manager?.Addr ?? '').replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
}

function parseService({ ID: id, Version: version, Spec: spec }: ServiceResponse): ObservedService {
  return { id, name: spec.Name, version: version.Index, spec };
}

export function parseDockerNetwork(network: NetworkResponse): ObservedNetwork {
  const configs = network.IPAM?.Config ?? [];
  return {
    id: network.Id,
    name: network.Name,
    cluster: network.Labels?.[CLUSTER_LABEL] ?? null,
    driver: network.Driver,
    subnets: configs.flatMap(({ Subnet: subnet }) => (subnet === undefined ? [] : [subnet])),
    options: network.Options ?? {},
  };
}

function parseSecret({ ID: id, Spec: { Name: name } }: SecretResponse): ObservedSecret {
  return { id, name };
}

/** Returns a service's tasks, oldest first. */
function listServiceTasks(
  tasks: readonly TaskResponse[],
  { ID: id, Spec: { Name: name }, UpdatedAt }: ServiceResponse,
): readonly ObservedTask[] {
  return tasks
    .filter(({ ServiceID: serviceId }) => serviceId === id)
    .toSorted((a, b) => a.CreatedAt.localeCompare(b.CreatedAt))
    .map((task) => ({
      ...parseTask(task, name),
      ...(isAbandoned(task, UpdatedAt) ? { error: ABANDONED_TASK } : {}),
    }));
}

/** Swarm itself writes to a service while it creates the task. */
const TASK_CREATION_MS = 1_000;

const isAbandoned = (
  { Status, DesiredState, CreatedAt }: TaskResponse,
  updatedAt: string,
): boolean =>
  Status.State === 'pending' &&
  DesiredState === 'running' &&
  Date.parse(updatedAt) - Date.parse(CreatedAt) > TASK_CREATION_MS;

function parseTask(task: TaskResponse, service: string): ObservedTask {
  const { State: state, Err: error = '' } = task.Status;
  return {
    id: task.ID,
    service,
    nodeId: task.NodeID ?? null,
    state,
    desiredState: task.DesiredState,
    error: error === '' ? null : error,
    createdAt: task.CreatedAt,
  };
}
