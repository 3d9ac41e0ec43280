import { expect } from 'chai';
import { formatClusterStatus } from '../../../../src/cli/text/status-text';
import { findPrimaryMismatch } from '../../../../src/cli/wait';
import {
  MISSING_MEASUREMENT_GRACE_PERIOD_MS,
  trackConditions,
  type TrackedCondition,
} from '../../../../src/core/reporting/conditions/tracking';
import { evaluateConditions } from '../../../../src/core/reporting/conditions/verdicts';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  EMPTY_TRACKED_REPORTS,
  recordServerReport as remember,
} from '../../../../src/core/reconcile/leader-memory/reports';
import { collectClusterSamples } from '../../../../src/core/reporting/metrics/cluster';
import { type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  isClusterRunningAsDeclared,
  buildClusterStatus,
  type Condition,
  type ClusterStatus,
} from '../../../../src/core/reporting/status';
import { type WorkerReport } from '../../../../src/core/model/workers';
import { type Reason } from '../../../../src/core/base/reasons';
import { ARCHIVE, BACKUP, healthy, SPACE, withReports, WORKERS } from '../../../support/healthy';
import {
  empty,
  running,
  settle,
  spec,
  stoppedReport,
  switchover,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';
import { type ConditionType } from '../../../../src/core/model/condition-result';
import fc from '../../../support/properties';

const HEALTHY = healthy();
const SILENT_STANDBY = withReport(HEALTHY, 'pg2', null);

const status = (situation: ClusterSnapshot): ClusterStatus =>
  buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));
const find = ({ conditions }: ClusterStatus, type: ConditionType): Condition =>
  conditions.find((each) => each.type === type)!;
const summary = (of: ClusterStatus, type: ConditionType): string =>
  `${find(of, type).status} ${find(of, type).reason}`;

/** The status after the leader has seen each situation, at the given time in milliseconds. */
function after(...history: readonly (readonly [number, ClusterSnapshot])[]): ClusterStatus {
  let tracked: readonly TrackedCondition[] = [];
  for (const [nowMs, situation] of history) {
    const verdicts = evaluateConditions(
      buildClusterView(situation, situation.state!),
      decide(situation),
    );
    tracked = trackConditions(tracked, verdicts, { nowMs, now: new Date(nowMs).toISOString() });
  }
  const [, last] = history.at(-1)!;
  return buildClusterStatus(
    buildClusterView(last, last.state!),
    decide(last),
    tracked.map(({ condition }) => condition),
  );
}

const worker = (name: string, changes: Partial<WorkerReport>): Partial<Report> => ({
  workers: WORKERS.map((each) => (each.name === name ? { ...each, ...changes } : each)),
});
const failing = (name: string, forMs = 90_000, reason: Reason = 'WorkerStalled'): Partial<Report> =>
  worker(name, { failure: { reason, message: 'no progress', forMs } });

const ARCHIVE_FAILURE = {
  reason: 'ArchiveVolumeFull',
  message: 'full',
  file: 'x',
  forMs: 600_000,
} as const;
const PER_SERVER = [
  'WalArchived',
  'DataVolume',
  'ArchiveVolume',
  'Collations',
  'UpToDate',
  'CertificateValid',
  'WorkersHealthy',
  'DataIntact',
] as const;

/** The conditions that a fault must make False, depending on which servers have it. */
interface Fault {
  readonly report: Partial<Report> | null;
  readonly any?: readonly ConditionType[];
  readonly primary?: readonly ConditionType[];
  readonly both?: readonly ConditionType[];
}

const OF_PRIMARY = [
  'Ready',
  'Synchronous',
  'DatabasesReady',
  'ClientsServed',
  'TransactionAge',
] as const;
const OF_BACKUPS = ['BackupRecent', 'RecoveryWindow'] as const;
const FAULTS: readonly Fault[] = [
  { report: {} },
  { report: null, any: [...PER_SERVER, 'ServersReady'], primary: OF_PRIMARY, both: OF_BACKUPS },
  {
    report: { postgres: stoppedReport('shut down') },
    any: ['ServersReady'],
    primary: OF_PRIMARY,
    both: ['WalArchived'],
  },
  { report: { archive: null }, any: ['WalArchived', 'ArchiveVolume'], both: ['RecoveryWindow'] },
  { report: { archive: { ...ARCHIVE, failure: ARCHIVE_FAILURE } }, any: ['WalArchived'] },
  { report: { archive: { ...ARCHIVE, behindMs: 90_000 } }, any: ['WalArchived'] },
  {
    report: { archive: { ...ARCHIVE, room: { ...SPACE, stage: 'short' } } },
    any: ['ArchiveVolume'],
  },
  {
    report: { archive: { ...ARCHIVE, window: { ...ARCHIVE.window!, timeline: 0 } } },
    both: ['RecoveryWindow'],
  },
  { report: { dataVolume: null }, any: ['DataVolume'] },
  { report: { dataVolume: { ...SPACE, stage: 'full' } }, any: ['DataVolume'], primary: ['Ready'] },
  { report: { backups: [] }, both: ['BackupRecent'] },
  {
    report: { backups: [{ ...BACKUP, verification: { at: '', problem: 'damaged' } }] },
    both: ['BackupRecent'],
  },
  {
    report: { backups: [{ ...BACKUP, verification: null, isUnverified: true }] },
    both: ['BackupRecent'],
  },
  { report: { settings: { heldBack: [], refused: null, generation: 0 } }, any: ['UpToDate'] },
  { report: { certificateExpiresAt: '2026-01-02T00:00:00.000Z' }, any: ['CertificateValid'] },
  { report: { workers: [] }, any: ['WalArchived', 'DataVolume', 'ArchiveVolume', 'Collations'] },
  { report: failing('disk-space'), any: ['DataVolume', 'WorkersHealthy'], primary: ['Ready'] },
  { report: failing('open-segment'), any: ['WalArchived', 'WorkersHealthy'] },
  {
    report: failing('activity'),
    any: ['DataIntact'],
    primary: ['ClientsServed', 'TransactionAge'],
  },
  { report: { areConnectionsHanging: true }, primary: ['Ready'] },
  { report: failing('database-contents'), any: ['Collations'] },
  { report: failing('declared-objects'), primary: ['DatabasesReady'] },
  { report: failing('backup-catalogue'), both: ['BackupRecent'] },
  {
    report: worker('archive-maintenance', { lastSuccessAgeMs: 90_000 }),
    any: ['ArchiveVolume'],
    both: OF_BACKUPS,
  },
];

const PG3 = { name: 'pg3', node: { hostname: 'n3' }, port: 5432 };
const { checkpointing, stopping } = switchover();

/** Circumstances in which an early rule acts or blocks, and the conditions that they make False. */
const CIRCUMSTANCES: readonly (readonly [
  (of: ClusterSnapshot) => ClusterSnapshot,
  ...ConditionType[],
])[] = [
  [(of) => withSpec(of, { servers: [...spec().servers, PG3] }), 'ObjectsReady', 'ServersReady'],
  [(of) => withSpec(of, { primary: 'pg2' }), 'PrimaryAsDeclared'],
  [(of) => withSpec(of, { image: 'pgswarm:other' }), 'UpToDate'],
  [(of) => withSwarm(of, { secrets: [] }), 'ObjectsReady'],
  [(of) => withSwarm(of, { tasks: [] }), 'EndpointReady'],
  [(of) => withSwarm(of, { seenAtMs: 0 }), 'ObjectsReady', 'EndpointReady', 'UpToDate'],
  [(of) => withState(of, { change: checkpointing.state!.change })],
  [(of) => withState(of, { change: stopping.state!.change })],
  [(of) => withState(of, { paused: { by: 'test', since: of.now } })],
  [(of) => ({ ...of, now: '2026-01-02T00:00:00.000Z' }), 'BackupRecent', 'RestoreDrill'],
];

describe('conditions', () => {
  it('are verified in a healthy cluster', () => {
    const others = status(HEALTHY).conditions.filter(({ reason }) => reason !== 'AsDeclared');
    expect(others.map(({ type, reason }) => `${type} ${reason}`)).to.deep.equal([
      'OffSiteCopy NotConfigured',
      'RestoreDrill AwaitingFirstRun',
      'SourceFollowed NotConfigured',
    ]);
    expect(status(HEALTHY)).to.deep.include({ phase: 'Ready', warnings: [] });
  });

  it('are never True against or without evidence, whichever rule acts', () => {
    const fault = fc.constantFrom(...FAULTS);
    const pairs = fc.oneof(
      fc.tuple(fault, fault),
      fault.map((each) => [each, each] as const),
    );
    const around = fc.subarray([...CIRCUMSTANCES], { maxLength: 2 });
    const property = fc.property(pairs, around, ([first, second], circumstances) => {
      const faulty = withReport(withReport(HEALTHY, 'pg1', first.report), 'pg2', second.report);
      const situation = circumstances.reduce((of, [change]) => change(of), faulty);
      const broken = [
        first.any,
        first.primary,
        second.any,
        first.both?.filter((type) => second.both?.includes(type) === true),
        ...circumstances.map(([, ...types]) => types),
      ].flatMap((types) => types ?? []);
      const early = after([0, HEALTHY], [1, situation]);
      const late = after(
        [0, HEALTHY],
        [1, situation],
        [1 + MISSING_MEASUREMENT_GRACE_PERIOD_MS, situation],
      );
      for (const type of broken) {
        expect(summary(early, type), type).to.match(/^(False|True AwaitingEvidence)/);
        expect(summary(late, type), type).to.match(/^False (?!EvaluationFailed)/);
      }
    });
    fc.assert(property, { numRuns: 150 });
  });

  it('name the server whose archive has a lasting gap', () => {
    const archive = { ...ARCHIVE, missingFile: '00000002.history' };
    const now = status(withReport(HEALTHY, 'pg2', { archive }));
    expect(summary(now, 'RecoveryWindow')).to.equal('False ArchiveIncomplete');
    expect(find(now, 'RecoveryWindow').message).to.match(/on pg2: .* 00000002.history/);
  });

  it('keep their diagnosis while an earlier rule acts', () => {
    const stopped = withReports(running(), {
      postgres: stoppedReport('shut down'),
      archive: { ...ARCHIVE, failure: ARCHIVE_FAILURE },
    });
    const now = status(withSpec(stopped, { servers: [...spec().servers, PG3] }));
    expect(now.decision.rule).to.equal('services-create');
    expect(find(now, 'Ready')).to.include({ status: 'False', message: 'pg1 is stopped' });
    expect(summary(now, 'ServersReady')).to.equal('False StandbyNotStreaming');
    expect(summary(now, 'WalArchived')).to.equal('False ArchiveVolumeFull');
  });

  for (const [type, expected, report] of [
    ['CertificateValid', 'True AsDeclared', { certificateExpiresAt: '2026-01-15T00:10:00.000Z' }],
    [
      'CertificateValid',
      'False CertificateExpiring',
      { certificateExpiresAt: '2026-01-15T00:09:00.000Z' },
    ],
    ['CertificateValid', 'False CertificateExpired', { certificateExpiresAt: HEALTHY.now }],
    ['WorkersHealthy', 'True AsDeclared', failing('open-segment', 59_000)],
    ['WorkersHealthy', 'False WorkerStalled', failing('open-segment', 60_000)],
    ['WorkersHealthy', 'False WorkerFailed', failing('open-segment', 60_000, 'PeerUnreachable')],
  ] as const) {
    it(`report ${type} as ${expected} without blocking apply --wait`, () => {
      const now = status(withReport(HEALTHY, 'pg2', report));
      expect(summary(now, type)).to.equal(expected);
      expect(isClusterRunningAsDeclared(now)).to.equal(true);
    });
  }

  it('do not let an unavailable server hide a stalled one', () => {
    const now = status(withReport(withReport(HEALTHY, 'pg1', null), 'pg2', failing('disk-space')));
    expect(summary(now, 'DataVolume')).to.equal('False EvidenceStale');
  });

  it('do not call a primary writable while commits wait for a standby', () => {
    const postgres = {
      ...buildClusterView(HEALTHY, HEALTHY.state!).primary!.asPrimary!,
      standbys: [],
    };
    const now = status(withReport(SILENT_STANDBY, 'pg1', { postgres }));
    expect(summary(now, 'Ready')).to.equal('False WritesBlocked');
  });

  it('name the session that keeps a synchronous standby from streaming', () => {
    const [pg1, pg2] = buildClusterView(HEALTHY, HEALTHY.state!).servers;
    const alone = withReport(HEALTHY, 'pg1', { postgres: { ...pg1!.asPrimary!, standbys: [] } });
    const postgres = { ...pg2!.asStandby!, heldBy: 'process 7 is blocking WAL replay' };
    const { conditions } = status(withReport(alone, 'pg2', { postgres }));
    expect(conditions.find(({ type }) => type === 'Ready')?.message).to.include(
      'On pg2, process 7',
    );
  });

  it('survive a malformed report', () => {
    const situation = withReport(HEALTHY, 'pg1', { workers: 7 as never });
    const conditions = evaluateConditions(buildClusterView(situation, situation.state!), null);
    expect(conditions.find(({ type }) => type === 'WorkersHealthy')?.reason).to.equal(
      'EvaluationFailed',
    );
  });

  it('do not abort waiting commands during creation or a switchover', () => {
    for (const start of [empty(), withSpec(HEALTHY, { primary: 'pg2' })]) {
      const { situation } = settle(start, (now) => {
        if (now.state !== null) expect(findPrimaryMismatch(status(now))).to.equal(null);
      });
      expect(isClusterRunningAsDeclared(status(situation))).to.equal(true);
    }
  });
});

describe('the grace period', () => {
  it('ends a minute after the evidence went missing', () => {
    const at = (ms: number): string =>
      summary(after([0, HEALTHY], [1000, SILENT_STANDBY], [ms, SILENT_STANDBY]), 'WalArchived');
    expect(at(60_999)).to.equal('True AwaitingEvidence');
    expect(at(61_000)).to.equal('False ServerUnavailable');
  });

  it('neither clears a False condition nor resets its time', () => {
    const broken = withReport(HEALTHY, 'pg2', {
      archive: { ...ARCHIVE, failure: ARCHIVE_FAILURE },
    });
    const now = after([0, HEALTHY], [1000, broken], [2000, SILENT_STANDBY]);
    expect(find(now, 'WalArchived')).to.include({
      status: 'False',
      since: new Date(1000).toISOString(),
    });
  });

  it('covers the first measurements of a new cluster', () => {
    const unmeasured = withReports(HEALTHY, { archive: null, workers: [] });
    const creating = withState(unmeasured, { systemIdentifier: null });
    expect(after([0, creating], [1000, unmeasured]).phase).to.equal('Ready');
  });

  it('does not satisfy apply --wait', () => {
    const untold = withReports(HEALTHY, {
      settings: { heldBack: [], refused: null, generation: 0 },
    });
    expect(isClusterRunningAsDeclared(after([0, HEALTHY], [1000, untold]))).to.equal(false);
  });
});

describe('status text and metrics', () => {
  const text = (situation: ClusterSnapshot): string =>
    formatClusterStatus(
      { status: status(situation), operatorError: null },
      new Date(situation.now),
      (_, words) => words,
    );
  const values = (
    situation: ClusterSnapshot,
    metric: string,
    label = 'orders',
  ): readonly number[] =>
    collectClusterSamples(status(situation))
      .filter(
        ({ name, labels }) => name === `pgswarm_${metric}` && Object.values(labels).includes(label),
      )
      .map(({ value }) => value);

  it('distinguish "no backup" from "unknown"', () => {
    expect(summary(status(running()), 'BackupRecent')).to.equal('True NotConfigured');
    expect(text(running())).to.include('Warning: No backup exists');
    expect(text(withReport(running(), 'pg2', null))).to.include(
      'Could not determine whether a backup exists',
    );
  });

  it('do not count backups that only a silent server has listed', () => {
    const silent = { ...HEALTHY, nowMs: HEALTHY.nowMs + 10_000 };
    const onlyOnSilent = withReport(silent, 'pg1', { backups: [] });
    expect(status(onlyOnSilent).backups[0]).to.deep.include({ unconfirmedOn: ['pg2'] });
    expect(values(HEALTHY, 'cluster_backups', 'base')).to.deep.equal([1]);
    expect(values(onlyOnSilent, 'cluster_backups', 'base')).to.deep.equal([0]);
    expect(values(silent, 'cluster_backups', 'base')).to.deep.equal([]);
  });

  it('withhold the archive lag of a server that receives no WAL', () => {
    const idle = withReport(HEALTHY, 'pg2', { postgres: { state: 'unknown' } });
    expect(values(HEALTHY, 'server_archive_behind_seconds', 'pg2')).to.have.length(1);
    expect(values(idle, 'server_archive_behind_seconds', 'pg2')).to.deep.equal([]);
  });

  it('withhold stale measurements', () => {
    for (const [name, metric] of [
      ['open-segment', 'server_archive_behind_seconds'],
      ['archive-maintenance', 'server_recovery_window_whole'],
    ] as const) {
      expect(values(HEALTHY, metric, 'pg1')).to.have.length(1);
      expect(values(withReport(HEALTHY, 'pg1', failing(name)), metric, 'pg1')).to.deep.equal([]);
    }
    expect(text(SILENT_STANDBY)).to.include(
      'pg1 is less than 5s behind, the lag on pg2 is unknown',
    );
  });

  it('show workers, certificate expiry and endpoint addresses', () => {
    const stalled = withReport(HEALTHY, 'pg1', failing('off-site-wal'));
    expect(values(stalled, 'server_worker_failing_seconds', 'off-site-wal')).to.deep.equal([90, 0]);
    expect(values(stalled, 'server_worker_last_success_age_seconds', 'disk-space')).to.deep.equal([
      0.5, 0.5,
    ]);
    expect(values(stalled, 'server_certificate_expiry_timestamp_seconds', 'pg1')).to.deep.equal([
      Date.UTC(2026, 2) / 1000,
    ]);
    expect(text(HEALTHY)).to.include('endpoint: 10.9.0.1:6432, 10.9.0.2:6432');
  });
});

describe('worker ages in a report', () => {
  it('do not trigger a decision', () => {
    const { report } = HEALTHY.observation.reports['pg1']!;
    const next = { ...report, sequence: 2, ...worker('disk-space', { lastSuccessAgeMs: 7 }) };
    expect(remember(remember(EMPTY_TRACKED_REPORTS, report, 0), next, 1000).news).to.equal(1);
  });
});
