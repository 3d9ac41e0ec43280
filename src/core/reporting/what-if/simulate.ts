/**
 * Simulates a cluster after servers or nodes fail, using the operator's real `decide` function and
 * simulated instance managers that follow their assignments. Apart from role changes, the surviving
 * servers keep reporting the values that were last observed.
 */
import { mapValues } from '../../base/objects';
import { buildAssignment } from '../../reconcile/assignment';
import { decide, type Decision } from '../../reconcile/decide';
import { simulateStep } from '../../reconcile/plan/model';
import { withoutImageChecks } from '../../swarm/services/image-checks';
import { type ClusterObservation } from '../../model/observation';
import {
  REPORT_MAX_AGE_MS,
  type PostgresReport,
  type PrimaryReport,
  type Report,
} from '../../model/protocol';
import { type ServerView, type ClusterSnapshot, type ClusterView } from '../../model/situation';
import { buildClusterView } from '../../reconcile/build-view';
import { describeSteps } from '../../model/steps';
import { type FailureTargets } from './failure-targets';
import { getConfirmedLsns } from '../../availability/failover/primary-position';
import { along } from '../../postgres/position';
import { type ConfirmedLsns } from '../../postgres/replication-types';
import { renderSynchronousStandbyNames } from '../../model/sync-sets';

/** A decision that the operator would make. */
export interface SimulatedDecision {
  readonly rule: string;
  readonly because: string;
  readonly does: readonly string[];
}

export interface FailureSimulation {
  readonly decisions: readonly SimulatedDecision[];
  /** The last snapshot in which the primary had not been replaced. */
  readonly election: ClusterSnapshot;
  readonly end: ClusterSnapshot;
  /** The last decision of the simulation. */
  readonly decision: Decision;
}

const TICK_MS = 500;
/**
 * How long the simulation continues after the lease and the failover delay have expired. If no
 * failover has occurred by then, none is predicted.
 */
const SIMULATION_MARGIN_MS = 12_000;

export function simulateFailure(
  situation: ClusterSnapshot,
  lost: FailureTargets,
): FailureSimulation {
  const { ttlMs, delayMs } = situation.record.spec.failover;
  const decisions: SimulatedDecision[] = [];
  let now = withLoss(situation, lost);
  const endMs = now.nowMs + ttlMs + delayMs + SIMULATION_MARGIN_MS;
  let election = now;
  for (;;) {
    if (now.state?.term === situation.state?.term) election = now;
    const decision = decide(withoutImageChecks(now));
    const does = describeSteps(decision.steps);
    if (does.length > 0) decisions.push({ rule: decision.rule, because: decision.because, does });
    if (now.nowMs >= endMs || isOver(situation, now)) {
      return { decisions, election, end: now, decision };
    }
    now = advanceTime(afterInstances(afterDecision(now, decision), lost));
  }
}

/** Whether a change of primary has completed. */
const isOver = ({ state: before }: ClusterSnapshot, { state }: ClusterSnapshot): boolean =>
  state !== null && state.term !== before?.term && state.change === null;

// ── the loss ─────────────────────────────────────────────────────────────────────────────────

/**
 * Marks the lost servers' reports as stale, and assumes that the primary's lease was just renewed.
 */
function withLoss(situation: ClusterSnapshot, lost: FailureTargets): ClusterSnapshot {
  const { observation, nowMs, state, record } = situation;
  const primary = state?.primary ?? '';
  const ttlMs = state?.contract?.ttlMs ?? record.spec.failover.ttlMs;
  const confirmed = state === null ? {} : getConfirmedLsns(buildClusterView(situation, state));
  const reports = mapValues(observation.reports, ({ report, seenAtMs }, server) =>
    lost.servers.includes(server)
      ? { report, seenAtMs: Math.min(seenAtMs, nowMs - REPORT_MAX_AGE_MS - 1) }
      : {
          report: disconnectLostServers(withConfirmedWal(report, confirmed), primary, lost),
          seenAtMs,
        },
  );
  return {
    ...situation,
    observation: {
      ...observation,
      grants: [{ endsAtMs: nowMs + ttlMs }],
      reports,
      swarm: swarmWithout(situation, lost),
    },
  };
}

/** A streaming standby's report can be older than the primary's, and would then suggest lost WAL. */
function withConfirmedWal(report: Report, confirmed: ConfirmedLsns): Report {
  const { postgres, server } = report;
  const lsn = Object.hasOwn(confirmed, server) ? confirmed[server] : undefined;
  if (
    lsn === undefined ||
    postgres.state !== 'standby' ||
    postgres.receiver?.status !== 'streaming'
  ) {
    return report;
  }
  return {
    ...report,
    postgres: { ...postgres, receivedLsn: along(postgres).furthest(lsn, postgres.receivedLsn) },
  };
}

function disconnectLostServers(report: Report, primary: string, lost: FailureTargets): Report {
  const { postgres } = report;
  if (postgres.state === 'standby' && lost.servers.includes(report.follows ?? primary)) {
    return { ...report, postgres: { ...postgres, receiver: null } };
  }
  if (postgres.state !== 'primary') return report;
  const standbys = postgres.standbys.filter(({ server }) => !lost.servers.includes(server));
  return { ...report, postgres: { ...postgres, standbys } };
}

function swarmWithout(
  { observation: { swarm } }: ClusterSnapshot,
  lost: FailureTargets,
): ClusterObservation['swarm'] {
  if (swarm === null) return null;
  const nodes = swarm.nodes.map((node) =>
    lost.nodes.includes(node.id) ? { ...node, state: 'down' } : node,
  );
  return { ...swarm, nodes };
}

// ── time ─────────────────────────────────────────────────────────────────────────────────────

function afterDecision(before: ClusterSnapshot, { steps }: Decision): ClusterSnapshot {
  const after = steps.reduce(simulateStep, before);
  const [then, now] = [before.state, after.state];
  const phaseOf = (state: ClusterSnapshot['state']): string =>
    `${state?.change?.id ?? ''} ${state?.change?.phase ?? ''}`;
  if (phaseOf(then) === phaseOf(now)) return after;
  return { ...after, observation: { ...after.observation, phaseSinceMs: after.nowMs } };
}

/**
 * Advances the simulation by one tick. The reporting servers send new reports, and their lease
 * extension timers count down.
 */
function advanceTime(situation: ClusterSnapshot): ClusterSnapshot {
  const { observation } = situation;
  const nowMs = situation.nowMs + TICK_MS;
  const reports = mapValues(observation.reports, (received) => {
    if (situation.nowMs - received.seenAtMs > REPORT_MAX_AGE_MS) return received;
    const { promiseLeftMs } = received.report;
    const leftMs = promiseLeftMs === null ? null : Math.max(0, promiseLeftMs - TICK_MS);
    return { report: { ...received.report, promiseLeftMs: leftMs }, seenAtMs: nowMs };
  });
  const swarm = observation.swarm && { ...observation.swarm, seenAtMs: nowMs };
  return {
    ...situation,
    nowMs,
    now: new Date(Date.parse(situation.now) + TICK_MS).toISOString(),
    observation: { ...observation, reports, swarm },
  };
}

// ── instances ────────────────────────────────────────────────────────────────────────────────

function afterInstances(situation: ClusterSnapshot, lost: FailureTargets): ClusterSnapshot {
  const { state, observation } = situation;
  if (state === null) return situation;
  const view = buildClusterView(situation, state);
  const reports = { ...observation.reports };
  for (const server of view.servers) {
    const received = reports[server.name];
    if (server.report === null || received === undefined) continue;
    if (lost.servers.includes(server.name)) continue;
    reports[server.name] = { ...received, report: applyAssignment(view, server, received.report) };
  }
  return { ...situation, observation: { ...observation, reports } };
}

/** Updates a report to acknowledge the assignment and reflect the assigned role. */
function applyAssignment(view: ClusterView, server: ServerView, report: Report): Report {
  const { task, term, leaderEpoch, rollCall } = buildAssignment(view, server);
  const contract = task.kind === 'primary' ? task.contract : null;
  const currentAssignment = { term, leaderEpoch, task: task.kind, contract, rollCall };
  if (task.kind !== 'primary') return { ...report, currentAssignment };
  return { ...report, currentAssignment, postgres: asPrimary(view, report.postgres) };
}

function asPrimary({ state }: ClusterView, postgres: PostgresReport): PostgresReport {
  if (postgres.state === 'primary') return { ...postgres, ...syncOf(state) };
  if (postgres.state !== 'standby') return postgres;
  return {
    state: 'primary',
    systemIdentifier: postgres.systemIdentifier,
    timeline: postgres.timeline + 1,
    lsn: postgres.receivedLsn ?? postgres.replayedLsn,
    standbys: [],
    ...syncOf(state),
    pendingRestart: [],
  };
}

const syncOf = (
  state: NonNullable<ClusterSnapshot['state']>,
): Pick<PrimaryReport, 'syncNames' | 'isSyncInForce'> => ({
  syncNames: renderSynchronousStandbyNames(state.sync.wanted),
  isSyncInForce: true,
});
