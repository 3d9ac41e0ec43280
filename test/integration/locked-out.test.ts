/**
 * Covers hardening measures and settings that have locked pgswarm out in the past. After each of
 * them, pgswarm must still be able to monitor, restart and promote servers, and to rewind or
 * reclone the old primary.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { detectPostgresMajorVersion } from '../../src/adapters/postgres/new-data-directory';
import { slotName } from '../../src/core/base/names';
import { type Report, type AssignedTask } from '../../src/core/model/protocol';
import { buildSessionOptions } from '../../src/core/postgres/session';
import { type Upstream } from '../../src/core/postgres/replication-types';
import { eventually } from '../support/eventually';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { primaryWith, settingsWith } from './support/assignments';
import { POSTGRES_VERSION } from './support/postgres-version';

const CLUSTER = 'orders';
/** The timeout allows for running initdb on a busy machine. */
const PATIENCE_MS = 180_000;
const SMALL = { shared_buffers: '32MB', max_connections: '40', autovacuum: 'off' };
type Name = 'pg1' | 'pg2';
const other = (name: Name): Name => (name === 'pg1' ? 'pg2' : 'pg1');

interface Step {
  readonly what: string;
  readonly sql?: readonly string[];
  /** The database to run the statements in, because privileges and triggers are per database. */
  readonly database?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  /** Statements that revert the step for later tests. */
  readonly undo?: readonly string[];
}

const LOGIN_TRIGGER = `
create function deny_login() returns event_trigger language plpgsql
  as $$ begin raise exception 'logins are disabled'; end $$;
create event trigger deny_login on login execute function deny_login();
alter event trigger deny_login enable always`;

/** Changes that a user might make by following the manual or a hardening script. */
const STEPS: readonly Step[] = [
  {
    what: 'works with serializable transactions by default and very short timeouts',
    parameters: {
      default_transaction_isolation: 'serializable',
      statement_timeout: '50',
      idle_session_timeout: '50',
      idle_in_transaction_session_timeout: '50',
    },
  },
  {
    what: 'works with revoked PUBLIC privileges and a restricted replication role',
    sql: [
      'revoke connect on database postgres from public',
      'revoke connect on database template1 from public',
      'revoke execute on function pg_control_checkpoint() from public',
      'revoke execute on function pg_size_bytes(text) from public',
      'revoke execute on function set_config(text, text, boolean) from public',
      'revoke execute on function pg_current_wal_flush_lsn() from public',
      'revoke execute on function pg_current_wal_insert_lsn() from public',
      'revoke execute on function pg_tablespace_location(oid) from public',
      'revoke select on pg_tablespace from public',
      'revoke usage on schema pg_catalog from public',
      "alter role pgswarm_replication connection limit 0 valid until '2020-01-01'",
      "alter role pgswarm_replication password 'forgotten'",
    ],
  },
  {
    what: 'works with a trigger that rejects all logins, and per-role and per-database settings',
    sql: [
      ...(POSTGRES_VERSION >= 17 ? [LOGIN_TRIGGER] : []),
      "alter database postgres set session_preload_libraries = 'no_such_library'",
      "alter role all set session_preload_libraries = 'no_such_library'",
      "alter role postgres set role = 'app'",
      "alter role postgres set search_path = 'nowhere'",
      'alter role all set default_transaction_read_only = on',
    ],
    undo: ['drop event trigger if exists deny_login', 'alter role all reset all'],
  },
  {
    what: 'works if the postgres database does not allow connections',
    database: 'app',
    sql: ['alter database postgres allow_connections false'],
    undo: ['alter database postgres allow_connections true'],
  },
  {
    what: 'works if the postgres database is dropped',
    database: 'app',
    sql: ['drop database postgres with (force)'],
  },
];

describe('a cluster with restrictive settings', function () {
  this.timeout(240_000);

  const binDirectory = findBinDirectory();
  const isAble = binDirectory !== null && runAs() !== null;
  let root: string;
  let leader: FakeLeader;
  let servers: Readonly<Record<Name, InstanceProcess>>;
  let systemIdentifier = '';
  let primary: Name = 'pg1';
  let parameters: Readonly<Record<string, string>> = SMALL;
  let generation = 1;
  let requests = 0;
  let rows = 0;
  /** Session options that let the test itself connect. */
  let letIn = '';

  const upstream = (name: Name): Upstream => {
    const { port } = servers[other(name)];
    const host = '127.0.0.1';
    return { server: other(name), host, port, slot: slotName(name), systemIdentifier };
  };

  function assign(name: Name, task: AssignedTask): void {
    leader.assign(name, task, { settings: settingsWith({ parameters }), generation });
  }

  /** Assigns both servers their current roles and settings. */
  function tell(restartFor: string | null = null): void {
    const standby = other(primary);
    assign(primary, primaryWith({ slots: [slotName(standby)], restartFor }));
    const rest = { slots: [], sync: null, restartFor };
    assign(standby, { kind: 'standby', upstream: upstream(standby), ...rest });
  }

  const sql = async (name: Name, text: string, database = 'app'): Promise<string> =>
    await servers[name].sql(text, { database, options: letIn });

  async function write(): Promise<void> {
    rows += 1;
    const text = `insert into public.written values (${rows})`;
    await sql(primary, text);
  }

  /** Waits for new reports that show a primary and a streaming standby. */
  async function bothAreSeen(isSo: (report: Report) => boolean = () => true): Promise<void> {
    const from = leader.history.length;
    const seen = (name: Name, is: (report: Report) => boolean): boolean =>
      leader.history
        .slice(from)
        .some(({ report }) => report.server === name && is(report) && isSo(report));
    await eventually(async () => {
      await Promise.resolve();
      expect(seen(primary, isPrimary), `${primary} is seen as primary`).to.equal(true);
      expect(seen(other(primary), isStreaming), `${other(primary)} streams`).to.equal(true);
    });
  }

  async function stop(name: Name): Promise<void> {
    assign(name, { kind: 'stop', because: 'test' });
    await leader.until(
      name,
      (each) => each.postgres.state === 'stopped' && each.currentAssignment?.task === 'stop',
    );
  }

  /** Promotes the standby after the old primary has written a row that was not replicated. */
  async function replacePrimary(): Promise<void> {
    const old = primary;
    await stop(other(old));
    await sql(old, 'insert into public.written values (-1)');
    await stop(old);
    leader.nextTerm();
    primary = other(old);
    tell();
    await leader.until(primary, isPrimary);
    await leader.until(old, isStreaming);
  }

  async function expectTheSameRows(): Promise<void> {
    const text = 'select count(*), max(n), min(n) from public.written';
    await eventually(async () => {
      for (const name of ['pg1', 'pg2'] as const) {
        expect(await sql(name, text)).to.equal(`${rows}|${rows}|1`);
      }
    });
  }

  before(async function () {
    if (binDirectory === null || !isAble) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    letIn = buildSessionOptions('program', await detectPostgresMajorVersion(binDirectory));
    root = mkdtempSync(join(tmpdir(), 'pgswarm-locked-out-'));
    chmodSync(root, 0o755);
    const key = randomBytes(32);
    leader = new FakeLeader(CLUSTER, key, settingsWith());
    const leaderPort = await leader.listen();
    const options = { root, cluster: CLUSTER, key, leaderPort, binDirectory };
    servers = {
      pg1: new InstanceProcess({ ...options, server: 'pg1' }),
      pg2: new InstanceProcess({ ...options, server: 'pg2' }),
    };
    assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await servers.pg1.start();
    const { report } = await leader.until(
      'pg1',
      ({ volume }) => volume.kind === 'tagged',
      PATIENCE_MS,
    );
    if (report.volume.kind === 'tagged') systemIdentifier = report.volume.tag.systemIdentifier;
    assign('pg1', primaryWith({ slots: [slotName('pg2')] }));
    await leader.until('pg1', isPrimary);
    assign('pg2', { kind: 'clone', volumeId: 'v2', from: upstream('pg2') });
    await servers.pg2.start();
    await leader.until('pg2', ({ volume }) => volume.kind === 'tagged', PATIENCE_MS);
    tell();
    await leader.until('pg2', isStreaming);
    await eventually(async () => await sql('pg1', 'create table written (n int)'));
  });

  after(async () => {
    if (!isAble) return;
    for (const name of ['pg1', 'pg2'] as const) await servers[name].die();
    leader.close();
    if (process.env['KEEP'] === undefined) rmSync(root, { recursive: true, force: true });
  });

  it('reports why replay is blocked on a standby', async () => {
    const standby = other(primary);
    const heldBy = ({ postgres }: Report): string | undefined =>
      postgres.state === 'standby' ? postgres.heldBy : undefined;
    await sql(standby, 'select pg_wal_replay_pause()');
    await leader.until(
      standby,
      (report) => heldBy(report)?.startsWith('replay is paused') === true,
    );
    await sql(standby, 'select pg_wal_replay_resume()');
    await leader.until(standby, (report) => heldBy(report) === undefined);
    await sql(primary, 'grant select on written to app');
    const { port } = servers[standby];
    const place = { host: '127.0.0.1', port, user: 'app', database: 'app' };
    const reader = new Client({ ...place, password: 'owner-password' });
    await reader.connect();
    await eventually(async () => {
      await reader.query('begin');
      await reader.query('select count(*) as n from written').catch(async (error: unknown) => {
        await reader.query('rollback');
        throw error;
      });
    });
    await sql(primary, 'alter table written add other int');
    const found = await leader.until(standby, (report) => heldBy(report) !== undefined);
    expect(heldBy(found.report)).to.match(
      /^process \d+ \(user app\) is blocking WAL replay \(select count\(\*\) as n from written\); to terminate the process, run: select pg_terminate/,
    );
    await reader.end();
    await leader.until(standby, (report) => heldBy(report) === undefined);
  });

  it('keeps a password set by a user', async () => {
    await sql(primary, "alter role app password 'my own'");
    const logIn = async (): Promise<void> => {
      const { port } = servers[primary];
      const place = { host: '127.0.0.1', port, user: 'app', database: 'app' };
      const client = new Client({ ...place, password: 'my own' });
      await client.connect();
      await client.end();
    };
    await logIn();
    await replacePrimary();
    await leader.until(primary, (report) => report.isPasswordChanged === true);
    await logIn();
  });

  it('uses short receiver timeouts only on standbys, so subscriptions are not affected', async () => {
    const shown = async (name: Name): Promise<string> =>
      await sql(
        name,
        "select string_agg(setting, ' ' order by name) from pg_settings where name in ('wal_receiver_timeout', 'wal_retrieve_retry_interval')",
      );
    const expectEach = async (): Promise<void> => {
      await eventually(async () => {
        expect([await shown(primary), await shown(other(primary))]).to.deep.equal([
          '60000 5000',
          '5000 100',
        ]);
      });
    };
    await expectEach();
    await replacePrimary();
    await expectEach();
  });

  it('reports when pgswarm is locked out, and still applies new settings', async () => {
    await sql(primary, "create role admin superuser login password 'secret'");
    await sql(primary, 'alter role postgres nologin');
    const isTold = ({ postgres, problem }: Report): boolean =>
      postgres.state === 'unknown' &&
      problem?.message.includes('role "postgres" is not permitted to log in') === true;
    tell('locked-out');
    for (const name of ['pg1', 'pg2'] as const) await leader.until(name, isTold);
    parameters = { ...SMALL, work_mem: '7MB' };
    generation += 1;
    tell('locked-out');
    for (const name of ['pg1', 'pg2'] as const) {
      const { port } = servers[name];
      await eventually(async () => {
        const place = { host: '127.0.0.1', port, user: 'admin', database: 'app' };
        const admin = new Client({ ...place, password: 'secret' });
        await admin.connect();
        const { rows } = await admin.query('show work_mem').finally(() => void admin.end());
        expect(rows).to.deep.equal([{ work_mem: '7MB' }]);
      });
    }
    const { port } = servers[primary];
    const place = { host: '127.0.0.1', port, user: 'admin', database: 'app' };
    const admin = new Client({ ...place, password: 'secret' });
    await admin.connect();
    await admin.query('alter role postgres login');
    await admin.end();
    await bothAreSeen(({ problem }) => problem === null);
  });

  for (const step of STEPS) {
    it(step.what, async () => {
      const { database = 'postgres' } = step;
      for (const text of step.sql ?? []) await sql(primary, text, database);
      parameters = { ...SMALL, ...step.parameters };
      generation += 1;
      tell();
      await bothAreSeen(({ settings }) => settings?.generation === generation);
      await write();
      requests += 1;
      const id = `r${requests}`;
      tell(id);
      await bothAreSeen(({ restartedFor }) => restartedFor === id);
      await replacePrimary();
      await write();
      await expectTheSameRows();
      expect(servers[other(primary)].log).to.match(/rewind/);
      for (const text of step.undo ?? []) await sql(primary, text, database);
    });
  }
});
