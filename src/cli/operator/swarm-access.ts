/** Accesses the Swarm and the operator through the Docker daemon that the environment selects. */
import { performance } from 'node:perf_hooks';
import { OperatingError } from '../../core/errors';
import { CLUSTER_LABEL, OPERATOR_SERVICE } from '../../core/names';
import { attachedTo } from '../../adapters/swarm/attached';
import { Docker } from '../../adapters/swarm/docker';
import { findDocker, isPrivate } from '../../adapters/swarm/endpoint';
import { hasCode } from '../../adapters/swarm/errors';
import { examineSwarm } from '../../adapters/swarm/examine';
import { Images } from '../../adapters/swarm/images';
import { Installation } from '../../adapters/swarm/installation';
import { observeSwarm } from '../../adapters/swarm/observe';
import { createStore } from '../../adapters/swarm/store';
import { DockerExec } from './docker-exec';
import { createOperatorClient } from './client';
import { type Fact, type LogOptions, type SwarmAccess } from '../ports';

export function openSwarm(endpoint = findDocker()): SwarmAccess {
  const docker = new Docker(endpoint);
  const exec = new DockerExec(endpoint);
  return {
    store: createStore(docker),
    operator: createOperatorClient((command) => exec.tunnel(command)),
    installation: () => new Installation(docker, isPrivate(endpoint)),
    images: (signal, address) => new Images(address === undefined ? docker : at(address), signal),
    observe: (cluster) => observeSwarm(docker, cluster, () => performance.now()),
    operatorImage: () => imageOfOperator(docker),
    serviceLog: (service, options) => serviceLog(docker, service, options),
    facts: (cluster) => Promise.resolve(factsOf(docker, cluster)),
    examine: () => examineSwarm(docker),
    createSecret: (name, value) => createSecret(docker, name, value),
    attachedTo: (network) => attachedTo(docker, network),
    execute: (execution) => exec.run(execution),
  };
}

/** Creates a client as if DOCKER_HOST were `address`. All other Docker settings still apply. */
const at = (address: string): Docker =>
  new Docker(findDocker({ ...process.env, DOCKER_HOST: address }));

/** Lists the Docker queries for a support bundle. Unrelated services are excluded for privacy. */
function factsOf(docker: Docker, cluster: string): readonly Fact[] {
  const ofCluster = { filters: { label: [`${CLUSTER_LABEL}=${cluster}`] } };
  const ofOperator = { filters: { name: [OPERATOR_SERVICE] } };
  const ask = (path: string, query?: object) => (): Promise<unknown> =>
    docker.get(path, query === undefined ? {} : { query: { ...query } });
  return [
    { name: 'version', collect: ask('/version') },
    { name: 'info', collect: ask('/info') },
    { name: 'nodes', collect: ask('/nodes') },
    { name: 'services', collect: ask('/services', ofCluster) },
    { name: 'tasks', collect: ask('/tasks', ofCluster) },
    { name: 'networks', collect: ask('/networks', ofCluster) },
    { name: 'operator-service', collect: ask('/services', ofOperator) },
    {
      name: 'operator-tasks',
      collect: ask('/tasks', { filters: { service: [OPERATOR_SERVICE] } }),
    },
  ];
}

async function createSecret(docker: Docker, name: string, value: string): Promise<void> {
  try {
    const body = { Name: name, Data: Buffer.from(value).toString('base64') };
    await docker.post('/secrets/create', { body });
  } catch (error) {
    if (!hasCode(error, 'AlreadyExists')) throw error;
    const text = `Docker secret ${name} already exists and cannot be modified. Use a different name, or remove the secret first (docker secret rm ${name}).`;
    throw new OperatingError('refused', 'SecretExists', text, error);
  }
}

async function imageOfOperator(docker: Docker): Promise<string | null> {
  try {
    const service = (await docker.get(`/services/${OPERATOR_SERVICE}`)) as {
      Spec: { TaskTemplate: { ContainerSpec: { Image: string } } };
    };
    return service.Spec.TaskTemplate.ContainerSpec.Image;
  } catch (error) {
    if (hasCode(error, 'NotFound')) return null;
    throw error;
  }
}

function serviceLog(
  docker: Docker,
  service: string,
  { isFollowed, tail, signal }: LogOptions,
): Promise<NodeJS.ReadableStream> {
  const query = { stdout: true, stderr: true, follow: isFollowed, tail: String(tail) };
  return docker.stream(`/services/${encodeURIComponent(service)}/logs`, { query, signal });
}
