/**
 * A cluster's members are the declared servers, plus the removed servers that are still needed. See
 * docs/development/decisions/023.
 */
import { getActiveDurability } from '../replication/durability';
import { type ServerSpec, type Spec } from '../../model/spec/spec';
import { type ClusterState, type Member } from '../../model/state';
import { listSyncSetMembers } from '../../model/sync-sets';

/** The port of a removed server that an earlier version did not record. Its service has the port. */
const UNKNOWN_PORT = 0;

/**
 * Returns the spec that is in force. It includes the removed servers that are still members, and
 * omits changes that would block commits until a standby has been cloned.
 */
export function withActiveMembers(spec: Spec, state: ClusterState): Spec {
  const synchronous = getActiveDurability(spec.replication.synchronous, state);
  const removed = listRemovedMembers(spec, state);
  const declared = spec.servers.map((server) =>
    isDelayPostponed(server, state) ? withoutDelay(server) : server,
  );
  const isSame = removed.length === 0 && declared.every((each, at) => each === spec.servers[at]);
  if (isSame && synchronous === spec.replication.synchronous) return spec;
  const priorities = removed.flatMap(({ name, priority }) =>
    priority === undefined ? [] : [[name, priority] as const],
  );
  return {
    ...spec,
    servers: [...declared, ...removed.map((member) => toServerSpec(member, state))].toSorted(
      (a, b) => (a.name < b.name ? -1 : 1),
    ),
    replication: { ...spec.replication, synchronous },
    failover: {
      ...spec.failover,
      priorities: { ...spec.failover.priorities, ...Object.fromEntries(priorities) },
    },
  };
}

export const isDeclaredServer = ({ servers }: Spec, server: string): boolean =>
  servers.some(({ name }) => name === server);

/** Earlier versions did not record members, so any server that a failover relies on is one too. */
function listRemovedMembers(spec: Spec, state: ClusterState): readonly Member[] {
  const { primary, contract, change } = state;
  const members = state.members ?? [];
  const names = new Set([
    ...members.map(({ name }) => name),
    ...[primary, change?.to].filter((name) => name != null),
    ...(contract?.peers ?? []),
    ...listSyncSetMembers(state),
  ]);
  return [...names]
    .filter((name) => !isDeclaredServer(spec, name))
    .map((name) => members.find((each) => each.name === name) ?? { name, port: UNKNOWN_PORT });
}

const toServerSpec = ({ name, port, delayed }: Member, { volumes }: ClusterState): ServerSpec => ({
  name,
  node: { id: volumes[name]?.nodeId ?? '' },
  port,
  ...(delayed === undefined ? {} : { delayed }),
});

/** A synchronous standby becomes a delayed standby only after another has taken its place. */
const isDelayPostponed = (
  { name, delayed }: ServerSpec,
  { members, sync }: ClusterState,
): boolean =>
  delayed !== undefined &&
  sync.wanted?.names.includes(name) === true &&
  members?.some((each) => each.name === name && each.delayed === undefined) === true;

const withoutDelay = ({ delayed: _, ...server }: ServerSpec): ServerSpec => server;
