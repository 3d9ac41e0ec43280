/**
 * Decides when a server may restart. User-requested restarts proceed as requested. Restarts
 * initiated by the operator must not remove redundancy that the cluster relies on.
 */
import { priorityOf } from '../failover/priority';
import { isDelayed } from '../replication/delayed';
import { LIMIT_NAMES } from '../postgres/limits';
import { isBeingReplaced, isDrifted } from '../swarm/drift';
import { isFollowing } from '../servers/following';
import { heldBackOn, pendingOf } from './pending';
import { type ServerView, type View } from '../situation';
import { isToBeRelieved, turnOf } from './turn';

/** The ID of the restart request that this server should execute now, or null. */
export function restartOrder(view: View, server: ServerView): string | null {
  const { restart, change, restore } = view.state;
  if (restart === null || change !== null || restore !== null) return null;
  if (turnOf(view.state) !== server.name) return null;
  // The container will be replaced anyway.
  if (isDrifted(server, view)) return null;
  if (restart.rollout === undefined) return restart.id;
  // Pausing a cluster suspends automatic restarts.
  if (view.state.paused !== null) return null;
  if (isToBeRelieved(view.state) && server === view.primary) return null;
  return isRunning(server) && whyNotNow(view, server.name) !== null ? null : restart.id;
}

/** The unfenced standbys that can become primary, ignoring temporary obstacles. */
export const successorsOf = (view: View): readonly ServerView[] =>
  candidatesOf(view).filter(({ name }) => !view.state.fenced.includes(name));

/**
 * A standby that could take over if a user had not fenced it. Null if there is an unfenced
 * candidate, or no candidate at all.
 */
export const fencedSuccessorOf = (view: View): ServerView | null =>
  successorsOf(view).length > 0 ? null : (candidatesOf(view)[0] ?? null);

const candidatesOf = (view: View): readonly ServerView[] =>
  view.servers.filter(({ name }) => name !== view.state.primary && priorityOf(name, view) > 0);

/** Returns why the server must not restart now, or null if it may. */
export function whyNotNow(view: View, server: string): string | null {
  const { state, primary, spec } = view;
  const others = view.servers.filter(
    ({ name }) => name !== server && name !== state.primary && !state.fenced.includes(name),
  );
  if (server !== state.primary && primary?.asPrimary == null) {
    return 'the primary is not accepting writes';
  }
  if (isBehindLimits(view, server)) {
    return `${server} has not yet replayed the WAL record that lowers the primary's limits`;
  }
  if (isTooLow(view, server)) return null;
  const away = others.find((each) => !isFollowing(each, view));
  if (away !== undefined) return `${away.name} is not replicating from the primary`;
  const going = others.find((each) => isBeingReplaced(each, view));
  if (going !== undefined) return `the container of ${going.name} is being replaced`;
  const { synchronous } = spec.replication;
  if (server === state.primary || synchronous?.durability !== 'required') return null;
  const left = others.filter((each) => !isDelayed(each.spec)).length;
  return left >= synchronous.number
    ? null
    : `restarting ${server} would block commits (synchronous.durability: required; standbys needed: ${synchronous.number}, remaining: ${left}); to restart anyway, run: pgswarm restart ${spec.cluster} ${server}`;
}

/**
 * Whether a standby has a lower limit than its primary, as after a failover during a rolling
 * restart. It has then stopped replaying and cannot be promoted until it restarts (manual: "Hot
 * Standby").
 */
function isTooLow({ state, servers, primary }: View, name: string): boolean {
  const standby = servers.find((each) => each.name === name);
  if (standby === undefined || primary === null || name === state.primary) return false;
  const awaited = pendingOf(primary);
  return pendingOf(standby).some((each) => LIMIT_NAMES.includes(each) && !awaited.includes(each));
}

/** Whether a restart would still apply the primary's previous limits. */
function isBehindLimits({ state, servers, primary }: View, name: string): boolean {
  const standby = servers.find((each) => each.name === name);
  if (standby === undefined || primary === null || name === state.primary) return false;
  const awaited = pendingOf(primary);
  return !isDelayed(standby.spec) && heldBackOn(standby).some((each) => !awaited.includes(each));
}

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;
