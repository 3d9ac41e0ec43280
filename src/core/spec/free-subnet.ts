/**
 * Lists the subnets in use and finds a free one, either to suggest after a conflict or as the
 * default for a new cluster.
 */
import { type Allowed } from './allowed';
import { type OtherCluster } from './others';
import { networkName } from '../names';
import type { SwarmSeen } from '../observation';
import { contains, formatSubnet, overlaps, parseSubnet, type Subnet } from './subnet';

/**
 * The validation context from Docker: the Swarm's nodes and networks, and the manager's local
 * networks.
 */
export interface Around extends Pick<SwarmSeen, 'nodes' | 'networks'> {
  /** Absent if the file's source is unrestricted. */
  readonly allowed?: Allowed;
}

/** The context for validation without a Docker connection. */
export const NOTHING_AROUND: Around = { nodes: [], networks: [] };

export interface Taken {
  readonly subnet: Subnet;
  /** A description such as `the subnet of cluster ledger`. */
  readonly what: string;
}

/**
 * Lists other clusters' subnets first, then other Docker networks. Excludes the cluster's own
 * network.
 */
export function takenSubnets(
  cluster: string | undefined,
  others: readonly OtherCluster[],
  { networks }: Around,
): readonly Taken[] {
  const clusters = new Set([cluster, ...others.map((other) => other.cluster)]);
  const own = new Set(
    [...clusters].flatMap((name) => (name === undefined ? [] : networkName(name))),
  );
  return [
    ...others
      .filter((other) => other.cluster !== cluster)
      .flatMap((other) => taken(other.subnet, `the subnet of cluster ${other.cluster}`)),
    ...networks
      .filter(({ name }) => !own.has(name))
      .flatMap(({ name, subnets }) =>
        subnets.flatMap((subnet) => taken(subnet, `the subnet of Docker network ${name}`)),
      ),
  ];
}

const taken = (text: string, what: string): readonly Taken[] =>
  subnetsIn(text).map((subnet) => ({ subnet, what }));

/** Parses a subnet from Docker, which may have host bits set. Returns an empty list for IPv6. */
export function subnetsIn(text: string): readonly Subnet[] {
  const [address = '', length = ''] = text.split('/');
  const host = parseSubnet(`${address}/32`);
  const prefix = Number(length);
  if (host.kind === 'problem' || !(prefix >= 0 && prefix <= 32)) return [];
  const { first } = host.subnet;
  return [{ first: first - (first % 2 ** (32 - prefix)), prefix }];
}

/**
 * The search starts at 10.0.200.0, because Swarm allocates its own networks upward from
 * 10.0.0.0/24.
 */
const FIRST = 0x0a00_c800;
const LAST = 0x0aff_ff00;
const PREFIX = 24;
const SIZE = 2 ** (32 - PREFIX);
/** The default subnet when nothing is known about existing networks. */
export const FIRST_SUBNET = formatSubnet({ first: FIRST, prefix: PREFIX });
/** The prefix length assumed for the hosts' network, whose real size is unknown. */
const OF_MACHINES = 16;

/** The first unused /24 at or above 10.0.200.0. */
export function freeSubnet(known: readonly Taken[], { nodes }: Pick<Around, 'nodes'>): string {
  const machines = nodes.flatMap(({ address }) => {
    const [a, b] = address.split('.');
    return taken(`${a ?? ''}.${b ?? ''}.0.0/${OF_MACHINES}`, '');
  });
  const used = [...known, ...machines].map(({ subnet }) => subnet);
  let first = FIRST;
  while (first < LAST && used.some((each) => overlaps(each, { first, prefix: PREFIX }))) {
    first += SIZE;
  }
  return formatSubnet({ first, prefix: PREFIX });
}

/** The subnet for a file that specifies none. An existing cluster keeps its current subnet. */
export function subnetFor(
  cluster: string,
  others: readonly OtherCluster[],
  around: Around,
): string {
  const present = others.find((other) => other.cluster === cluster)?.subnet;
  const network = around.networks.find(({ name }) => name === networkName(cluster));
  return (
    present ?? network?.subnets[0] ?? freeSubnet(takenSubnets(cluster, others, around), around)
  );
}

/** Finds a node whose address lies in the subnet. Replies from containers would never reach it. */
export const nodeInside = (
  subnet: Subnet,
  { nodes }: Around,
): Around['nodes'][number] | undefined =>
  nodes.find(({ address }) =>
    taken(`${address}/32`, '').some((machine) => contains(subnet, machine.subnet)),
  );
