/**
 * Decides which server a rolling update may stop now. The same checks apply whether PostgreSQL is
 * restarted for a parameter or its container is replaced.
 */
import { findOperationBlocker } from '../operations/active';
import {
  isReplicatingAsConfigured,
  isStreamingUnobserved,
  mayBeWorking,
} from '../replication/following';
import { isIdleOnSharedStorage, usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterView, type ServerView } from '../../model/situation';
import {
  findServiceDrifts,
  hasServiceDrifted,
  isContainerBeingReplaced,
  isHealthyPrimary,
  wasServiceRecentlyUpdated,
} from '../../swarm/services/drift';
import { findCollationBlocker, hasWantedImage } from '../../swarm/services/collation-change';
import { findServerStartBlocker } from '../../swarm/services/start-obstacle';
import { pendingRestartParameters } from './pending';
import {
  hasBeenRelieved,
  isInPlaceRestartDue,
  isSwitchoverRequiredForRestart,
  nextServerToRestart,
} from './order';
import {
  describeBlockedCommits,
  findRestartBlocker,
  isPauseAccepted,
  listOtherStandbys,
} from './rollout';
import { findInPlaceReason } from './unreplicated';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { isFailing } from '../membership/readiness';
import { isRetiring } from '../membership/removal';
import { isChangingNode } from '../../swarm/servers/placement';

/** A running container that has not reported for less than this time may only be overloaded. */
const BRIEF_SILENCE_MS = 60_000;
/** The same for a server that this leader has never heard from. In an outage, earlier leaders have waited too. */
const INITIAL_SILENCE_MS = 30_000;

/** Returns why an automatic restart of a working server must be postponed, or null. */
export const findUpdateBlocker = (view: ClusterView, server: string): string | null =>
  findOperationBlocker(view, 'update') ??
  findServerStartBlocker(server, view) ??
  findRestartBlocker(view, server) ??
  describeLeavingPeer(view, server) ??
  (view.servers.some((each) => each.name === server && !hasWantedImage(each, view))
    ? findCollationBlocker(view)
    : null);

/** A stopping primary would hand over to a removed server for as long as that is a failover candidate. */
function describeLeavingPeer(view: ClusterView, server: string): string | null {
  const { state, servers } = view;
  if (server !== state.primary) return null;
  const leaving = servers.find(
    (each) => state.contract?.peers.includes(each.name) === true && isRetiring(each, view),
  );
  return leaving === undefined
    ? null
    : `the removed server ${leaving.name} is still a failover candidate`;
}

/** Returns why the recorded restart may not stop this server now, or null. */
export const findRecordedRestartBlocker = (view: ClusterView, server: string): string | null =>
  view.state.restart?.rollout === undefined
    ? (findOperationBlocker(view, 'restart', server) ?? findServerStartBlocker(server, view))
    : findUpdateBlocker(view, server);

/** The ID of the restart request that this server should execute now, or null. */
export function activeRestartId(view: ClusterView, server: ServerView): string | null {
  const { restart } = view.state;
  if (restart === null || nextServerToRestart(view.state) !== server.name) return null;
  // No separate restart is needed, because the pending service update replaces the container.
  if (hasServiceDrifted(server, view) || isContainerBeingReplaced(server, view)) return null;
  if (isSwitchoverRequiredForRestart(view.state) && server === view.primary) return null;
  // A relieved primary is starting anyway. It restarts again only if a parameter is still pending.
  if (hasBeenRelieved(view.state, server.name) && pendingRestartParameters(server).length === 0) {
    return null;
  }
  const blocker = mayBeWorking(server, view)
    ? findRecordedRestartBlocker(view, server.name)
    : findOperationBlocker(view, restart.rollout === undefined ? 'restart' : 'update', server.name);
  return blocker === null ? restart.id : null;
}

const hasRole = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

/** Whether a user requested this server's restart, which ignores the state of the other servers. */
export const isRestartRequested = ({ name }: ServerView, { state }: ClusterView): boolean =>
  state.restart !== null &&
  state.restart.rollout === undefined &&
  nextServerToRestart(state) === name;

/**
 * Returns why the server's container may not be replaced now, or null. A server that has failed
 * does not wait for other operations, because the update may be what repairs it.
 */
export function findReplacementBlocker(server: ServerView, view: ClusterView): string | null {
  const { name, report } = server;
  const { state } = view;
  if (state.systemIdentifier === null) return null;
  if (server === view.primary && !isPrimarysTurn(server, view)) {
    return 'the primary is updated last';
  }
  if (report === null) return findSilentServerBlocker(server, view);
  // A move that a user has confirmed is itself carried out by replacing the container.
  const isMoving =
    state.storageMove?.server === name ||
    (state.volumes[name] === undefined && isChangingNode(server, view) && !usesSharedStorage(view));
  if (isStreamingUnobserved(server, view) && !isMoving) return findUpdateBlocker(view, name);
  if (report.problem !== null || isMoving) {
    const isDispensable = isDown(server, view) || (isMoving && canCommitWithout(server, view));
    return (
      (isMoving ? null : findServerStartBlocker(name, view)) ??
      findBusyPeer(server, view, isDispensable ? isAboutToReturn : isStartingOrReplaced)
    );
  }
  if (server.asPrimary !== null || isReplicatingAsConfigured(server, view)) {
    return findUpdateBlocker(view, name);
  }
  return (
    findOperationBlocker(view, 'repair') ??
    findServerStartBlocker(name, view) ??
    findBusyPeer(server, view, isStartingOrReplaced) ??
    describeProlongedPause(server, view)
  );
}

/**
 * A missing report does not show that a server has failed. It may be the last working standby, which
 * only the primary can tell.
 */
function findSilentServerBlocker(server: ServerView, view: ClusterView): string | null {
  const late = [server, view.primary].find(
    (each) => each !== null && (isBrieflySilent(each, view) || hasMissedStatusQuery(each)),
  );
  if (late != null) return `${late.name} is not responding at the moment`;
  return (
    findBusyPeer(server, view, wasServiceRecentlyUpdated) ??
    (isStreamingUnobserved(server, view) ? findUpdateBlocker(view, server.name) : null)
  );
}

const isBrieflySilent = ({ report, task, lastSeenMs }: ServerView, view: ClusterView): boolean =>
  report === null &&
  task?.state === 'running' &&
  (lastSeenMs === null
    ? view.nowMs - view.situation.observation.leadingSinceMs < INITIAL_SILENCE_MS
    : view.nowMs - lastSeenMs < BRIEF_SILENCE_MS);

/** A server whose status queries keep failing reports a problem. */
const hasMissedStatusQuery = ({ report }: ServerView): boolean =>
  report?.postgres.state === 'unknown' && report.problem === null;

/** Commits may be waiting for a standby that is about to stream, as they do after a switchover. */
function describeProlongedPause(server: ServerView, view: ClusterView): string | null {
  const { name } = server;
  const isRejoining = view.state.volumes[name] !== undefined && !isFailing(server, view);
  const isAccepted =
    view.state.restart?.servers.includes(name) === true || isPauseAccepted(view, name);
  return isRejoining && !isAccepted ? describeBlockedCommits(view, name) : null;
}

/** A healthy primary is replaced only by a recorded rollout, which first tries a switchover. */
function isPrimarysTurn(primary: ServerView, view: ClusterView): boolean {
  const { state } = view;
  const isLast = findServiceDrifts(view).length === 1;
  if (!isHealthyPrimary(primary, view)) return isLast || primary.report?.problem !== null;
  const isInPlace = state.restart?.rollout !== undefined && isInPlaceRestartDue(state);
  return isLast && isInPlace && findInPlaceReason(view) !== null;
}

function findBusyPeer(
  server: ServerView,
  view: ClusterView,
  isBusy: (other: ServerView, view: ClusterView) => boolean,
): string | null {
  const busy = view.servers.find((other) => other !== server && isBusy(other, view));
  return busy === undefined ? null : `${busy.name} is starting or is not running`;
}

/** Whether the server reports a problem and PostgreSQL is known not to be working. */
const isDown = (server: ServerView, view: ClusterView): boolean =>
  server.report?.problem != null && !mayBeWorking(server, view) && !hasUnknownState(server);

export const isSilentOrDown = (server: ServerView, view: ClusterView): boolean =>
  server.report === null || isDown(server, view);

const hasUnknownState = ({ report }: ServerView): boolean =>
  report?.postgres.state === 'unknown' && report.postgres.hasExited !== true;

function canCommitWithout({ name }: ServerView, view: ClusterView): boolean {
  const { synchronous } = view.spec.replication;
  if (view.primary?.asPrimary == null || view.primary.name === name) return false;
  const others = listOtherStandbys(view, name).filter(
    (each) => isReplicatingAsConfigured(each, view) && !hasDelayedReplay(each.spec),
  );
  return synchronous?.durability !== 'required' || others.length >= synchronous.number;
}

/**
 * A failed peer may never return, or may itself be waiting for an update. A stopped standby may be
 * waiting for the primary, which the update may have to repair first.
 */
function isAboutToReturn(server: ServerView, view: ClusterView): boolean {
  if (!isStartingOrReplaced(server, view)) return false;
  if (wasServiceRecentlyUpdated(server, view)) return true;
  return !isFailing(server, view) && (server === view.primary || view.primary?.asPrimary != null);
}

function isStartingOrReplaced(server: ServerView, view: ClusterView): boolean {
  if (server.service === null) return false;
  const isOperational =
    hasRole(server) || isStreamingUnobserved(server, view) || isIdleOnSharedStorage(server, view);
  return !isOperational || isContainerBeingReplaced(server, view);
}
