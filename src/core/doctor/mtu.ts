/** Checks that overlay network packets fit the MTU of the underlying network. */
import { CONTROL_NETWORK, networkName } from '../names';
import { type Spec } from '../spec/spec';
import {
  type EngineDiagnostics,
  type HostDiagnostics,
  type NetworkDiagnostics,
} from './diagnostics';
import { joinWithAnd, type DoctorFinding } from './finding';

/** The underlying MTU that Docker assumes by default (`com.docker.network.driver.mtu`). */
const DEFAULT_DOCKER_MTU = 1500;

export function checkNetworkMtu({
  engine,
  machine,
  networks,
  clusters,
}: {
  readonly engine: EngineDiagnostics;
  readonly machine: HostDiagnostics | null;
  readonly networks: readonly NetworkDiagnostics[];
  readonly clusters: readonly Spec[];
}): DoctorFinding[] {
  const link = machine?.link ?? null;
  if (link === null || link.mtu >= DEFAULT_DOCKER_MTU) return [];
  const names = [CONTROL_NETWORK, ...clusters.map(({ cluster }) => networkName(cluster))];
  const fitsMtu = (name: string): boolean =>
    networks.some((each) => each.name === name && (each.mtu ?? DEFAULT_DOCKER_MTU) <= link.mtu);
  const misconfigured = names.filter((name) => !fitsMtu(name));
  if (misconfigured.length === 0) return [];
  return [
    {
      severity: 'warning',
      code: 'LinkNarrow',
      what: `Interface ${link.name} on ${engine.hostname} has an MTU of ${link.mtu}, but Docker assumes ${DEFAULT_DOCKER_MTU} for ${joinWithAnd(misconfigured)}.`,
      why: 'Oversized packets are fragmented or dropped, so connections succeed but replication can hang.',
      remedy: `Run \`pgswarm install --mtu ${link.mtu}\` for the operator network, and set \`network: { mtu: ${link.mtu} }\` in each cluster file. Existing networks must be recreated. The \`install\` and \`apply\` commands will explain how.`,
    },
  ];
}
