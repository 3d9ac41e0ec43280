/**
 * Predicts the effect of losing nodes or servers by applying the operator's rules to the latest
 * observation. The surviving nodes and servers are assumed to remain in their current state.
 */
import { judgeCandidates, type Judgement } from '../failover/candidates';
import { outageOf, type Fault, type Outage } from '../spec/expectations';
import { skippedBy } from '../failover/contract';
import { leaseTimes } from '../failover/lease';
import { uncoveredText } from '../spec/uncovered-commits';
import { formatDuration, formatSize } from '../spec/quantities';
import { viewOf, type Situation, type View } from '../situation';
import { type ClusterState } from '../state';
import { describeSet } from '../replication/sync';
import { type Lost } from './lost';
import { describeManagers, managersWithout, type Managers } from './managers';
import { pauseWithout } from './pause';
import { walk, type Episode, type Walk } from './walk';

/** Information about the operators that the cluster's `Situation` does not contain. */
export interface OperatorsKnown {
  /** The host name of the leading operator's node. Null if there is no leader or it is unknown. */
  readonly leadingNode: string | null;
}

export type Outcome =
  /** The primary keeps running and commits succeed. */
  | 'goes-on'
  /** The primary keeps running, but commits wait for a synchronous standby. */
  | 'commits-wait'
  /** The primary survives, but fences itself until another operator leads. */
  | 'pauses'
  /** The primary survives, but fences itself until the managers regain quorum. */
  | 'stops'
  | 'promoted'
  /** The primary is lost and no standby is promoted. */
  | 'waits';

export interface WhatIf {
  readonly lost: Lost;
  readonly primary: string | null;
  readonly outcome: Outcome;
  /** The new primary. */
  readonly successor: string | null;
  readonly because: string;
  /** What the operator would decide, in order. */
  readonly story: readonly Episode[];
  /** The failover candidates, best first. */
  readonly candidates: readonly CandidateJudged[];
  /** Write downtime. Null if writes are not interrupted or do not resume automatically. */
  readonly outage: Outage | null;
  /** Null if the primary does not change. */
  readonly loss: LossForetold | null;
  readonly managers: Managers;
  readonly isSwarmLeaderLost: boolean;
  readonly isLeadingOperatorLost: boolean;
}

export interface CandidateJudged {
  readonly server: string;
  readonly isFit: boolean;
  readonly because: string;
}

export interface LossForetold {
  /** The loss according to the latest observation. */
  readonly knownBytes: number;
  readonly because: string;
}

/** Requires an existing state record. `lost` is simulated in addition to any current failures. */
export function whatIf(
  situation: Situation,
  state: ClusterState,
  lost: Lost,
  surroundings: OperatorsKnown,
): WhatIf {
  const nodes = situation.observation.swarm?.nodes ?? [];
  const gone = nodes.filter(({ id }) => lost.nodes.includes(id));
  const managers = managersWithout(nodes, lost.nodes);
  const course = managers.haveQuorum ? walk(situation, lost) : null;
  const place = {
    lost,
    primary: state.primary,
    managers,
    isSwarmLeaderLost: gone.some(({ isSwarmLeader }) => isSwarmLeader === true),
    isLeadingOperatorLost: gone.some(({ hostname }) => hostname === surroundings.leadingNode),
  };
  const isPrimaryLost = state.primary !== null && lost.servers.includes(state.primary);
  const end = course === null ? null : viewOf(course.end, course.end.state ?? state);
  return {
    ...place,
    ...(isPrimaryLost || state.primary === null
      ? succession(course, end, { state, managers, fault: faultOf(place) })
      : survival(end, { state, managers, lost, fault: faultOf(place) })),
    story: course?.story ?? [],
    candidates: isPrimaryLost ? judgedIn(situation, state, lost) : [],
  };
}

function faultOf(
  place: Pick<WhatIf, 'lost' | 'isSwarmLeaderLost' | 'isLeadingOperatorLost'>,
): Fault {
  if (place.isSwarmLeaderLost) return 'swarmLeader';
  if (place.isLeadingOperatorLost) return 'operatorLeader';
  return place.lost.nodes.length > 0 ? 'node' : 'container';
}

type Verdict = Pick<WhatIf, 'outcome' | 'successor' | 'because' | 'outage' | 'loss'>;
const NO_CHANGE = { successor: null, outage: null, loss: null };

// ── the primary is lost ──────────────────────────────────────────────────────────────────────

function succession(
  course: Walk | null,
  end: View | null,
  { state, managers, fault }: { state: ClusterState; managers: Managers; fault: Fault },
): Verdict {
  if (course === null || end === null) {
    const because = `${describeManagers(managers)}; failover is not possible until quorum is restored`;
    return { outcome: 'waits', because, ...NO_CHANGE };
  }
  const { primary, spec } = end;
  if (primary === null || primary.name === state.primary || primary.asPrimary === null) {
    return { outcome: 'waits', because: course.decision.because, ...NO_CHANGE };
  }
  const chosen = course.story.find(({ rule }) => rule === 'failover-promote');
  const awaited = awaitedByCommits(end);
  const waiting =
    awaited === null
      ? ''
      : `; commits then block until enough synchronous standbys are available (${awaited})`;
  return {
    outcome: 'promoted',
    successor: primary.name,
    because: `${chosen?.because ?? course.decision.because}${waiting}`,
    outage: outageOf(spec, fault),
    loss: lossOf(state, end),
  };
}

function lossOf({ sync }: ClusterState, { state, spec }: View): LossForetold {
  const knownBytes = state.lastChange?.lostBytes ?? 0;
  if (sync.guaranteed !== null) {
    const place = describeSet(sync.guaranteed);
    const uncovered = uncoveredText(spec);
    const because =
      uncovered === null
        ? `none (every acknowledged commit is on ${place})`
        : `possibly ${uncovered}; all other acknowledged commits are on ${place}`;
    return { knownBytes, because };
  }
  const unheard = formatDuration(leaseTimes(spec.failover.ttlMs).goneAtMs);
  const known =
    knownBytes === 0 ? 'none at the current replication lag' : `${formatSize(knownBytes)} of WAL`;
  return {
    knownBytes,
    because: `${known}; an isolated primary can also acknowledge up to ${unheard} of commits that would be lost`,
  };
}

/** Evaluates the surviving servers as a failover would if the primary failed now. */
function judgedIn(
  situation: Situation,
  state: ClusterState,
  lost: Lost,
): readonly CandidateJudged[] {
  const { fit, rejected }: Judgement = judgeCandidates(viewOf(situation, state));
  return [
    ...fit.map(({ server, receivedLsn, priority }) => ({
      server: server.name,
      isFit: true,
      because: `received WAL up to ${receivedLsn}, priority ${priority}`,
    })),
    ...rejected.map(({ server, because }) => ({ server, isFit: false, because })),
  ]
    .map((each) =>
      lost.servers.includes(each.server)
        ? { ...each, isFit: false, because: 'the server is lost in this simulation' }
        : each,
    )
    .toSorted((a, b) => Number(b.isFit) - Number(a.isFit));
}

/**
 * Describes the synchronous set that commits would block on, or returns null if enough standbys
 * remain.
 */
function awaitedByCommits({ state, servers }: View): string | null {
  const { wanted } = state.sync;
  const standbys = servers.filter(
    ({ name, asStandby }) => name !== state.primary && asStandby !== null,
  );
  const there = standbys.filter(({ name }) => wanted?.names.includes(name) === true);
  return wanted === null || there.length >= wanted.number ? null : describeSet(wanted);
}

// ── the primary survives ─────────────────────────────────────────────────────────────────────

interface Survivor {
  readonly state: ClusterState;
  readonly managers: Managers;
  readonly lost: Lost;
  readonly fault: Fault;
}

function survival(end: View | null, { state, managers, lost, fault }: Survivor): Verdict {
  const primary = state.primary ?? '';
  if (end === null) return withoutOperator(state, managers, lost);
  const awaited = awaitedByCommits(end);
  if (awaited !== null) {
    const because = `commits block until enough synchronous standbys are available (${awaited})`;
    return { outcome: 'commits-wait', because, ...NO_CHANGE };
  }
  const missing = missingPeers(state, lost);
  if (missing !== null && (fault === 'swarmLeader' || fault === 'operatorLeader')) {
    const because = `${primary} can neither renew its lease nor reach ${missing}, so it fences itself until a new leading operator is elected`;
    const outage = pauseWithout(fault, end.spec);
    return { ...NO_CHANGE, outcome: 'pauses', because, outage };
  }
  return { outcome: 'goes-on', because: `${primary} remains the primary`, ...NO_CHANGE };
}

/**
 * Names the lost peers. Returns null if enough peers remain to promise, or no promise is needed.
 */
function missingPeers({ contract }: Pick<ClusterState, 'contract'>, lost: Lost): string | null {
  const missing = (contract?.peers ?? []).filter((peer) => lost.servers.includes(peer));
  return missing.length <= skippedBy(contract) ? null : missing.join(' and ');
}

/**
 * Without an operator, a primary that needs a lease can continue only with promises from its peers.
 */
function withoutOperator(
  { primary, contract }: ClusterState,
  managers: Managers,
  lost: Lost,
): Verdict {
  const few = describeManagers(managers);
  const name = primary ?? '';
  if (contract === null) {
    return {
      outcome: 'goes-on',
      because: `${few}; ${name} does not require a lease`,
      ...NO_CHANGE,
    };
  }
  const missing = missingPeers({ contract }, lost);
  if (missing === null) {
    const left = contract.peers.filter((peer) => !lost.servers.includes(peer));
    const who =
      contract.peers.length === 0
        ? 'no standby could replace it'
        : `it can still reach ${left.join(' and ')}`;
    return {
      outcome: 'goes-on',
      because: `${few}; ${name} keeps accepting writes because ${who}`,
      ...NO_CHANGE,
    };
  }
  const because = `${few}; ${name} can neither renew its lease nor reach ${missing}, so it fences itself before the lease expires`;
  return { outcome: 'stops', because, ...NO_CHANGE };
}
