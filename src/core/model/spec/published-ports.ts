/** Determines which ports a cluster publishes on its nodes. */
import { type SpecDraft } from './draft';
import { type NetworkSpec } from './spec';

interface WithNetwork {
  readonly network?: Pick<NetworkSpec, 'publishPorts'> | undefined;
}

/** Unless the file sets `publishPorts`, only the servers or endpoints that name a port publish one. */
export function choosePublishedPorts({
  network,
  servers = [],
  endpoint,
}: SpecDraft): Pick<NetworkSpec, 'publishPorts'> {
  const byServers = network?.publishPorts ?? servers.some((server) => server?.port !== undefined);
  const byEndpoint =
    network?.publishPorts ?? (endpoint?.port ?? endpoint?.readOnlyPort) !== undefined;
  if (!byServers) return { publishPorts: byEndpoint ? 'endpoint' : false };
  return byEndpoint || endpoint === undefined ? {} : { publishPorts: 'servers' };
}

export const publishesServerPorts = ({ network }: WithNetwork): boolean =>
  (network?.publishPorts ?? 'servers') === 'servers';

export const publishesEndpointPorts = ({ network }: WithNetwork): boolean =>
  (network?.publishPorts ?? 'endpoint') === 'endpoint';
