/** Determines whether a failover candidate has enough WAL to be promoted. */
import { isBeforeCutover } from '../../model/import-task';
import { type Lsn } from '../../postgres/lsn';
import {
  along,
  bytesBehind,
  byTimelineThenLsn,
  hasReached,
  type Position,
  positionAt,
} from '../../postgres/position';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ControlData } from '../../model/protocol';
import { type WalPosition } from '../../postgres/replication-types';
import { formatSize } from '../../base/quantities';
import { type ServerView, type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { isPossiblyBehindSubscribers } from '../replication/subscribers';
import { checkFailoverQuorum } from '../replication/sync';
import { wasPromotedByHand } from './manual-timelines';
import {
  findPendingPromotion,
  findTermStart,
  hasAnsweredRollCall,
  isUnpromoted,
} from './pending-promotion';
import { lastKnownPrimaryPosition } from './primary-position';
import { getCommitHolders } from '../../model/sync-sets';

export interface FailoverCandidate {
  readonly server: ServerView;
  readonly receivedLsn: Lsn;
  readonly priority: number;
}

/** A candidate on shared storage has no WAL of its own, and therefore no timeline. */
export function positionOf({
  server: { asStandby, report },
  receivedLsn,
}: FailoverCandidate): WalPosition {
  const control = report?.postgres.state === 'stopped' ? report.postgres.control : null;
  return { timeline: (asStandby ?? control)?.timeline ?? 0, lsn: receivedLsn };
}

/**
 * Whether the candidate has all WAL that a stopped primary is known to have. Returns `unknown`
 * if their timelines differ, because either can extend beyond the point where they forked.
 */
export const hasReceivedAllWal = (
  candidate: FailoverCandidate,
  control: ControlData,
  unknown: boolean,
): boolean =>
  !wasPromotedByHand(candidate.server) &&
  hasReached(
    { timeline: positionOf(candidate).timeline || control.timeline, lsn: candidate.receivedLsn },
    positionAt(control, control.endLsn),
    { diverged: false, unknown },
  );

/**
 * Whether the old primary reported a clean shutdown during the current role change, and the
 * candidate has all of its WAL. A server that stopped before it was promoted has added no WAL.
 */
export function hasReceivedCleanShutdown(candidate: FailoverCandidate, view: ClusterView): boolean {
  const report = view.primary?.report;
  if (report?.postgres.state !== 'stopped' || report.restored !== null) return false;
  if (!hasAnsweredRollCall(view)) return false;
  if (isUnpromoted(view)) return hasStartOfTerm(candidate, view.state);
  const { control } = report.postgres;
  return control?.clusterState === 'shut down' && hasReceivedAllWal(candidate, control, false);
}

/**
 * The highest LSN that a running standby has received; null until the standby has read all of its
 * local WAL. A delayed standby may never finish reading its WAL, so its replay LSN is used instead.
 */
export function highestReceivedLsn({ asStandby, spec }: ServerView): Lsn | null {
  if (asStandby === null) return null;
  const { receivedLsn, replayedLsn } = asStandby;
  const isKnown = receivedLsn !== null || hasDelayedReplay(spec);
  return isKnown ? along(asStandby).furthest(replayedLsn, receivedLsn) : null;
}

const BEFORE_CUTOVER =
  "the standby has not received the import's cutover, so it lacks the source's last rows and its sequence values";

const BEHIND_SUBSCRIBERS =
  'the standby stopped streaming before the failover, so logical subscribers may be ahead of it and would miss changes if it were promoted';

/** Why promoting this candidate could lose more data than is allowed; null if it is acceptable. */
export function checkDataLoss(
  candidate: FailoverCandidate,
  standbys: readonly FailoverCandidate[],
  view: ClusterView,
): string | null {
  const { server } = candidate;
  const position = positionOf(candidate);
  const { sync, request } = view.state;
  if (request?.acceptsLoss === true) {
    return request.to === server.name
      ? null
      : `a user requested the promotion of ${request.to} instead`;
  }
  if (isBeforeCutover(view.state, position)) return BEFORE_CUTOVER;
  if (hasReceivedCleanShutdown(candidate, view)) return null;
  const holders = getCommitHolders(sync);
  const mayLose = holders === null && view.spec.replication.isAsynchronous === true;
  if (
    !hasStartOfTerm(candidate, view.state) &&
    !(mayLose && mayLagBehindStart(candidate, view.state))
  ) {
    return 'the server lacks WAL that the new primary had when it was chosen';
  }
  if (isUnpromoted(view) && view.state.change?.phase === 'promoting') return null;
  if (mayLose) return checkAsynchronousLoss(candidate, view);
  if (holders === null) return describeUnprotectedCommits(position, view);
  const quorum = checkFailoverQuorum(
    holders,
    standbys.map((other) => other.server.name),
  );
  return quorum.isMet ? checkMostAdvanced(candidate, standbys, view.state) : quorum.missing;
}

/** Says what each standby may lack while there is no guarantee, as sentences to append to a message. */
export function describeMissedCommits(view: ClusterView): string {
  const { state, spec, servers } = view;
  if (spec.replication.isAsynchronous === true || getCommitHolders(state.sync) !== null) return '';
  const sentences = servers.flatMap((server) => {
    const receivedLsn = highestReceivedLsn(server);
    if (receivedLsn === null) return [];
    const position = positionOf({ server, receivedLsn, priority: 0 });
    return `. ${server.name}: ${describeUnprotectedCommits(position, view)}`;
  });
  return sentences.join('');
}

function describeUnprotectedCommits(position: Position, view: ClusterView): string {
  const known = lastKnownPrimaryPosition(view);
  const bytes =
    known === null ? null : bytesBehind(position, known, { diverged: null, unknown: null });
  const unit = [1024 ** 2, 1024].find((each) => (bytes ?? 0) >= each) ?? 1;
  const amount =
    bytes === null || bytes <= 0
      ? 'an unknown amount'
      : `at least ${formatSize(bytes - (bytes % unit))}`;
  return `the standby may lack commits that ${view.state.primary ?? 'the primary'} acknowledged without it (${amount} of WAL), so promotion requires --accept-data-loss`;
}

function checkAsynchronousLoss(candidate: FailoverCandidate, view: ClusterView): string | null {
  const { name, asStandby } = candidate.server;
  if (isPossiblyBehindSubscribers(view, name)) return BEHIND_SUBSCRIBERS;
  // A successor that needed no lease extension from this server may have written for any length of time.
  if (
    asStandby === null &&
    view.state.contract?.peers.includes(name) !== true &&
    !isUnpromoted(view)
  ) {
    return 'the former primary has not followed its successor, so its lag is unknown';
  }
  return checkLag(
    positionOf(candidate),
    lastKnownPrimaryPosition(view),
    view.spec.failover.lagBytesMax,
  );
}

/** Whether the candidate has the commits with which an unfinished promotion began. */
function hasStartOfTerm(candidate: FailoverCandidate, state: ClusterState): boolean {
  const pending = findTermStart(state);
  const position = positionOf(candidate);
  return (
    pending === null ||
    position.timeline > pending.reservedTimeline ||
    hasReached(position, pending.acknowledged ?? pending.start, { diverged: false, unknown: false })
  );
}

/** A standby on the same timeline is subject to `failover.maxLag` instead. */
const mayLagBehindStart = ({ server }: FailoverCandidate, state: ClusterState): boolean =>
  server.asStandby?.timeline === findPendingPromotion(state)?.start.timeline;

/**
 * A standby on another timeline matters only if it may have acknowledged commits that the candidate
 * lacks. If a primary fails right after its promotion, only some of its synchronous standbys have
 * followed it. The others do not block those, unless they have a higher LSN: a running standby
 * receives WAL of a new timeline before it reports that timeline.
 */
function checkMostAdvanced(
  candidate: FailoverCandidate,
  standbys: readonly FailoverCandidate[],
  state: ClusterState,
): string | null {
  const position = positionOf(candidate);
  const names = getCommitHolders(state.sync)?.names ?? [];
  const hasFollowed =
    position.timeline > (findTermStart(state)?.reservedTimeline ?? Infinity) ||
    position.timeline === state.timeline;
  let behind = 0;
  for (const other of standbys) {
    const { name } = other.server;
    const reported = positionOf(other);
    const isEarlier =
      names.includes(candidate.server.name) && reported.timeline < position.timeline;
    if (isEarlier && hasFollowed && (!names.includes(name) || other.server.asStandby === null)) {
      continue;
    }
    const bytes = bytesBehind(position, isEarlier ? positionAt(position, reported.lsn) : reported, {
      diverged: null,
      unknown: null,
    });
    if (bytes !== null) behind = Math.max(behind, bytes);
    else if (names.includes(name)) {
      return `the standby is on a different timeline than the synchronous standby ${name} and may be missing commits`;
    }
  }
  if (behind === 0) return null;
  return `the standby is ${formatSize(behind)} behind the most advanced standby and may be missing commits`;
}

function checkLag(position: Position, known: Position | null, bytesMax: number): string | null {
  if (known === null) return "the primary's last WAL position is unknown";
  const behind = bytesBehind(position, known, { diverged: null, unknown: null });
  if (behind === null) {
    return `the standby is on timeline ${position.timeline}, so its lag behind timeline ${known.timeline} is unknown`;
  }
  if (behind <= bytesMax) return null;
  return `the standby is ${formatSize(behind)} behind the primary, which exceeds failover.maxLag (${formatSize(bytesMax)})`;
}

/**
 * The position before which all acknowledged commits lie, if the chosen server has more WAL than the
 * synchronous standbys. One of those can then still replace it if it fails to start.
 */
export function findAcknowledgedEnd(
  chosen: FailoverCandidate,
  answers: readonly FailoverCandidate[],
  state: ClusterState,
): WalPosition | undefined {
  const set = getCommitHolders(state.sync);
  if (set === null) return undefined;
  const holders = answers.filter((each) => each !== chosen && set.names.includes(each.server.name));
  const positions = holders.map(positionOf).toSorted(byTimelineThenLsn);
  const isProven =
    holders.some((each) => hasStartOfTerm(each, state)) &&
    checkFailoverQuorum(
      set,
      holders.map(({ server }) => server.name),
    ).isMet &&
    positions.every(({ timeline }) => timeline === positionOf(chosen).timeline);
  const end = positions.at(-1);
  return isProven && end !== undefined && byTimelineThenLsn(end, positionOf(chosen)) < 0
    ? end
    : undefined;
}
