/**
 * Finds the services attached to a network, excluding services that belong to a pgswarm cluster.
 */
import { CLUSTER_LABEL } from '../../core/names';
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

/** Returns the sorted service names, or null if the network does not exist. */
export async function listAttachedServices(
  docker: Docker,
  network: string,
): Promise<readonly string[] | null> {
  const query = { filters: { name: [network] } };
  const networks = (await docker.get('/networks', { query })) as readonly DockerNetworkResponse[];
  const found = networks.find(({ Name: name }) => name === network);
  if (found === undefined) return null;
  const services = (await docker.get('/services')) as readonly ServiceResponse[];
  return services
    .filter(({ Spec: { Labels: labels } }) => labels?.[CLUSTER_LABEL] === undefined)
    .filter(({ Spec: { TaskTemplate: template } }) =>
      (template.Networks ?? []).some(({ Target: target }) => [found.Id, network].includes(target)),
    )
    .map(({ Spec: { Name: name } }) => name)
    .toSorted();
}
