import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { OutOfMemoryDetector } from '../../../../src/adapters/out-of-memory';
import { parseLogLine } from '../../../../src/adapters/postgres/log-line';
import {
  listActivityFindings,
  listWriters,
} from '../../../../src/core/databases/activity/findings';
import { listLoginNames } from '../../../../src/core/databases/activity/logins';
import {
  findFailingSessions,
  findRepeatedCrashes,
  findWaitingCommits,
} from '../../../../src/core/databases/activity/recurring';
import { listAdmittingMethods } from '../../../../src/core/databases/access/hba-admission';
import { checkHba } from '../../../../src/core/databases/access/hba';
import { chooseTaskServer } from '../../../../src/core/reconcile/task-servers';
import { IncidentLog } from '../../../../src/instance/postgres/incident-log';
import { findStoppedProcess, isProcessHung } from '../../../../src/core/databases/activity/hang';
import { type ActivitySample } from '../../../../src/core/databases/activity/sample';
import { decide } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { collectClusterSamples } from '../../../../src/core/reporting/metrics/cluster';
import { type ActivityFinding, type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  buildClusterStatus,
  isClusterRunningAsDeclared,
  type ClusterStatus,
} from '../../../../src/core/reporting/status';
import { healthy } from '../../../support/healthy';
import { running, spec, withReport, withSpec, withState } from '../../../support/world';

const YOUNG = { database: 'app', age: 1000, freezeAge: 200_000_000 };
const QUIET: ActivitySample = {
  ...{ startedAtSeconds: 0, sessions: {}, waitingSessions: 0, longestTransactionSeconds: 0 },
  ...{
    lockQueue: null,
    oldestPrepared: null,
    horizon: null,
    readOnlyDefault: null,
    commitDefaults: [],
    waitingCommit: null,
  },
  ...{ transactionAge: YOUNG, multixactAge: YOUNG, checksumFailures: 0 },
  ...{ checkpoints: { timed: 0, requested: 0 }, helpers: [], databases: [], slots: [], logins: [] },
};
const SETTINGS = { owner: 'app', database: 'app', hba: ['host all all all scram-sha-256'] };
const LOGIN = {
  name: 'app',
  canLogin: true,
  isExpired: false,
  isAtLimit: false,
  canConnect: true,
  hasPassword: true,
};
const CORRUPT: ActivityFinding = {
  type: 'DataIntact',
  reason: 'ChecksumFailures',
  message: 'damaged',
};

const find = (changes: Partial<ActivitySample>): readonly ActivityFinding[] =>
  listActivityFindings({ ...QUIET, ...changes }, SETTINGS, true);
const status = (situation: ClusterSnapshot): ClusterStatus =>
  buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));
const listFailures = ({ conditions }: ClusterStatus): readonly string[] =>
  conditions.flatMap((each) => (each.status === 'True' ? [] : [`${each.type} ${each.reason}`]));

describe('activity findings', () => {
  const queue = { sessions: 3, longestSeconds: 30, blocker: null };
  const prepared = { id: "it's", database: 'app', seconds: 300 };
  const aged = (age: number, freezeAge = YOUNG.freezeAge) => ({ ...YOUNG, age, freezeAge });
  for (const [changes, reasons] of [
    [{ transactionAge: aged(699_999_999) }, []],
    [{ transactionAge: aged(700_000_000) }, ['WraparoundApproaching']],
    [{ transactionAge: aged(1_599_999_999, 2e9) }, []],
    [{ transactionAge: aged(1_600_000_000, 2e9) }, ['WraparoundApproaching']],
    [{ multixactAge: aged(2_144_483_647) }, ['WraparoundLimit']],
    [{ lockQueue: queue }, ['SessionsBlocked']],
    [{ lockQueue: { ...queue, sessions: 2 } }, []],
    [{ lockQueue: { ...queue, longestSeconds: 29 } }, []],
    [{ oldestPrepared: prepared }, ['PreparedTransactionOpen']],
    [{ oldestPrepared: { ...prepared, seconds: 299 } }, []],
  ] as const) {
    it(`are [${reasons.join()}] for ${JSON.stringify(changes)}`, () => {
      expect(find(changes).map(({ reason }) => reason)).to.deep.equal(reasons);
    });
  }

  it('blame a snapshot for the age only if it is old', () => {
    const messageWith = (age: number): string | undefined =>
      find({ transactionAge: aged(1e9), horizon: { kind: 'prepared', name: "it's", age } })[0]
        ?.message;
    expect(messageWith(9e8)).to.include(
      "; commit or roll back prepared transaction 'it''s', then run",
    );
    expect(messageWith(5)).to.match(/^1144 million .*; run VACUUM in database "app"$/);
  });

  it('expect writes from every declared owner, unless the file declares a read-only default', () => {
    const shop = { name: 'shop', owner: 'clerk', extensions: [], connectionLimit: -1 };
    const app = { ...shop, name: 'app', settings: { default_transaction_read_only: 'on' } };
    expect(listWriters(SETTINGS)).to.deep.equal([{ role: 'app', database: 'app' }]);
    expect(listWriters({ ...SETTINGS, databases: [app, shop] })).to.deep.equal([
      { role: 'clerk', database: 'shop' },
    ]);
  });

  it('are limited to damaged pages on a standby', () => {
    const sample = { ...QUIET, checksumFailures: 1, lockQueue: queue };
    expect(listActivityFindings(sample, SETTINGS, false).map(({ type }) => type)).to.deep.equal([
      'DataIntact',
    ]);
  });

  it('concern the current login after a password rotation', () => {
    const logins = { app: { number: 1, isOverlapping: false } };
    expect(listLoginNames({ ...SETTINGS, logins })).to.deep.equal(['app_2']);
  });
});

describe('the admission of a role', () => {
  const SCRAM = 'scram-sha-256';
  for (const [lines, methods] of [
    [[`host all ap all ${SCRAM}`], []],
    [[`host other app all ${SCRAM}`], []],
    [[`local all all ${SCRAM}`], []],
    [[`host all "all" all ${SCRAM}`], []],
    [['host all app all reject', `host all all all ${SCRAM}`], []],
    [['hostnossl all all all reject', `host app web,"app" all ${SCRAM}`], [SCRAM]],
    [['host all all 10.0.0.0 255.0.0.0 reject', 'hostssl sameuser +staff all ldap'], ['ldap']],
  ] as const) {
    it(`has the methods [${methods.join()}] with: ${lines.join('; ')}`, () => {
      expect(listAdmittingMethods(lines, 'app', 'app')).to.deep.equal(methods);
    });
  }

  it('is checked in the cluster file and on the primary', () => {
    const hba = [`host all ap all ${SCRAM}`];
    expect(checkHba('hba', hba, SETTINGS).map(({ message }) => message)).to.deep.equal([
      'no line admits the owner "app" to the database "app"',
    ]);
    const findings = listActivityFindings(
      { ...QUIET, logins: [LOGIN] },
      { ...SETTINGS, hba },
      true,
    );
    expect(findings.map(({ reason }) => reason)).to.deep.equal(['LoginBlocked']);
  });

  it('needs a password only if no other method applies', () => {
    const sample = { ...QUIET, logins: [{ ...LOGIN, hasPassword: false }] };
    expect(find(sample).map(({ reason }) => reason)).to.deep.equal(['PasswordMissing']);
    const hba = ['hostssl all all all cert'];
    expect(listActivityFindings(sample, { ...SETTINGS, hba }, true)).to.deep.equal([]);
  });
});

describe('recurring problems', () => {
  const at = (...seconds: readonly number[]) =>
    seconds.map((second) => ({ atMs: second * 1000, message: `was killed at ${second}` }));
  const logOf = (...lines: readonly string[]): IncidentLog => {
    const log = new IncidentLog();
    for (const line of lines.map(parseLogLine)) {
      if (line.kind === 'message') log.add(line.entry, 0);
    }
    return log;
  };

  it('include three crashes within five minutes, until two minutes have passed', () => {
    expect(findRepeatedCrashes(at(0, 10, 300), 419_000)?.message).to.match(/it was killed at 300$/);
    expect(findRepeatedCrashes(at(0, 10, 300), 420_000)).to.equal(null);
    expect(findRepeatedCrashes(at(0, 10, 301), 301_000)).to.equal(null);
    expect(findRepeatedCrashes(at(0, 10), 10_000)).to.equal(null);
  });

  it('recommend another server if sessions fail because of a data file', () => {
    const remedies = [
      'could not open file "base/5/pg_filenode.map"',
      'could not access file "x"',
    ].map((message) => {
      const failures = [0, 1, 2].map((atMs) => ({ atMs, message }));
      return findFailingSessions('app', failures, 2)?.message.includes('Promote another server');
    });
    expect(remedies).to.deep.equal([true, false]);
  });

  it('include failed sessions only if the server is at fault', () => {
    const findFor = (sqlstate: string): string | undefined => {
      const line = `[1.0|7|${sqlstate}|client backend] <app@app> FATAL:  the cause`;
      const failures = logOf(line, line, line).listSessionFailures('app');
      return findFailingSessions('app', failures, 0)?.message.split(/[:.] /)[1];
    };
    expect(['58P01', 'P0001', '28P01', '57P01'].map(findFor)).to.deep.equal([
      'the cause',
      'a function raised an exception',
      undefined,
      undefined,
    ]);
  });

  it('include the damaged pages that PostgreSQL logs', () => {
    const lines = [
      'invalid page in block 131073 of relation base/5/16384',
      'invalid page in block 2 of relation "pg_tblspc/9/PG_18_202506291/5/7"',
      'checksum verification failed in file "./base/5/8.2", block 3: calculated 1 but expected 2',
      'invalid page in block 1 of relation base/5/16384_vm',
      'invalid page in block 1 of relation base/../../etc/1',
    ].map((message) => `[1.0|7|XX001|client backend] <app@app> ERROR:  ${message}`);
    expect(logOf(...lines).takeSuspectPages()).to.deep.equal([
      { file: 'base/5/16384.1', page: 1 },
      { file: 'pg_tblspc/9/PG_18_202506291/5/7', page: 2 },
      { file: 'base/5/8.2', page: 3 },
    ]);
  });

  it('make the cluster unavailable while a commit is not confirmed', () => {
    expect(findWaitingCommits(8999)).to.equal(null);
    const now = status(withReport(healthy(), 'pg1', { findings: [findWaitingCommits(9000)!] }));
    expect(listFailures(now)).to.deep.equal([
      'Ready WritesBlocked',
      'ClientsServed CommitsWaiting',
    ]);
  });
});

describe('the conditions on activity', () => {
  const withPrimary = (report: Partial<Report>): ClusterStatus =>
    status(withReport(healthy(), 'pg1', report));

  it('stop claiming that the primary accepts writes at the wraparound limit', () => {
    const now = withPrimary({
      findings: find({ transactionAge: { ...YOUNG, age: 2_144_483_647 } }),
    });
    expect(listFailures(now)).to.deep.equal([
      'Ready WritesBlocked',
      'TransactionAge WraparoundLimit',
    ]);
    const up = collectClusterSamples(now).find(({ name }) => name === 'pgswarm_cluster_primary_up');
    expect(up?.value).to.equal(0);
  });

  it('report exhausted connections without blocking apply --wait', () => {
    const { postgres } = healthy().observation.reports['pg1']!.report;
    const withUsed = (used: number): ClusterStatus =>
      withPrimary({
        postgres: { ...postgres, connections: { used, allowed: 37 } } as Report['postgres'],
      });
    expect(listFailures(withUsed(36))).to.deep.equal([]);
    expect(listFailures(withUsed(37))).to.deep.equal(['ClientsServed ConnectionsExhausted']);
    expect(isClusterRunningAsDeclared(withUsed(37))).to.equal(true);
    const blocked = withPrimary({
      postgres: { ...postgres, connections: { used: 37, allowed: 37 } } as Report['postgres'],
      findings: find({ lockQueue: { sessions: 30, longestSeconds: 30, blocker: null } }),
    });
    expect(listFailures(blocked)).to.deep.equal(['ClientsServed SessionsBlocked']);
  });

  it('show a login that may be disabled on purpose as a warning', () => {
    const login = { ...LOGIN, canLogin: false };
    const now = withPrimary({ findings: find({ logins: [login] }) });
    expect(now.phase).to.equal('Ready');
    expect(now.warnings.map(({ reason }) => reason)).to.deep.equal(['LoginBlocked']);
  });

  it('name a stopped background process on a standby', () => {
    const found = ['S', 'T'].map((state) =>
      findStoppedProcess({ pid: 7, type: 'startup' }, { state, switches: 0 }),
    );
    const { warnings } = status(
      withReport(healthy(), 'pg2', { findings: found.filter((each) => each !== null) }),
    );
    expect(warnings.map(({ message }) => message).join()).to.match(
      /^On pg2, the startup process .PID 7. is stopped[^O]*$/,
    );
  });
});

describe('a server with damaged pages', () => {
  const servers = [...spec().servers, { name: 'pg3', node: { hostname: 'n3' }, port: 5432 }];
  const damaged = withReport(running({ servers }), 'pg2', { findings: [CORRUPT] });

  it('ranks last for a failover, but remains eligible', () => {
    const rank = (situation: ClusterSnapshot): readonly string[] =>
      evaluateFailoverCandidates(buildClusterView(situation, situation.state!)).eligible.map(
        ({ server }) => server.name,
      );
    expect(rank(running({ servers }))).to.deep.equal(['pg2', 'pg3']);
    expect(rank(damaged)).to.deep.equal(['pg3', 'pg2']);
  });

  it('becomes the primary only after pgswarm promote', () => {
    const declared = withSpec(damaged, { primary: 'pg2' });
    expect(listFailures(status(declared))).to.deep.equal([
      'PrimaryAsDeclared TargetCorrupt',
      'DataIntact ChecksumFailures',
    ]);
    const request = {
      to: 'pg2',
      at: declared.now,
      by: 'ann',
      waitMs: 3_600_000,
      acceptsLoss: false,
      primaryIsDead: false,
    };
    expect(decide(withState(declared, { request })).rule).to.equal('switchover-begin');
  });

  it('takes a backup only if there is no other server', () => {
    const choose = (situation: ClusterSnapshot): string | undefined =>
      chooseTaskServer(buildClusterView(situation, situation.state!), { server: null })?.name;
    const standbys = withReport(damaged, 'pg3', { findings: [CORRUPT] });
    const all = withReport(standbys, 'pg1', { findings: [CORRUPT] });
    expect([damaged, standbys, all].map(choose)).to.deep.equal(['pg3', 'pg1', 'pg2']);
  });

  it('is passed over when the primary must leave', () => {
    const failover = { ...damaged.record.spec.failover, mode: 'automatic' } as const;
    const automatic = running({ ...damaged.record.spec, failover });
    const situation = withReport(automatic, 'pg2', { findings: [CORRUPT] });
    expect(decide(withReport(situation, 'pg1', { isLeaving: true })).because).to.match(
      /^pg3 should replace pg1/,
    );
  });
});

describe('a postmaster that answers no connection', () => {
  for (const [states, switches, isHung] of [
    ['TTTT', [7, 7, 7, 7], true],
    ['RSSSS', [6, 7, 7, 7, 7], true],
    ['SSS', [7, 7, 7], false],
    ['SSSS', [7, 7, 7, 8], false],
    ['RRRR', [7, 7, 7, 7], false],
    ['DDDD', [7, 7, 7, 7], false],
  ] as const) {
    it(`is ${isHung ? 'hung' : 'spared'} in states ${states} with switches ${switches.join()}`, () => {
      const probes = switches.map((count, index) => ({ state: states[index]!, switches: count }));
      expect(isProcessHung(probes)).to.equal(isHung);
    });
  }
});

describe('kills for lack of memory', () => {
  let root: string;
  beforeEach(() =>
    mkdirSync(join((root = mkdtempSync(join(tmpdir(), 'pgswarm-cgroup-'))), 'memory')),
  );
  afterEach(() => rmSync(root, { recursive: true }));

  it('are reported once, with the limit', async () => {
    const detector = new OutOfMemoryDetector(root);
    expect(await detector.describeNewKills()).to.equal(null);
    writeFileSync(join(root, 'memory.events'), 'oom 3\noom_kill 1\noom_group_kill 0\n');
    writeFileSync(join(root, 'memory.max'), '805306368\n');
    expect(await detector.describeNewKills()).to.equal(
      "out of memory; the container's limit is 768MB",
    );
    expect(await detector.describeNewKills()).to.equal(null);
  });

  it('are attributed to the node if the container has no limit', async () => {
    writeFileSync(join(root, 'memory/memory.oom_control'), 'oom_kill_disable 0\noom_kill 2\n');
    writeFileSync(join(root, 'memory/memory.limit_in_bytes'), '9223372036854771712\n');
    expect(await new OutOfMemoryDetector(root).describeNewKills()).to.equal(
      'the node is out of memory',
    );
  });
});
