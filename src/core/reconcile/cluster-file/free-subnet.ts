/**
 * Lists the subnets in use and finds a free one, either to suggest after a conflict or as the
 * default for a new cluster.
 */
import { type SpecRestrictions } from './allowlists';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import { type FormerDefault } from '../../model/spec/spec';
import { networkName } from '../../base/names';
import type { ObservedSwarm } from '../../model/observation';
import { formatSubnet, subnetsOverlap, parseSubnet, type Subnet } from '../../base/subnet';

/**
 * The validation context from Docker: the Swarm's nodes and networks, and the manager's local
 * networks.
 */
export interface ValidationContext extends Pick<ObservedSwarm, 'nodes' | 'networks'> {
  /**
   * The allowlists that apply to the file. Absent if the file comes from an unrestricted source.
   */
  readonly allowed?: SpecRestrictions;
  /** The former defaults of each cluster that exists, or that has left its identity. */
  readonly formerDefaults?: ReadonlyMap<string, readonly FormerDefault[]>;
}

/** The context for validation without a Docker connection. */
export const EMPTY_VALIDATION_CONTEXT: ValidationContext = { nodes: [], networks: [] };

export interface UsedSubnet {
  readonly subnet: Subnet;
  /** A description for error messages, such as `the subnet used by cluster ledger`. */
  readonly description: string;
}

/**
 * Lists other clusters' subnets first, then other Docker networks. Excludes the cluster's own
 * network.
 */
export function listUsedSubnets(
  cluster: string | undefined,
  others: readonly ExistingCluster[],
  { networks }: ValidationContext,
): readonly UsedSubnet[] {
  const clusters = new Set([cluster, ...others.map((other) => other.cluster)]);
  const own = new Set(
    [...clusters].flatMap((name) => (name === undefined ? [] : networkName(name))),
  );
  return [
    ...others
      .filter((other) => other.cluster !== cluster)
      .flatMap((other) =>
        toUsedSubnets(other.subnet, `the subnet used by cluster ${other.cluster}`),
      ),
    ...networks
      .filter(({ name }) => !own.has(name))
      .flatMap(({ name, subnets }) =>
        subnets.flatMap((subnet) =>
          toUsedSubnets(subnet, `the subnet used by Docker network ${name}`),
        ),
      ),
  ];
}

const toUsedSubnets = (text: string, description: string): readonly UsedSubnet[] =>
  parseDockerSubnet(text).map((subnet) => ({ subnet, description }));

/** Parses a subnet from Docker, which may have host bits set. Returns an empty list for IPv6. */
export function parseDockerSubnet(text: string): readonly Subnet[] {
  const [address = '', length = ''] = text.split('/');
  const host = parseSubnet(`${address}/32`);
  const prefix = Number(length);
  if (host.kind === 'problem' || !(prefix >= 0 && prefix <= 32)) return [];
  const { first } = host.subnet;
  return [{ first: first - (first % 2 ** (32 - prefix)), prefix }];
}

/**
 * The address at which the search for a free subnet starts, 10.0.200.0. Lower addresses are skipped
 * because Swarm allocates its own networks upward from 10.0.0.0/24.
 */
const FIRST = 0x0a00_c800;
const LAST = 0x0aff_ff00;
const PREFIX = 24;
const SIZE = 2 ** (32 - PREFIX);
/** The default subnet when nothing is known about existing networks. */
export const FIRST_CANDIDATE_SUBNET = formatSubnet({ first: FIRST, prefix: PREFIX });
/** The prefix length assumed for the hosts' network, whose real size is unknown. */
const HOST_NETWORK_PREFIX = 16;

/** The first unused /24 at or above 10.0.200.0. */
export function findFreeSubnet(
  known: readonly UsedSubnet[],
  { nodes }: Pick<ValidationContext, 'nodes'>,
): string {
  const machines = nodes.flatMap(({ address }) => {
    const [a, b] = address.split('.');
    return toUsedSubnets(`${a ?? ''}.${b ?? ''}.0.0/${HOST_NETWORK_PREFIX}`, '');
  });
  const used = [...known, ...machines].map(({ subnet }) => subnet);
  let first = FIRST;
  while (first < LAST && used.some((each) => subnetsOverlap(each, { first, prefix: PREFIX }))) {
    first += SIZE;
  }
  return formatSubnet({ first, prefix: PREFIX });
}

/**
 * Chooses a subnet if the cluster file does not specify one. An existing cluster keeps its current
 * subnet.
 */
export function chooseClusterSubnet(
  cluster: string,
  others: readonly ExistingCluster[],
  context: ValidationContext,
): string {
  const present = others.find((other) => other.cluster === cluster)?.subnet;
  const network = context.networks.find(({ name }) => name === networkName(cluster));
  return (
    present ??
    network?.subnets[0] ??
    findFreeSubnet(listUsedSubnets(cluster, others, context), context)
  );
}
