/**
 * Rules for a failover, an unplanned change of primary. A failover begins when the primary is
 * considered failed. Promotion requires separate evidence that the old primary can no longer write.
 * The protocol is described in docs/development/decisions/007, and the order of its phases in
 * `transitions/role-change-machine.ts`.
 */
import { describeCorruption } from '../../databases/activity/corruption';
import {
  evaluateFailoverCandidates,
  type CandidateEvaluation,
} from '../../availability/failover/candidates';
import {
  findAcknowledgedEnd,
  hasReceivedAllWal,
  positionOf,
  type FailoverCandidate,
} from '../../availability/failover/candidate-wal';
import { getElectionFencingQuorum } from '../../availability/failover/fencing-quorum';
import {
  describeForcedPromotion,
  describeSplitBrainRisk,
} from '../../availability/failover/forced-promotion';
import { type ControlData } from '../../model/protocol';
import { formatMissingSlotsWarning } from '../../availability/replication/subscribers';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type RoleChange } from '../../model/state';
import { type ClusterView } from '../../model/situation';
import {
  findRoleChangeInPhase,
  withNewPrimary,
  findConfirmedShutdownReport,
  type ActiveRoleChange,
} from './promotion';
import { isSilentOrDown } from '../../availability/restarts/gate';
import { rule, type Rule } from './rule';
import {
  describeUnconfirmedPeers,
  isLeaseExpired,
  detectPrimaryFailure,
  type PrimaryFailure,
} from '../../availability/failover/primary-failure';
import { SLOW_CANDIDATE_TIMEOUT_MS } from '../../availability/failover/timing';
import { recordDataLossAssessment } from '../transitions/losses';
import {
  proveLosslessPromotion,
  type LosslessFailoverProof,
} from '../../availability/failover/loss-proof';
import { findSubscriptionsAtRisk } from '../../availability/replication/lost-changes';
import { withAcknowledgedEnd } from '../../availability/failover/pending-promotion';
import { beginFailover, restartFailoverElection, abortFailover } from '../transitions/role-changes';

/**
 * Returns the reason why the old primary can no longer acknowledge commits, or null if it may still
 * be able to.
 */
function fencingEvidence(view: ClusterView, found: ActiveRoleChange | null): string | null {
  const { request, contract, primary } = view.state;
  const old = primary ?? '';
  if (found !== null && findConfirmedShutdownReport(found.from, found.change) !== null) {
    return `${old} has stopped`;
  }
  if (contract !== null && isLeaseExpired(view)) return `the lease held by ${old} has expired`;
  return request?.primaryIsDead === true ? `${request.by} confirmed that ${old} is dead` : null;
}

interface Election extends ActiveRoleChange {
  readonly evaluation: CandidateEvaluation;
}

/**
 * Describes the standbys that have not responded to the failover roll call, or returns an empty
 * string. If the old primary is not known to have stopped, failover needs their responses to
 * confirm that they have not extended its lease.
 */
function describeMissingPeers(found: Election, view: ClusterView): string {
  const { contract, request } = view.state;
  const isProven =
    contract === null ||
    (contract.peers.length === 0 && usesSharedStorage(view)) ||
    request?.primaryIsDead === true ||
    findConfirmedShutdownReport(found.from, found.change) !== null;
  return isProven ? '' : getElectionFencingQuorum(found.change.id, view).missing;
}

function election(view: ClusterView): Election | null {
  const found = findRoleChangeInPhase(view, 'electing');
  return found === null ? null : { ...found, evaluation: evaluateFailoverCandidates(view) };
}

/** Long enough for Swarm to replace a container, and for its PostgreSQL to be inspected. */
const DAMAGED_CANDIDATE_WAIT_MS = 20_000;

/** Describes the damage of the best candidate, if the old primary would be a better choice. */
function describeCandidateDamage(
  { evaluation, change, from }: Election,
  view: ClusterView,
): string | null {
  const best = evaluation.eligible[0]?.server;
  if (best === undefined || change.cause === 'unusable' || view.state.request !== null) return null;
  return from != null && describeCorruption(from) !== null ? null : describeCorruption(best);
}

const describeDamageWait = (found: Election, view: ClusterView): string | null =>
  found.phaseAgeMs < DAMAGED_CANDIDATE_WAIT_MS ? describeCandidateDamage(found, view) : null;

/**
 * Returns the best candidate, but only once promotion is safe and the other standbys have had time
 * to report their LSNs.
 */
function electCandidate(found: Election, view: ClusterView): FailoverCandidate | null {
  const { evaluation, change, phaseAgeMs } = found;
  // Check again that the old primary is fenced, because an operator that was unaware of this
  // failover may have granted it a new lease.
  if (change.stopEvidence === null || fencingEvidence(view, found) === null) return null;
  if (describeMissingPeers(found, view) !== '' || describeDamageWait(found, view) !== null) {
    return null;
  }
  const isAwaited = evaluation.rejected.some(({ isTransient }) => isTransient);
  // Wait briefly in case a better candidate responds. The wait is limited so that a failed standby
  // cannot hold up the failover.
  return isAwaited && phaseAgeMs < SLOW_CANDIDATE_TIMEOUT_MS
    ? null
    : (evaluation.eligible[0] ?? null);
}

/**
 * Returns the old primary's control data if that server is reachable again, has stopped PostgreSQL and
 * could resume as primary. Otherwise, returns null.
 */
function findReturnedPrimaryData({ from, change }: Election): ControlData | null {
  if (from?.report?.dataDisk?.state === 'stalled') return null;
  const control = findConfirmedShutdownReport(from, change)?.control;
  return from?.report?.problem === null ? (control ?? null) : null;
}

/** Whether a requested restore can begin on the old primary, and no standby can take over. */
function yieldsToRestore(
  { from, change, evaluation, phaseAgeMs }: Election,
  { state }: ClusterView,
): boolean {
  const { restoreFeasibility: feasibility, currentAssignment } = from?.report ?? {};
  const isFeasible =
    feasibility?.isPossible === true && feasibility.id === state.restore?.wanted?.id;
  return (
    isFeasible &&
    currentAssignment?.rollCall === change.id &&
    evaluation.eligible.length === 0 &&
    phaseAgeMs > SLOW_CANDIDATE_TIMEOUT_MS
  );
}

/**
 * Whether to reinstate the old primary, because no candidate is eligible, intact and has
 * received all of the old primary's WAL.
 */
function shouldKeepOldPrimary(found: Election, view: ClusterView): boolean {
  const { spec, state } = view;
  const control = findReturnedPrimaryData(found);
  if (control === null) return yieldsToRestore(found, view);
  // If the user has fenced the old primary and accepted data loss, continue the failover.
  if (isOldPrimaryFenced(found, view) && state.request?.acceptsLoss === true) return false;
  const best = found.evaluation.eligible[0];
  if (best !== undefined) {
    // After a crash, `endLsn` is only a lower bound, and a standby has no WAL that its primary lacks.
    if (describeCandidateDamage(found, view) !== null) return true;
    // Reinstating the old primary would discard a later timeline.
    const isLater = (best.server.asStandby?.timeline ?? 0) > control.timeline;
    return found.change.cause !== 'unusable' && !hasReceivedAllWal(best, control, isLater);
  }
  // Limit the wait, because a standby that seems only temporarily ineligible may never become
  // eligible. For example, it may be waiting for the old primary to start.
  const isAwaited = found.evaluation.rejected.some(({ isTransient }) => isTransient);
  return !isAwaited || found.phaseAgeMs > spec.failover.ttlMs + SLOW_CANDIDATE_TIMEOUT_MS;
}

/** Whether the user has fenced the old primary in order to promote another server. */
const isOldPrimaryFenced = ({ change }: Election, { state }: ClusterView): boolean =>
  state.fenced.includes(change.from);

const describeRejections = ({ rejected }: CandidateEvaluation): string =>
  rejected.map(({ server, because }) => `${server}: ${because}`).join('; ');

export const failoverRules: readonly Rule[] = [
  rule<PrimaryFailure & { evaluation: CandidateEvaluation }>({
    id: 'failover-begin',
    about:
      'Starts a failover when the primary has failed. The operator stops renewing the lease and asks every server for its WAL position.',
    when: (view) => {
      const loss = detectPrimaryFailure(view);
      if (loss === null) return null;
      const evaluation = evaluateFailoverCandidates(view);
      const { eligible, rejected } = evaluation;
      // An election would cancel the restore that is to repair the primary.
      const isRepairing =
        view.state.restore?.current === null && view.primary?.report?.problem != null;
      return eligible.length > 0 ||
        (!isRepairing && rejected.some(({ isTransient }) => isTransient))
        ? { ...loss, evaluation }
        : null;
    },
    because: ({ reason }, { state }) =>
      `the primary ${state.primary ?? ''} is unavailable: ${reason}`,
    update: ({ evaluation, ...loss }, view) => {
      const request = {
        ...loss,
        stopEvidence: fencingEvidence(view, null),
        knownLsn: evaluation.knownLsn,
        generation: view.generation,
        at: view.situation.now,
      };
      return {
        next: beginFailover(view.state, request),
        summary: 'start a failover and collect the WAL position of every server',
        message: `the primary ${view.state.primary ?? ''} is unavailable: ${loss.reason}; starting a failover`,
      };
    },
  }),
  rule<Election & { stopEvidence: string }>({
    id: 'failover-count-again',
    about:
      'Collects the WAL positions again once the old primary can no longer write, because the earlier positions were not final.',
    when: (view) => {
      const found = election(view);
      if (
        found === null ||
        found.change.stopEvidence !== null ||
        shouldKeepOldPrimary(found, view)
      ) {
        return null;
      }
      const stopEvidence = fencingEvidence(view, found);
      return stopEvidence === null ? null : { ...found, stopEvidence };
    },
    because: ({ stopEvidence }) => `${stopEvidence}, so the standbys' WAL positions are now final`,
    update: ({ change, stopEvidence }, view) => ({
      next: restartFailoverElection(view.state, change, stopEvidence),
      summary: 'collect the final WAL position of every server',
      message: `${stopEvidence}; collecting the final WAL position of every server`,
    }),
  }),
  rule<Election & { candidate: FailoverCandidate }>({
    id: 'failover-promote',
    about:
      'Promotes the best eligible standby and starts a new term once the old primary can no longer write.',
    when: (view) => {
      const found = election(view);
      const candidate =
        found === null || shouldKeepOldPrimary(found, view) ? null : electCandidate(found, view);
      return found === null || candidate === null ? null : { ...found, candidate };
    },
    because: ({ candidate, change }) =>
      `${change.stopEvidence ?? ''}, and ${candidate.server.name} has received WAL up to ${candidate.receivedLsn}`,
    update: ({ change, candidate, evaluation }, view) => {
      const { name } = candidate.server;
      const proof = proveLosslessPromotion(view, candidate);
      const named = withNewPrimary(
        view,
        withFinalLsns(change, candidate, evaluation, proof),
        name,
        positionOf(candidate),
      );
      const acknowledged =
        proof === 'synchronous'
          ? findAcknowledgedEnd(candidate, evaluation.answers, view.state)
          : undefined;
      const subscriptions = findSubscriptionsAtRisk({ ...view, state: named }, view.state.term, [
        view.primary,
      ]);
      const next = recordDataLossAssessment(withAcknowledgedEnd(named, acknowledged), {
        proof,
        subscriptions,
        mayHaveMoreWal: candidate.server.asStandby?.receivedLsn === null,
        at: view.situation.now,
      });
      return {
        next,
        summary: `promote ${name}`,
        message: `${change.stopEvidence ?? ''}; promoting ${name}, which has received WAL up to ${candidate.receivedLsn}${formatMissingSlotsWarning(view, name)}`,
      };
    },
  }),
  rule<Election>({
    id: 'failover-undo',
    about:
      'Aborts the failover if the old primary returns and no eligible standby has all of its WAL, or if it is to be restored in place and no standby is eligible.',
    when: (view) => {
      const found = election(view);
      return found !== null && shouldKeepOldPrimary(found, view) ? found : null;
    },
    because: (found, view) => `${found.change.from} ${describeOldPrimary(found, view)}`,
    update: (found, view) => {
      const { change, evaluation } = found;
      const because = `${change.from} ${describeOldPrimary(found, view)} (${describeRejections(evaluation) || 'it has the latest data'})`;
      const why = { because, at: view.situation.now };
      return {
        next: abortFailover(view.state, change, why),
        summary: `abort the failover and keep ${change.from} as primary`,
        message: because,
      };
    },
  }),
  rule<Election>({
    id: 'failover-await',
    mayRestartMeanwhile: isSilentOrDown,
    assumesEarlierRules: true,
    about:
      'Waits until the old primary can no longer write and the standbys have reported their WAL positions.',
    when: (view) => {
      const found = election(view);
      if (found === null) return null;
      const { evaluation, change } = found;
      const isShort =
        evaluation.eligible.length > 0 || evaluation.rejected.some((each) => each.isTransient);
      return change.stopEvidence === null || isShort ? found : null;
    },
    because: (found, view) => {
      const { change, evaluation } = found;
      // The wall clock decides only about the advice. The age of the phase restarts with each leader.
      const ageMs = Date.parse(view.situation.now) - Date.parse(change.startedAt);
      const isOverdue = Math.max(ageMs, found.phaseAgeMs) > 2 * view.spec.failover.ttlMs;
      const advice = isOverdue ? describeForcedPromotion(view) : '';
      if (change.stopEvidence === null) {
        return `${change.from} may still be accepting writes: ${view.state.contract === null ? 'it needs no lease' : 'its lease has not expired'}, and its shutdown has not been confirmed${advice}`;
      }
      const damage = describeDamageWait(found, view);
      if (damage !== null) return `waiting briefly for ${change.from} to return, because ${damage}`;
      const missing = evaluation.eligible.length === 0 ? '' : describeMissingPeers(found, view);
      return missing === ''
        ? `waiting for the standbys to report their WAL positions: ${describeRejections(evaluation)}${advice}`
        : `${describeSplitBrainRisk(view, missing)} (${describeRejections(evaluation)})`;
    },
    condition: { type: 'Ready', reason: 'Electing' },
    blocks: true,
  }),
  rule<Election>({
    id: 'failover-no-candidate',
    assumesEarlierRules: true,
    about:
      'The primary has failed and no standby can be promoted without data loss. The failover waits for an eligible server or for manual intervention.',
    when: election,
    because: ({ change, evaluation }, view) =>
      `${change.from} is unavailable (${change.reason}, ${change.startedAt}) and no standby can be promoted safely: ${describeRejections(evaluation)}. Waiting for ${change.from} or an eligible standby to return${describeForcedPromotion(view)}`,
    condition: { type: 'Ready', reason: 'NoCandidate' },
  }),
  rule<PrimaryFailure>({
    id: 'failover-impossible',
    assumesEarlierRules: true,
    about:
      'The primary has failed and no standby is eligible for promotion. The operator waits for the primary to return.',
    when: (view) => detectPrimaryFailure(view),
    because: ({ reason }, view) =>
      `${view.state.primary ?? ''} is unavailable (${reason}) and no standby can be promoted: ${describeRejections(evaluateFailoverCandidates(view)) || 'there is no other server'}${describeForcedPromotion(view)}`,
    condition: { type: 'Ready', reason: 'NoCandidate' },
  }),
  rule<string>({
    id: 'failover-in-doubt',
    assumesEarlierRules: true,
    about:
      'The primary is unreachable and the lease granted by the operator has expired. Failover waits until enough standbys confirm that they have not extended the lease.',
    when: describeUnconfirmedPeers,
    because: (missing, view) => describeSplitBrainRisk(view, missing),
    condition: { type: 'Ready', reason: 'PrimaryUnknown' },
  }),
];

const describeOldPrimary = (found: Election, view: ClusterView): string =>
  isOldPrimaryFenced(found, view)
    ? 'is fenced and remains the primary'
    : `${yieldsToRestore(found, view) ? 'will be restored' : 'has recovered'} and remains the primary`;

/**
 * Records the LSNs used to estimate data loss. If the promotion is proven to be lossless, both
 * `shutdownLsn` and `knownLsn` are set to the candidate's LSN, because any later WAL on the old
 * primary contains no acknowledged commits.
 */
function withFinalLsns(
  change: RoleChange,
  { receivedLsn }: FailoverCandidate,
  { knownLsn }: CandidateEvaluation,
  proof: LosslessFailoverProof | null,
): RoleChange {
  return { ...change, shutdownLsn: receivedLsn, knownLsn: proof === null ? knownLsn : receivedLsn };
}
