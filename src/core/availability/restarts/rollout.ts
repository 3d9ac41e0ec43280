/**
 * Decides when a server may restart. User-requested restarts skip the redundancy checks. Automatic
 * restarts wait until the cluster can tolerate the server's downtime.
 */
import { failoverPriority } from '../failover/priority';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { HOT_STANDBY_LIMIT_NAMES } from '../../postgres/limits';
import { findServiceDrifts, isContainerBeingReplaced } from '../../swarm/services/drift';
import { isSwitchoverDeclared } from '../membership/succession';
import { hasBeenRelieved } from './order';
import { isReplicatingAsConfigured, isStreamingUnobserved } from '../replication/following';
import { deferredParameters, pendingRestartParameters } from './pending';
import { type ServerView, type ClusterView } from '../../model/situation';
import { isSameImage, readServiceImage } from '../../swarm/services/image';

/**
 * Returns the standbys that are not fenced and are allowed to become primary, even if they are not
 * ready at the moment.
 */
export const promotableStandbys = (view: ClusterView): readonly ServerView[] =>
  candidatesOf(view).filter(({ name }) => !view.state.fenced.includes(name));

/**
 * Returns a fenced standby that would otherwise be a switchover candidate. Returns null if there is
 * no such standby, or if an unfenced candidate exists.
 */
export const findFencedSwitchoverCandidate = (view: ClusterView): ServerView | null =>
  promotableStandbys(view).length > 0 ? null : (candidatesOf(view)[0] ?? null);

const candidatesOf = (view: ClusterView): readonly ServerView[] =>
  view.servers.filter(
    ({ name, isRemoved }) =>
      name !== view.state.primary && !isRemoved && failoverPriority(name, view) > 0,
  );

/** Returns the reason why the server's restart must be postponed, or null if it can proceed. */
export function findRestartBlocker(view: ClusterView, server: string): string | null {
  const { state, primary } = view;
  const others = listOtherStandbys(view, server);
  if (server !== state.primary && primary?.asPrimary == null) {
    return 'the primary is not accepting writes';
  }
  if (isBehindLimits(view, server)) {
    return `${server} has not yet replayed the WAL record that lowers max_connections or a similar limit`;
  }
  if (hasLowerLimitsThanPrimary(view, server)) return null;
  const notReplicating = others.find((each) => !canStandIn(each, server, view));
  if (notReplicating !== undefined) {
    return `${notReplicating.name} is not replicating from the primary`;
  }
  const peers = primary === null || server === state.primary ? others : [primary, ...others];
  const beingReplaced = peers.find((each) => isContainerBeingReplaced(each, view));
  if (beingReplaced !== undefined) {
    return `the container for ${beingReplaced.name} is being replaced`;
  }
  return isPauseAccepted(view, server) ? null : describeBlockedCommits(view, server);
}

/**
 * Whether `other` keeps replicating while the server restarts. If neither can report, their upstreams'
 * reports suffice, because they would otherwise wait for each other.
 */
const canStandIn = (other: ServerView, server: string, view: ClusterView): boolean =>
  isReplicatingAsConfigured(other, view) ||
  (isStreamingUnobserved(other, view) &&
    view.servers.some((each) => each.name === server && isStreamingUnobserved(each, view)));

/**
 * Whether commits may wait while this standby restarts. If a declared primary were restarted after
 * the switchover, the same pause would come with two more switchovers. Its container waits for a user
 * only if other containers do too.
 */
export function isPauseAccepted(view: ClusterView, name: string): boolean {
  const drifted = findServiceDrifts(view).map(({ server }) => server.name);
  const isOneOfSeveral = drifted.length > 1 && drifted.includes(name);
  const isNextPrimary = name === view.spec.primary && isSwitchoverDeclared(view) && !isOneOfSeveral;
  return isNextPrimary || hasBeenRelieved(view.state, name) || isUpdateRequested(view, name);
}

/** Whether the switchover that relieved this server has already applied its parameters. */
export const hasRestartedInSwitchover = (server: ServerView, view: ClusterView): boolean =>
  hasBeenRelieved(view.state, server.name) &&
  server.asStandby !== null &&
  (server.report?.settings?.generation ?? view.generation) === view.generation &&
  pendingRestartParameters(server).length === 0;

export const listOtherStandbys = (
  { servers, state }: ClusterView,
  server: string,
): readonly ServerView[] =>
  servers.filter(
    ({ name }) => name !== server && name !== state.primary && !state.fenced.includes(name),
  );

/** Explains that commits would wait while this standby restarts; null if they would not. */
export function describeBlockedCommits(view: ClusterView, server: string): string | null {
  const {
    cluster,
    replication: { synchronous },
  } = view.spec;
  if (server === view.state.primary || synchronous?.durability !== 'required') return null;
  const left = listOtherStandbys(view, server).filter(
    (each) => !hasDelayedReplay(each.spec),
  ).length;
  return left >= synchronous.number
    ? null
    : `restarting ${server} would block commits because synchronous.durability is "required" (standbys needed: ${synchronous.number}, remaining: ${left}). To restart anyway, run: pgswarm restart ${cluster} ${server}`;
}

/**
 * Whether a limit such as `max_connections` is lower on a standby than on the primary, which can
 * happen after a failover during a rolling restart. Such a standby stops replaying WAL and cannot
 * be promoted until it restarts (see "Hot Standby" in the PostgreSQL manual).
 */
function hasLowerLimitsThanPrimary(
  { state, servers, primary, generation }: ClusterView,
  name: string,
): boolean {
  const standby = servers.find((each) => each.name === name);
  if (standby === undefined || primary === null || name === state.primary) return false;
  // A primary that has not yet read the new settings does not report them as pending.
  if ((primary.report?.settings?.generation ?? generation) !== generation) return false;
  const awaited = pendingRestartParameters(primary);
  return pendingRestartParameters(standby).some(
    (each) => HOT_STANDBY_LIMIT_NAMES.includes(each) && !awaited.includes(each),
  );
}

/**
 * Whether the standby has yet to replay the WAL record in which the primary lowered
 * `max_connections` or a similar limit. Until then, a restart cannot apply the lower value on the
 * standby.
 */
function isBehindLimits({ state, servers, primary }: ClusterView, name: string): boolean {
  const standby = servers.find((each) => each.name === name);
  if (standby === undefined || primary === null || name === state.primary) return false;
  const awaited = pendingRestartParameters(primary);
  return (
    !hasDelayedReplay(standby.spec) &&
    deferredParameters(standby).some((each) => !awaited.includes(each))
  );
}

/**
 * Whether the server's container is being replaced for a new image or root key. Requesting one of
 * these accepts that commits pause.
 */
function isUpdateRequested(
  { spec, state, servers, situation }: ClusterView,
  name: string,
): boolean {
  if (state.key !== null || situation.fingerprints?.next !== undefined) return true;
  const service = servers.find((each) => each.name === name)?.service ?? undefined;
  const image = readServiceImage(service);
  const wanted = spec.image ?? state.image;
  return wanted !== null && image != null && !isSameImage(wanted, image);
}
