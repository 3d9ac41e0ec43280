/** Tests how instance managers notice incidents in which PostgreSQL runs but applications cannot work. */
import { execFileSync } from 'node:child_process';
import { chownSync, closeSync, openSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import {
  buildRetirementStatements,
  PREVIOUS_DATABASE_PREFIX,
} from '../../src/core/databases/dump-file/previous';
import { buildMarkRoleSql, MARKED_ROLES_SQL } from '../../src/core/databases/dump-file/new-roles';
import { quoteSqlIdentifier } from '../../src/core/databases/declared';
import { type ActivityFinding } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair, type PairName } from './support/pair';
import { isPrimary, isStreaming } from './support/reports';
import { WAL_SENDERS } from './support/wal-senders';
import { PAGE_CHECK } from '../../src/adapters/stored/page-check';

const PATIENCE_MS = 100_000;
const DAY_MS = 24 * 3_600_000;
/** A thousand transactions before the stop limit, and the file of `pg_xact` that covers them. */
const NEAR_LIMIT = { id: '2144483400', file: '07FD', bytes: 262_144 };

describe('the activity of a server', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let pair: Pair;
  let sessions: Client[] = [];

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    const parameters = {
      shared_buffers: '32MB',
      max_connections: '40',
      max_prepared_transactions: '2',
      wal_level: 'logical',
    };
    pair = new Pair(binDirectory, settingsWith({ parameters }));
    await pair.start();
    await sql('create table item as select generate_series(1, 1000) id');
  });

  afterEach(async () => {
    await Promise.all(sessions.map((each) => each.end()));
    sessions = [];
  });

  after(async () => await (pair as Pair | undefined)?.end());

  const sql = (text: string): Promise<string> => pair.primary.sql(text, { database: 'app' });

  async function untilFound(reason: string, server: PairName = 'pg1'): Promise<ActivityFinding> {
    const isFound = (finding: ActivityFinding): boolean => finding.reason === reason;
    const { report } = await pair.leader.until(
      server,
      ({ findings = [] }) => findings.some(isFound),
      PATIENCE_MS,
    );
    return report.findings!.find(isFound)!;
  }

  const untilClear = async (): Promise<unknown> =>
    await pair.leader.until('pg1', ({ findings }) => findings?.length === 0, PATIENCE_MS);

  /** Runs the statement at the end of the finding's message, which must remove the finding. */
  async function followAdvice({ message }: ActivityFinding): Promise<void> {
    await pair.primary.sql(/run: (.*)$/.exec(message)![1]!);
    await untilClear();
  }

  /** The role `app` with a known password, as an application would connect. */
  async function connect(): Promise<Client> {
    await sql("alter role app password 'known'; grant all on item to app");
    const { port } = pair.primary;
    const client = new Client({ host: '127.0.0.1', port, user: 'app', password: 'known' });
    // The advice ends one of the sessions.
    client.on('error', () => undefined);
    await client.connect();
    sessions.push(client);
    return client;
  }

  async function readMetric(series: RegExp): Promise<number> {
    const text = await (await fetch(`http://127.0.0.1:${pair.primary.httpPort}/metrics`)).text();
    return Number(
      text
        .split('\n')
        .find((line) => series.test(line))
        ?.split(' ')
        .at(-1),
    );
  }

  it('has no findings on healthy servers, and is exported', async () => {
    await untilClear();
    await pair.leader.until('pg2', ({ findings }) => findings?.length === 0, PATIENCE_MS);
    await sql('insert into item select generate_series(1, 50000)');
    await eventually(async () => {
      const inserted = /^pgswarm_postgres_rows_total.database="app",operation="inserted"/;
      expect(await readMetric(inserted)).to.be.above(50_000);
    });
    expect(await readMetric(/^pgswarm_postgres_database_bytes.database="app"/)).to.be.above(1e6);
    expect(await readMetric(/^pgswarm_postgres_slot_active.slot="pgswarm_pg2"/)).to.equal(1);
    expect(
      await readMetric(/^pgswarm_postgres_slot_retained\w*.slot="pgswarm_pg2"/),
    ).to.be.at.least(0);
    expect(await readMetric(/^pgswarm_postgres_checkpoints_total.cause="requested"/)).to.be.above(
      0,
    );
    for (const server of [pair.primary, pair.standby]) {
      expect(server.log).not.to.match(/startup packet|"worker":"(activity|connection-probe)"/);
    }
  });

  for (const [statement, reason] of [
    ['alter database app set default_transaction_read_only = on', 'ReadOnlyByDefault'],
    [
      "alter role app in database app set default_transaction_read_only = 'yes'",
      'ReadOnlyByDefault',
    ],
    ["alter role app valid until '2020-01-01'", 'PasswordExpired'],
    ['alter role app nologin', 'LoginBlocked'],
    ['revoke connect on database app from public, app', 'LoginBlocked'],
  ] as const) {
    it(`reports the remedy for: ${statement}`, async () => {
      await pair.primary.sql(statement);
      await followAdvice(await untilFound(reason));
    });
  }

  it('includes the defaults of synchronous_commit, also on a standby', async () => {
    const untilReported = async (modes: string | undefined): Promise<void> => {
      for (const server of ['pg1', 'pg2'] as const) {
        await pair.leader.until(
          server,
          (each) => each.commitDefaults?.join() === modes,
          PATIENCE_MS,
        );
      }
    };
    await sql("alter database app set synchronous_commit = 'OFF'");
    await sql('alter role app set synchronous_commit = local');
    await untilReported('local,off');
    await sql('alter database app reset synchronous_commit');
    await sql('alter role app reset synchronous_commit');
    await untilReported(undefined);
  });

  it('names the idle transaction behind which a migration and its followers wait', async () => {
    // In PostgreSQL 18, the GRANT in `connect` would wait for the lock too.
    const [idle, migrator, ...followers] = [
      await connect(),
      await connect(),
      await connect(),
      await connect(),
    ];
    await idle.query('begin; select from item limit 1');
    const { rows } = await idle.query<{ pid: number }>('select pg_backend_pid() as pid');
    const migration = migrator.query('begin; lock table item; commit');
    await eventually(async () =>
      expect(await sql('select count(*) from pg_locks where not granted')).to.equal('1'),
    );
    const readers = followers.map((each) => each.query('select from item limit 1'));
    const finding = await untilFound('SessionsBlocked');
    expect(finding.message).to.include(
      `3 sessions are waiting for locks; the first is blocked by PID ${rows[0]!.pid} (role "app", idle in transaction)`,
    );
    const { report } = await pair.leader.until(
      'pg1',
      ({ activity }) => (activity?.sessions.length ?? 0) > 3,
      PATIENCE_MS,
    );
    const [oldest, next] = report.activity!.sessions;
    expect(oldest).to.deep.include({
      pid: rows[0]!.pid,
      role: 'app',
      state: 'idle in transaction',
      blockedBy: [],
    });
    expect(next).to.deep.include({ state: 'active', blockedBy: [rows[0]!.pid] });
    expect(JSON.stringify(report)).not.to.include('from item');
    await followAdvice(finding);
    await Promise.all([migration, ...readers]);
  });

  it('names the session that blocks all logins with a lock on a catalog', async () => {
    const { port } = pair.primary;
    const holder = await connect();
    await sql('alter role app superuser');
    const { rows } = await holder.query<{ pid: number }>('select pg_backend_pid() as pid');
    await holder.query('begin; lock pg_class');
    const logins = [1, 2, 3].map(async () => {
      const client = new Client({ host: '127.0.0.1', port, user: 'app', password: 'known' });
      await client.connect();
      await client.end();
    });
    const finding = await untilFound('SessionsBlocked');
    expect(finding.message).to.include(`blocked by PID ${rows[0]!.pid}`);
    await pair.leader.until(
      'pg1',
      ({ activity }) =>
        activity?.sessions.some(({ blockedBy }) => blockedBy[0] === rows[0]!.pid) === true,
      PATIENCE_MS,
    );
    await followAdvice(finding);
    await Promise.all(logins);
    await sql('alter role app nosuperuser');
  });

  it('reports a setting that makes every login fail, and a removed password', async () => {
    await sql("alter role app set session_preload_libraries = 'misspelled'");
    for (let attempt = 0; attempt < 3; attempt += 1) {
      expect(await connect().catch(String)).to.include('misspelled');
    }
    expect((await untilFound('SessionsFailing')).message).to.match(
      /sessions of app: .*"misspelled"/,
    );
    await sql('alter role app reset session_preload_libraries; alter role app password null');
    await untilFound('PasswordMissing');
    await connect();
    await untilClear();
  });

  it('reports the database that a load has replaced, and drops it after a day', async () => {
    const nowMs = Date.now();
    const [recent, expired] = [nowMs, nowMs - DAY_MS].map(
      (atMs) => `${PREVIOUS_DATABASE_PREFIX}${atMs}_1`,
    );
    for (const name of [recent!, expired!]) {
      await sql(`create database ${name}`);
      await sql(
        buildRetirementStatements({ name, formerName: 'app', connectionLimit: -1 }).join(';'),
      );
    }
    const { message } = await untilFound('PreviousDatabaseKept');
    expect(message).to.include(`${recent} until ${new Date(nowMs + DAY_MS).toISOString()}`);
    await eventually(async () =>
      expect(await sql("select datname from pg_database where datname ~ '^pgswarm'")).to.equal(
        recent,
      ),
    );
    await sql(`drop database ${recent}`);
    await untilClear();
  });

  it('drops the roles of a killed load, unless they are in use', async () => {
    for (const [name, ageMs] of Object.entries({
      'Left "over"': 0,
      used: 0,
      'used long': DAY_MS,
    })) {
      const mark = buildMarkRoleSql(name, Date.now() - ageMs);
      await sql(`create role ${quoteSqlIdentifier(name)} login; ${mark}`);
    }
    await sql('grant select on item to used');
    await eventually(async () => expect(await sql(MARKED_ROLES_SQL)).to.equal(''));
    expect(
      await sql("select rolname from pg_roles where rolname ~ '^(Left|used)' order by 1"),
    ).to.equal('used\nused long');
  });

  it('names and resumes a stopped checkpointer', async () => {
    const pid = Number(
      await sql("select pid from pg_stat_activity where backend_type = 'checkpointer'"),
    );
    process.kill(pid, 'SIGSTOP');
    expect((await untilFound('ProcessStopped')).message).to.include(
      `checkpointer process (PID ${pid})`,
    );
    await untilClear();
    await sql('checkpoint');
  });

  it('recognizes a lock that keeps pgswarm itself out', async () => {
    await sql('alter role app superuser');
    const holder = await connect();
    await holder.query('begin; lock pg_authid');
    await untilFound('CatalogLocked');
    await holder.query('commit');
    await sql('alter role app nosuperuser');
    await untilClear();
  });

  it('names a lock table that a session has filled', async () => {
    const holder = await connect();
    const fill = 'select count(pg_advisory_lock(n)) from generate_series(1, 100000) n';
    expect(await holder.query(fill).catch(String)).to.include('out of shared memory');
    await pair.leader.until(
      'pg1',
      ({ problem }) => problem?.message.includes('the lock table is full') === true,
      PATIENCE_MS,
    );
    await holder.end();
    await pair.leader.until('pg1', isPrimary, PATIENCE_MS);
  });

  it('restarts a hung WAL sender without restarting the primary', async () => {
    const { primary, standby, leader } = pair;
    await leader.until('pg2', isStreaming, PATIENCE_MS);
    const postmaster = primary.postmasterPid;
    process.kill(Number(await sql(`select pid from ${WAL_SENDERS}`)), 'SIGSTOP');
    await sql('create table sent as select generate_series(1, 9) id');
    await eventually(async () => {
      expect(await standby.sql('select count(*) from sent', { database: 'app' })).to.equal('9');
    });
    expect(primary.log).to.match(/WAL sender is hung.*SIGTERM/);
    expect(primary.postmasterPid).to.equal(postmaster);
  });

  it('restarts a hung postmaster without losing a row', async () => {
    const [pid, rows] = [pair.primary.postmasterPid, await sql('select count(*) from item')];
    process.kill(pid, 'SIGSTOP');
    await pair.leader.until('pg1', (report) => report.areConnectionsHanging === true, PATIENCE_MS);
    const { report } = await pair.leader.until(
      'pg1',
      (each) => isPrimary(each) && each.interruptions !== undefined,
      PATIENCE_MS,
    );
    expect(report.interruptions?.map(({ message }) => message)).to.deep.equal([
      'was killed, because the postmaster was hung',
    ]);
    expect(report).not.to.have.property('areConnectionsHanging');
    expect(await sql('select count(*) from item')).to.equal(rows);
  });

  it('restarts a server that another program has told to wait for its sessions to end', async () => {
    const [pid, rows] = [pair.primary.postmasterPid, await sql('select count(*) from item')];
    process.kill(pid, 'SIGTERM');
    await pair.leader.until(
      'pg1',
      (each) =>
        isPrimary(each) &&
        each.interruptions?.at(-1)?.message === 'was shut down by another program',
      PATIENCE_MS,
    );
    expect(pair.primary.postmasterPid).not.to.equal(pid);
    expect(await sql('select count(*) from item')).to.equal(rows);
  });

  it('restarts a hung WAL receiver without restarting the standby', async () => {
    const { standby, leader } = pair;
    await leader.until('pg2', isStreaming, PATIENCE_MS);
    const postmaster = standby.postmasterPid;
    process.kill(Number(await standby.sql('select pid from pg_stat_wal_receiver')), 'SIGSTOP');
    await sql('create table later as select generate_series(1, 7) id');
    await eventually(async () => {
      expect(await standby.sql('select count(*) from later', { database: 'app' })).to.equal('7');
    });
    expect(standby.log)
      .to.match(/WAL receiver is hung.*SIGTERM/)
      .and.not.to.include('SIGKILL"');
    expect(standby.postmasterPid).to.equal(postmaster);
  });

  it('finds a damaged page that nobody reads, and remembers it until it is repaired', async () => {
    const { standby } = pair;
    await sql('create table unread as select generate_series(1, 20000) id');
    const file = await sql("select pg_relation_filepath('unread')");
    await sql('vacuum freeze unread');
    await sql('checkpoint');
    await pair.untilReplayed();
    await standby.sql('checkpoint');
    await standby.die();
    const data = join(standby.volume, 'pgdata');
    const descriptor = openSync(join(data, file), 'r+');
    writeSync(descriptor, 'damaged!', 40 * 8192 + 8000);
    closeSync(descriptor);
    const due = { dueAtMs: 0, next: { file: '', page: 0 }, damaged: [] };
    writeFileSync(join(data, PAGE_CHECK.name), JSON.stringify(due));
    await standby.start();
    const message = `the checksum is wrong in page 40 of the file ${file}`;
    expect(await untilFound('ChecksumFailures', 'pg2')).to.include({ message });
    const { bootId } = (await pair.leader.until('pg2', isStreaming, PATIENCE_MS)).report;
    await standby.die();
    await standby.start();
    await pair.leader.until(
      'pg2',
      (report) => report.bootId !== bootId && report.findings?.[0]?.message === message,
      PATIENCE_MS,
    );
    await sql('vacuum full unread');
    await pair.leader.until('pg2', ({ findings }) => findings?.length === 0, PATIENCE_MS);
  });

  it('reports a damaged page on the server that has it, even after a crash', async () => {
    const { standby, leader } = pair;
    await sql('create table damaged as select generate_series(1, 100) id');
    const file = await sql("select pg_relation_filepath('damaged')");
    await sql('vacuum freeze damaged');
    await sql('checkpoint');
    await pair.untilReplayed();
    await standby.sql('checkpoint');
    await standby.die();
    const descriptor = openSync(join(standby.volume, 'pgdata', file), 'r+');
    writeSync(descriptor, 'damaged!', 8000);
    closeSync(descriptor);
    await standby.start();
    const read = async (): Promise<string> =>
      await standby.sql('select count(*) from damaged', { database: 'app' }).catch(String);
    await leader.until('pg2', isStreaming, PATIENCE_MS);
    await eventually(async () => expect(await read()).to.include('invalid page'));
    const message = `the checksum is wrong in page 0 of the file ${file}`;
    const { report } = await leader.until(
      'pg2',
      ({ findings }) => findings?.[0]?.message === message,
      PATIENCE_MS,
    );
    await eventually(async () => {
      expect(await readFile(join(standby.volume, 'pgdata', PAGE_CHECK.name), 'utf8')).to.include(
        file,
      );
    });
    await standby.die();
    await standby.start();
    const { report: after } = await leader.until(
      'pg2',
      (each) => each.bootId !== report.bootId && isStreaming(each),
      PATIENCE_MS,
    );
    expect(after.findings?.[0]).to.include({ type: 'DataIntact', message });
    await untilClear();
  });

  it('names the slot that has caused the wraparound limit', async () => {
    const { primary, leader } = pair;
    await pair.standby.die();
    await sql("select from pg_create_logical_replication_slot('abandoned', 'pgoutput')");
    await sql(
      "select from pg_replication_slots, pg_drop_replication_slot(slot_name) where slot_name = 'pgswarm_pg2'",
    );
    leader.assign('pg1', { kind: 'stop', because: 'the test moves the counter' });
    await leader.until(
      'pg1',
      ({ postgres, currentAssignment }) =>
        currentAssignment?.task === 'stop' &&
        postgres.state === 'stopped' &&
        postgres.control?.clusterState === 'shut down',
      PATIENCE_MS,
    );
    await primary.die();
    const data = join(primary.volume, 'pgdata');
    // The shutdown checkpoint is complete, but the postmaster may have been killed before its exit.
    rmSync(join(data, 'postmaster.pid'), { force: true });
    const owner = runAs()!;
    execFileSync(join(binDirectory!, 'pg_resetwal'), ['-x', NEAR_LIMIT.id, data], {
      ...owner,
      cwd: '/',
    });
    const file = join(data, 'pg_xact', NEAR_LIMIT.file);
    writeFileSync(file, Buffer.alloc(NEAR_LIMIT.bytes));
    if (owner.uid !== undefined && owner.gid !== undefined) chownSync(file, owner.uid, owner.gid);
    pair.tell();
    await primary.start();
    const remedy = /wraparound; advance or drop replication slot abandoned, then run VACUUM/;
    expect((await untilFound('WraparoundApproaching')).message).to.match(remedy);
    const consume =
      'do $$ begin for i in 1..3000 loop perform txid_current(); commit; end loop; end $$';
    expect(await sql(consume).catch(String)).to.match(/not accepting commands .*wraparound/);
    expect((await untilFound('WraparoundLimit')).message).to.match(remedy);
  });
});
