/** Finds the services and standalone containers on a network, except those of a pgswarm cluster. */
import { CLUSTER_LABEL } from '../../core/base/names';
import { type Docker } from './docker';
import { type NetworkResponse, type ServiceResponse, type TaskResponse } from './responses';

const SHORT_ID_LENGTH = 12;

/** Returns the sorted names, or null if the network does not exist. */
export async function listAttachedServices(
  docker: Docker,
  network: string,
): Promise<readonly string[] | null> {
  const query = { filters: { name: [network] } };
  const networks = (await docker.get('/networks', { query })) as readonly NetworkResponse[];
  const found = networks.find(({ Name: name }) => name === network);
  if (found === undefined) return null;
  const isAttached = (networks: TaskResponse['Spec']['Networks']): boolean =>
    (networks ?? []).some(({ Target: target }) => [found.Id, network].includes(target));
  const services = (await docker.get('/services')) as readonly ServiceResponse[];
  const attachments = (await docker.get('/tasks', {
    query: { filters: { runtime: ['attachment'], 'desired-state': ['running'] } },
  })) as readonly TaskResponse[];
  return [
    ...services
      .filter(({ Spec: { Labels: labels } }) => labels?.[CLUSTER_LABEL] === undefined)
      .filter(({ Spec: { TaskTemplate: template } }) => isAttached(template.Networks))
      .map(({ Spec: { Name: name } }) => name),
    ...attachments.flatMap(({ Spec: { NetworkAttachmentSpec: attachment, Networks: networks } }) =>
      attachment !== undefined && isAttached(networks)
        ? `container ${attachment.ContainerID.slice(0, SHORT_ID_LENGTH)}`
        : [],
    ),
  ].toSorted();
}
