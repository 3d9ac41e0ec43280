/** When a primary is lost. What is only slow, restarting or unheard is not. */
import { judgeCandidates } from './candidates';
import { canBeRuledOut, ruledOutNow } from './rule-out';
import { type Report } from '../protocol';
import { isRestoring } from '../restore/task';
import { type Grant } from '../observation';
import { type ServerView, type View } from '../situation';
import { type ClusterState, type RoleChange } from '../state';
import { turnOf } from '../restarts/turn';
import { hasEnded } from '../swarm/tasks';
import { RECEPTION_MS } from './timing';

/** A primary that runs but cannot be used for so long is given up, if another can take over. */
const UNUSABLE_MAX_MS = 10_000;
/** Crash recovery replays at least so much in a millisecond; measured: 60 MB/s and more. */
const RECOVERY_BYTES_PER_MS = 50 * 1024;
/** A restart in place that takes less than this is not worth a rewind of the old primary. */
const RESTART_WORTH_MS = 3_000;

/** No lease is running any more, on a clock that is never too early. */
export const isLeaseOver = ({ situation, nowMs }: View): boolean =>
  situation.observation.grants.every(({ endsAtMs }) => nowMs >= endsAtMs);

/**
 * Every lease is over or was held by a container of which Swarm says that it has ended; and with it
 * every process in it: the kernel ends a PID namespace with its first process (pid_namespaces(7)). That
 * ends its connections, too: while there is one, Swarm is mistaken, and the end of the lease counts.
 */
export function isExited(view: View): boolean {
  const { swarm, situation, nowMs } = view;
  const running = situation.observation.grants.filter(({ endsAtMs }) => nowMs < endsAtMs);
  const areGone = running.every(
    ({ taskId, isConnected }) => isConnected !== true && hasEnded(swarm, taskId),
  );
  return running.length > 0 && areGone && !isStreamedFrom(view);
}

/**
 * The same of every container that has had a lease of this term, also of one that is over: promises of
 * its peers are of no use to it any more.
 */
export function haveAllExited(view: View): boolean {
  const { grants } = view.situation.observation;
  const isGone = ({ taskId, isConnected }: Grant): boolean =>
    isConnected !== true && hasEnded(view.swarm, taskId);
  return grants.length > 0 && grants.every(isGone) && !isStreamedFrom(view);
}

/** Who streams from another standby says nothing of the primary. */
const isStreamedFrom = ({ servers }: View): boolean =>
  servers.some(
    ({ asStandby, report }) =>
      asStandby?.receiver?.status === 'streaming' && asStandby.receiver.host !== report?.follows,
  );

/** Why a primary is lost. */
export interface WhyLost extends Pick<RoleChange, 'cause'> {
  /** In a clause. */
  readonly reason: string;
}

const ASKED_FOR: WhyLost = { reason: 'a person has asked for another primary' };

/** Why the recorded primary is to be replaced; null while it is not. */
export function whyLost(view: View): WhyLost | null {
  const { state, spec, primary } = view;
  if (primary === null || state.change?.phase === 'electing') return null;
  // A person keeps it stopped: nobody but a person replaces it.
  if (state.fenced.includes(primary.name)) return isAskedFor(view) ? ASKED_FOR : null;
  if (isRestoring(state)) return isGivenUp(state) ? { reason: 'a person has given it up' } : null;
  if (isAskedFor(view)) {
    // One that cannot run is not to come back instead, whatever it has.
    return whyUnusable(view, primary) ?? ASKED_FOR;
  }
  const untaken = whyUntaken(view, primary);
  if (untaken !== null) return untaken;
  if (spec.failover.mode === 'manual') return null;
  const reason = whyGone(view, primary);
  return reason === null ? whyUnusable(view, primary) : { reason };
}

/**
 * The new primary sees the data on shared storage, and cannot copy it: the old one has stopped for it, and still
 * has the data. Also where a person decides about failovers: nobody has asked for this.
 */
function whyUntaken(view: View, { report }: ServerView): WhyLost | null {
  if (report?.obeys?.task !== 'take-over' || report.problem === null) return null;
  const sinceMs = view.situation.observation.phaseSinceMs ?? view.nowMs;
  if (view.nowMs - sinceMs < UNUSABLE_MAX_MS || judgeCandidates(view).fit.length === 0) return null;
  return {
    reason: `it cannot take the data over: ${report.problem.message}`,
    cause: 'unusable',
  };
}

/** While a restore lasts a person decides, above all that its server is dead, and with it the copy. */
const isGivenUp = ({ request, change }: ClusterState): boolean =>
  request?.primaryIsDead === true && request.acceptsLoss && change?.kind !== 'failover';

/** `pgswarm promote` while the primary is gone. */
function isAskedFor(view: View): boolean {
  const { request, contract, change } = view.state;
  // A switchover that was asked for stops the primary, and is no reason to think it gone.
  if (request === null || request.to === view.state.primary || change !== null) return false;
  if (view.primary?.asPrimary != null) return false;
  if (request.primaryIsDead || isKeptStopped(view)) return true;
  return isExited(view) || (contract !== null && isLeaseOver(view) && isWithinReach(view));
}

/** By `pgswarm fence`, and says so. */
function isKeptStopped({ primary, state }: View): boolean {
  const { obeys, postgres } = primary?.report ?? {};
  const isTold = obeys?.task === 'stop' && state.fenced.includes(primary?.name ?? '');
  return isTold && postgres?.state === 'stopped';
}

function whyGone(view: View, { lastSeenMs, report }: ServerView): string | null {
  const { spec, state, nowMs, swarm } = view;
  const { delayMs } = spec.failover;
  // A new container of it that reports is no loss, whatever became of the one before.
  const isBack = report !== null && !hasEnded(swarm, report.taskId);
  if (!isBack && isExited(view)) {
    return nowMs - (lastSeenMs ?? 0) >= delayMs ? 'its container has ended' : null;
  }
  if (report !== null || state.contract === null || !isLeaseOver(view)) return null;
  if (nowMs - view.situation.observation.leadingSinceMs < RECEPTION_MS) return null;
  const endMs = Math.max(...view.situation.observation.grants.map(({ endsAtMs }) => endsAtMs));
  // While enough peers have promised to wait it goes on without a leader, and is not lost.
  return nowMs >= endMs + delayMs && isRuledOut(view) ? 'its lease is over' : null;
}

/** It cannot go on by promises of its peers. */
const isRuledOut = (view: View): boolean => haveAllExited(view) || ruledOutNow(view).isCertain;

/** A roll call can make sure of that. */
const isWithinReach = (view: View): boolean => haveAllExited(view) || canBeRuledOut(view);

/**
 * Whose answer is missing where the lease of a silent primary is over, and it may go on by promises;
 * null: that is not what is waited for.
 */
export function doubtedBy(view: View): string | null {
  const { state, spec, primary, situation, nowMs } = view;
  if (primary?.report !== null || state.change !== null || isRestoring(state)) return null;
  if (state.contract === null || spec.failover.mode === 'manual' || !isLeaseOver(view)) return null;
  if (nowMs - situation.observation.leadingSinceMs < RECEPTION_MS) return null;
  if (state.fenced.includes(primary.name) || isRuledOut(view)) return null;
  return ruledOutNow(view).missing || null;
}

/**
 * It reports, and does not accept writes: what loses nothing and takes less. A restart in place
 * loses nothing; a failover loses nothing where every commit is guaranteed to be elsewhere.
 */
function whyUnusable(view: View, { report, asPrimary }: ServerView): WhyLost | null {
  const { state } = view;
  if (report === null || asPrimary !== null || isMeantToBeAway(state, report)) return null;
  if (!hasItsTask(state, report) || judgeCandidates(view).fit.length === 0) return null;
  const { postgres, problem } = report;
  if (postgres.state === 'starting') {
    const reason = whyNotAwaited(view, postgres.recoveryBytes ?? 0);
    return reason === null ? null : { reason };
  }
  // A full volume does not pass by itself, and nothing is lost by not waiting for it.
  const isFull = problem?.reason === 'DataVolumeFull' && state.sync.guaranteed !== null;
  if (downMs(view) < (isFull ? 0 : UNUSABLE_MAX_MS)) return null;
  const words = problem?.message ?? `PostgreSQL is ${postgres.state}`;
  return { reason: `it cannot run: ${words}`, cause: 'unusable' };
}

const hasItsTask = ({ term }: ClusterState, { obeys }: Report): boolean =>
  obeys?.term === term && obeys.task === 'primary';

const isMeantToBeAway = (state: ClusterState, report: Report): boolean =>
  state.change !== null || isBeingRestarted(state, report);

/** It was told to restart, and nothing is known that keeps it from coming back. */
function isBeingRestarted(
  state: ClusterState,
  { postgres, problem, restartedFor }: Report,
): boolean {
  if (state.restart === null || turnOf(state) !== state.primary) return false;
  if (postgres.state === 'stopping') return true;
  if (problem !== null) return false;
  return postgres.state === 'stopped' || restartedFor === state.restart.id;
}

/** How long it has had its task and not done it, beyond what the user wants to be waited. */
function downMs({ situation, nowMs, spec }: View): number {
  const { acceptedAtMs, obeyingSinceMs } = situation.observation;
  const sinceMs = Math.max(acceptedAtMs ?? 0, obeyingSinceMs ?? nowMs);
  return nowMs - sinceMs - spec.failover.delayMs;
}

/** Why its crash recovery is not waited for. */
function whyNotAwaited(view: View, recoveryBytes: number): string | null {
  const expectedMs = recoveryBytes / RECOVERY_BYTES_PER_MS;
  const isWorthIt = view.state.sync.guaranteed !== null && expectedMs > RESTART_WORTH_MS;
  if (!isWorthIt || downMs(view) <= 0) return null;
  return `its crash recovery would take about ${Math.round(expectedMs / 1000)} s, and a standby has everything`;
}
