/** Removes a volume from the Docker daemon of its node. */
import pRetry from 'p-retry';
import { nullOnErrorCode } from '../../core/base/errors';
import { CLUSTER_LABEL, isVolumeOfCluster } from '../../core/base/names';
import { type Docker } from './docker';
import { type ContainerResponse } from './responses';

const ATTEMPTS_MAX = 30;
const RETRY_AFTER_MS = 1_000;
const TASK_LABEL = 'com.docker.swarm.task.id';

/** Removal is retried because a volume can remain in use briefly after its container is removed. */
export async function removeLocalVolume(
  docker: Docker,
  name: string,
  attemptsMax = ATTEMPTS_MAX,
): Promise<void> {
  const remove = async (): Promise<void> => {
    await removeStoppedTaskContainers(docker, name);
    await deleteIfPresent(docker, `/volumes/${encodeURIComponent(name)}`);
  };
  await pRetry(remove, { retries: attemptsMax - 1, minTimeout: RETRY_AFTER_MS, factor: 1 });
}

/**
 * After a node has crashed, Swarm can forget a task without removing its container, which then
 * keeps the volume in use indefinitely. Containers of users and of other clusters are kept.
 */
async function removeStoppedTaskContainers(docker: Docker, volume: string): Promise<void> {
  const filters = {
    volume: [volume],
    status: ['created', 'exited', 'dead'],
    label: [TASK_LABEL, CLUSTER_LABEL],
  };
  const listed = await docker.get('/containers/json', { query: { all: true, filters } });
  for (const { Id: id, Labels: labels } of listed as readonly ContainerResponse[]) {
    if (!isVolumeOfCluster(volume, labels[CLUSTER_LABEL] ?? '')) continue;
    await deleteIfPresent(docker, `/containers/${id}`);
  }
}

export async function deleteIfPresent(docker: Docker, path: string): Promise<void> {
  await docker.delete(path).catch(nullOnErrorCode('NotFound'));
}
