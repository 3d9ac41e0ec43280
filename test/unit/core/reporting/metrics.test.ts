import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { register } from 'prom-client';
import { createLogger } from 'winston';
import { MetricsRegistry } from '../../../../src/adapters/metrics/exposition';
import { serveMetrics } from '../../../../src/adapters/metrics/metrics-server';
import {
  type ControlResponse,
  type ControlClientPort,
} from '../../../../src/adapters/control/client';
import { parseWalFileName } from '../../../../src/core/backups/archive/wal-files';
import { decide } from '../../../../src/core/reconcile/decide';
import { OperatingError } from '../../../../src/core/base/errors';
import {
  clusterMetricFamilies,
  collectClusterSamples,
} from '../../../../src/core/reporting/metrics/cluster';
import { counter, gauge, type MetricSample } from '../../../../src/core/reporting/metrics/family';
import {
  collectInstanceSamples,
  type InstanceMetricsInput,
} from '../../../../src/core/reporting/metrics/instance';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { type Report } from '../../../../src/core/model/protocol';
import { type DataLoss } from '../../../../src/core/model/state';
import { type Reason } from '../../../../src/core/base/reasons';
import { Archiver } from '../../../../src/instance/archive/archiver';
import { InstanceMetrics } from '../../../../src/instance/instance-metrics';
import { instrumentReconcileLoop, instrumentStore } from '../../../../src/operator/instrumentation';
import { parseMetricsPort } from '../../../../src/operator/metrics-port';
import { failureOf } from '../../../support/failure';
import { MemoryStore } from '../../../support/memory-store';
import { NOW_MS, running, switchover, withReport, withState } from '../../../support/world';

const MEGABYTE = 1024 * 1024;

const samplesOf = (situation: ClusterSnapshot): readonly MetricSample[] =>
  collectClusterSamples(
    buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation)),
  );

/** Returns the value of a series, or null if it is absent. The cluster label is implied. */
function valueIn(
  samples: readonly MetricSample[],
  name: string,
  labels: Readonly<Record<string, string>> = {},
): number | null {
  const wanted = JSON.stringify(Object.entries({ cluster: 'orders', ...labels }).toSorted());
  const found = samples.filter(
    (each) =>
      each.name === name && JSON.stringify(Object.entries(each.labels).toSorted()) === wanted,
  );
  expect(found).to.have.length.at.most(1);
  return found[0]?.value ?? null;
}

const archive: NonNullable<Report['archive']> = {
  last: { file: '000000010000000000000003', at: '2026-01-01T00:09:00.000Z' },
  failure: {
    file: '000000010000000000000004',
    forMs: 60_000,
    reason: 'Full' as Reason,
    message: 'no room',
  },
  waiting: 3,
  pausedLeftMs: null,
  hasWalOf: [],
  room: { sizeBytes: 100 * MEGABYTE, freeBytes: 5 * MEGABYTE, fullInMs: 30_000, stage: 'short' },
  window: {
    timeline: 1,
    points: {
      earliest: { lsn: '0/200', at: '2026-01-01T00:00:00.000Z' },
      latest: { lsn: '0/300', at: null },
    },
    because: null,
    isDisturbed: false,
  },
};

const backup: Report['backups'][number] = {
  id: 'b1',
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  server: 'pg2',
  wal: null,
  startedAt: '2026-01-01T00:01:00.000Z',
  stoppedAt: '2026-01-01T00:01:30.000Z',
  bytes: 7000,
  because: 'test',
  verification: null,
  retention: null,
};

const loss: DataLoss = { term: 1, server: 'pg1', at: '', estimatedBytes: 40, measured: null };
const lastChange = { kind: 'failover', from: 'pg2', to: 'pg1', lostBytes: 40 } as const;
const at = '2026-01-01T00:05:00.000Z';
const lastDrill = {
  ...{ id: 'd1', server: 'pg2', at, backup: 'b1', restoredTo: null, problem: null },
  durations: { unpackMs: 1000, recoverMs: 2000, checkMs: 500 },
};

describe('cluster metrics', () => {
  const pair = running();
  const rows: readonly {
    readonly name: string;
    readonly of: ClusterSnapshot;
    readonly metric: keyof typeof clusterMetricFamilies;
    readonly labels?: Readonly<Record<string, string>>;
    readonly value: number | null;
  }[] = [
    {
      name: '1 for the current phase',
      of: pair,
      metric: 'pgswarm_cluster_phase',
      labels: { phase: 'Ready' },
      value: 1,
    },
    {
      name: '0 for other phases',
      of: pair,
      metric: 'pgswarm_cluster_phase',
      labels: { phase: 'Failover' },
      value: 0,
    },
    { name: 'a running primary as up', of: pair, metric: 'pgswarm_cluster_primary_up', value: 1 },
    {
      name: 'an unresponsive primary as down',
      of: withReport(pair, 'pg1', null),
      metric: 'pgswarm_cluster_primary_up',
      value: 0,
    },
    {
      name: 'the primary as down during a switchover',
      of: switchover().stopping,
      metric: 'pgswarm_cluster_primary_up',
      value: 0,
    },
    {
      name: "the primary's name even if it is unresponsive",
      of: withReport(pair, 'pg1', null),
      metric: 'pgswarm_cluster_primary_info',
      labels: { server: 'pg1' },
      value: 1,
    },
    {
      name: 'a condition that is true',
      of: pair,
      metric: 'pgswarm_cluster_condition',
      labels: { type: 'ServersReady' },
      value: 1,
    },
    {
      name: 'a condition that is false',
      of: withReport(pair, 'pg2', null),
      metric: 'pgswarm_cluster_condition',
      labels: { type: 'ServersReady' },
      value: 0,
    },
    {
      name: 'the rule of the current decision',
      of: pair,
      metric: 'pgswarm_cluster_decision_info',
      labels: { rule: 'steady' },
      value: 1,
    },
    {
      name: 'the write downtime of the last primary change',
      of: withState(pair, { lastChange: { ...lastChange, writeGapMs: 1500, at } }),
      metric: 'pgswarm_cluster_last_change_write_gap_seconds',
      labels: { kind: 'failover' },
      value: 1.5,
    },
    {
      name: 'no write downtime if it was not measured',
      of: withState(pair, { lastChange: { ...lastChange, writeGapMs: null, at } }),
      metric: 'pgswarm_cluster_last_change_write_gap_seconds',
      labels: { kind: 'failover' },
      value: null,
    },
    {
      name: 'the bytes lost in the last primary change',
      of: withState(pair, { lastChange: { ...lastChange, writeGapMs: null, at } }),
      metric: 'pgswarm_cluster_last_change_lost_bytes',
      labels: { kind: 'failover' },
      value: 40,
    },
    {
      name: 'no size for an unknown loss',
      of: withState(pair, { lastChange: { ...lastChange, lostBytes: 0, writeGapMs: null, at } }),
      metric: 'pgswarm_cluster_last_change_lost_bytes',
      labels: { kind: 'failover' },
      value: null,
    },
    {
      name: 'the number of unknown losses',
      of: withState(pair, { losses: [loss] }),
      metric: 'pgswarm_cluster_losses_unknown',
      value: 1,
    },
    {
      name: 'the time of an unknown loss',
      of: withState(pair, { losses: [{ ...loss, at }] }),
      metric: 'pgswarm_cluster_last_loss_timestamp_seconds',
      labels: { loss: 'unknown' },
      value: Date.parse(at) / 1000,
    },
    {
      name: 'the total bytes lost',
      of: withState(pair, { losses: [loss, { ...loss, term: 2, estimatedBytes: 2 }] }),
      metric: 'pgswarm_cluster_losses_bytes',
      value: 42,
    },
    {
      name: 'an unresponsive server as unknown',
      of: withReport(pair, 'pg2', null),
      metric: 'pgswarm_server_known',
      labels: { server: 'pg2' },
      value: 0,
    },
    {
      name: 'a streaming standby',
      of: pair,
      metric: 'pgswarm_server_streaming',
      labels: { server: 'pg2' },
      value: 1,
    },
    {
      name: 'no streaming status for the primary',
      of: pair,
      metric: 'pgswarm_server_streaming',
      labels: { server: 'pg1' },
      value: null,
    },
    {
      name: "a standby's lag",
      of: pair,
      metric: 'pgswarm_server_lag_bytes',
      labels: { server: 'pg2' },
      value: 0,
    },
    {
      name: 'no lag for an unresponsive server',
      of: withReport(pair, 'pg2', null),
      metric: 'pgswarm_server_lag_bytes',
      labels: { server: 'pg2' },
      value: null,
    },
    {
      name: 'the time until an archive volume is full',
      of: withReport(pair, 'pg2', { archive }),
      metric: 'pgswarm_server_volume_full_in_seconds',
      labels: { server: 'pg2', volume: 'archive' },
      value: 30,
    },
    {
      name: 'no forecast for a volume that is not filling up',
      of: withReport(pair, 'pg2', {
        archive: { ...archive, room: { ...archive.room!, fullInMs: null } },
      }),
      metric: 'pgswarm_server_volume_full_in_seconds',
      labels: { server: 'pg2', volume: 'archive' },
      value: null,
    },
    {
      name: 'when archiving started to fail',
      of: withReport(pair, 'pg2', { archive }),
      metric: 'pgswarm_server_archive_failing_since_timestamp_seconds',
      labels: { server: 'pg2' },
      value: Date.parse('2026-01-01T00:09:00.000Z') / 1000,
    },
    {
      name: 'the beginning of the recovery window',
      of: withReport(pair, 'pg2', { archive }),
      metric: 'pgswarm_server_recovery_window_start_timestamp_seconds',
      labels: { server: 'pg2' },
      value: Date.parse('2026-01-01T00:00:00.000Z') / 1000,
    },
    {
      name: 'no end of the recovery window if it is unknown',
      of: withReport(pair, 'pg2', { archive }),
      metric: 'pgswarm_server_recovery_window_end_timestamp_seconds',
      labels: { server: 'pg2' },
      value: null,
    },
    {
      name: 'the time of the latest backup',
      of: withReport(pair, 'pg2', { backups: [backup] }),
      metric: 'pgswarm_cluster_backup_last_success_timestamp_seconds',
      labels: { method: 'base' },
      value: Date.parse(backup.stoppedAt) / 1000,
    },
    {
      name: 'the duration of the latest backup',
      of: withReport(pair, 'pg2', { backups: [backup] }),
      metric: 'pgswarm_cluster_backup_last_success_duration_seconds',
      labels: { method: 'base' },
      value: 30,
    },
    {
      name: 'a count of 0 if there are no backups',
      of: pair,
      metric: 'pgswarm_cluster_backups',
      labels: { method: 'base' },
      value: 0,
    },
    {
      name: 'a count of 0 if the only backup is corrupt',
      of: withReport(pair, 'pg2', {
        backups: [{ ...backup, verification: { at, problem: 'a file is missing' } }],
      }),
      metric: 'pgswarm_cluster_backups',
      labels: { method: 'base' },
      value: 0,
    },
    {
      name: 'how long the last drill took',
      of: withState(pair, { lastDrill }),
      metric: 'pgswarm_cluster_drill_last_duration_seconds',
      value: 3.5,
    },
    {
      name: 'no drill time if no drill has run',
      of: pair,
      metric: 'pgswarm_cluster_drill_last_timestamp_seconds',
      value: null,
    },
    {
      name: 'the remaining lease time',
      of: withLease(pair),
      metric: 'pgswarm_cluster_lease_left_seconds',
      value: 3,
    },
  ];
  for (const { name, of, metric, labels, value } of rows) {
    it(`report ${name}`, () => expect(valueIn(samplesOf(of), metric, labels)).to.equal(value));
  }

  it('have no duplicate series or missing labels', () => {
    const full = withReport(withState(withLease(pair), { lastDrill }), 'pg2', {
      archive,
      backups: [backup, { ...backup, id: 'b2', method: 'dump' }],
    });
    const samples = samplesOf(full);
    const series = samples.map(({ name, labels }) => JSON.stringify([name, labels]));
    expect(new Set(series).size).to.equal(series.length);
    for (const { name, labels } of samples) {
      const family = clusterMetricFamilies[name as keyof typeof clusterMetricFamilies];
      expect(Object.keys(labels), name).to.have.members([...family.labels]);
    }
  });

  it('use only identifiers as label values', () => {
    const values = samplesOf(withReport(pair, 'pg2', null)).flatMap(({ labels }) =>
      Object.values(labels),
    );
    expect(values.filter((value) => !/^[\w-]+$/.test(value))).to.deep.equal([]);
  });
});

function withLease(situation: ClusterSnapshot): ClusterSnapshot {
  const grants = [{ endsAtMs: NOW_MS + 3000 }];
  const contract = { ttlMs: 5000, peers: ['pg2'] };
  const observation = { ...situation.observation, grants };
  return withState({ ...situation, observation }, { contract });
}

describe('instance metrics', () => {
  const running = { systemIdentifier: '7', timeline: 2, pendingRestart: [] };
  const seen = (postgres: Report['postgres']): InstanceMetricsInput => ({
    report: { postgres, currentAssignment: null, archive: null },
    isHealthy: true,
    leaseLeftMs: null,
    contactAgeMs: 250,
  });
  const value = (postgres: Report['postgres'], name: string): number | null =>
    collectInstanceSamples(seen(postgres)).find((each) => each.name === name)?.value ?? null;
  const standby: Report['postgres'] = {
    ...{ state: 'standby', ...running, upstreamLsn: null, receiver: null },
    receivedLsn: '1/10',
    replayedLsn: '1/0',
  };
  const stopped: Report['postgres'] = { state: 'stopped', control: null, standbySignal: false };

  it('report the instance as up while PostgreSQL responds', () => {
    expect(value(standby, 'pgswarm_instance_up')).to.equal(1);
    expect(value(stopped, 'pgswarm_instance_up')).to.equal(0);
  });

  it('report WAL positions in bytes', () => {
    expect(value(standby, 'pgswarm_instance_wal_position_bytes')).to.equal(2 ** 32);
    expect(value(standby, 'pgswarm_instance_wal_received_position_bytes')).to.equal(2 ** 32 + 16);
    expect(value(stopped, 'pgswarm_instance_wal_position_bytes')).to.equal(null);
  });

  it('omit the lease on a standby and report the time since the last contact with the leader', () => {
    expect(value(standby, 'pgswarm_instance_lease_left_seconds')).to.equal(null);
    expect(value(standby, 'pgswarm_instance_leader_silence_seconds')).to.equal(0.25);
  });
});

describe('the metrics registry', () => {
  it('reads its sources on each scrape and drops stale series', async () => {
    let samples: readonly MetricSample[] = [];
    const exposition = new MetricsRegistry({ cluster: 'orders' });
    exposition.add({
      families: {
        some: gauge('Some.', 'server'),
        other: gauge('Other.'),
        ticks_total: counter('T.'),
      },
      read: () => samples,
    });
    expect(await exposition.text()).to.not.match(/^(some|other)/m);
    samples = [
      { name: 'some', labels: { server: 'pg1' }, value: 3 },
      { name: 'other', labels: {}, value: 4 },
      { name: 'ticks_total', labels: {}, value: 5 },
    ];
    await exposition.text();
    const text = await exposition.text();
    expect(text).to.match(/^some\{server="pg1",cluster="orders"\} 3$/m);
    expect(text).to.match(/^other\{cluster="orders"\} 4$/m);
    expect(text).to.match(/^ticks_total\{cluster="orders"\} 5$/m);
    samples = [];
    expect(await exposition.text()).to.not.match(/^(some|other)/m);
  });

  it('does not use the global registry', async () => {
    new MetricsRegistry().add({ families: { lonely: gauge('Lonely.') }, read: () => [] });
    expect(await register.metrics()).to.not.match(/lonely/);
  });
});

describe('the metrics server', () => {
  let server: Server;
  const exposition = new MetricsRegistry();
  let isBroken = false;
  exposition.add({
    families: { some: gauge('Some.') },
    read: () => {
      if (isBroken) throw new Error('it cannot be read');
      return [{ name: 'some', labels: {}, value: 3 }];
    },
  });
  const ask = async (path: string): Promise<Response> => {
    const { port } = server.address() as AddressInfo;
    return await fetch(`http://127.0.0.1:${port}${path}`);
  };
  before(async () => {
    server = await serveMetrics(
      { port: 0, host: '127.0.0.1' },
      exposition,
      createLogger({ silent: true }),
    );
  });
  after(() => {
    server.close();
    server.closeAllConnections();
  });

  it('serves only /metrics', async () => {
    const response = await ask('/metrics');
    expect(response.headers.get('content-type')).to.include('text/plain; version=0.0.4');
    expect(await response.text()).to.include('\nsome 3\n');
    expect((await ask('/')).status).to.equal(404);
  });

  it('reports a collection error and keeps running', async () => {
    isBroken = true;
    const response = await ask('/metrics');
    expect(response.status).to.equal(500);
    expect(await response.text()).to.include('it cannot be read');
    isBroken = false;
    expect((await ask('/metrics')).status).to.equal(200);
  });
});

describe('operator instrumentation', () => {
  it('records each loop iteration with its outcome', async () => {
    const rounds: unknown[] = [];
    let nowMs = 0;
    let hasSteps = true;
    const loop = instrumentReconcileLoop(
      {
        observe: () => {
          nowMs += 10;
          return Promise.resolve('done');
        },
        decide: () => ({ hasSteps }),
        apply: () => {
          nowMs += 5;
          return Promise.resolve('done');
        },
        failed: () => 'stale',
      },
      { monotonicMs: () => nowMs },
      { recordIteration: (...told) => rounds.push(told) },
    );
    await loop.observe();
    loop.decide();
    await loop.apply();
    hasSteps = false;
    await loop.observe();
    loop.decide();
    await loop.observe();
    loop.failed(new Error('it has moved'), 1);
    expect(rounds).to.deep.equal([
      [15, null],
      [10, null],
      [10, 'stale'],
    ]);
  });

  it('counts store writes by record type and outcome', async () => {
    const writes: string[] = [];
    const store = instrumentStore(new MemoryStore(), {
      written: (record, outcome) => writes.push(`${record} ${outcome}`),
    });
    const record = await store.create('pgswarm.leader', 1);
    await store.update(record, 2);
    const error = await failureOf(store.update(record, 3));
    expect(error).to.be.instanceOf(OperatingError);
    await store.create('pgswarm.orders.state', 1);
    expect(writes).to.deep.equal(['leader done', 'leader done', 'leader stale', 'state done']);
  });
});

describe('instance manager instrumentation', () => {
  const control = (sendHeartbeat: ControlClientPort['sendHeartbeat']): ControlClientPort => ({
    sendHeartbeat,
    watch: () => Promise.resolve(null),
    close: () => undefined,
  });
  let metrics: InstanceMetrics;
  const shows = async (name: string, value: number): Promise<void> => {
    const text = await metrics.exposition.text();
    expect(text).to.include(`\npgswarm_instance_${name}{cluster="orders",server="pg1"} ${value}\n`);
  };
  beforeEach(() => {
    metrics = new InstanceMetrics({ cluster: 'orders', server: 'pg1' });
  });

  it('counts starts, crashes and fencing separately', async () => {
    metrics.started();
    metrics.started();
    metrics.started();
    metrics.crashed();
    metrics.crashed();
    metrics.fenced();
    await shows('postmaster_starts_total', 3);
    await shows('postmaster_crashes_total', 2);
    await shows('fences_total', 1);
  });

  it('counts successful and failed heartbeats', async () => {
    const answer = {} as ControlResponse;
    expect(
      await metrics.timed(control(() => Promise.resolve(answer))).sendHeartbeat({} as Report),
    ).to.equal(answer);
    const noLeader = new OperatingError('transient', 'NoLeader', 'no operator is leading');
    const silent = metrics.timed(control(() => Promise.reject(noLeader)));
    expect(await failureOf(silent.sendHeartbeat({} as Report))).to.equal(noLeader);
    await shows('operator_request_duration_seconds_count', 1);
    await shows('operator_request_failures_total', 1);
  });

  it('counts archived WAL and failed attempts', async () => {
    const file = parseWalFileName('000000010000000000000003')!;
    let isFull = true;
    const archiver = new Archiver({
      store: { put: () => (isFull ? Promise.reject(new Error('full')) : Promise.resolve()) },
      walDirectory: '/nowhere',
      segmentBytes: MEGABYTE,
      meter: metrics,
      log: createLogger({ silent: true }),
    } as ConstructorParameters<typeof Archiver>[0]);
    await archiver.archive(file, '/nowhere/3');
    isFull = false;
    await archiver.archive(file, '/nowhere/3');
    await shows('archive_failures_total', 1);
    await shows('archive_duration_seconds_count', 1);
    await shows('archived_bytes_total', MEGABYTE);
  });
});

describe("the operator's metrics port", () => {
  it('has a default and can be changed or disabled', () => {
    expect([undefined, '', '9000', 'off'].map(parseMetricsPort)).to.deep.equal([
      7701,
      7701,
      9000,
      null,
    ]);
  });

  for (const wrong of ['0', '70000', 'on', '77.5']) {
    it(`cannot be ${wrong}`, () => {
      expect(() => parseMetricsPort(wrong)).to.throw('PGSWARM_METRICS_PORT');
    });
  }
});
