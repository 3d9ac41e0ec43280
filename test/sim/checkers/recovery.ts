/** L1: the cluster converges to its spec once all faults have ended. */
import { isPairOnOnlyManagers } from '../../../src/core/availability/failover/two-managers';
import { contains } from '../world/wal';
import { type World } from '../world/world';

/** Describes how the cluster differs from its spec, or returns null if it has converged. */
export function missing(world: World): string | null {
  return (
    missingOfState(world) ??
    missingOfServers(world, world.state?.primary ?? '') ??
    missingOfTree(world) ??
    missingOfContract(world) ??
    missingOfSettings(world)
  );
}

function missingOfState({ state }: World): string | null {
  if (state?.primary == null) return 'there is no primary';
  if (state.change !== null) return `a ${state.change.kind} is ${state.change.phase}`;
  return state.paused === null ? null : 'the cluster is paused';
}

function missingOfServers(world: World, primaryName: string): string | null {
  const primary = world.postgresOf(primaryName);
  if (primary?.isWritable !== true) return `${primaryName} does not accept writes`;
  for (const { name } of world.spec.servers) {
    if (name === primaryName) continue;
    if (world.spec.sharedStorage !== undefined) {
      if (world.postgresOf(name)?.data != null) return `${name} still has an outdated copy`;
      continue;
    }
    const standby = world.postgresOf(name);
    const isStreaming = standby?.role === 'standby' && standby.receiver?.isStreaming === true;
    if (!isStreaming) return `${name} is not streaming`;
    if (!contains(primary.end, standby.end)) return `${name} is not a copy of ${primaryName}`;
  }
  return null;
}

/**
 * A standby must stream from its declared upstream, unless it is the declared primary. If too few
 * standbys are declared as direct ones, cascading is suspended, and all must stream from the primary.
 */
function missingOfTree(world: World): string | null {
  const { spec, state } = world;
  const direct = spec.servers.filter(
    ({ name, upstream = state?.primary }) => name !== state?.primary && upstream === state?.primary,
  );
  const isSuspended = direct.length < (spec.replication.synchronous?.number ?? 1);
  for (const { name, upstream } of spec.servers) {
    if (upstream === undefined || name === state?.primary || name === spec.primary) continue;
    const followed = world.postgresOf(name)?.data?.upstream?.through?.host ?? state?.primary;
    const expected = isSuspended ? state?.primary : upstream;
    if (followed !== expected) {
      return `${name} follows ${followed ?? 'no server'} instead of ${expected ?? 'the primary'}`;
    }
  }
  return null;
}

/**
 * Settings are not checked if durability is required, because a standby may then need a manual
 * restart.
 */
function missingOfSettings(world: World): string | null {
  const { spec, state } = world;
  if (spec.replication.synchronous?.durability === 'required') return null;
  const wanted = JSON.stringify(spec.postgres.parameters);
  const delayed = spec.servers.find(
    ({ name }) =>
      (spec.sharedStorage === undefined || name === state?.primary) &&
      JSON.stringify(world.postgresOf(name)?.startedWith) !== wanted,
  );
  return delayed === undefined ? null : `the settings of ${delayed.name} differ from the spec`;
}

/** The number of standbys that commits should wait for, according to the manual. */
export function countAwaitedStandbys(world: World): number {
  const { replication, failover, servers, sharedStorage } = world.spec;
  if (replication.synchronous !== null) return replication.synchronous.number;
  const isAutomatic = failover.mode === 'automatic' && sharedStorage === undefined;
  if (replication.isAsynchronous === true || !isAutomatic) return 0;
  const primary = world.state?.primary ?? '';
  const standbys = servers
    .filter(
      ({ name, delayed }) =>
        name !== primary && delayed === undefined && failover.priorities[name] !== 0,
    )
    .map(({ name }) => name);
  const nodes = new Set([primary, ...standbys].map((name) => world.server(name)?.node));
  const managers = world.nodes.filter(({ name }) => world.isManager(name));
  const isPair =
    nodes.size === 2 && managers.length === 2 && managers.every((each) => nodes.has(each));
  return standbys.length === 0 || isPair ? 0 : 1;
}

function missingOfContract(world: World): string | null {
  const { state, spec, swarm } = world;
  const isAutomatic =
    spec.failover.mode === 'automatic' && !isPairOnOnlyManagers(spec, state, swarm.nodes);
  if (isAutomatic && state?.contract?.peers.length !== spec.servers.length - 1) {
    return 'the standbys are not peers of the primary';
  }
  if ((countAwaitedStandbys(world) === 0) !== (state?.sync.guaranteed == null)) {
    return 'synchronous replication does not match the spec';
  }
  return null;
}
