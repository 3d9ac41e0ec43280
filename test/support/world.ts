/** Builders for simulated clusters. Unspecified values default to a healthy asynchronous pair. */
import { simulateInstances, simulateStep } from '../../src/core/reconcile/plan/model';
import { decide, type Decision } from '../../src/core/reconcile/decide';
import { type Report } from '../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { type Spec } from '../../src/core/model/spec/spec';
import { type ClusterState } from '../../src/core/model/state';

export const NOW_MS = 1_000_000;

export const ASYNCHRONOUS = { synchronous: null, isAsynchronous: true } as const;

export function spec(changes: Partial<Spec> = {}): Spec {
  return {
    cluster: 'orders',
    image: null,
    postgres: { version: 17, parameters: {}, hba: [], database: 'app', owner: 'app' },
    network: { subnet: '10.0.200.0/24' },
    primary: 'pg1',
    servers: [
      { name: 'pg1', node: { hostname: 'n1' }, port: 5432 },
      { name: 'pg2', node: { hostname: 'n2' }, port: 5432 },
    ],
    switchover: { lagBytesMax: 16 * 1024 ** 2, timeoutMs: 10_000 },
    replication: ASYNCHRONOUS,
    failover: {
      mode: 'manual',
      ttlMs: 5_000,
      lagBytesMax: 16 * 1024 ** 2,
      delayMs: 0,
      diskTimeoutMs: 15_000,
      priorities: {},
      failback: 'hold',
      failbackAfterMs: 300_000,
    },
    update: { primary: 'automatic' },
    archive: { compression: 'zstd', timeoutMs: 300_000 },
    backup: { retention: { keep: null, maxAgeMs: null }, schedules: [] },
    tls: { mode: 'offered' },
    deletionPolicy: 'retain',
    ...changes,
  };
}

/** Returns an empty three-node Swarm with a newly applied spec. */
export function empty(changes: Partial<Spec> = {}): ClusterSnapshot {
  const nodes = ['n1', 'n2', 'n3'].map((hostname, index) => ({
    id: `id-${hostname}`,
    hostname,
    labels: {},
    state: 'ready',
    availability: 'active',
    isManager: true,
    address: `10.9.0.${String(index + 1)}`,
  }));
  return {
    record: {
      generation: 1,
      spec: spec(changes),
      document: {},
      formerDefaults: [],
      source: { kind: 'apply', by: 'test' },
      appliedAt: '2026-01-01T00:00:00.000Z',
      appliedDigests: [],
      deletion: null,
    },
    state: null,
    observation: {
      reports: {},
      swarm: { seenAtMs: NOW_MS, nodes, services: [], networks: [], secrets: [], tasks: [] },
      phaseSinceMs: NOW_MS,
      writeGapMs: null,
      grants: [],
      acceptedAtMs: null,
      primaryTaskSinceMs: null,
      streamingSinceMs: {},
      lateSinceMs: {},
      volumesRemoved: [],
      leadingSinceMs: 0,
    },
    nowMs: NOW_MS,
    now: '2026-01-01T00:10:00.000Z',
    leaderEpoch: 1,
    newUid: '0123456789abcdef',
    image: 'pgswarm:test',
    fingerprints: null,
  };
}

/** Simulates one decision of the operator and the instance managers' response. */
export function round(situation: ClusterSnapshot): {
  situation: ClusterSnapshot;
  decision: Decision;
} {
  const decision = decide(situation);
  const applied = decision.steps.reduce(simulateStep, situation);
  return { situation: simulateInstances(applied).situation, decision };
}

/** Applies only the first step of the next decision, which must write the state record. */
export function afterRecord(situation: ClusterSnapshot): ClusterSnapshot {
  const { steps, rule, because } = decide(situation);
  if (steps[0]?.kind !== 'record') {
    throw new Error(`${rule} did not write the state record: ${because}`);
  }
  return simulateStep(situation, steps[0]);
}

/** Simulates rounds until nothing changes, and calls `visit` for each round. */
export function settle(
  situation: ClusterSnapshot,
  visit: (situation: ClusterSnapshot, decision: Decision) => void = () => undefined,
): { situation: ClusterSnapshot; decision: Decision } {
  let now = situation;
  for (let count = 0; count < 100; count += 1) {
    const next = round(now);
    visit(now, next.decision);
    if (JSON.stringify(next.situation) === JSON.stringify(now)) return next;
    now = next.situation;
  }
  throw new Error('the simulation did not converge');
}

/** Returns a running cluster with the primary pg1 and the streaming standby pg2. */
export const running = (changes: Partial<Spec> = {}): ClusterSnapshot =>
  settle(empty(changes)).situation;

export function withSpec(situation: ClusterSnapshot, changes: Partial<Spec>): ClusterSnapshot {
  const { record } = situation;
  const generation = record.generation + 1;
  return { ...situation, record: { ...record, generation, spec: { ...record.spec, ...changes } } };
}

/** Declares a durability, and records that it is already in force. */
export const withDurability = (
  situation: ClusterSnapshot,
  synchronous: Spec['replication']['synchronous'],
): ClusterSnapshot =>
  withState(
    withSpec(situation, { replication: synchronous === null ? ASYNCHRONOUS : { synchronous } }),
    { durability: synchronous },
  );

export function withState(
  situation: ClusterSnapshot,
  changes: Partial<ClusterState>,
): ClusterSnapshot {
  if (situation.state === null) throw new Error('there is no state yet');
  return { ...situation, state: { ...situation.state, ...changes } };
}

/** Changes a server's report. Null removes the report. */
export function withReport(
  situation: ClusterSnapshot,
  server: string,
  changes: Partial<Report> | null,
): ClusterSnapshot {
  const { observation, nowMs } = situation;
  const { [server]: before, ...others } = observation.reports;
  if (changes === null) return { ...situation, observation: { ...observation, reports: others } };
  if (before === undefined) throw new Error(`${server} has not reported`);
  const report = { ...before.report, ...changes };
  const reports = { ...others, [server]: { report, seenAtMs: nowMs } };
  return { ...situation, observation: { ...observation, reports } };
}

/** Removes the result of the database inspection from a server's report. */
export function withoutContents(situation: ClusterSnapshot, server: string): ClusterSnapshot {
  const { observation } = situation;
  const seen = observation.reports[server];
  if (seen === undefined) return situation;
  const { contents: _, ...report } = seen.report;
  const reports = { ...observation.reports, [server]: { ...seen, report } };
  return { ...situation, observation: { ...observation, reports } };
}

export function withSwarm(
  situation: ClusterSnapshot,
  changes: Partial<NonNullable<ClusterSnapshot['observation']['swarm']>>,
): ClusterSnapshot {
  const { observation } = situation;
  if (observation.swarm === null) throw new Error('the Swarm has not been observed');
  return {
    ...situation,
    observation: { ...observation, swarm: { ...observation.swarm, ...changes } },
  };
}

export const stoppedReport = (
  clusterState: string,
  endLsn = '0/3000000',
  timeline = 1,
): Report['postgres'] => ({
  state: 'stopped',
  control: {
    systemIdentifier: '7000000000000000001',
    timeline,
    clusterState,
    checkpointLsn: endLsn,
    endLsn,
  },
  standbySignal: false,
});

/** Returns the situation in each phase of a switchover to pg2. */
export function switchover(): Readonly<
  Record<'pair' | 'asked' | 'checkpointing' | 'stopping' | 'promoting', ClusterSnapshot>
> {
  const pair = running();
  const asked = withSpec(pair, { primary: 'pg2' });
  const checkpointing = round(asked).situation;
  const stopping = round(checkpointing).situation;
  return { pair, asked, checkpointing, stopping, promoting: round(stopping).situation };
}
