/** Checks that overlay network packets fit the MTU of the underlying network. */
import { DEFAULT_MTU } from '../../swarm/installation/initial-service';
import { CONTROL_NETWORK, networkName } from '../../base/names';
import { type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';

export function checkNetworkMtu({
  engine,
  machine,
  networks,
  clusters,
}: Pick<DiagnosticData, 'engine' | 'machine' | 'networks' | 'clusters'>): DoctorFinding[] {
  const link = machine?.link ?? null;
  if (link === null || link.mtu >= DEFAULT_MTU) return [];
  const names = [CONTROL_NETWORK, ...clusters.map(({ cluster }) => networkName(cluster))];
  const fitsMtu = (name: string): boolean =>
    networks.some((each) => each.name === name && (each.mtu ?? DEFAULT_MTU) <= link.mtu);
  const misconfigured = names.filter((name) => !fitsMtu(name));
  if (misconfigured.length === 0) return [];
  return [
    {
      severity: 'warning',
      code: 'LinkNarrow',
      what: `Interface ${link.name} on ${engine.hostname} has an MTU of ${link.mtu}, but Docker assumes ${DEFAULT_MTU} for ${joinWithAnd(misconfigured)}.`,
      why: 'Oversized packets are fragmented or dropped, so connections succeed but replication can hang.',
      remedy: `Run \`pgswarm install --mtu ${link.mtu}\`; new clusters inherit that value. For an existing cluster, set \`network: { mtu: ${link.mtu} }\` in its file. Existing networks must be recreated. The \`install\` and \`apply\` commands will explain how.`,
    },
  ];
}
