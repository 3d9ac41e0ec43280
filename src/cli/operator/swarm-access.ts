/**
 * Accesses the Swarm and the operator through the Docker daemon selected by DOCKER_HOST or the
 * Docker context.
 */
import { performance } from 'node:perf_hooks';
import { hasErrorCode, OperatingError, nullOnErrorCode } from '../../core/base/errors';
import { CLUSTER_LABEL, OPERATOR_SERVICE } from '../../core/base/names';
import { listAttachedServices } from '../../adapters/swarm/attached-services';
import { Docker } from '../../adapters/swarm/docker';
import { findDockerEndpoint, isSecureDockerEndpoint } from '../../adapters/swarm/endpoint';
import { collectSwarmDiagnostics, listWorkloads } from '../../adapters/swarm/diagnostics';
import { ImageClient } from '../../adapters/swarm/images';
import { InstallationClient } from '../../adapters/swarm/installation';
import { observeSwarm } from '../../adapters/swarm/observe';
import { listDeployedClusters } from '../../adapters/swarm/record-guard';
import { createSwarmStore } from '../../adapters/swarm/store';
import { type ServiceResponse } from '../../adapters/swarm/responses';
import { collectDirectReports } from './direct-reports';
import { DockerExec } from './docker-exec';
import { createOperatorClient } from './client';
import { type LogOptions, type SwarmConnection } from '../ports';

/** `--move-swarm-lead` demotes a manager for a few seconds, and rejoining can take 30 more. */
const DEMOTION_WAIT_MS = 60_000;

export function connectToSwarm(endpoint = findDockerEndpoint()): SwarmConnection {
  const docker = new Docker(endpoint, DEMOTION_WAIT_MS);
  const exec = new DockerExec(endpoint);
  return {
    store: createSwarmStore(docker),
    operator: createOperatorClient((command) => exec.tunnel(command)),
    installation: () => new InstallationClient(docker, isSecureDockerEndpoint(endpoint)),
    images: (signal, address) =>
      new ImageClient(address === undefined ? docker : connectToDaemon(address), signal),
    observe: (cluster) => observeSwarm(docker, cluster, () => performance.now()),
    deployedClusters: () => listDeployedClusters(docker),
    operatorImage: () => imageOfOperator(docker),
    serviceLog: (service, options) => serviceLog(docker, service, options),
    facts: (cluster) => supportBundleQueries(docker, cluster),
    collectDiagnostics: () => collectSwarmDiagnostics(docker),
    workloads: () => listWorkloads(docker),
    createSecret: (name, value) => createSecret(docker, name, value),
    attachedTo: (network) => listAttachedServices(docker, network),
    directReports: (isWanted) => collectDirectReports({ docker, exec }, isWanted),
    execute: (execution) => exec.run(execution),
    readOutput: (command) => exec.tunnel(command),
  };
}

/** Creates a client as if DOCKER_HOST were `address`. All other Docker settings still apply. */
const connectToDaemon = (address: string): Docker =>
  new Docker(findDockerEndpoint({ ...process.env, DOCKER_HOST: address }));

/** Lists the Docker queries for a support bundle. Unrelated services are excluded for privacy. */
function supportBundleQueries(
  docker: Docker,
  cluster: string,
): ReturnType<SwarmConnection['facts']> {
  const ofCluster = { filters: { label: [`${CLUSTER_LABEL}=${cluster}`] } };
  const ofOperator = { filters: { name: [OPERATOR_SERVICE] } };
  const createQuery = (path: string, query?: object) => (): Promise<unknown> =>
    docker.get(path, query === undefined ? {} : { query: { ...query } });
  return {
    version: createQuery('/version'),
    info: createQuery('/info'),
    nodes: createQuery('/nodes'),
    services: createQuery('/services', ofCluster),
    tasks: createQuery('/tasks', ofCluster),
    networks: createQuery('/networks', ofCluster),
    'operator-service': createQuery('/services', ofOperator),
    'operator-tasks': createQuery('/tasks', { filters: { service: [OPERATOR_SERVICE] } }),
  };
}

async function createSecret(docker: Docker, name: string, value: string): Promise<void> {
  try {
    const body = { Name: name, Data: Buffer.from(value).toString('base64') };
    await docker.post('/secrets/create', { body });
  } catch (error) {
    if (!hasErrorCode(error, 'AlreadyExists')) throw error;
    const text = `Docker secret ${name} already exists and cannot be modified. Use a different name, or remove the secret first (docker secret rm ${name}).`;
    throw new OperatingError('refused', 'SecretExists', text, error);
  }
}

async function imageOfOperator(docker: Docker): Promise<string | null> {
  const service = await docker
    .get(`/services/${OPERATOR_SERVICE}`)
    .catch(nullOnErrorCode('NotFound'));
  return (service as ServiceResponse | null)?.Spec.TaskTemplate.ContainerSpec?.Image ?? null;
}

function serviceLog(
  docker: Docker,
  service: string,
  { isFollowed, tail, signal }: LogOptions,
): Promise<NodeJS.ReadableStream> {
  const query = { stdout: true, stderr: true, follow: isFollowed, tail: String(tail) };
  return docker.stream(`/services/${encodeURIComponent(service)}/logs`, { query, signal });
}
