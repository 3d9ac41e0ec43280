/** Checks pgswarm's subnets for overlaps with other Docker networks and with node addresses. */
import {
  findFreeSubnet,
  parseDockerSubnet,
  listUsedSubnets,
  type ValidationContext,
  type UsedSubnet,
} from '../../reconcile/cluster-file/free-subnet';
import { CONTROL_NETWORK, networkName } from '../../base/names';
import { formatSubnet, subnetContainsAddress, subnetsOverlap } from '../../base/subnet';
import { type NodeDiagnostics, type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';

type SubnetCheckInputs = Pick<DiagnosticData, 'nodes' | 'networks' | 'clusters'>;

interface ManagedNetwork {
  readonly name: string;
  /** The cluster that owns the network, or null for the operators' network. */
  readonly cluster: string | null;
  /** The actual subnet, or the declared one if the network does not exist yet. */
  readonly subnet: string;
  /** Whether the network exists. If so, Swarm cannot change its subnet. */
  readonly exists: boolean;
}

function listManagedNetworks({ networks, clusters }: SubnetCheckInputs): readonly ManagedNetwork[] {
  const subnetOf = (name: string): string | undefined =>
    networks.find((each) => each.name === name)?.subnets[0];
  const control = subnetOf(CONTROL_NETWORK);
  return [
    ...(control === undefined
      ? []
      : [{ name: CONTROL_NETWORK, cluster: null, subnet: control, exists: true }]),
    ...clusters.map(({ cluster, network }) => {
      const name = networkName(cluster);
      const actualSubnet = subnetOf(name);
      return {
        name,
        cluster,
        subnet: actualSubnet ?? network.subnet,
        exists: actualSubnet !== undefined,
      };
    }),
  ];
}

export function checkSubnetOverlaps(inputs: SubnetCheckInputs): DoctorFinding[] {
  const { nodes, networks } = inputs;
  const ours = listManagedNetworks(inputs);
  const free = findFreeSubnet(listOccupiedSubnets(ours, { nodes, networks }), { nodes });
  return ours.flatMap((own, index) => {
    const names = ours.slice(index).map(({ name }) => name);
    // If two pgswarm networks overlap, report only the second, because only one subnet needs to
    // change.
    const others = networks.filter(({ name }) => !names.includes(name));
    const rivals = listOccupiedSubnets(ours.slice(0, index), { nodes, networks: others });
    return [
      ...parseDockerSubnet(own.subnet).flatMap((subnet) =>
        rivals
          .filter((rival) => subnetsOverlap(subnet, rival.subnet))
          .map((rival) => overlap(own, rival, free)),
      ),
      ...nodesWithin(own, nodes, free),
    ];
  });
}

const listOccupiedSubnets = (
  ours: readonly ManagedNetwork[],
  around: ValidationContext,
): readonly UsedSubnet[] =>
  listUsedSubnets(
    undefined,
    ours.flatMap(({ cluster, subnet }) => (cluster === null ? [] : [{ cluster, subnet }])),
    around,
  );

/** Reports overlapping subnets, using the same wording as the error from `pgswarm apply`. */
const overlap = (own: ManagedNetwork, rival: UsedSubnet, free: string): DoctorFinding => ({
  severity: 'error',
  code: 'SubnetsOverlap',
  what: `Network ${own.name}: ${own.subnet} overlaps ${formatSubnet(rival.subnet)}, ${rival.description}.`,
  why: own.exists
    ? 'Docker cannot start a container that is attached to both networks.'
    : 'Swarm cannot create a network with an overlapping subnet, so the cluster cannot start.',
  remedy: own.exists
    ? `Remove the other network if it is unused, or change the subnet of ${own.name}. ${subnetChangeHint(own, free)}`
    : subnetChangeHint(own, free),
});

/**
 * Reports nodes whose address lies inside the overlay subnet. Containers cannot reach such a node,
 * because their packets never leave the overlay network.
 */
function nodesWithin(
  own: ManagedNetwork,
  nodes: readonly NodeDiagnostics[],
  free: string,
): readonly DoctorFinding[] {
  const within = nodes.filter(({ address }) => subnetContainsAddress(own.subnet, address));
  if (within.length === 0) return [];
  const names = within.map(({ hostname, address }) => `${hostname} (${address})`);
  return [
    {
      severity: 'error',
      code: 'NodesInSubnet',
      what: `The subnet of network ${own.name} (${own.subnet}) contains the addresses of ${joinWithAnd(names)}.`,
      why: 'Clients at these addresses cannot receive replies from the servers.',
      remedy: subnetChangeHint(own, free),
    },
  ];
}

function subnetChangeHint({ name, cluster, exists }: ManagedNetwork, free: string): string {
  if (cluster === null) {
    return `To recreate the network, run \`pgswarm delete\` for each cluster (volumes are kept), then \`docker stack rm pgswarm\`, \`docker network create --driver overlay --attachable --subnet ${free} ${name}\` and \`pgswarm install\`.`;
  }
  return exists
    ? `Delete ${cluster} (\`pgswarm delete ${cluster}\` keeps its volumes), then apply its cluster file with a different subnet, such as ${free}.`
    : `Set a different subnet, such as ${free}, in the cluster file for ${cluster}, then reapply the file.`;
}
