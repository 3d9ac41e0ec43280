/** Checks that overlay network packets fit the MTU of the underlying network. */
import { CONTROL_NETWORK, networkName } from '../names';
import { type Spec } from '../spec/spec';
import { type EngineSeen, type MachineExamined, type NetworkExamined } from './examined';
import { listed, type DoctorFinding } from './finding';

/** The underlying MTU that Docker assumes by default (`com.docker.network.driver.mtu`). */
const MTU_ASSUMED = 1500;

export function findNarrowLink({
  engine,
  machine,
  networks,
  clusters,
}: {
  readonly engine: EngineSeen;
  readonly machine: MachineExamined | null;
  readonly networks: readonly NetworkExamined[];
  readonly clusters: readonly Spec[];
}): DoctorFinding[] {
  const link = machine?.link ?? null;
  if (link === null || link.mtu >= MTU_ASSUMED) return [];
  const names = [CONTROL_NETWORK, ...clusters.map(({ cluster }) => networkName(cluster))];
  const isTold = (name: string): boolean =>
    networks.some((each) => each.name === name && (each.mtu ?? MTU_ASSUMED) <= link.mtu);
  const untold = names.filter((name) => !isTold(name));
  if (untold.length === 0) return [];
  return [
    {
      severity: 'warning',
      code: 'LinkNarrow',
      what: `Interface ${link.name} on ${engine.hostname} has an MTU of ${link.mtu}, but Docker assumes ${MTU_ASSUMED} for ${listed(untold)}.`,
      why: 'Oversized packets are fragmented or dropped, so connections succeed but replication can hang.',
      remedy: `Run \`pgswarm install --mtu ${link.mtu}\` for the operator network, and set \`network: { mtu: ${link.mtu} }\` in each cluster file. Existing networks must be recreated; \`install\` and \`apply\` print instructions.`,
    },
  ];
}
