/**
 * Determines which servers may be promoted if the primary fails, and why the others may not.
 * Failover, `pgswarm why` and the status all use this module.
 */
import { type Lsn } from '../../postgres/lsn';
import { byTimelineThenLsn, spanOf } from '../../postgres/position';
import {
  hasDelayedReplay,
  delayedStandbyPromotionHint,
  describeDelayedStandbyRestriction,
} from '../../model/delayed-standby';
import { findDataVolumeProblem, isDataVolumeFull } from '../../swarm/servers/volume';
import { describeUnresponsiveServer } from '../../swarm/servers/unresponsive';
import {
  sharedDataOwner,
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
} from '../../swarm/storage/shared-storage';
import { type ServerView, type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { countMissingFailoverSlots } from '../replication/subscribers';
import { findLostConfirmation } from '../replication/confirmed';
import { areEnoughPeersReporting } from './fencing-quorum';
import { wasPromotedByHand } from './manual-timelines';
import { findTermStart, findStoppedCandidateEnd, isForced } from './pending-promotion';
import { getConfirmedLsns, lastKnownPrimaryLsn } from './primary-position';
import { describeUnusableData } from './unusable-data';
import { failoverPriority } from './priority';
import { describeDiskFault } from '../../swarm/servers/disk-health';
import { hasSupersededData } from '../../swarm/servers/superseded-data';
import { byIntegrity } from '../../databases/activity/corruption';
import {
  checkDataLoss,
  highestReceivedLsn,
  positionOf,
  type FailoverCandidate,
} from './candidate-wal';
import { getCommitHolders } from '../../model/sync-sets';

export interface CandidateRejection {
  readonly server: string;
  readonly because: string;
  /** Whether the rejection is temporary, so that the server may soon become eligible. */
  readonly isTransient: boolean;
}

export interface CandidateEvaluation {
  /** The eligible candidates, best first. */
  readonly eligible: readonly FailoverCandidate[];
  readonly rejected: readonly CandidateRejection[];
  /** The highest LSN that the old primary is known to have written; null if none was reported. */
  readonly knownLsn: Lsn | null;
  /** The final positions of all servers that have answered, including the rejected ones. */
  readonly answers: readonly FailoverCandidate[];
}

const POSITION_UNKNOWN =
  'the standby is replaying local WAL after a restart, so its final LSN is not yet known';

/** Evaluates every server except the recorded primary as a failover candidate. */
export function evaluateFailoverCandidates(view: ClusterView): CandidateEvaluation {
  const knownLsn = lastKnownPrimaryLsn(view);
  if (usesSharedStorage(view)) return evaluateOnSharedStorage(view, knownLsn);
  const standbys: FailoverCandidate[] = [];
  const witnesses: FailoverCandidate[] = [];
  const rejected: CandidateRejection[] = [];
  for (const server of view.servers) {
    const { name } = server;
    if (name === view.state.primary) continue;
    const answer = readAnswer(server, view);
    const restriction =
      findRestriction(server, view) ??
      ('because' in answer ? null : checkTimeline(server, view.state));
    if (restriction !== null) rejected.push({ server: name, ...restriction });
    else if ('because' in answer) rejected.push({ server: name, ...answer });
    else standbys.push(answer);
    // A synchronous standby counts toward the quorum even if it may not be promoted itself.
    if (restriction !== null && !('because' in answer) && isWitness(server, view)) {
      witnesses.push(answer);
    }
  }
  const answers = [...standbys, ...witnesses];
  const eligible: FailoverCandidate[] = [];
  for (const candidate of standbys.toSorted(byRank(view))) {
    const because = checkDataLoss(candidate, answers, view);
    if (because === null) eligible.push(candidate);
    else rejected.push({ server: candidate.server.name, because, isTransient: false });
  }
  return { eligible, rejected, knownLsn, answers };
}

/**
 * Returns the server to name in a suggested `pgswarm promote`. If there are several standbys and each
 * could lose data, the choice is left to the user.
 */
export function suggestSuccessor(view: ClusterView): string {
  const [only, ...more] = view.servers.filter((each) => each !== view.primary);
  const best = more.length === 0 ? only : evaluateFailoverCandidates(view).eligible[0]?.server;
  return best?.name ?? 'SERVER';
}

/** A standby that has just been made a delayed one counts once it has read all of its WAL. */
const isWitness = ({ name, spec, asStandby }: ServerView, { state }: ClusterView): boolean =>
  (!hasDelayedReplay(spec) || (asStandby?.receivedLsn != null && asStandby.isWarm !== true)) &&
  getCommitHolders(state.sync)?.names.includes(name) === true;

/** Returns the server's final position, or the reason why it has none that can be relied on. */
function readAnswer(server: ServerView, view: ClusterView): FailoverCandidate | PromotionBlocker {
  const stopped = findStoppedCandidateEnd(server, view);
  const blocker =
    checkAvailability(server, view) ??
    checkRollCall(server, view) ??
    (stopped === null ? (checkStandbyData(server, view) ?? checkConfirmedWal(server, view)) : null);
  if (blocker !== null) return blocker;
  // If the user accepts data loss, there is no need to wait for the standby's final LSN.
  const replayedLsn =
    view.state.request?.acceptsLoss === true ? server.asStandby?.replayedLsn : null;
  const receivedLsn = stopped?.lsn ?? highestReceivedLsn(server) ?? replayedLsn;
  return receivedLsn == null
    ? transientBlocker(POSITION_UNKNOWN)
    : { server, receivedLsn, priority: failoverPriority(server.name, view) };
}

/**
 * Evaluates the candidates on shared storage, where every server that can read the data is equally
 * up to date. The server whose directory already holds the data ranks first, because it does not
 * need to copy anything.
 */
function evaluateOnSharedStorage(view: ClusterView, knownLsn: Lsn | null): CandidateEvaluation {
  const fit: FailoverCandidate[] = [];
  const rejected: CandidateRejection[] = [];
  // A new primary that has not yet copied the shared data has never held a lease. There is no risk
  // of split-brain in that case, so candidates do not have to be peers of that primary.
  const hasData = sharedDataOwner(view.state) === view.state.primary;
  const placed = hasData ? view : { ...view, state: { ...view.state, contract: null } };
  for (const server of view.servers) {
    if (server.name === view.state.primary) continue;
    const because = findSharedStorageTakeoverBlocker(server, view);
    const blocker =
      findRestriction(server, placed) ??
      checkAvailability(server, view) ??
      checkRollCall(server, view) ??
      (because === null ? null : persistentBlocker(because));
    const priority = failoverPriority(server.name, view);
    if (blocker === null) fit.push({ server, receivedLsn: knownLsn ?? '0/0', priority });
    else rejected.push({ server: server.name, ...blocker });
  }
  const rankOf = ({ server, priority }: FailoverCandidate): number =>
    server.name === sharedDataOwner(view.state) ? Infinity : priority;
  return {
    eligible: fit.toSorted((a, b) => rankOf(b) - rankOf(a)),
    rejected,
    knownLsn,
    answers: fit,
  };
}

/** Replay backlogs are compared in these units, so that a momentary lag does not affect the rank. */
const REPLAY_BACKLOG_UNIT_BYTES = 16 * 1024 ** 2;

/** The amount of WAL that the candidate must replay before it can accept writes, in units. */
const replayBacklog = ({ server }: FailoverCandidate): number =>
  Math.floor(
    Math.max(0, spanOf(server.asStandby ?? {}, 'replayedLsn', 'receivedLsn') ?? 0) /
      REPLAY_BACKLOG_UNIT_BYTES,
  );

/**
 * Ranks by intact pages, then latest timeline, then highest received LSN, then free disk space, then fewest
 * lost logical slots, then priority, then declared before removed servers, then smallest replay backlog, then name.
 * The timelines can differ if a new primary fails before its timeline is recorded.
 */
const byRank =
  (view: ClusterView) =>
  (a: FailoverCandidate, b: FailoverCandidate): number =>
    byIntegrity(a.server, b.server) ||
    byTimelineThenLsn(positionOf(b), positionOf(a)) ||
    Number(isDataVolumeFull(a.server)) - Number(isDataVolumeFull(b.server)) ||
    countMissingFailoverSlots(view, a.server) - countMissingFailoverSlots(view, b.server) ||
    b.priority - a.priority ||
    Number(a.server.isRemoved) - Number(b.server.isRemoved) ||
    replayBacklog(a) - replayBacklog(b) ||
    a.server.name.localeCompare(b.server.name);

/**
 * Whether the standby is still streaming from the old primary. If so, it may receive and
 * acknowledge more WAL, so its LSN is not final.
 */
const isStillStreaming = ({ asStandby }: ServerView, { change }: ClusterState): boolean =>
  change !== null && change.stopEvidence !== null && asStandby?.receiver?.status === 'streaming';

type PromotionBlocker = Omit<CandidateRejection, 'server'>;
const transientBlocker = (because: string): PromotionBlocker => ({ because, isTransient: true });
const persistentBlocker = (because: string): PromotionBlocker => ({ because, isTransient: false });

/** Why a reporting server may not be promoted, regardless of its data; null if it may. */
function findRestriction(server: ServerView, view: ClusterView): PromotionBlocker | null {
  const because = hasDelayedReplay(server.spec)
    ? checkDelayedStandby(server, view)
    : checkPeerEligibility(server, view);
  return because === null ? null : (checkAvailability(server, view) ?? persistentBlocker(because));
}

function checkAvailability(server: ServerView, view: ClusterView): PromotionBlocker | null {
  const { name } = server;
  const { fenced } = view.state;
  if (server.report === null) return persistentBlocker(describeUnresponsiveServer(server, view));
  if (fenced.includes(name)) return persistentBlocker('the server was fenced with `pgswarm fence`');
  if (server.report.isLeaving) return persistentBlocker("the server's container is shutting down");
  if (hasSupersededData(server.report, view.state)) {
    return persistentBlocker('the server has data from a different major version');
  }
  const because =
    findDataVolumeProblem(server, view) ??
    describeDiskFault(server) ??
    describeUnusableData(server) ??
    checkManualPromotion(server, view.state);
  return because === null ? null : persistentBlocker(because);
}

const checkManualPromotion = (server: ServerView, state: ClusterState): string | null =>
  wasPromotedByHand(server) && !isForced(state, server.name)
    ? 'the server has run without pgswarm and may lack commits, so it must rejoin first; promotion requires --accept-data-loss'
    : null;

/**
 * Rejects a candidate that is not listed in `LeaseContract.peers`. When no operator is reachable,
 * the primary asks only the listed servers to extend its lease. If any other server were promoted,
 * the primary might keep running and cause split-brain. A server that is needed for its commits is accepted
 * if the peers or the primary itself can rule that out, because every election waits for their answers.
 */
function checkPeerEligibility(server: ServerView, view: ClusterView): string | null {
  const { name } = server;
  const { contract, request, primary } = view.state;
  const isRequested = request?.to === name;
  const isFallback = findTermStart(view.state)?.fallback === name;
  if (failoverPriority(name, view) === 0 && !isRequested && !isFallback) {
    return "the server's priority is 0 (failover.priorities)";
  }
  if (contract === null || contract.peers.includes(name)) return null;
  if (isRequested && request.primaryIsDead) return null;
  if ((isRequested || isFallback || isWitness(server, view)) && canExcludePrimary(view)) {
    return null;
  }
  return `the standby has not replicated from ${primary ?? 'the primary'} recently, so promoting it could cause split-brain; promotion requires --primary-is-dead`;
}

const canExcludePrimary = (view: ClusterView): boolean =>
  (view.primary?.report != null && view.primary.asPrimary === null) ||
  areEnoughPeersReporting(view);

/**
 * A delayed standby is promoted only if the user requests it and accepts the data loss. A delayed
 * standby takes no part in extending the primary's lease, so it cannot tell whether an unreachable
 * primary has stopped. The user must therefore also confirm that the primary is dead.
 */
function checkDelayedStandby(
  { name, spec, asStandby }: ServerView,
  { state }: ClusterView,
): string | null {
  const late = describeDelayedStandbyRestriction(spec);
  const { request, contract } = state;
  if (late === null) return null;
  if (request?.to !== name || !request.acceptsLoss) return late;
  if (asStandby?.isWarm === true) {
    return `the standby cannot be promoted because it does not accept connections (hotStandby: false); ${delayedStandbyPromotionHint(spec)}`;
  }
  return contract === null || request.primaryIsDead
    ? null
    : `${late}; promotion requires --primary-is-dead`;
}

function checkRollCall(server: ServerView, { state, nowMs }: ClusterView): PromotionBlocker | null {
  const { report, lastSeenMs } = server;
  if (report === null) return null;
  const rollCall = state.change?.phase === 'electing' ? state.change.id : null;
  // A standby answers the roll call only after the lease extensions that it granted have expired.
  // It grants no further extensions afterwards.
  if (rollCall !== null && report.currentAssignment?.rollCall === rollCall) {
    return isStillStreaming(server, state)
      ? transientBlocker('the standby is still streaming from the old primary')
      : null;
  }
  const promiseLeftMs = (report.promiseLeftMs ?? 0) - (nowMs - (lastSeenMs ?? nowMs));
  if (promiseLeftMs > 0 && state.contract !== null) {
    const seconds = (promiseLeftMs / 1000).toFixed(1);
    return transientBlocker(
      `the standby cannot be promoted for another ${seconds} s because it has just started up or has recently extended the primary's lease`,
    );
  }
  return rollCall === null
    ? null
    : transientBlocker('the server has not reported its WAL position yet');
}

function checkStandbyData(
  { asStandby, report }: ServerView,
  { state }: ClusterView,
): PromotionBlocker | null {
  if (asStandby === null) {
    const activity = report?.busy ?? report?.postgres.state ?? 'unknown';
    const cause = report?.problem == null ? '' : `; ${report.problem.message}`;
    const because = `the server is not running as a standby (state: ${activity}${cause})`;
    // A former primary cannot start as a standby until it has compared its WAL with the current
    // primary's.
    const isFormer = report?.postgres.state === 'stopped' && !report.postgres.standbySignal;
    return isFormer ? persistentBlocker(because) : transientBlocker(because);
  }
  if (asStandby.systemIdentifier !== state.systemIdentifier) {
    return persistentBlocker(
      `the server contains a different database cluster (system identifier ${asStandby.systemIdentifier})`,
    );
  }
  const stray = checkStrayWal(report?.strayLsn);
  return stray === null || state.request?.acceptsLoss === true ? null : persistentBlocker(stray);
}

/**
 * Rejects a synchronous standby that has lost WAL. It does not count toward the quorum either,
 * because it may have been the only standby with some commits.
 */
function checkConfirmedWal(server: ServerView, view: ClusterView): PromotionBlocker | null {
  const { sync, request, change, term } = view.state;
  // The report of a standby that is still streaming can be older than the primary's.
  if (change === null && server.asStandby?.receiver?.status === 'streaming') return null;
  const lsn = highestReceivedLsn(server);
  if (lsn === null || sync.guaranteed === null || request?.acceptsLoss === true) return null;
  const confirmed = findLostConfirmation({ term, lsns: getConfirmedLsns(view) }, server.name, lsn);
  return confirmed === null
    ? null
    : persistentBlocker(
        `the standby has lost WAL: it had confirmed ${confirmed}, but now ends at ${lsn}. Its volume may have been restored from a snapshot`,
      );
}

/**
 * Rejects a standby that has replayed WAL that its primary never wrote, because its LSN is not
 * comparable with those of other standbys.
 */
const checkStrayWal = (strayLsn: Lsn | undefined): string | null =>
  strayLsn === undefined
    ? null
    : `the standby replayed WAL that its primary never wrote, starting at ${strayLsn}`;

function checkTimeline({ asStandby }: ServerView, state: ClusterState): PromotionBlocker | null {
  // A restarted standby may still reach the primary's timeline by replaying its local WAL.
  if (asStandby?.receivedLsn == null || state.request?.acceptsLoss === true) return null;
  const own = asStandby.timeline;
  return own >= (state.timeline ?? Infinity) || own === findTermStart(state)?.start.timeline
    ? null
    : persistentBlocker(
        `the standby is on timeline ${own}, but the primary's timeline is ${state.timeline ?? 'unknown'}`,
      );
}
