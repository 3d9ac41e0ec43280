/** Reads the operators' network, whose MTU the networks of the clusters inherit. */
import { NETWORK_MTU_OPTION } from '../../core/swarm/installation/initial-service';
import { CONTROL_NETWORK } from '../../core/base/names';
import { type Docker } from './docker';
import { type NetworkResponse } from './responses';

/** Returns null if the network does not exist. `mtu` is null if Docker's default applies. */
export async function readControlNetwork(
  docker: Docker,
): Promise<{ readonly mtu: number | null } | null> {
  const query = { filters: { name: [CONTROL_NETWORK], scope: ['swarm'] } };
  const found = (await docker.get('/networks', { query })) as readonly NetworkResponse[];
  // Look for an exact match, because Docker's name filter also matches substrings.
  const network = found.find(({ Name: name }) => name === CONTROL_NETWORK);
  if (network === undefined) return null;
  const mtu = network.Options?.[NETWORK_MTU_OPTION];
  return { mtu: mtu === undefined ? null : Number(mtu) };
}
