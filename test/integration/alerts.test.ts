/**
 * Tests each alert with promtool and synthetic series. An alert must fire when expected, but not
 * below its threshold or before its `for` duration has elapsed.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseDuration } from '../../src/core/base/quantities';
import { alertRules, MONITORING } from '../support/monitoring';
import { findPrometheus, promtool } from './support/prometheus';

/** Values for each series. `0x40` repeats 0 for 40 steps of 15 s, and `_` is a missing sample. */
type World = Readonly<Record<string, string>>;

interface Row {
  readonly alert: string;
  /** The expected summary, or null if the alert must not fire. */
  readonly says: string | null;
  readonly world: World;
  /** The evaluation time. Defaults to one minute after the alert's `for` duration. */
  readonly at?: string;
  /** The expected labels, apart from the severity. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly name?: string;
}

const OPERATOR = '{cluster="orders", instance="pgswarm_operator@n1"';
/** Repeats a value for five hours. */
const FOR_LONG = 'x1200';
const condition = (type: string, value: string): World => ({
  [`pgswarm_cluster_condition${OPERATOR}, type="${type}"}`]: value,
});
const cluster = (name: string, value: string, labels = ''): World => ({
  [`pgswarm_cluster_${name}${OPERATOR}${labels}}`]: value,
});
const server = (name: string, value: string, labels = ''): World => ({
  [`pgswarm_server_${name}${OPERATOR}, server="pg2"${labels}}`]: value,
});
const instance = (name: string, value: string): World => ({
  [`pgswarm_instance_${name}{cluster="orders", server="pg1", instance="pgswarm-orders-pg1@n1"}`]:
    value,
});
const MEGABYTE = 1024 * 1024;
const DAY = 86_400;
const whole = { labels: {} } as const;
const PG1 = { labels: { cluster: 'orders', server: 'pg1' } } as const;
const PG2 = { labels: { cluster: 'orders', server: 'pg2' } } as const;

/** Builds the test cases for an alert that is based on a condition. */
const ofCondition = (alert: string, type: string, says: string): readonly Row[] => [
  { alert, says, world: condition(type, `0${FOR_LONG}`) },
  { alert, says: null, name: 'when the condition is true', world: condition(type, `1${FOR_LONG}`) },
  {
    ...{
      alert,
      says: null,
      name: 'before its duration has elapsed',
      world: condition(type, `0${FOR_LONG}`),
    },
    at: `${secondsOf(alert) - 30}s`,
  },
  {
    alert,
    says: null,
    name: 'for an unrelated condition',
    world: condition(type === 'Ready' ? 'SpecValid' : 'Ready', `0${FOR_LONG}`),
  },
];

const NO_LEADER =
  'pgswarm: there is no operator leader, so reconciliation and failover are unavailable';
const leader = (node: string, value: string): World => ({
  [`pgswarm_operator_leader{instance="pgswarm_operator@${node}"}`]: value,
});

const rows: readonly Row[] = [
  {
    ...{ alert: 'PgswarmNoLeader', says: NO_LEADER, ...whole },
    world: { ...leader('n1', '0x40'), ...leader('n2', '0x40') },
    at: '2m',
  },
  {
    alert: 'PgswarmNoLeader',
    says: NO_LEADER,
    ...whole,
    name: 'when no operator is running',
    world: {},
    at: '2m',
  },
  {
    ...{ alert: 'PgswarmNoLeader', says: null, name: 'during a leadership handover' },
    world: { ...leader('n1', '1x10 0x40'), ...leader('n2', '0x12 1x40') },
    at: '5m',
  },
  {
    alert: 'PgswarmNotMeasured',
    says: 'pgswarm-orders-pg1@n1: Prometheus could not scrape this target',
    world: up('0x60'),
    labels: { job: 'pgswarm', instance: 'pgswarm-orders-pg1@n1' },
  },
  { alert: 'PgswarmNotMeasured', says: null, name: 'for a reachable target', world: up('1x60') },
  {
    alert: 'PgswarmNoPrimary',
    says: 'orders: no primary accepts writes',
    world: {
      ...cluster('primary_up', '0x40'),
      ...cluster('phase', '1x40', ', phase="Unavailable"'),
    },
    at: '1m',
  },
  {
    ...{ alert: 'PgswarmNoPrimary', says: null, name: 'for a short failover' },
    world: cluster('primary_up', '1x4 0 1x40'),
    at: '1m45s',
  },
  {
    ...{ alert: 'PgswarmNoPrimary', says: null, name: 'for a cluster that is being created' },
    world: { ...cluster('primary_up', '0x40'), ...cluster('phase', '1x40', ', phase="Creating"') },
    at: '5m',
  },
  {
    ...{ alert: 'PgswarmNoPrimary', name: 'between two operator leaders', at: '2m30s' },
    says: 'orders: no primary accepts writes',
    world: cluster('primary_up', '0x8 stale _ 0x20'),
  },
  ...(
    [
      ['PgswarmNotRedundant', 'ServersReady', 'ServerJoining'],
      ['PgswarmArchiveFailing', 'WalArchived', 'Creating'],
    ] as const
  ).map(([alert, type, reason]) => ({
    ...{ alert, says: null, name: `with reason ${reason}` },
    world: {
      ...condition(type, '0x40'),
      ...cluster('condition_info', '1x40', `, type="${type}", reason="${reason}"`),
    },
  })),
  {
    alert: 'PgswarmDataDiskFault',
    says: 'orders: the data disk of pg2 hangs or returns I/O errors',
    world: server('data_disk_healthy', '0x40'),
    ...PG2,
  },
  { alert: 'PgswarmDataDiskFault', says: null, world: server('data_disk_healthy', '1x6 0 0 1x40') },
  ...ofCondition(
    'PgswarmNotRedundant',
    'ServersReady',
    'orders: a standby is unavailable or is not replicating',
  ),
  ...ofCondition(
    'PgswarmNotSynchronous',
    'Synchronous',
    'orders: there are fewer synchronous standbys than configured',
  ),
  ...ofCondition(
    'PgswarmDatabasesDiffer',
    'DatabasesReady',
    'orders: a role, database or extension differs from the spec, or a subscription is stalled',
  ),
  ...ofCondition(
    'PgswarmOffSiteCopyBehind',
    'OffSiteCopy',
    'orders: off-site uploads are failing or lagging, or the off-site copy cannot be restored',
  ),
  ...ofCondition(
    'PgswarmEndpointDown',
    'EndpointReady',
    'orders: an endpoint is not accepting connections',
  ),
  {
    alert: 'PgswarmClientsWaiting',
    says: 'orders: clients are waiting for a server connection',
    world: {
      'pgswarm_endpoint_wait_seconds{cluster="orders",endpoint_node="n1",kind="rw"}': '30x40',
    },
  },
  {
    ...{ alert: 'PgswarmClientsWaiting', says: null, name: 'for short waits' },
    world: {
      'pgswarm_endpoint_wait_seconds{cluster="orders",endpoint_node="n1",kind="rw"}': '4x40',
    },
  },
  {
    ...{ alert: 'PgswarmReplicationLag', says: 'orders: pg2 is 128MiB behind', ...PG2 },
    world: { ...server('lag_bytes', `${128 * MEGABYTE}x40`), ...server('late', '0x40') },
    at: '6m',
  },
  {
    ...{ alert: 'PgswarmReplicationLag', says: null, name: 'for lag below the threshold' },
    world: { ...server('lag_bytes', `${63 * MEGABYTE}x40`), ...server('late', '0x40') },
    at: '6m',
  },
  {
    ...{ alert: 'PgswarmReplicationLag', says: null, name: 'for a delayed standby' },
    world: { ...server('lag_bytes', `${128 * MEGABYTE}x40`), ...server('late', '1x40') },
    at: '6m',
  },
  {
    alert: 'PgswarmDataLost',
    says: 'orders: the last change of primary lost 2MiB of WAL',
    world: lost(2 * MEGABYTE),
  },
  {
    alert: 'PgswarmDataLost',
    name: 'when the loss is unknown',
    labels: { cluster: 'orders', loss: 'unknown' },
    says: 'orders: a recent failover may have lost data',
    world: { ...lost(5), ...cluster('last_loss_timestamp_seconds', '0x40', ', loss="unknown"') },
  },
  {
    alert: 'PgswarmDataLost',
    name: 'after a later change that lost nothing',
    labels: { cluster: 'orders', loss: 'measured' },
    says: 'orders: a recent failover lost data',
    world: { ...lost(0), ...cluster('last_loss_timestamp_seconds', '0x40', ', loss="measured"') },
  },
  { alert: 'PgswarmDataLost', says: null, name: 'when no data was lost', world: lost(0) },
  { alert: 'PgswarmDataLost', says: null, name: 'two days later', world: lost(5, -2 * DAY) },
  {
    alert: 'PgswarmLeaseLost',
    says: 'orders: pg1 fenced itself because its lease expired',
    ...PG1,
    world: instance('fences_total', '0x20 1x100'),
    at: '7m',
  },
  {
    ...{ alert: 'PgswarmLeaseLost', says: null, name: 'an hour later' },
    world: instance('fences_total', '0x20 1x400'),
    at: '1h',
  },
  {
    alert: 'PgswarmPostgresCrashes',
    says: 'orders: PostgreSQL on pg1 has crashed more than once',
    ...PG1,
    world: instance('postmaster_crashes_total', '0x40 1x20 2x100'),
    at: '20m',
  },
  {
    ...{ alert: 'PgswarmPostgresCrashes', says: null, name: 'for a single crash' },
    world: instance('postmaster_crashes_total', '0x40 1x100'),
    at: '20m',
  },
  {
    alert: 'PgswarmPostgresCrashes',
    name: 'for crashed backends',
    says: 'orders: PostgreSQL on pg1 has crashed more than once',
    ...PG1,
    world: {
      'pgswarm_instance_interruptions_total{cluster="orders", server="pg1", reason="SessionsEnded"}':
        '0x40 1x20 2x100',
    },
    at: '20m',
  },
  ...ofCondition(
    'PgswarmClientsBlocked',
    'ClientsServed',
    'orders: applications cannot log in or write',
  ),
  ...ofCondition(
    'PgswarmTransactionAge',
    'TransactionAge',
    'orders: transaction IDs are approaching wraparound, or a prepared transaction is still open',
  ),
  ...ofCondition('PgswarmDataCorrupt', 'DataIntact', 'orders: a server has damaged pages'),
  ...ofCondition('PgswarmArchiveFailing', 'WalArchived', 'orders: WAL is not being archived'),
  ...ofCondition(
    'PgswarmRecoveryWindowGap',
    'RecoveryWindow',
    'orders: the recovery window has a gap, so some points in time cannot be restored',
  ),
  ...ofCondition(
    'PgswarmBackupNotRecent',
    'BackupRecent',
    'orders: the last backup failed, or a scheduled backup is overdue',
  ),
  {
    alert: 'PgswarmBackupTooOld',
    says: 'orders: no base backup has completed in the last 8 days',
    world: backup(-8 * DAY, 1),
  },
  {
    alert: 'PgswarmBackupTooOld',
    says: 'orders: no base backup has completed in the last 8 days',
    name: 'when there is no backup',
    world: cluster('backups', `0${FOR_LONG}`, ', method="base"'),
  },
  {
    ...{ alert: 'PgswarmBackupTooOld', says: null, name: 'for a week-old backup' },
    world: backup(-7 * DAY, 1),
  },
  ...ofCondition('PgswarmDrillFailed', 'RestoreDrill', 'orders: the last restore drill failed'),
  {
    alert: 'PgswarmDrillTooOld',
    says: 'orders: no restore drill has run in the last 35 days',
    world: cluster('drill_last_timestamp_seconds', `${-35 * DAY}${FOR_LONG}`),
  },
  {
    ...{ alert: 'PgswarmDrillTooOld', says: null, name: 'for a month-old drill' },
    world: cluster('drill_last_timestamp_seconds', `${-30 * DAY}${FOR_LONG}`),
  },
  { alert: 'PgswarmDrillTooOld', says: null, name: 'when no drill has run', world: {} },
  ...(['Data', 'Archive'] as const).flatMap((volume): readonly Row[] => {
    const alert = `Pgswarm${volume}VolumeFilling`;
    const which = `${volume === 'Data' ? 'a' : 'an'} ${volume.toLowerCase()}`;
    const says = `orders: ${which} volume is running out of disk space`;
    const label = `, volume="${volume.toLowerCase()}"`;
    const other = `, volume="${volume === 'Data' ? 'archive' : 'data'}"`;
    const at = '10m';
    return [
      ...ofCondition(alert, `${volume}Volume`, says),
      {
        ...{ alert, says, name: 'for a volume that will be full in three hours', at },
        world: server('volume_full_in_seconds', '10800x60', label),
      },
      {
        ...{ alert, says: null, name: 'for a volume that will be full in five hours', at },
        world: server('volume_full_in_seconds', '18000x60', label),
      },
      {
        ...{ alert, says: null, name: 'for the other volume', at },
        world: server('volume_full_in_seconds', '10800x60', other),
      },
    ];
  }),
  ...ofCondition(
    'PgswarmPrimaryNotAsDeclared',
    'PrimaryAsDeclared',
    'orders: the current primary differs from the declared primary',
  ),
  ...ofCondition(
    'PgswarmSpecRefused',
    'SpecValid',
    'orders: the cluster file was rejected; the last valid spec remains in effect',
  ),
  ...ofCondition(
    'PgswarmSourceNotFollowed',
    'SourceFollowed',
    'orders: changes in the Git repository are not being applied',
  ),
  ...ofCondition(
    'PgswarmCollationsDiffer',
    'Collations',
    'orders: indexes or stored values come from a different collation library or major version',
  ),
  ...ofCondition(
    'PgswarmCertificateExpiring',
    'CertificateValid',
    'orders: the TLS certificate expires within 14 days or is unusable',
  ),
  ...ofCondition(
    'PgswarmWorkerFailing',
    'WorkersHealthy',
    'orders: a background worker is failing or stalled',
  ),
  ...['ServerUnavailable', 'EvidenceStale'].map((reason) => ({
    alert: 'PgswarmArchiveFailing',
    name: `with reason ${reason}`,
    says: reason === 'ServerUnavailable' ? null : 'orders: WAL is not being archived',
    world: {
      ...condition('WalArchived', '0x40'),
      ...cluster('condition_info', '1x40', `, type="WalArchived", reason="${reason}"`),
    },
  })),
  ...ofCondition(
    'PgswarmNotUpToDate',
    'UpToDate',
    'orders: some servers are not running the declared settings or image',
  ),
  ...ofCondition(
    'PgswarmObjectsNotReady',
    'ObjectsReady',
    'orders: the Docker network, secrets or services differ from the spec',
  ),
  {
    alert: 'PgswarmPaused',
    says: 'orders: the cluster has been paused for over 4 hours, so automatic failover is disabled',
    world: cluster('paused', `1${FOR_LONG}`),
  },
  {
    ...{ alert: 'PgswarmPaused', says: null, name: 'for a one-hour pause' },
    world: cluster('paused', `1x240 0${FOR_LONG}`),
    at: '1h',
  },
];

/** Returns an alert's `for` duration in seconds. */
function secondsOf(alert: string): number {
  const text = alertRules().find((rule) => rule.alert === alert)?.for ?? '';
  const parsed = parseDuration(text);
  if (parsed.kind === 'problem') throw new Error(`${alert} has an invalid duration: ${text}`);
  return parsed.value / 1000;
}

function lost(bytes: number, atSeconds = 0): World {
  const kind = ', kind="failover"';
  return {
    ...cluster('last_change_lost_bytes', `${bytes}x40`, kind),
    ...cluster('last_change_timestamp_seconds', `${atSeconds}x40`, kind),
  };
}

function up(value: string): World {
  return { 'up{job="pgswarm", instance="pgswarm-orders-pg1@n1"}': value };
}

function backup(atSeconds: number, count: number): World {
  const base = ', method="base"';
  return {
    ...cluster('backups', `${count}${FOR_LONG}`, base),
    ...cluster('backup_last_success_timestamp_seconds', `${atSeconds}${FOR_LONG}`, base),
  };
}

const DOCS = 'https://git.example.com/pgswarm/';

describe('the alerts', () => {
  const programs = findPrometheus() ?? '';
  let folder: string;

  before(function () {
    if (programs === '') {
      console.log('    skipped: needs Prometheus');
      this.skip();
    }
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-alerts-'));
  });
  after(() => {
    if (programs !== '') rmSync(folder, { recursive: true, force: true });
  });

  for (const { alert, labels: severityAnd } of alertRules()) {
    it(`${alert} fires only when expected`, async () => {
      const own = rows.filter((row) => row.alert === alert);
      expect(own.some(({ says }) => says !== null)).to.equal(true);
      expect(own.some(({ says }) => says === null)).to.equal(true);
      const { annotations } = alertRules().find((rule) => rule.alert === alert)!;
      const tests = own.map(
        ({
          says,
          world,
          at = `${secondsOf(alert) + 60}s`,
          labels = { cluster: 'orders' },
          name,
        }) => ({
          name: `${alert} ${name ?? ''}`,
          interval: '15s',
          external_labels: { pgswarm_docs: DOCS },
          input_series: Object.entries(world).map(([series, values]) => ({ series, values })),
          alert_rule_test: [
            {
              ...{ eval_time: at, alertname: alert },
              exp_alerts:
                says === null
                  ? []
                  : [
                      {
                        exp_labels: { ...labels, ...severityAnd },
                        exp_annotations: {
                          runbook_url: DOCS + annotations.runbook_url,
                          summary: says,
                        },
                      },
                    ],
            },
          ],
        }),
      );
      const file = join(folder, `${alert}.json`);
      const rule_files = [join(MONITORING, 'alerts.yml')];
      writeFileSync(file, JSON.stringify({ rule_files, evaluation_interval: '15s', tests }));
      await promtool(programs, ['test', 'rules', file]);
    });
  }
});
