/**
 * Predicts the effect of losing nodes or servers by applying the operator's rules to the latest
 * observation. The surviving nodes and servers are assumed to remain in their current state.
 */
import {
  explainCandidates,
  type CandidateEligibility,
} from '../../availability/failover/readiness';
import {
  describeSharedStorageDataLoss,
  estimateDowntime,
  type FailureScenario,
  type DowntimeEstimate,
} from './expectations';
import { computeLeaseTimings } from '../../availability/failover/lease';
import { listCommitDefaults } from '../../availability/replication/commit-defaults';
import { describeAsyncCommitRisk } from '../../model/spec/unprotected-commits';
import { formatDuration, formatSize } from '../../base/quantities';
import { type ClusterSnapshot, type ClusterView } from '../../model/situation';
import { buildClusterView } from '../../reconcile/build-view';
import { type ClusterState } from '../../model/state';
import { type FailureTargets } from './failure-targets';
import {
  describeManagerQuorum,
  describeMissingOperators,
  computeManagerQuorum,
  type ManagerQuorum,
} from '../../swarm/services/managers';
import { estimateLeaderLossDowntime } from './leader-loss';
import { simulateFailure, type SimulatedDecision, type FailureSimulation } from './simulate';
import { findMissingPeers, listWriteBlockersWithoutQuorum } from './quorum-loss';
import { isReceivingWal } from '../../availability/replication/cascade';
import { isPausedBeforeTimeline } from '../../availability/replication/paused-replay';
import { describeSyncSet } from '../../model/sync-sets';

/** Where the operator leader runs. This information is not part of `ClusterSnapshot`. */
export interface OperatorPlacement {
  /**
   * The host name of the operator leader's node. Null if there is no leader or its node is unknown.
   */
  readonly leadingNode: string | null;
}

export type FailureOutcome =
  /** The primary keeps running and commits succeed. */
  | 'goes-on'
  /** The primary keeps running, but commits wait for a synchronous standby. */
  | 'commits-wait'
  /** The primary survives, but fences itself until another operator becomes leader. */
  | 'pauses'
  /** The primary survives, but fences itself until the managers regain quorum. */
  | 'stops'
  | 'promoted'
  /** The primary is lost and no standby is promoted. */
  | 'waits';

export interface FailurePrediction {
  readonly lost: FailureTargets;
  readonly primary: string | null;
  readonly outcome: FailureOutcome;
  /** The server that would be promoted, or null if the primary would not change. */
  readonly successor: string | null;
  readonly because: string;
  /** The decisions that the operator would make, in chronological order. */
  readonly story: readonly SimulatedDecision[];
  /** The failover candidates, best first. */
  readonly candidates: readonly CandidateEligibility[];
  /** Write downtime. Null if writes are not interrupted or do not resume automatically. */
  readonly outage: DowntimeEstimate | null;
  /** The predicted data loss, or null if the primary does not change. */
  readonly loss: PredictedDataLoss | null;
  readonly managers: ManagerQuorum;
  readonly isSwarmLeaderLost: boolean;
  readonly isLeadingOperatorLost: boolean;
}

export interface PredictedDataLoss {
  /** The amount of WAL that would be lost at the last observed replication lag. */
  readonly knownBytes: number;
  readonly because: string;
}

/**
 * Predicts the impact of losing the servers and nodes in `lost`, in addition to any that have
 * already failed. The cluster must have a state record.
 */
export function predictFailureImpact(
  situation: ClusterSnapshot,
  state: ClusterState,
  named: FailureTargets,
  operatorPlacement: OperatorPlacement,
): FailurePrediction {
  const view = buildClusterView(situation, state);
  // A standby that cannot stream from a running primary is unlikely to do better after a failure.
  const stalled = view.servers
    .filter((each) => view.primary?.asPrimary != null && !isReceivingWal(each, view))
    .map(({ name }) => name);
  const silent = view.servers.filter(({ report }) => report === null);
  const lost = { ...named, servers: [...named.servers, ...silent.map(({ name }) => name)] };
  const nodes = situation.observation.swarm?.nodes ?? [];
  const gone = nodes.filter(({ id }) => lost.nodes.includes(id));
  const managers = computeManagerQuorum(nodes, lost.nodes);
  const obstacle = managers.haveQuorum
    ? describeMissingOperators(nodes, lost.nodes)
    : describeManagerQuorum(managers);
  const simulation = obstacle === null ? simulateFailure(situation, named) : null;
  const place = {
    lost: named,
    primary: state.primary,
    managers,
    isSwarmLeaderLost: gone.some(({ isSwarmLeader }) => isSwarmLeader === true),
    isLeadingOperatorLost: gone.some(({ hostname }) => hostname === operatorPlacement.leadingNode),
  };
  const isPrimaryLost = state.primary !== null && lost.servers.includes(state.primary);
  const end =
    simulation === null ? null : buildClusterView(simulation.end, simulation.end.state ?? state);
  if (
    isPrimaryLost &&
    place.isLeadingOperatorLost &&
    situation.observation.isOverlayFailing === true
  ) {
    const because =
      'the overlay network is failing, so the other operators may be unable to reach the standbys';
    return { ...place, outcome: 'waits', because, ...NO_CHANGE, story: [], candidates: [] };
  }
  const facts = { state, managers, obstacle, lost, stalled, fault: classifyFault(place) };
  const unavailable = [...stalled, ...listPausedStandbys(view, end)];
  const verdict =
    isPrimaryLost || state.primary === null
      ? predictFailover(simulation, end, { ...facts, stalled: unavailable })
      : predictSurvivingPrimary(end, facts);
  const candidates = isPrimaryLost ? evaluateSurvivors(view, simulation, verdict, named) : [];
  return { ...place, ...verdict, story: simulation?.decisions ?? [], candidates };
}

/** Evaluates the servers as the simulated election saw them, so that the list agrees with its result. */
function evaluateSurvivors(
  view: ClusterView,
  simulation: FailureSimulation | null,
  { outcome }: Verdict,
  lost: FailureTargets,
): readonly CandidateEligibility[] {
  const election = simulation?.election;
  const then = election?.state == null ? view : buildClusterView(election, election.state);
  const isManual = simulation !== null && view.spec.failover.mode === 'manual';
  const obstacle = outcome === 'waits' && !isManual ? 'no failover would be possible' : null;
  const because = 'the server is assumed to have failed in this simulation';
  return explainCandidates(then, obstacle).map((each) =>
    lost.servers.includes(each.server) ? { ...each, isFit: false, because } : each,
  );
}

/** If a paused standby is the predicted successor, a moment's lag can make another one win instead. */
function listPausedStandbys({ servers }: ClusterView, end: ClusterView | null): readonly string[] {
  const paused = servers
    .filter(({ asStandby }) => isPausedBeforeTimeline(asStandby, Infinity))
    .map(({ name }) => name);
  const rival = end?.servers.find(
    ({ name, asStandby }) => asStandby !== null && !paused.includes(name),
  );
  return rival !== undefined && paused.includes(end?.state.primary ?? '')
    ? [...paused, rival.name]
    : paused;
}

function classifyFault(
  place: Pick<FailurePrediction, 'lost' | 'isSwarmLeaderLost' | 'isLeadingOperatorLost'>,
): FailureScenario {
  if (place.isSwarmLeaderLost) return 'swarmLeader';
  if (place.isLeadingOperatorLost) return 'operatorLeader';
  return place.lost.nodes.length > 0 ? 'node' : 'container';
}

type Verdict = Pick<FailurePrediction, 'outcome' | 'successor' | 'because' | 'outage' | 'loss'>;
const NO_CHANGE = { successor: null, outage: null, loss: null };

// ── the primary is lost ──────────────────────────────────────────────────────────────────────

function predictFailover(
  simulation: FailureSimulation | null,
  end: ClusterView | null,
  { state, managers, obstacle, stalled, fault }: Circumstances,
): Verdict {
  if (simulation === null || end === null) {
    const remedy = managers.haveQuorum ? 'an operator starts' : 'quorum is restored';
    const because = `${obstacle ?? ''}; failover is not possible until ${remedy}`;
    return { outcome: 'waits', because, ...NO_CHANGE };
  }
  const { primary, spec } = end;
  if (primary === null || primary.name === state.primary || primary.asPrimary === null) {
    return { outcome: 'waits', because: simulation.decision.because, ...NO_CHANGE };
  }
  const chosen = simulation.decisions.find(({ rule }) => rule === 'failover-promote');
  const awaited = describeBlockingSyncSet(end, stalled);
  const waiting =
    awaited === null
      ? ''
      : `; after the promotion, commits block until enough synchronous standbys are available (${awaited})`;
  return {
    outcome: 'promoted',
    successor: primary.name,
    because: `${chosen?.because ?? simulation.decision.because}${waiting}`,
    outage: awaited === null ? estimateDowntime(spec, fault) : null,
    loss: predictDataLoss(state, end),
  };
}

function predictDataLoss({ sync }: ClusterState, view: ClusterView): PredictedDataLoss {
  const { state, spec } = view;
  const knownBytes = state.lastChange?.lostBytes ?? 0;
  if (spec.sharedStorage !== undefined) {
    return { knownBytes, because: describeSharedStorageDataLoss(spec) };
  }
  if (sync.guaranteed !== null) {
    const place = describeSyncSet(sync.guaranteed);
    const uncovered = describeAsyncCommitRisk(spec, listCommitDefaults(view));
    const because =
      uncovered === null
        ? `none (every acknowledged commit is replicated to ${place})`
        : `possibly ${uncovered}; all other acknowledged commits are replicated to ${place}`;
    return { knownBytes, because };
  }
  const isolationTime = formatDuration(computeLeaseTimings(spec.failover.ttlMs).exitDeadlineMs);
  const known =
    knownBytes === 0 ? 'none at the current replication lag' : `${formatSize(knownBytes)} of WAL`;
  return {
    knownBytes,
    because: `${known}. If a network partition isolates the primary, it can keep acknowledging commits for up to ${isolationTime}, and those commits would be lost`,
  };
}

/**
 * Describes the required synchronous standbys if too few are available for commits to complete.
 * Otherwise, returns null.
 */
function describeBlockingSyncSet(
  { state, servers }: ClusterView,
  stalled: readonly string[],
): string | null {
  const { wanted } = state.sync;
  const standbys = servers.filter(
    ({ name, asStandby }) =>
      name !== state.primary && asStandby !== null && !stalled.includes(name),
  );
  const availableStandbys = standbys.filter(({ name }) => wanted?.names.includes(name) === true);
  return wanted === null || availableStandbys.length >= wanted.number
    ? null
    : describeSyncSet(wanted);
}

// ── the primary survives ─────────────────────────────────────────────────────────────────────

interface Circumstances {
  readonly state: ClusterState;
  readonly managers: ManagerQuorum;
  /** Why no operator could act after the failure, or null if one could. */
  readonly obstacle: string | null;
  readonly lost: FailureTargets;
  readonly stalled: readonly string[];
  readonly fault: FailureScenario;
}

function predictSurvivingPrimary(
  end: ClusterView | null,
  { state, obstacle, lost, stalled, fault }: Circumstances,
): Verdict {
  const primary = state.primary ?? '';
  if (end === null) return withoutOperator(state, obstacle ?? '', lost.servers);
  const awaited = describeBlockingSyncSet(end, stalled);
  if (awaited !== null) {
    const because = `commits block until enough synchronous standbys are available (${awaited})`;
    return { outcome: 'commits-wait', because, ...NO_CHANGE };
  }
  const missing = findMissingPeers(state.contract, lost.servers).join(' and ');
  if (missing !== '' && (fault === 'swarmLeader' || fault === 'operatorLeader')) {
    const because = `${primary} can neither renew its lease nor reach ${missing}, so it fences itself until a new operator leader is elected`;
    const outage = estimateLeaderLossDowntime(fault, end.spec);
    return { ...NO_CHANGE, outcome: 'pauses', because, outage };
  }
  return { outcome: 'goes-on', because: `${primary} remains the primary`, ...NO_CHANGE };
}

/**
 * Predicts the outcome when the Swarm loses quorum or its last operator. Nothing can then change the
 * primary's lease settings or the synchronous standbys.
 */
function withoutOperator(
  { primary, contract, sync: { wanted: sync } }: ClusterState,
  obstacle: string,
  lost: readonly string[],
): Verdict {
  const verdict = (outcome: FailureOutcome, text: string): Verdict => ({
    outcome,
    because: `${obstacle}; ${primary ?? ''} ${text}`,
    ...NO_CHANGE,
  });
  const obstacles = listWriteBlockersWithoutQuorum({ primary, contract, sync }, lost);
  if (obstacles.includes('lease')) {
    const missing = findMissingPeers(contract, lost).join(' and ');
    return verdict(
      'stops',
      `can neither renew its lease nor reach ${missing}, so it fences itself before the lease expires`,
    );
  }
  if (obstacles.includes('synchronous')) {
    return verdict(
      'commits-wait',
      'waits for a synchronous standby, because replication cannot become asynchronous without quorum',
    );
  }
  if (contract === null) return verdict('goes-on', 'does not require a lease');
  const left = contract.peers.filter((peer) => !lost.includes(peer));
  const cause =
    left.length === 0
      ? 'no standby is eligible for promotion'
      : `it can still reach ${left.join(' and ')}`;
  return verdict('goes-on', `keeps accepting writes because ${cause}`);
}
