/** The addresses at which clients outside the Swarm reach an endpoint. */
import { getNodeOutage, endpointNodes, type ClusterView } from '../../model/situation';
import { publishesEndpointPorts } from '../../model/spec/published-ports';
import { nonEmpty } from '../../base/objects';

/**
 * Returns one address per node, in the order of `endpoint.nodes` or else of the servers. The list is
 * empty if the endpoint publishes no port for that kind of session. Nodes that are out of service are
 * omitted, unless all are.
 */
export function listEndpointAddresses(
  { spec, servers, swarm }: ClusterView,
  kind: 'rw' | 'ro',
): readonly string[] {
  const { endpoint } = spec;
  const port = kind === 'rw' ? endpoint?.port : endpoint?.readOnlyPort;
  if (port == null || !publishesEndpointPorts(spec)) return [];
  const nodes =
    endpoint?.nodes === undefined
      ? servers.flatMap(({ nodeId }) => swarm?.nodes.find(({ id }) => id === nodeId) ?? [])
      : endpointNodes(endpoint.nodes, swarm);
  const available = nonEmpty(nodes.filter((node) => getNodeOutage(node) === null)) ?? nodes;
  return [...new Set(available.map(({ address }) => `${address}:${port}`))];
}
