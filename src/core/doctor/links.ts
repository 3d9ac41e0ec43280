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
      what: `Packets between ${engine.hostname} and the other nodes have ${link.mtu} bytes at most (${link.name}); Docker counts on ${MTU_ASSUMED} in ${listed(untold)}.`,
      why: 'Larger ones are cut in pieces or lost: then connections are made, but replication hangs.',
      remedy: `For the operators’ network \`pgswarm install --mtu ${link.mtu}\`, for a cluster’s \`network: { mtu: ${link.mtu} }\` in its file. A network that exists has to be made anew; \`install\` and \`apply\` say how.`,
    },
  ];
}
