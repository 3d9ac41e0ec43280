/**
 * The network on which transparent endpoints reach the servers. It has its own subnet, so that
 * `pg_hba.conf` can tell proxied clients from the cluster's own connections. Servers stay attached
 * to it if the pooling mode changes, because detaching them is not worth a restart.
 */
import { proxyNetworkName } from '../../base/names';
import { type ObservedNetwork, type ObservedSwarm } from '../../model/observation';
import { type Spec } from '../../model/spec/spec';
import { type DesiredNetwork } from '../../model/steps';
import { withNetworkOptions } from './desired';

export const needsProxyNetwork = ({ endpoint }: Spec): boolean => endpoint?.pooling === 'none';

export const buildProxyNetwork = ({ cluster, network }: Spec): DesiredNetwork =>
  withNetworkOptions(network, { name: proxyNetworkName(cluster), cluster, isAttachable: false });

export const findProxyNetwork = (
  { cluster }: Spec,
  swarm: ObservedSwarm | null,
): ObservedNetwork | undefined =>
  swarm?.networks.find(({ name }) => name === proxyNetworkName(cluster));

export function findProxySubnet(
  spec: Spec,
  swarm: ObservedSwarm | null,
): { readonly proxySubnet?: string } {
  const [proxySubnet] = needsProxyNetwork(spec)
    ? (findProxyNetwork(spec, swarm)?.subnets ?? [])
    : [];
  return proxySubnet === undefined ? {} : { proxySubnet };
}
