/**
 * Decides which of the networks in `endpoint.networks` the endpoints can join. An alias is not
 * assigned while another service has the same name, because clients would reach two databases.
 */
import { type EndpointKind } from '../../model/types/endpoint';
import { isEndpointService } from '../../base/names';
import { type ObservedSwarm } from '../../model/observation';
import { type EndpointNetworkSpec, type Spec } from '../../model/spec/spec';
import { type DesiredServiceSpec } from '../../model/steps';

/**
 * Marks endpoint services whose spec lists networks. The other services in the Swarm are observed
 * only for clusters with this label.
 */
export const JOINS_NETWORKS_LABEL = 'dev.pgswarm.joins-networks';

export interface NetworkProblem {
  readonly reason: 'NetworkMissing' | 'AliasInUse' | 'JoiningNetworks';
  readonly message: string;
}

export interface JoinedNetworks {
  readonly networks: readonly EndpointNetworkSpec[];
  readonly problems: readonly NetworkProblem[];
}

export const aliasesOf = (network: EndpointNetworkSpec, kind: EndpointKind): readonly string[] =>
  kind === 'rw' ? network.aliases : network.readOnlyAliases;

export function resolveJoinedNetworks(
  { endpoint }: Spec,
  swarm: ObservedSwarm | null,
): JoinedNetworks {
  const each = swarm === null ? [] : (endpoint?.networks ?? []).map((one) => resolve(one, swarm));
  return {
    networks: each.flatMap(({ networks }) => networks),
    problems: each.flatMap(({ problems }) => problems),
  };
}

function resolve(wanted: EndpointNetworkSpec, swarm: ObservedSwarm): JoinedNetworks {
  const network = swarm.networks.find(
    ({ name, driver }) => name === wanted.name && driver === 'overlay',
  );
  if (network === undefined) {
    const message = `the overlay network ${wanted.name} does not exist`;
    return { networks: [], problems: [{ reason: 'NetworkMissing', message }] };
  }
  const isThis = (target: string): boolean => [network.id, network.name].includes(target);
  const attachments = swarm.services
    .filter(({ name }) => isEndpointService(name))
    .flatMap(({ spec }) => (spec as DesiredServiceSpec).TaskTemplate.Networks)
    .filter(({ Target }) => isThis(Target));
  const assigned = attachments.flatMap(({ Aliases = [] }) => Aliases);
  const others = swarm.networkNames?.filter(
    ({ network: target, service }) =>
      isThis(target) && !swarm.services.some(({ name }) => name === service),
  );
  const findProblem = (alias: string): NetworkProblem | null => {
    if (others === undefined) {
      return { reason: 'JoiningNetworks', message: `checking the names in use on ${wanted.name}` };
    }
    const holder = others.find(({ names }) => names.some((name) => name.toLowerCase() === alias));
    if (holder === undefined) return null;
    const effect = assigned.includes(alias)
      ? 'so clients may reach either database'
      : 'so the endpoint does not use it yet';
    const message = `the service ${holder.service} has the name ${alias} on ${wanted.name}, ${effect}; remove that service or its alias`;
    return { reason: 'AliasInUse', message };
  };
  // Never withdraw an alias, because that would send every client to the other database.
  const isGranted = (alias: string): boolean =>
    assigned.includes(alias) || findProblem(alias) === null;
  const all = [...wanted.aliases, ...wanted.readOnlyAliases];
  const granted = {
    name: wanted.name,
    aliases: wanted.aliases.filter(isGranted),
    readOnlyAliases: wanted.readOnlyAliases.filter(isGranted),
  };
  // Joining restarts the endpoints, so wait until every alias is available.
  const shouldJoin = attachments.length > 0 || all.every(isGranted);
  return {
    networks: shouldJoin ? [granted] : [],
    problems: all.flatMap((alias) => findProblem(alias) ?? []),
  };
}
