/**
 * Asks the servers for their reports without the Swarm's store. Docker keeps a network's addresses
 * outside Raft, and answers without a quorum if the network is named by its full ID.
 */
import pMap from 'p-map';
import { type Docker } from '../../adapters/swarm/docker';
import { CONTROL_NETWORK, INSTANCE_PORT } from '../../core/base/names';
import { type DirectReport } from '../ports';
import { errorMessage } from '../../core/base/errors';
import { getJson } from './client';
import { type DockerExec } from './docker-exec';
import { decodeReport } from '../../adapters/control/codec';
import { type ContainerResponse } from '../../adapters/swarm/responses';

interface VerboseNetworkResponse {
  readonly Services?: Readonly<
    Record<string, { readonly Tasks?: readonly { readonly EndpointIP: string }[] | null }>
  >;
}

/** Each request needs a process in the operator's container. */
const CONCURRENT_REQUESTS = 8;

/** `isWanted` selects the services. Servers on nodes that Docker has given up on are absent. */
export async function collectDirectReports(
  { docker, exec }: { readonly docker: Docker; readonly exec: DockerExec },
  isWanted: (service: string) => boolean,
): Promise<readonly DirectReport[]> {
  const query = { filters: { network: [CONTROL_NETWORK], status: ['running'] } };
  const [container] = (await docker.get('/containers/json', { query })) as ContainerResponse[];
  const id = container?.NetworkSettings.Networks[CONTROL_NETWORK]?.NetworkID;
  if (id === undefined) return [];
  const { Services: services = {} } = (await docker.get(`/networks/${id}`, {
    query: { verbose: true },
  })) as VerboseNetworkResponse;
  const targets = Object.entries(services)
    .filter(([service]) => isWanted(service))
    .flatMap(([service, { Tasks: tasks }]) =>
      (tasks ?? []).map(({ EndpointIP: address }) => ({ service, address })),
    );
  const ask = async ({ service, address }: (typeof targets)[number]): Promise<DirectReport> => {
    try {
      const tunnel = await exec.tunnel([
        ...['socat', '-'],
        `TCP:${address}:${INSTANCE_PORT},connect-timeout=2`,
      ]);
      return { service, report: decodeReport(await getJson(tunnel, '/status')) };
    } catch (error) {
      return { service, problem: errorMessage(error) };
    }
  };
  return await pMap(targets, ask, { concurrency: CONCURRENT_REQUESTS });
}
