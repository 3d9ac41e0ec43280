/** Sample data for an established cluster, with content for every section of the page. */
import { type ArchiveStatus } from '../../src/core/backups/archive/status';
import {
  buildConditionSummaries,
  buildClusterSummary,
  type ClusterDetail,
  type DashboardData,
} from '../../src/core/reporting/overview';
import { type ClusterEvent } from '../../src/core/model/state';
import {
  type BackupStatus,
  type Condition,
  type ServerStatus,
} from '../../src/core/reporting/status';
import { healthy } from '../support/healthy';
import { decide } from '../../src/core/reconcile/decide';
import { buildClusterView } from '../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../src/core/reporting/status';

const GB = 1024 ** 3;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

const ago = (nowMs: number, ms: number): string => new Date(nowMs - ms).toISOString();

/** Returns the conditions that the production code computes for a healthy cluster. */
function healthyConditions(): readonly Condition[] {
  const situation = healthy();
  if (situation.state === null) throw new Error('the model did not create a state record');
  return buildClusterStatus(
    buildClusterView(situation, situation.state),
    decide(situation),
  ).conditions.map((each) => ({
    ...each,
    status: 'True',
  }));
}

const archive = (nowMs: number, oldestMs: number): ArchiveStatus => ({
  lastArchivedWal: '0000000300000001000000A4',
  lastArchivedAt: ago(nowMs, 34_000),
  failedSince: null,
  waiting: 0,
  behindMs: 600,
  pausedLeftMs: null,
  freeBytes: 71 * GB,
  room: { sizeBytes: 100 * GB, freeBytes: 71 * GB, fullInMs: null, stage: 'ample' },
  recoveryWindow: {
    timeline: 3,
    points: {
      earliest: { lsn: '0/2C000120', at: ago(nowMs, oldestMs) },
      latest: { lsn: '1/A4000000', at: ago(nowMs, 34_000) },
    },
    because: null,
    isDisturbed: false,
  },
});

export function server(nowMs: number, changes: Partial<ServerStatus>): ServerStatus {
  return {
    name: 'pg1',
    node: 'n1',
    address: '10.9.0.11:5432',
    role: 'standby',
    state: 'streaming',
    known: true,
    streaming: true,
    late: false,
    timeline: 3,
    receivedLsn: '1/A43F0148',
    replayedLsn: '1/A43F0148',
    lagBytes: 0,
    connections: { used: 12, allowed: 97 },
    dataVolume: { sizeBytes: 80 * GB, freeBytes: 46 * GB, fullInMs: null, stage: 'ample' },
    archive: archive(nowMs, 6.4 * 24 * HOUR),
    eligible: true,
    because: 'the standby is streaming and its lag is within the limit',
    ...changes,
  };
}

const backup = (
  nowMs: number,
  days: number,
  changes: Partial<BackupStatus> = {},
): BackupStatus => ({
  id: `backup-${days}`,
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  server: 'pg2',
  wal: { timeline: 3, startLsn: '1/2C000028', stopLsn: '1/2C000120' },
  startedAt: ago(nowMs, days * 24 * HOUR + 4 * MINUTE),
  stoppedAt: ago(nowMs, days * 24 * HOUR),
  bytes: 3.4 * GB,
  because: 'schedule nightly',
  retention: 'kept: one of the last 7 backups',
  on: ['pg1', 'pg2'],
  verifiedAt: ago(nowMs, days * 24 * HOUR - 9 * MINUTE),
  problem: null,
  ...changes,
});

const EVENTS: readonly (readonly [hours: number, rule: string, message: string])[] = [
  [151, 'declare', 'the cluster was declared'],
  [150.99, 'initialise', 'initializing pg1: all data volumes are empty'],
  [150.98, 'initialised', "pg1 was initialized as the cluster's first primary"],
  [150.9, 'record-volume', 'the data volume for pg2 is ready'],
  [125, 'backup-end', 'pg2 completed a base backup for schedule nightly'],
  [101, 'backup-end', 'pg2 completed a base backup for schedule nightly'],
  [77, 'backup-end', 'pg2 completed a base backup for schedule nightly'],
  [58, 'failover-begin', 'the primary pg1 is unavailable: its lease expired; starting a failover'],
  [58, 'failover-promote', 'promoting pg2, which has received WAL up to 1/2C03F148'],
  [53, 'backup-end', 'pg1 completed a base backup for schedule nightly'],
  [29, 'backup-end', 'pg1 completed a base backup for schedule nightly'],
  [9.2, 'switchover-begin', 'switchover from pg2 to pg1 started: declared in generation 7'],
  [
    9.2,
    'switchover-promote',
    'pg2 stopped at 1/9E000028; promoting pg1, which has replayed all WAL',
  ],
  [9.2, 'promotion-finish', 'pg1 is now the primary (previously pg2)'],
  [5, 'backup-end', 'pg2 completed a base backup for schedule nightly'],
];

export const eventsAt = (nowMs: number): readonly ClusterEvent[] =>
  EVENTS.map(([hours, rule, message]) => ({
    at: ago(nowMs, hours * HOUR),
    term: 3,
    rule,
    message,
  }));

/** Builds a cluster with the primary pg1 and the synchronous standbys pg2 and pg3. */
export function detail(nowMs: number, changes: Partial<ClusterDetail> = {}): ClusterDetail {
  return {
    cluster: 'orders',
    generation: 7,
    warnings: [],
    operations: [],
    headlines: {},
    source: {
      kind: 'file',
      path: '/etc/pgswarm/clusters/orders.yaml',
      appliedAt: ago(nowMs, 9.2 * HOUR),
    },
    followed: null,
    phase: 'Ready',
    paused: false,
    primary: 'pg1',
    declaredPrimary: 'pg1',
    term: 3,
    timeline: 3,
    override: null,
    pause: null,
    request: null,
    synchronous: { wanted: '1 of pg2, pg3', guaranteed: '1 of pg2, pg3' },
    lease: { ttlMs: 5000, leftMs: 4200, peers: ['pg2', 'pg3'] },
    losses: [],
    givenUp: [],
    servers: [
      server(nowMs, {
        role: 'primary',
        state: 'running',
        streaming: false,
        lagBytes: null,
        eligible: false,
        because: 'it is the primary',
      }),
      server(nowMs, { name: 'pg2', node: 'n2', address: '10.9.0.12:5432', lagBytes: 0 }),
      server(nowMs, {
        name: 'pg3',
        node: 'n3',
        address: '10.9.0.13:5432',
        lagBytes: 41_200,
        receivedLsn: '1/A43E6058',
        archive: archive(nowMs, 4.2 * 24 * HOUR),
      }),
    ],
    conditions: healthyConditions(),
    endpoints: ['10.9.0.11:6432', '10.9.0.12:6432', '10.9.0.13:6432'],
    lastChange: {
      kind: 'switchover',
      from: 'pg2',
      to: 'pg1',
      writeGapMs: 136,
      lostBytes: 0,
      at: ago(nowMs, 9.19 * HOUR),
    },
    backupUnderWay: null,
    lastBackup: null,
    rehearsalUnderWay: null,
    lastDrill: null,
    backups: [5.2, 4.2, 3.2, 2.2, 1.2, 0.2].map((days) =>
      backup(nowMs, days, days > 2 ? {} : { on: ['pg1', 'pg2', 'pg3'] }),
    ),
    schedules: [
      {
        name: 'nightly',
        schedule: '0 2 * * *',
        timeZone: 'UTC',
        suspended: false,
        nextDueAt: new Date(nowMs + 19 * HOUR).toISOString(),
        lastDueAt: ago(nowMs, 5 * HOUR),
        lastBegunAt: ago(nowMs, 5 * HOUR),
      },
    ],
    offSiteSummary: null,
    decision: { rule: 'steady', because: 'the cluster matches its spec' },
    events: eventsAt(nowMs),
    change: null,
    synchronousStandbys: ['pg2', 'pg3'],
    steps: [],
    findings: [],
    ...changes,
  };
}

/** Returns the same cluster shortly after its primary stopped responding. */
export function midFailover(cluster: ClusterDetail, nowMs: number): ClusterDetail {
  const because =
    'the lease of pg1 expires in 0.9 s; pg2 and pg3 have reported their WAL positions';
  return {
    ...cluster,
    phase: 'Failover',
    lease: { ttlMs: 5000, leftMs: 900, peers: ['pg2', 'pg3'] },
    servers: cluster.servers.map((each) => ({
      ...each,
      streaming: false,
      lagBytes: null,
      eligible: false,
      ...(each.role === 'primary'
        ? { role: null, state: 'unknown', known: false }
        : { state: 'not streaming', because: 'a failover is in progress' }),
    })),
    decision: { rule: 'failover-await', because },
    change: {
      id: '3.9',
      kind: 'failover',
      from: 'pg1',
      to: null,
      phase: 'electing',
      reason: 'it last reported 4.1 s ago',
      harmless: null,
      knownLsn: '1/A43F0148',
      generation: 7,
      startedAt: ago(nowMs, 1100),
      shutdownLsn: null,
    },
    conditions: cluster.conditions.map((each) =>
      each.type === 'Ready' || each.type === 'ServersReady'
        ? {
            ...each,
            status: 'False',
            reason: each.type === 'Ready' ? 'Electing' : 'NotStreaming',
            message:
              each.type === 'Ready' ? because : 'pg2 and pg3 are not streaming from the primary',
            since: ago(nowMs, 4100),
          }
        : each,
    ),
    events: [
      ...cluster.events,
      {
        at: ago(nowMs, 1100),
        term: 3,
        rule: 'failover-begin',
        message: 'the primary pg1 is unavailable: it last reported 3.0 s ago; starting a failover',
      },
    ],
  };
}

/** Builds an overview that contains only this cluster, with its details. */
export function overviewOf(cluster: ClusterDetail, nowMs: number): DashboardData {
  return {
    at: new Date(nowMs).toISOString(),
    clusters: [buildClusterSummary(cluster.cluster, cluster)],
    cluster: { ...cluster, headlines: buildConditionSummaries(cluster) },
  };
}
