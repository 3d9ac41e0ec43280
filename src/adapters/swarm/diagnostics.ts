/**
 * Read-only Docker queries for `pgswarm doctor` (Docker API v1.41). Failures are recorded per
 * query, so that the other results remain available.
 */
import { CLUSTER_LABEL, OPERATOR_SERVICE, ROOT_KEY_SECRET } from '../../core/base/names';
import {
  type DiagnosticResult,
  type EngineDiagnostics,
  type DiagnosticResults,
  type ContainerDiagnostics,
  type ContainerLogConfig,
  type NetworkDiagnostics,
  type NodeDiagnostics,
  type PublishedPort,
  type ServiceDiagnostics,
  type TaskDiagnostics,
} from '../../core/reporting/doctor/diagnostics';
import { checkSwarmMembership } from '../../core/reporting/doctor/engine';
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { type Workloads } from '../../core/reporting/doctor/other-services';
import { inspectLocalHost } from '../machine';
import { type Docker } from './docker';
import { parseDockerNetwork, parseDockerNode } from './observe';
import {
  type InfoResponse,
  type NodeResponse,
  type NetworkResponse,
  type ServiceResponse,
  type PortResponse,
  type MountResponse,
  type TaskResponse,
  type ContainerResponse,
} from './responses';

/**
 * The diagnostics collected from Docker and its host. The remaining diagnostics come from the store
 * and the operators.
 */
export type SwarmDiagnostics = Omit<DiagnosticResults, 'clusters' | 'operator'>;

/** The read-only subset of the Docker client that this module is allowed to use. */
export type DockerReader = Pick<Docker, 'get'>;

/**
 * The timeout for Docker's `/info` request. It must exceed the 20 seconds that a manager takes to
 * report that there is no Raft leader.
 */
const INFO_TIMEOUT_MS = 25_000;

/**
 * Runs a query and returns its result. If the query fails or the response is malformed, returns the
 * error message instead.
 */
export async function captureQueryResult<T>(ask: () => Promise<T>): Promise<DiagnosticResult<T>> {
  try {
    return { value: await ask() };
  } catch (error) {
    return { unknown: errorMessage(error) };
  }
}

export async function collectSwarmDiagnostics(docker: DockerReader): Promise<SwarmDiagnostics> {
  const info = await captureQueryResult(() => queryInfo(docker));
  if ('unknown' in info) {
    return { ...unknownSwarmObjects(info), engine: info, containers: info, machine: info };
  }
  const { engine, address, folder } = info.value;
  const [containers, machine, swarm] = await Promise.all([
    captureQueryResult(() => queryContainers(docker)),
    captureQueryResult(() => inspectLocalHost({ hostname: engine.hostname, address, folder })),
    checkSwarmMembership(engine) === null
      ? querySwarm(docker)
      : unknownSwarmObjects({ unknown: null }),
  ]);
  return { ...swarm, engine: { value: engine }, containers, machine };
}

type SwarmObjects = Pick<SwarmDiagnostics, 'nodes' | 'networks' | 'services' | 'tasks'>;

const unknownSwarmObjects = (answer: DiagnosticResult<never>): SwarmObjects => ({
  nodes: answer,
  networks: answer,
  services: answer,
  tasks: answer,
});

async function querySwarm(docker: DockerReader): Promise<SwarmObjects> {
  const list = <T>(
    path: string,
    read: (raw: never) => T,
  ): Promise<DiagnosticResult<readonly T[]>> =>
    captureQueryResult(async () =>
      ((await docker.get(path)) as readonly never[]).map((raw) => read(raw)),
    );
  const [nodes, networks, services, tasks] = await Promise.all([
    list('/nodes', toNodeDiagnostics),
    list('/networks', toNetworkDiagnostics),
    list('/services', toServiceDiagnostics),
    list('/tasks', toTaskDiagnostics),
  ]);
  return { nodes, networks, services, tasks };
}

// ── the connected daemon ─────────────────────────────────────────────────────────────────────

interface Info {
  readonly engine: EngineDiagnostics;
  readonly address: string;
  readonly folder: string;
}

async function queryInfo(docker: DockerReader): Promise<Info> {
  const askedAtMs = Date.now();
  const info = (await docker.get('/info', { timeoutMs: INFO_TIMEOUT_MS })) as InfoResponse;
  const swarm = info.Swarm ?? {};
  return {
    engine: {
      nodeId: swarm.NodeID ?? '',
      hostname: info.Name,
      swarmState: swarm.LocalNodeState ?? 'inactive',
      isManager: swarm.ControlAvailable === true,
      swarmError: emptyToNull(swarm.Error),
      managers: (swarm.RemoteManagers ?? []).map(({ Addr: address }) => address).toSorted(),
      securityOptions: info.SecurityOptions ?? [],
      loggingDriver: info.LoggingDriver,
      clockAheadMs: estimateClockSkewMs(Date.parse(info.SystemTime ?? ''), askedAtMs, Date.now()),
    },
    address: swarm.NodeAddr ?? '',
    folder: info.DockerRootDir,
  };
}

const emptyToNull = (text: string | undefined): string | null =>
  text === undefined || text === '' ? null : text;

/**
 * Returns how many milliseconds the daemon's clock is ahead of the local clock. The daemon took its
 * timestamp at some point between the request and the response, so only a timestamp outside that
 * interval indicates skew.
 */
export function estimateClockSkewMs(
  daemonTimeMs: number,
  askedMs: number,
  answeredMs: number,
): number | null {
  if (Number.isNaN(daemonTimeMs)) return null;
  if (daemonTimeMs > answeredMs) return daemonTimeMs - answeredMs;
  return daemonTimeMs < askedMs ? daemonTimeMs - askedMs : 0;
}

const SERVICE_LABEL = 'com.docker.swarm.service.name';

async function queryContainers(docker: DockerReader): Promise<readonly ContainerDiagnostics[]> {
  const running = (await docker.get('/containers/json')) as readonly ContainerResponse[];
  return Promise.all(
    running.map(async ({ Id: id, Names: names, Labels: labels, Ports: ports }) => {
      const service = labels[SERVICE_LABEL] ?? null;
      const isOurs = service === OPERATOR_SERVICE || labels[CLUSTER_LABEL] !== undefined;
      const published = ports.flatMap(({ PublicPort: port = 0, Type: type }) =>
        type === 'tcp' && port > 0 ? [port] : [],
      );
      return {
        name: names[0]?.replace(/^\//, '') ?? id,
        service,
        // Remove duplicates, because Docker lists each port once for IPv4 and once for IPv6.
        ports: [...new Set(published)],
        log: isOurs ? await queryLogConfig(docker, id) : null,
      };
    }),
  );
}

async function queryLogConfig(
  docker: DockerReader,
  id: string,
): Promise<ContainerLogConfig | null> {
  try {
    const { HostConfig: host } = (await docker.get(`/containers/${id}/json`)) as {
      readonly HostConfig: {
        readonly LogConfig: {
          readonly Type: string;
          readonly Config?: Readonly<Record<string, string>> | null;
        };
      };
    };
    const { Type: driver, Config: options } = host.LogConfig;
    return { driver, sizeMax: options?.['max-size'] ?? null };
  } catch (error) {
    if (hasErrorCode(error, 'NotFound')) return null; // The container was just removed.
    throw error;
  }
}

// ── the Swarm ────────────────────────────────────────────────────────────────────────────────

function toNodeDiagnostics(node: NodeResponse): NodeDiagnostics {
  const { Platform: platform, Engine: engine } = node.Description;
  const observed = parseDockerNode(node);
  const memoryBytes = node.Description.Resources?.MemoryBytes;
  const kind = [platform?.OS, platform?.Architecture].filter(Boolean).join('/');
  return {
    ...observed,
    // Fall back to the node ID, because a node has no hostname until it has reported to a manager.
    hostname: emptyToNull(observed.hostname) ?? observed.id,
    reachability: observed.isManager ? (node.ManagerStatus?.Reachability ?? 'unknown') : null,
    engineVersion: emptyToNull(engine?.EngineVersion),
    platform: emptyToNull(kind),
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
  };
}

function toNetworkDiagnostics(network: NetworkResponse): NetworkDiagnostics {
  const mtu = Number(network.Options?.['com.docker.network.driver.mtu'] ?? 0);
  const stack = network.Labels?.['com.docker.stack.namespace'];
  return {
    ...parseDockerNetwork(network),
    ...(stack === undefined ? {} : { stack }),
    isLocal: network.Scope === 'local',
    mtu: mtu > 0 ? mtu : null,
  };
}

function toServiceDiagnostics(service: ServiceResponse): ServiceDiagnostics {
  const { Spec: spec, Endpoint: endpoint } = service;
  const container = spec.TaskTemplate.ContainerSpec;
  return {
    id: service.ID,
    name: spec.Name,
    cluster: spec.Labels?.[CLUSTER_LABEL] ?? null,
    image: container?.Image ?? '',
    isOperator: isOperator(spec),
    isUpdating: service.UpdateStatus?.State === 'updating',
    hasRootKey:
      container?.Secrets?.some(
        ({ SecretName: name, File: file }) => (file?.Name ?? name) === ROOT_KEY_SECRET,
      ) === true,
    ports: (endpoint?.Ports ?? spec.EndpointSpec?.Ports ?? []).flatMap(publishedPort),
    ...readPlacementFacts(spec),
  };
}

const readPlacementFacts = ({
  Mode: mode,
  TaskTemplate: { ContainerSpec: container, Placement: placement },
}: ServiceResponse['Spec']): Partial<ServiceDiagnostics> => ({
  constraints: placement?.Constraints ?? [],
  isGlobal: mode?.Global !== undefined,
  hasLocalData: container?.Mounts?.some(isLocalData) === true,
  movesSwarmLead: container?.Env?.includes('PGSWARM_MOVE_SWARM_LEAD=on') === true,
});

function isLocalData({ Type, Source = '', ReadOnly, VolumeOptions }: MountResponse): boolean {
  if (ReadOnly === true || Source === '') return false;
  if (Type !== 'volume') return Type !== 'cluster' && !Source.endsWith('.sock');
  const { Name = 'local', Options } = VolumeOptions?.DriverConfig ?? {};
  return Name.startsWith('local') && !/^(nfs|cifs|ceph)/.test(Options?.type ?? '');
}

export async function listWorkloads(docker: DockerReader): Promise<Workloads> {
  const services = (await docker.get('/services')) as readonly ServiceResponse[];
  const tasks = (await docker.get('/tasks')) as readonly TaskResponse[];
  return { services: services.map(toServiceDiagnostics), tasks: tasks.map(toTaskDiagnostics) };
}

/** Recognizes an operator service as defined in manifests/pgswarm.yaml, regardless of its name. */
function isOperator({
  TaskTemplate: { ContainerSpec: container },
}: ServiceResponse['Spec']): boolean {
  const isNamed = container?.Env?.some((each) => each.startsWith('PGSWARM_NODE=')) === true;
  return isNamed && container.Args?.[0] === 'operator';
}

const publishedPort = (port: PortResponse): readonly PublishedPort[] =>
  port.PublishedPort === undefined || port.PublishedPort === 0 || (port.Protocol ?? 'tcp') !== 'tcp'
    ? []
    : [{ port: port.PublishedPort, mode: port.PublishMode ?? 'ingress' }];

const toTaskDiagnostics = (task: TaskResponse): TaskDiagnostics => ({
  serviceId: task.ServiceID,
  nodeId: emptyToNull(task.NodeID),
  state: task.Status.State,
  desiredState: task.DesiredState,
  image: task.Spec.ContainerSpec?.Image ?? '',
  error: emptyToNull(task.Status.Err),
  createdAt: task.CreatedAt,
});
