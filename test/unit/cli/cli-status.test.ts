import { expect } from 'chai';
import { formatBackups } from '../../../src/cli/commands/backup';
import { plainTextStyler } from '../../../src/cli/text/output';
import { formatAge } from '../../../src/cli/text/quantity-text';
import { formatClusterList, formatClusterStatus } from '../../../src/cli/text/status-text';
import { type ArchiveStatus } from '../../../src/core/backups/archive/status';
import { type RecoveryWindowReport } from '../../../src/core/model/types/archive';
import { type WalDivergence } from '../../../src/core/model/protocol';
import { type DataLoss } from '../../../src/core/model/state';
import {
  isClusterRunningAsDeclared,
  type BackupStatus,
  type ServerStatus,
  type ClusterStatus,
} from '../../../src/core/reporting/status';
import { type Reason } from '../../../src/core/base/reasons';

const NOW = new Date('2026-01-01T12:00:00.000Z');

const server = (changes: Partial<ServerStatus>): ServerStatus => ({
  name: 'pg1',
  node: 'n1',
  address: '192.0.2.1:5432',
  role: 'primary',
  state: 'running',
  known: true,
  streaming: false,
  late: false,
  timeline: 3,
  receivedLsn: '0/5000000',
  replayedLsn: '0/5000000',
  lagBytes: null,
  connections: null,
  dataVolume: null,
  archive: null,
  eligible: false,
  because: 'it is the primary',
  ...changes,
});

const PG2 = { name: 'pg2', node: 'n2', address: '192.0.2.2:5432', role: 'standby' } as const;

const READY: ClusterStatus = {
  cluster: 'orders',
  generation: 4,
  warnings: [],
  endpoints: [],
  operations: [],
  source: { kind: 'apply', by: 'test', appliedAt: '2026-01-01T00:00:00.000Z' },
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
  synchronous: null,
  lease: null,
  losses: [],
  givenUp: [],
  servers: [server({}), server({ ...PG2, state: 'streaming', lagBytes: 0 })],
  conditions: [
    { type: 'Ready', status: 'True', reason: 'AsDeclared', message: 'the primary accepts writes' },
  ],
  backupUnderWay: null,
  lastBackup: null,
  rehearsalUnderWay: null,
  lastDrill: null,
  backups: [],
  schedules: [],
  lastChange: {
    kind: 'switchover',
    from: 'pg2',
    to: 'pg1',
    writeGapMs: 87.4,
    lostBytes: 0,
    at: '2026-01-01T11:55:30.000Z',
  },
  decision: { rule: 'steady', because: 'everything is as the spec wants it' },
};

const REFUSED: ClusterStatus = {
  ...READY,
  phase: 'Degraded',
  declaredPrimary: 'pg2',
  servers: [
    server({}),
    server({ ...PG2, state: 'cloning from pg1, 120 of 300 MB (attempt 2)', lagBytes: 83_886_080 }),
  ],
  conditions: [
    {
      type: 'PrimaryAsDeclared',
      status: 'False',
      reason: 'TargetLagging',
      message:
        'pg1 stays primary, pg2 is declared: pg2 is 83886080 bytes behind, more than switchover.maxLag allows',
      since: '2026-01-01T11:59:48.000Z',
    },
  ],
  lastChange: null,
};

const measured: WalDivergence = {
  term: 3,
  timeline: 3,
  fromLsn: '0/5A2C1B0',
  toLsn: '0/5A2D210',
  bytes: 4192,
  transactions: 12,
  firstCommitAt: '2026-01-01T11:00:00.000Z',
  lastCommitAt: '2026-01-01T11:00:01.000Z',
  keptIn: 'diverged/3-0-5A2C1B0',
};

const loss = (term: number, changes: Partial<DataLoss>): DataLoss => ({
  term,
  server: 'pg1',
  at: '2026-01-01T11:55:30.000Z',
  estimatedBytes: 4_000,
  measured: null,
  ...changes,
});

const AFTER_FAILOVER: ClusterStatus = {
  ...READY,
  phase: 'Failover',
  synchronous: { wanted: 'pg2', guaranteed: '1 of pg2, pg3' },
  request: {
    to: 'pg2',
    at: '2026-01-01T11:59:50.000Z',
    by: 'ada',
    waitMs: 3_600_000,
    acceptsLoss: true,
    primaryIsDead: false,
  },
  lastChange: { ...READY.lastChange!, kind: 'failover', writeGapMs: 5_120, lostBytes: 4_192 },
  losses: [
    loss(1, { measured: { ...measured, transactions: 0, bytes: 232 } }),
    loss(2, { estimatedBytes: null }),
    loss(3, { measured }),
    loss(4, {}),
  ],
};

const WINDOW: RecoveryWindowReport = {
  timeline: 3,
  points: {
    earliest: { lsn: '0/300', at: '2026-01-01T10:00:00.000Z' },
    latest: { lsn: '0/500', at: '2026-01-01T11:59:00.000Z' },
  },
  because: null,
  isDisturbed: false,
};

const ARCHIVE: ArchiveStatus = {
  lastArchivedWal: null,
  lastArchivedAt: null,
  failedSince: null,
  waiting: 0,
  behindMs: null,
  pausedLeftMs: null,
  freeBytes: null,
  room: null,
  recoveryWindow: null,
};

/** Renders a status with one server per recovery window and returns its last paragraph. */
function recoveryLine(...windows: readonly RecoveryWindowReport[]): string {
  const servers = windows.map((recoveryWindow) =>
    server({ archive: { ...ARCHIVE, recoveryWindow } }),
  );
  const status = { ...READY, servers, lastChange: null };
  return (
    formatClusterStatus({ status, operatorError: null }, NOW, plainTextStyler)
      .split('\n\n')
      .at(-1) ?? ''
  );
}

/** Renders the archive line for the given lags of pg1, pg2 and so on. */
function archivesLine(...behind: readonly (number | null)[]): string {
  const servers = behind.map((behindMs, index) =>
    server({ name: `pg${index + 1}`, archive: { ...ARCHIVE, behindMs } }),
  );
  const status = { ...READY, servers, lastChange: null };
  return (
    formatClusterStatus({ status, operatorError: null }, NOW, plainTextStyler).split('\n').at(-1) ??
    ''
  );
}

const rows: readonly { name: string; text: () => string; expected: string }[] = [
  {
    name: 'a cluster that is ready',
    text: () => formatClusterStatus({ status: READY, operatorError: null }, NOW, plainTextStyler),
    expected: `orders  Ready  primary pg1 · term 3 · timeline 3 · generation 4

SERVER  ROLE     NODE  STATE      TL  LAG  ADDRESS
pg1     primary  n1    running    3   -    192.0.2.1:5432
pg2     standby  n2    streaming  3   0 B  192.0.2.2:5432

last change: switchover pg2 → pg1, 4 min ago, write downtime 87 ms, no data
  lost`,
  },
  {
    name: 'a blocked switchover and a long state wrapped at 80 columns',
    text: () => formatClusterStatus({ status: REFUSED, operatorError: null }, NOW, plainTextStyler),
    expected: `orders  Degraded  primary pg1 (declared pg2) · term 3 · timeline 3 ·
  generation 4

SERVER  ROLE     NODE  STATE                         TL  LAG      ADDRESS
pg1     primary  n1    running                       3   -        192.0.2.1:5432
pg2     standby  n2    cloning from pg1, 120 of 300  3   80.0 MB  192.0.2.2:5432
                       MB (attempt 2)

Warning: switchover is blocked (for 12 s)
  pg1 stays primary, pg2 is declared: pg2 is 83886080 bytes behind, more than
  switchover.maxLag allows
  Runbook: docs/runbooks/PrimaryAsDeclared.md (TargetLagging)`,
  },
  {
    name: 'archives that are up to date',
    text: () => archivesLine(0, 1200, 0),
    expected: 'archives: all are less than 5s behind',
  },
  {
    name: 'archives that are current but have a gap or no backup',
    text: () => {
      const point = { lsn: '0/3000000', at: null };
      const points = { earliest: point, latest: point };
      const whole = { timeline: 3, points, because: null, isDisturbed: false };
      const windows = [whole, { ...whole, isDisturbed: true }, { ...whole, points: null }];
      const servers = windows.map((recoveryWindow, index) =>
        server({ name: `pg${index + 1}`, archive: { ...ARCHIVE, behindMs: 0, recoveryWindow } }),
      );
      const view = { status: { ...READY, servers }, operatorError: null };
      return /^archives: .*/m.exec(formatClusterStatus(view, NOW, plainTextStyler))?.[0] ?? '';
    },
    expected: 'archives: pg1 is less than 5s behind, pg2 is incomplete, pg3 is incomplete',
  },
  {
    name: 'lagging archives',
    text: () => archivesLine(240_400, 1200, 7000),
    expected: 'archives: pg1 is 4m behind, pg3 is 7s behind',
  },
  {
    name: 'an unreachable operator',
    text: () =>
      formatClusterStatus(
        { status: { ...READY, lastChange: null }, operatorError: 'No operator is running.' },
        NOW,
        plainTextStyler,
      ),
    expected: `orders  Ready  primary pg1 · term 3 · timeline 3 · generation 4

SERVER  ROLE     NODE  STATE      TL  LAG  ADDRESS
pg1     primary  n1    running    3   -    192.0.2.1:5432
pg2     standby  n2    streaming  3   0 B  192.0.2.2:5432

No operator is running.`,
  },
  {
    name: 'a failover, a pending promotion and the data loss history',
    text: () =>
      formatClusterStatus({ status: AFTER_FAILOVER, operatorError: null }, NOW, plainTextStyler),
    expected: `orders  Failover  primary pg1 · term 3 · timeline 3 · generation 4

SERVER  ROLE     NODE  STATE      TL  LAG  ADDRESS
pg1     primary  n1    running    3   -    192.0.2.1:5432
pg2     standby  n2    streaming  3   0 B  192.0.2.2:5432

pending promotion: pg2 (data loss accepted), requested by ada 10 s ago
synchronous: every acknowledged commit is replicated to 1 of pg2, pg3;
  changing to pg2

last change: failover pg2 → pg1, 4 min ago, write downtime 5120 ms, data loss
  unknown (at least 4.1 kB)
possible data loss in term 2, 4 min ago: exact amount not yet measured on pg1
data lost in term 3, 4 min ago: 12 transactions, 4.1 kB
  (0/5A2C1B0..0/5A2D210); the discarded WAL is saved in diverged/3-0-5A2C1B0 on
  pg1
possible data loss in term 4, 4 min ago: at least 3.9 kB, exact amount not yet
  measured on pg1
1 more not shown; see pgswarm status orders -o json
Runbook: docs/runbooks/DataLost.md`,
  },
  {
    name: 'a paused cluster without a synchronous guarantee',
    text: () =>
      formatClusterStatus(
        {
          status: {
            ...READY,
            phase: 'Paused',
            paused: true,
            pause: { since: '2026-01-01T11:57:00.000Z', by: 'ada' },
            synchronous: { wanted: null, guaranteed: null },
            lastChange: null,
            losses: [loss(1, { measured: { ...measured, transactions: 1 } })],
          },
          operatorError: null,
        },
        NOW,
        plainTextStyler,
      ),
    expected: `orders  Paused  primary pg1 · term 3 · timeline 3 · generation 4

SERVER  ROLE     NODE  STATE      TL  LAG  ADDRESS
pg1     primary  n1    running    3   -    192.0.2.1:5432
pg2     standby  n2    streaming  3   0 B  192.0.2.2:5432

paused by ada 3 min ago; resume with: pgswarm resume orders
synchronous: recent commits may have only one copy

data lost in term 1, 4 min ago: 1 transaction, 4.1 kB (0/5A2C1B0..0/5A2D210);
  the discarded WAL is saved in diverged/3-0-5A2C1B0 on pg1
Runbook: docs/runbooks/DataLost.md`,
  },
  {
    name: 'the best recovery window among the archives',
    text: () =>
      recoveryLine(
        { ...WINDOW, points: null, because: 'there is no base backup' },
        { ...WINDOW, because: 'nothing leads further', isDisturbed: true },
      ),
    expected: 'point-in-time recovery: from 2 h ago (0/300) to 1 min ago (0/500), with gaps',
  },
  {
    name: 'that recovery is unavailable',
    text: () => recoveryLine({ ...WINDOW, points: null, because: 'there is no base backup' }),
    expected:
      'point-in-time recovery: unavailable (there is no base backup); see pgswarm\n  backups orders',
  },
  {
    name: 'several clusters, one line each',
    text: () => formatClusterList([READY, { ...REFUSED, cluster: 'ledger' }], plainTextStyler),
    expected: `CLUSTER  PHASE     PRIMARY             SERVERS  TERM  GENERATION
orders   Ready     pg1                 2/2      3     4
ledger   Degraded  pg1 (declared pg2)  1/2      3     4`,
  },
];

describe('status text', () => {
  for (const { name, text, expected } of rows) {
    it(`shows ${name}`, () => expect(text()).to.equal(expected));
  }

  it('shows the progress, lag and errors of a subscription', () => {
    const sales = {
      ...{ name: 'sales', database: 'app', tables: 2, copied: 1, copiedBytes: 125_829_120 },
      ...{ lagBytes: 0, errors: 0, problem: null },
    };
    const told = (changes: Readonly<Record<string, number | string>>): string => {
      const status = { ...READY, subscriptions: [{ ...sales, ...changes }] };
      return formatClusterStatus({ status, operatorError: null }, NOW, plainTextStyler);
    };
    expect(told({})).to.include(
      'subscription sales: 0 B behind, 1 of 2 tables copied (120.0 MB in progress)',
    );
    expect(told({ copied: 2, copiedBytes: 0, errors: 1 })).to.match(
      /subscription sales: 0 B behind, 1 error so far$/m,
    );
    expect(told({ copied: 2, copiedBytes: 0, lacksSince: NOW.toISOString() })).to.match(
      /subscription sales: 0 B behind, may be missing changes after data loss in this\s+cluster$/m,
    );
    expect(told({ problem: 'duplicate key', errors: 7 })).to.match(
      /subscription sales: stalled, 7 errors so far$/m,
    );
  });

  it('keeps its tables within 80 characters', () => {
    const [, , ...table] = formatClusterStatus(
      { status: REFUSED, operatorError: null },
      NOW,
      plainTextStyler,
    ).split('\n');
    expect(Math.max(...table.map((line) => line.length))).to.be.at.most(80);
  });

  it('notes omissions and partial verification of a backup', () => {
    const backup: BackupStatus = {
      ...({
        id: '20261121T050000Z',
        method: 'dump',
        parent: null,
        wal: null,
        bytes: 1000,
      } as const),
      ...{ startedAt: NOW.toISOString(), stoppedAt: NOW.toISOString(), retention: null },
      ...{ verifiedAt: NOW.toISOString(), problem: null, on: ['pg1'], server: 'pg1' },
      ...({ format: 'plain', compression: 'gzip' } as const),
      because: 'asked for by ada; without half (an interrupted DROP DATABASE has left it)',
      partly: 'only its definitions were restored on trial',
    };
    const text = formatBackups({ ...READY, backups: [backup] }, NOW);
    expect(text.replaceAll(/\s+/g, ' ')).to.contain(
      '20261121T050000Z: without half (an interrupted DROP DATABASE has left it); only its definitions were restored on trial',
    );
    const { partly: _, ...whole } = { ...backup, because: 'asked for by ada' };
    expect(formatBackups({ ...READY, backups: [whole] }, NOW)).not.to.contain(`${backup.id}:`);
  });

  it('prints a multi-line verification error below the backup table', () => {
    const at = NOW.toISOString();
    const backup: BackupStatus = {
      id: 'b1',
      method: 'base',
      parent: null,
      wal: null,
      bytes: 1000,
      startedAt: at,
      stoppedAt: at,
      retention: null,
      verifiedAt: at,
      problem: 'on pg1: tar: Unexpected EOF\ntar: Error is not recoverable',
      on: ['pg1'],
      server: 'pg1',
      format: 'tar',
      compression: 'gzip',
      because: 'requested by ada',
    };
    const [, row, ...notes] = formatBackups({ ...READY, backups: [backup] }, NOW).split('\n');
    expect(row).to.match(/^b1 .* failed$/);
    expect(notes).to.deep.equal([
      '',
      '  b1 failed verification on pg1: tar: Unexpected EOF',
      '  tar: Error is not recoverable',
    ]);
  });

  it('treats a cluster as serving with a failed archive, but not with a failed standby', () => {
    const without = (type: 'WalArchived' | 'ServersReady'): ClusterStatus => ({
      ...READY,
      phase: 'Degraded',
      conditions: [{ type, status: 'False', reason: 'Broken' as Reason, message: 'it is broken' }],
    });
    expect(isClusterRunningAsDeclared(without('WalArchived'))).to.equal(true);
    expect(isClusterRunningAsDeclared(without('ServersReady'))).to.equal(false);
    expect(isClusterRunningAsDeclared({ ...READY, phase: 'Switchover' })).to.equal(false);
  });

  for (const [versions, expected] of [
    [['17.6', '17.6'], 'PostgreSQL version: 17.6'],
    [['17.5', '17.6'], 'PostgreSQL version: 17.5 on pg1; 17.6 on pg2'],
    [['17.5'], 'PostgreSQL version: 17.5 on pg1'],
  ] as const) {
    it(`shows "${expected}"`, () => {
      const servers = READY.servers.map((each, index) => {
        const postgresVersion = versions.at(index);
        return postgresVersion === undefined ? each : { ...each, postgresVersion };
      });
      const view = { status: { ...READY, servers }, operatorError: null };
      expect(formatClusterStatus(view, NOW, plainTextStyler).split('\n')).to.include(expected);
    });
  }

  for (const [since, expected] of [
    ['2026-01-01T12:00:01.000Z', '0 s'],
    ['2026-01-01T11:59:01.000Z', '59 s'],
    ['2026-01-01T11:59:00.000Z', '1 min'],
    ['2026-01-01T06:30:00.000Z', '5 h'],
    ['2025-12-30T11:00:00.000Z', '2 d'],
  ] as const) {
    it(`formats the age of ${since} as ${expected}`, () =>
      expect(formatAge(since, NOW)).to.equal(expected));
  }
});
