/**
 * Finds the networks that this server shares with the operators. Traffic on these networks is
 * treated as internal.
 */
import { networkInterfaces } from 'node:os';
import { OperatorDirectory } from '../adapters/control/operator-directory';
import { OPERATOR_PORT } from '../core/base/names';
import { containsSubnet, formatSubnet, parseSubnet, type Subnet } from '../core/base/subnet';

/**
 * Returns the shared networks as CIDR blocks, or an empty list if the operators' addresses cannot
 * currently be resolved.
 */
export async function findOperatorNetworks(operators: string): Promise<readonly string[]> {
  const found = await new OperatorDirectory(operators, OPERATOR_PORT).endpoints();
  const addresses = found.flatMap(({ host }) => subnetOf(`${host}/32`));
  return ownNetworks()
    .filter((network) => addresses.some((address) => containsSubnet(network, address)))
    .map(formatSubnet);
}

function ownNetworks(): readonly Subnet[] {
  return Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .flatMap(({ cidr, family, netmask, address }) =>
      cidr === null || family !== 'IPv4' ? [] : subnetOf(networkOf(address, netmask, cidr)),
    );
}

/** Clears the host bits, e.g. `10.0.3.7/24` becomes `10.0.3.0/24`. */
function networkOf(address: string, netmask: string, cidr: string): string {
  const mask = netmask.split('.').map(Number);
  const first = address.split('.').map((octet, index) => Number(octet) & (mask[index] ?? 0));
  return `${first.join('.')}/${cidr.split('/')[1] ?? ''}`;
}

function subnetOf(text: string): readonly Subnet[] {
  const parsed = parseSubnet(text);
  return parsed.kind === 'subnet' ? [parsed.subnet] : [];
}
