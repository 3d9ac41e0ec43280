/** Finds the services and standalone containers on a network, except those of a pgswarm cluster. */
import { CLUSTER_LABEL } from '../../core/base/names';
import { type Docker } from './docker';
import { type DockerNetworkResponse } from './observe';

interface ServiceResponse {
  readonly Spec: {
    readonly Name: string;
    readonly Labels?: Readonly<Record<string, string>> | null;
    readonly TaskTemplate: {
      readonly Networks?: readonly { readonly Target: string }[] | null;
    };
  };
}

/** Swarm represents a standalone container on an overlay network as such a task. */
interface AttachmentResponse {
  readonly Spec: {
    readonly NetworkAttachmentSpec?: { readonly ContainerID: string };
    readonly Networks?: readonly { readonly Target: string }[] | null;
  };
}

const SHORT_ID_LENGTH = 12;

/** Returns the sorted names, or null if the network does not exist. */
export async function listAttachedServices(
  docker: Docker,
  network: string,
): Promise<readonly string[] | null> {
  const query = { filters: { name: [network] } };
  const networks = (await docker.get('/networks', { query })) as readonly DockerNetworkResponse[];
  const found = networks.find(({ Name: name }) => name === network);
  if (found === undefined) return null;
  const isAttached = (networks: AttachmentResponse['Spec']['Networks']): boolean =>
    (networks ?? []).some(({ Target: target }) => [found.Id, network].includes(target));
  const services = (await docker.get('/services')) as readonly ServiceResponse[];
  const attachments = (await docker.get('/tasks', {
    query: { filters: { runtime: ['attachment'], 'desired-state': ['running'] } },
  })) as readonly AttachmentResponse[];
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
