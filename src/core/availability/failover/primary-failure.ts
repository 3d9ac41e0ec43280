/**
 * Detects primary failure. A primary is not considered failed merely because it is slow, restarting
 * or not reporting.
 */
import { CATALOG_LOCKED, isLockTableFull } from '../../databases/activity/logins';
import { evaluateFailoverCandidates } from './candidates';
import { isFencingQuorumReachable, getCurrentFencingQuorum } from './fencing-quorum';
import { type Report } from '../../model/protocol';
import { isRestoring } from '../../backups/restore/task';
import { type ServerView, type ClusterView } from '../../model/situation';
import { type ClusterState, type RoleChange } from '../../model/state';
import { isInPlaceRestartDue, nextServerToRestart } from '../restarts/order';
import { isPromotionOverdue, isUnpromoted } from './pending-promotion';
import { LEADER_DISCOVERY_TIMEOUT_MS } from './timing';
import { describeDiskFault, findDiskFault } from '../../swarm/servers/disk-health';
import { findDiskFailoverBlocker } from './disk-failure';
import { hasAutomaticFailover } from './two-managers';

/**
 * A primary that keeps reporting but cannot accept writes is replaced after this long, provided
 * that there is a failover candidate.
 */
const UNUSABLE_MAX_MS = 10_000;
/** Shorter than a leader's first turn in an outage (see `turnDurationMs`). */
const CUT_OFF_PATIENCE_MS = 10_000;
/** Swarm normally replaces a container in about 10 seconds. */
const NEW_CONTAINER_PATIENCE_MS = 120_000;
/** A conservative crash recovery rate. Measured rates were 60 MB/s and higher. */
const RECOVERY_BYTES_PER_MS = 50 * 1024;
/**
 * If crash recovery is expected to finish within this time, pgswarm waits instead of failing over,
 * which avoids having to rewind the old primary.
 */
const ACCEPTABLE_RECOVERY_MS = 3_000;

/** A lease never expires earlier on the operator than it does on the primary. */
export const isLeaseExpired = (view: ClusterView): boolean =>
  view.situation.observation.grants.every(({ endsAtMs }) => view.nowMs >= endsAtMs);

/** Why a primary is considered failed. */
export interface PrimaryFailure extends Pick<RoleChange, 'cause'> {
  /** A short explanation to embed in messages, such as "its lease expired". */
  readonly reason: string;
}

const USER_REQUESTED: PrimaryFailure = { reason: 'a user requested a different primary' };

/** Returns the failure that requires replacing the current primary, or null if there is none. */
export function detectPrimaryFailure(view: ClusterView): PrimaryFailure | null {
  const { state, primary } = view;
  if (primary === null || state.change?.phase === 'electing') return null;
  // A primary that the user has fenced is replaced only on request.
  if (state.fenced.includes(primary.name)) return isFailoverRequested(view) ? USER_REQUESTED : null;
  if (isRestoring(state)) {
    return isDeclaredDead(state) ? { reason: 'a user declared the primary dead' } : null;
  }
  if (isFailoverRequested(view)) {
    // Report the cause as `unusable` if it applies. This prevents the failover from selecting the
    // broken primary again, even if it has the most WAL.
    return detectUnusablePrimary(view, primary) ?? USER_REQUESTED;
  }
  const takeoverFailure = detectFailedTakeover(view, primary);
  if (takeoverFailure !== null) return takeoverFailure;
  // Even without a lease, a switchover is taken back if its target cannot run and has accepted no write.
  if (!hasAutomaticFailover(view)) {
    return isUnpromoted(view) ? detectUnusablePrimary(view, primary) : null;
  }
  const reason = detectUnreachablePrimary(view, primary);
  return reason === null ? detectBrokenPrimary(view, primary) : { reason };
}

/** Detects a primary that is still sending reports but cannot commit transactions. */
function detectBrokenPrimary(view: ClusterView, primary: ServerView): PrimaryFailure | null {
  const fault = findDiskFault(primary);
  if (fault !== null && findDiskFailoverBlocker(view, fault) === null) {
    const reason = describeDiskFault(primary) ?? '';
    // Do not mark a stalled primary as unusable. If its disk recovers during the failover, it may
    // remain primary, provided that it has the most WAL.
    return fault.state === 'failing' ? { reason, cause: 'unusable' } : { reason };
  }
  return isWaitingForDisk(primary) ? null : detectUnusablePrimary(view, primary);
}

/**
 * Whether PostgreSQL is unresponsive because of a current or recent disk stall. In that case,
 * `failover.diskTimeout` applies instead of the shorter timeout for an unresponsive server.
 */
function isWaitingForDisk({ report }: ServerView): boolean {
  if (report?.postgres.state !== 'unknown' || report.postgres.hasExited === true) return false;
  const disk = report.dataDisk;
  return disk?.state === 'stalled' || (disk?.state === 'ok' && disk.stateAgeMs < UNUSABLE_MAX_MS);
}

/**
 * Detects that the new primary failed to copy the stopped old primary's data on shared storage. The
 * new primary is then replaced even in manual failover mode, because the role change itself caused
 * the outage.
 */
function detectFailedTakeover(view: ClusterView, { report }: ServerView): PrimaryFailure | null {
  if (report?.currentAssignment?.task !== 'take-over' || report.problem === null) return null;
  const sinceMs = view.situation.observation.phaseSinceMs ?? view.nowMs;
  if (
    view.nowMs - sinceMs < UNUSABLE_MAX_MS ||
    evaluateFailoverCandidates(view).eligible.length === 0
  ) {
    return null;
  }
  return {
    reason: `could not take over the data on shared storage: ${report.problem.message}`,
    cause: 'unusable',
  };
}

/**
 * Whether the user has declared the primary dead. During an in-place restore, this is the only way
 * to start a failover. Such a failover abandons the restored data directory.
 */
const isDeclaredDead = ({ request, change }: ClusterState): boolean =>
  request?.primaryIsDead === true && request.acceptsLoss && change?.kind !== 'failover';

/** Whether the user has run `pgswarm promote` and the primary is down. */
function isFailoverRequested(view: ClusterView): boolean {
  const { request, contract } = view.state;
  if (request === null || request.to === view.state.primary) return false;
  if (view.primary?.asPrimary != null || isRoleChangeUnderWay(view)) return false;
  if (request.primaryIsDead || isFenceConfirmed(view)) return true;
  // The election stops a primary that still reports.
  if (request.acceptsLoss && view.primary?.report != null) return true;
  return contract !== null && isLeaseExpired(view) && isFencingQuorumReachable(view);
}

/** A role change stops the primary, which must not be mistaken for a failure. */
const isRoleChangeUnderWay = (view: ClusterView): boolean =>
  view.state.change !== null && !isPromotionOverdue(view);

/** Whether the primary has confirmed that it stopped in response to `pgswarm fence`. */
function isFenceConfirmed({ primary, state }: ClusterView): boolean {
  const { currentAssignment, postgres } = primary?.report ?? {};
  const hasStopInstruction =
    currentAssignment?.task === 'stop' && state.fenced.includes(primary?.name ?? '');
  return hasStopInstruction && postgres?.state === 'stopped';
}

function detectUnreachablePrimary(view: ClusterView, { report }: ServerView): string | null {
  const { spec, state, nowMs } = view;
  if (report !== null || state.contract === null || !isLeaseExpired(view)) return null;
  if (isSilenceInconclusive(view) || isAwaitingNewContainer(view)) return null;
  if (nowMs - view.situation.observation.leadingSinceMs < LEADER_DISCOVERY_TIMEOUT_MS) return null;
  const endMs = Math.max(...view.situation.observation.grants.map(({ endsAtMs }) => endsAtMs));
  // Peers can extend the primary's lease without an operator leader, so expiry alone is not
  // sufficient.
  const isDue = nowMs >= endMs + spec.failover.delayMs;
  return isDue && getCurrentFencingQuorum(view).isMet ? 'its lease expired' : null;
}

/**
 * An operator that is cut off from the overlay network may merely be unable to hear the primary. It leaves
 * time for another operator to take over, unless Swarm has lost the primary's node too.
 */
function isSilenceInconclusive(view: ClusterView): boolean {
  const { isCutOff, leadingSinceMs } = view.situation.observation;
  const silentMs = view.nowMs - (view.primary?.lastSeenMs ?? leadingSinceMs);
  return isCutOff === true && !isPrimaryNodeDown(view) && silentMs < CUT_OFF_PATIENCE_MS;
}

/** The lease expires while Swarm replaces the container of a primary that is restarted in place. */
function isAwaitingNewContainer(view: ClusterView): boolean {
  const { primary, state, nowMs } = view;
  if (primary === null || !isInPlaceRestartDue(state) || isPrimaryNodeDown(view)) return false;
  const { leadingSinceMs, updates } = view.situation.observation;
  const { name, lastReport: last, lastSeenMs } = primary;
  const mayBeReplaced = last === null || last.isLeaving || last.bootId === updates?.[name]?.bootId;
  return mayBeReplaced && nowMs - (lastSeenMs ?? leadingSinceMs) < NEW_CONTAINER_PATIENCE_MS;
}

export const isPrimaryNodeDown = ({ primary }: ClusterView): boolean =>
  primary?.nodeOutage === 'down';

/**
 * Lists the peers that the failover is still waiting for, or returns null if there are none. These
 * peers must confirm that they have not extended the unreachable primary's lease.
 */
export function describeUnconfirmedPeers(view: ClusterView): string | null {
  const { state, spec, primary, situation, nowMs } = view;
  if (primary?.report !== null || state.change !== null || isRestoring(state)) return null;
  if (state.contract === null || spec.failover.mode === 'manual' || !isLeaseExpired(view)) {
    return null;
  }
  if (nowMs - situation.observation.leadingSinceMs < LEADER_DISCOVERY_TIMEOUT_MS) return null;
  if (state.request?.primaryIsDead === true || state.contract.peers.length === 0) return null;
  if (state.fenced.includes(primary.name)) return null;
  return getCurrentFencingQuorum(view).missing || null;
}

/**
 * Decides whether to fail over from a primary that is reachable but not accepting writes. The
 * fastest lossless option is preferred. Restarting in place never loses data, whereas a failover is
 * lossless only with synchronous replication.
 */
function detectUnusablePrimary(
  view: ClusterView,
  { report, asPrimary }: ServerView,
): PrimaryFailure | null {
  const { state } = view;
  if (report === null || asPrimary !== null || isPlannedDowntime(state, report)) return null;
  if (!hasPrimaryTask(state, report) || evaluateFailoverCandidates(view).eligible.length === 0) {
    return null;
  }
  const { postgres, problem } = report;
  if (postgres.state === 'starting') {
    const reason = detectSlowRecovery(view, postgres.recoveryBytes ?? 0);
    return reason === null ? null : { reason };
  }
  // Waiting does not fix a full volume, so fail over immediately if synchronous replication
  // guarantees that no commits will be lost.
  const isFull = problem?.reason === 'DataVolumeFull' && state.sync.guaranteed !== null;
  if (downMs(view) < (isFull ? 0 : UNUSABLE_MAX_MS)) return null;
  if (isKeptOutByClients(view, report)) return null;
  const detail = problem?.message ?? `PostgreSQL is ${postgres.state}`;
  return { reason: `it cannot run: ${detail}`, cause: 'unusable' };
}

function isKeptOutByClients(view: ClusterView, { problem, findings = [] }: Report): boolean {
  if (problem?.reason !== 'NotAnswering') return false;
  const isLocked = findings.some(({ reason }) => reason === CATALOG_LOCKED.reason);
  return isLocked || isLockTableFull(problem.message) || isEveryCandidateJustAnswering(view);
}

/** A replicated cause, such as a lock on a catalog, may end on a standby a moment earlier. */
function isEveryCandidateJustAnswering(view: ClusterView): boolean {
  const { unansweredAtMs = {} } = view.situation.observation;
  return evaluateFailoverCandidates(view).eligible.every(
    ({ server }) => view.nowMs - (unansweredAtMs[server.name] ?? -Infinity) < UNUSABLE_MAX_MS,
  );
}

const hasPrimaryTask = ({ term }: ClusterState, { currentAssignment }: Report): boolean =>
  currentAssignment?.term === term && currentAssignment.task === 'primary';

const isPlannedDowntime = (state: ClusterState, report: Report): boolean =>
  (state.change !== null && !hasPromotionFailed(state, report)) ||
  isBeingRestarted(state, report) ||
  isWritingShutdownCheckpoint(report);

/** A server that is still replaying WAL has not failed, however long that takes. */
const hasPromotionFailed = ({ change }: ClusterState, { problem, postgres }: Report): boolean =>
  change?.phase === 'promoting' &&
  change.kind !== 'restore' &&
  problem !== null &&
  (postgres.state === 'stopped' || postgres.state === 'unknown');

const isWritingShutdownCheckpoint = ({ postgres, isCheckpointing }: Report): boolean =>
  postgres.state === 'stopping' && isCheckpointing === true;

/**
 * Whether the primary is restarting at the operator's request and has reported no problem that
 * would prevent it from starting.
 */
function isBeingRestarted(
  state: ClusterState,
  { postgres, problem, restartedFor }: Report,
): boolean {
  if (state.restart === null || nextServerToRestart(state) !== state.primary) return false;
  if (postgres.state === 'stopping') return true;
  if (problem !== null) return false;
  return postgres.state === 'stopped' || restartedFor === state.restart.id;
}

/** Returns how long the primary has been unable to accept writes, minus `failover.delay`. */
function downMs({ situation, nowMs, spec }: ClusterView): number {
  const { acceptedAtMs, primaryTaskSinceMs } = situation.observation;
  const sinceMs = Math.max(acceptedAtMs ?? 0, primaryTaskSinceMs ?? nowMs);
  return nowMs - sinceMs - spec.failover.delayMs;
}

/** Why a failover is preferable to waiting for crash recovery; null if it is not. */
function detectSlowRecovery(view: ClusterView, recoveryBytes: number): string | null {
  const expectedMs = recoveryBytes / RECOVERY_BYTES_PER_MS;
  const isWorthIt = view.state.sync.guaranteed !== null && expectedMs > ACCEPTABLE_RECOVERY_MS;
  if (!isWorthIt || downMs(view) <= 0) return null;
  return `crash recovery would take about ${Math.round(expectedMs / 1000)} s, and a standby has all acknowledged commits`;
}
