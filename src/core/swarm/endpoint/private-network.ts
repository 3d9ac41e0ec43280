/**
 * Before 0.6.0, servers with an endpoint admitted every password login from the private network. An
 * upgrade ends that, so the applications on that network are named beforehand.
 */
import { applicationNetworkName, networkName } from '../../base/names';
import { judgeLogin } from '../../databases/access/hba-admission';
import { PROTOCOL_0_6_0 } from '../../model/protocol';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';

/** A server that has not reported may be an old one. */
export const hasBypassableRules = ({ spec, servers }: ClusterView): boolean =>
  spec.endpoint !== undefined &&
  restrictsPrivateNetwork(spec) &&
  servers.some(({ lastReport }) => (lastReport?.protocol ?? 1) < PROTOCOL_0_6_0);

const restrictsPrivateNetwork = ({ postgres, network, tls }: Spec): boolean => {
  const isEncrypted = tls.mode === 'required' ? true : null;
  const anyone = { role: null, database: null, address: network.subnet, isEncrypted };
  return judgeLogin(postgres.hba, anyone) !== 'admitted';
};

/** `attached` names the users' services and containers on the private network. */
export function describeBypassingClients(spec: Spec, attached: readonly string[]): string | null {
  if (attached.length === 0 || !restrictsPrivateNetwork(spec)) return null;
  const { cluster, network } = spec;
  return (
    `Applications on ${networkName(cluster)} bypass postgres.hba: ${attached.join(', ')}. ` +
    'Once the servers are upgraded, the rules apply to them too, and may lock them out. ' +
    `Make sure that the rules admit them from ${network.subnet}, or attach them to ${applicationNetworkName(cluster)} instead.`
  );
}
