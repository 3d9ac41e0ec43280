/** Checks pgswarm's subnets for overlaps with other Docker networks and with node addresses. */
import { freeSubnet, subnetsIn, takenSubnets, type Around, type Taken } from '../spec/free-subnet';
import { CONTROL_NETWORK, networkName } from '../names';
import { type Spec } from '../spec/spec';
import { formatSubnet, isIn, overlaps } from '../spec/subnet';
import { type NetworkExamined, type NodeExamined } from './examined';
import { listed, type DoctorFinding } from './finding';

interface Seen {
  readonly nodes: readonly NodeExamined[];
  readonly networks: readonly NetworkExamined[];
  readonly clusters: readonly Spec[];
}

interface Own {
  /** The network name. */
  readonly name: string;
  /** Null for the operators' network. */
  readonly cluster: string | null;
  /** The actual subnet, or the declared one if the network does not exist yet. */
  readonly subnet: string;
  /** Whether the network exists. If so, Swarm cannot change its subnet. */
  readonly isMade: boolean;
}

function ownNetworks({ networks, clusters }: Seen): readonly Own[] {
  const subnetOf = (name: string): string | undefined =>
    networks.find((each) => each.name === name)?.subnets[0];
  const control = subnetOf(CONTROL_NETWORK);
  return [
    ...(control === undefined
      ? []
      : [{ name: CONTROL_NETWORK, cluster: null, subnet: control, isMade: true }]),
    ...clusters.map(({ cluster, network }) => {
      const name = networkName(cluster);
      const made = subnetOf(name);
      return { name, cluster, subnet: made ?? network.subnet, isMade: made !== undefined };
    }),
  ];
}

export function findOverlaps(seen: Seen): DoctorFinding[] {
  const { nodes, networks } = seen;
  const ours = ownNetworks(seen);
  const free = freeSubnet(takenBeside(ours, { nodes, networks }), { nodes });
  return ours.flatMap((own, index) => {
    const names = ours.slice(index).map(({ name }) => name);
    // Report an overlap between two pgswarm networks only for the later one, which should be moved.
    const others = networks.filter(({ name }) => !names.includes(name));
    const rivals = takenBeside(ours.slice(0, index), { nodes, networks: others });
    return [
      ...subnetsIn(own.subnet).flatMap((subnet) =>
        rivals
          .filter((rival) => overlaps(subnet, rival.subnet))
          .map((rival) => overlap(own, rival, free)),
      ),
      ...nodesWithin(own, nodes, free),
    ];
  });
}

const takenBeside = (ours: readonly Own[], around: Around): readonly Taken[] =>
  takenSubnets(
    undefined,
    ours.flatMap(({ cluster, subnet }) => (cluster === null ? [] : [{ cluster, subnet }])),
    around,
  );

/** Uses the same wording as the error from `pgswarm apply`. */
const overlap = (own: Own, rival: Taken, free: string): DoctorFinding => ({
  severity: 'error',
  code: 'SubnetsOverlap',
  what: `Network ${own.name}: ${own.subnet} overlaps ${formatSubnet(rival.subnet)}, ${rival.what}.`,
  why: own.isMade
    ? 'Docker cannot start a container that is attached to both networks.'
    : 'Swarm cannot create a network with an overlapping subnet, so the cluster cannot start.',
  remedy: own.isMade
    ? `Remove the other network if it is unused, or change the subnet of ${own.name}. ${moving(own, free)}`
    : moving(own, free),
});

/** Packets from a container to a node address inside the subnet never leave the overlay network. */
function nodesWithin(
  own: Own,
  nodes: readonly NodeExamined[],
  free: string,
): readonly DoctorFinding[] {
  const within = nodes.filter(({ address }) => isIn(own.subnet, address));
  if (within.length === 0) return [];
  const names = within.map(({ hostname, address }) => `${hostname} (${address})`);
  return [
    {
      severity: 'error',
      code: 'NodesInSubnet',
      what: `The subnet of network ${own.name} (${own.subnet}) contains the addresses of ${listed(names)}.`,
      why: 'Clients at these addresses cannot receive replies from the servers.',
      remedy: moving(own, free),
    },
  ];
}

function moving({ name, cluster, isMade }: Own, free: string): string {
  if (cluster === null) {
    return `To recreate the network, run \`pgswarm delete\` for each cluster (volumes are kept), then \`docker stack rm pgswarm\`, \`docker network create --driver overlay --attachable --subnet ${free} ${name}\` and \`pgswarm install\`.`;
  }
  return isMade
    ? `Delete ${cluster} (\`pgswarm delete ${cluster}\` keeps its volumes), then apply its cluster file with a different subnet, such as ${free}.`
    : `Set a different subnet, such as ${free}, in the cluster file of ${cluster} and apply it.`;
}
