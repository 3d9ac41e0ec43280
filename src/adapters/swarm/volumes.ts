/**
 * Removes volumes on another node. Volumes can only be removed through the local Docker daemon, so
 * this module runs a container on that node with the Docker socket mounted. The container runs as
 * an ordinary service, because removing a `replicated-job` service can crash the Swarm leader's
 * daemon and stop all of its containers (a nil pointer dereference in SetServiceTasksRemove, seen
 * with Docker 28.2).
 */
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type SwarmStep } from '../../core/model/steps';
import { isMissingImageError } from '../../core/swarm/services/image-name';
import { type Docker } from './docker';
import { deleteIfPresent } from './local-volumes';
import { type TaskResponse } from './responses';

type RemoveVolumes = Extract<SwarmStep, { kind: 'remove-volumes' }>;

/** The path of the compiled `volume-job.ts` inside the image. */
const PROGRAM = '/opt/pgswarm/dist/adapters/swarm/volume-job.js';
const SOCKET = '/var/run/docker.sock';
const JOB_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 300;

export async function removeVolumes(
  docker: Docker,
  step: RemoveVolumes,
  authFor: (image: string) => string | null,
): Promise<void> {
  const name = jobName(step);
  await deleteIfPresent(docker, `/services/${name}`);
  for (const [index, image] of step.images.entries()) {
    try {
      const body = jobSpec(name, image, step);
      await docker.post('/services/create', { body, registryAuth: authFor(image) });
      await waitForJob(docker, name, step);
      return;
    } catch (error) {
      const isLast = index === step.images.length - 1;
      if (isLast || !isMissingImageError(errorMessage(error))) throw error;
    } finally {
      await deleteIfPresent(docker, `/services/${name}`);
    }
  }
}

/**
 * Builds the cleanup service's name from a hash of the volume names, to stay within the
 * 63-character limit for service names.
 */
function jobName({ volumes }: RemoveVolumes): string {
  const digest = createHash('sha256').update(volumes.join('\n')).digest('hex').slice(0, 16);
  return `pgswarm-remove-volumes-${digest}`;
}

function jobSpec(name: string, image: string, { nodeId, volumes }: RemoveVolumes): unknown {
  return {
    Name: name,
    TaskTemplate: {
      ContainerSpec: {
        Image: image,
        Command: ['node', PROGRAM],
        Args: volumes,
        User: 'root',
        Env: [`DOCKER_HOST=unix://${SOCKET}`],
        Mounts: [{ Type: 'bind', Source: SOCKET, Target: SOCKET }],
      },
      Placement: { Constraints: [`node.id==${nodeId}`] },
      RestartPolicy: { Condition: 'none' },
    },
    Mode: { Replicated: { Replicas: 1 } },
  };
}

async function waitForJob(docker: Docker, service: string, step: RemoveVolumes): Promise<void> {
  const query = { filters: { service: [service] } };
  let state = 'new';
  for (let waitedMs = 0; waitedMs < JOB_TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
    await pause(POLL_INTERVAL_MS);
    const [task] = (await docker.get('/tasks', { query })) as TaskResponse[];
    state = task?.Status.State ?? state;
    if (state === 'complete') return;
    if (state === 'failed' || state === 'rejected') {
      const detail = task?.Status.Err ?? state;
      const advice = isMissingImageError(detail)
        ? 'Copy the image to that node with pgswarm image load'
        : 'A container may be using them';
      throw failure(step, `the cleanup job failed (${detail}). ${advice}`);
    }
  }
  throw failure(
    step,
    `the cleanup job on the server's node timed out after ${JOB_TIMEOUT_MS / 1000} s (last state: ${state})`,
  );
}

function failure({ volumes, server }: RemoveVolumes, because: string): OperatingError {
  const text = `The volumes for ${server} (${volumes.join(', ')}) have not been removed yet: ${because}. The operator keeps trying.`;
  return new OperatingError('transient', 'VolumesNotRemoved', text);
}
