/** What must hold after an edit, judged by the true state of the servers. */
import { type RuleFinding } from '../../../src/core/reconcile/decide';
import { type ServerSpec, type Spec } from '../../../src/core/model/spec/spec';
import { countAwaitedStandbys } from '../checkers/recovery';
import { type SimServer } from '../world/server';
import { contains } from '../world/wal';
import { type World } from '../world/world';

/** Whether the operator says that it needs a user's confirmation, for a reason in the manual. */
const awaitsUser = ({ rule, because }: RuleFinding): boolean =>
  ['node-differs', 'primary-diverged'].includes(rule) ||
  because.includes('would block commits') ||
  because.includes('will not be retried automatically');

const isStreaming = ({ volume: { postgres } }: SimServer): boolean =>
  postgres.role === 'standby' && postgres.receiver?.isStreaming === true;

const listScheduled = (world: World): readonly SimServer[] =>
  world.nodes.flatMap(({ servers }) => servers).filter(({ isScheduled }) => isScheduled);

/** Describes how the cluster differs from its file, or returns null if it has converged (E1). */
export function findDifference(world: World, findings: readonly RuleFinding[]): string | null {
  const { spec, state } = world;
  const primary = world.postgresOf(state?.primary ?? '');
  if (primary?.isWritable !== true || state?.change !== null) return 'no server accepts writes';
  const scheduled = listScheduled(world);
  const detached = scheduled.find(
    (each) =>
      each.name !== primary.server &&
      !(isStreaming(each) && contains(primary.end, each.volume.postgres.end)),
  );
  if (detached !== undefined) return `${detached.name} is not streaming`;
  const awaited = findings.filter(awaitsUser);
  if (awaited.some(({ rule }) => rule !== 'primary-diverged')) return null;
  // After a failover, the declared cascade may be impossible.
  const mayCascade = awaited.length === 0 && hasEnoughDirectStandbys(spec);
  const other = findings.find(
    (each) => !awaitsUser(each) && (mayCascade || each.rule !== 'upstream-passed-over'),
  );
  if (other !== undefined) return `${other.rule}: ${other.because}`;
  if (awaited.length === 0 && primary.server !== spec.primary) return 'the primary is not declared';
  if (scheduled.length !== spec.servers.length) return 'a removed server is still running';
  const outdated = spec.servers.find((server) => !runsAsDeclared(world, server));
  if (outdated !== undefined) return `${outdated.name} does not run as declared`;
  const number = state.sync.guaranteed?.number ?? 0;
  return number === countAwaitedStandbys(world)
    ? null
    : `commits are guaranteed to reach ${number} standbys`;
}

/** A cascading standby cannot acknowledge commits, so too few direct ones suspend the cascade. */
function hasEnoughDirectStandbys({ servers, primary, replication, failover }: Spec): boolean {
  const direct = servers.filter(
    ({ name, upstream = primary, delayed }) =>
      name !== primary &&
      upstream === primary &&
      delayed === undefined &&
      failover.priorities[name] !== 0,
  );
  return direct.length >= (replication.synchronous?.number ?? 1);
}

function runsAsDeclared(world: World, { name, node, port }: ServerSpec): boolean {
  const server = world.server(name);
  const { parameters } = world.spec.postgres;
  return (
    JSON.stringify([{ hostname: server?.node.name }, server?.port]) ===
      JSON.stringify([node, port]) &&
    JSON.stringify(server?.volume.postgres.startedWith) === JSON.stringify(parameters)
  );
}

/**
 * A new primary takes one switchover (E6). It takes two to restart the same primary, or to give its
 * port to the new one.
 */
export function countNecessarySwitchovers(before: Spec, after: Spec): number {
  const placeOf = ({ servers, primary }: Spec): string =>
    JSON.stringify(
      servers.filter(({ name }) => name === primary).map(({ node, port }) => [node, port]),
    );
  return before.primary === after.primary || placeOf(before) === placeOf(after) ? 2 : 1;
}

const isRegular = (name: string, { servers, failover }: Spec): boolean =>
  failover.priorities[name] !== 0 &&
  servers.every((each) => each.name !== name || each.delayed === undefined);

/** Whether a file keeps its servers on different nodes, and has a standby that can be promoted. */
const allowsFailover = ({ servers, primary, failover }: Spec): boolean =>
  failover.mode === 'automatic' &&
  new Set(servers.map(({ node }) => JSON.stringify(node))).size === servers.length &&
  servers.some(({ name, delayed }) => name !== primary && delayed === undefined);

/**
 * Whether a standby must be promoted if the primary's node is lost now (E3). Nothing is owed while
 * a server with data is restarting, because the cluster then has less redundancy than in any file.
 */
export function isFailoverOwed(world: World, specs: readonly Spec[]): boolean {
  const { state } = world;
  const primary = world.server(state?.primary ?? '');
  if (primary === null || state?.change !== null || !specs.every(allowsFailover)) return false;
  const standbys = listScheduled(world).filter(
    (each) => each !== primary && each.volume.tag !== null,
  );
  const hasSettled = world.scheduler.nowMs - world.lastChangeAtMs > SETTLED_AFTER_MS;
  return (
    hasSettled &&
    standbys.every(isStreaming) &&
    standbys.some(
      ({ name, node }) => node !== primary.node && specs.every((spec) => isRegular(name, spec)),
    )
  );
}

/** The time that the operator needs to record a standby's new role. */
const SETTLED_AFTER_MS = 4_000;
