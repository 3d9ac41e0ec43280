/** Follows a source that is being written to, and cuts over to the copy. */
import { spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  lockFenceForCutover,
  terminateCutoverSession,
} from '../../src/adapters/postgres/import/fence';
import { replicationObjectName } from '../../src/adapters/postgres/import/replication';
import { SessionFactory } from '../../src/adapters/postgres/import/session';
import { parseSourceAddress } from '../../src/core/migration/import/source-address';
import { type ImportReport } from '../../src/core/model/types/import';
import { quoteSqlLiteral } from '../../src/core/databases/declared';
import { eventually } from '../support/eventually';
import { ImportSource, SOURCE_PASSWORD } from './support/import-source';
import { ImportingServer } from './support/importing-server';
import { findBinDirectory, runAs } from './support/instance-process';

const DATABASES = ['postgres', 'shop'];
const SCHEMA = `
set role shop;
create table orders (id bigserial primary key, price float8);
create table total (orders int not null);
alter table total replica identity full;
insert into total values (0);
create sequence unused;
select setval('unused', 77, false);
create materialized view counted as select count(*) from orders`;
const WRITE = `begin read write; insert into orders (price) values (random());
  update total set orders = orders + 1; commit`;
const CONTENTS = `select count(*), sum(id), sum(price::numeric(20, 9)), (select orders from total),
  (select last_value from orders_id_seq), (select (last_value, is_called) from unused) from orders`;
const OWN_OBJECTS = `select (select count(*) from pg_replication_slots) + (select count(*) from pg_publication)
  + (select count(*) from pg_namespace where nspname ~ '^pgswarm_import')`;

describe('a followed import', function () {
  this.timeout(240_000);
  const binDirectory = findBinDirectory();
  let root: string;
  let source: ImportSource;
  let server: ImportingServer;
  let attempts = 0;

  const isSourceOpen = async (): Promise<string> =>
    await source.sql(
      "select string_agg(datallowconn::text, ' ') from pg_database where datname in ('postgres', 'shop')",
      'template1',
    );

  const cutOver = async (timeoutMs = 30_000): Promise<ImportReport> =>
    await server.order({ kind: 'cutover', id: `c${(attempts += 1)}`, timeoutMs }, [
      'drained',
      'failed',
    ]);

  const resume = async (): Promise<ImportReport> =>
    await server.order({ kind: 'follow', reopensAfter: `c${attempts}` }, ['following']);

  async function copyAndFollow(user = 'shop'): Promise<void> {
    expect(await server.copy(source.uri(user), { follow: true })).to.equal('copied');
    await server.order({ kind: 'follow' }, ['following']);
  }

  /** Writes until a statement fails. Returns the number of acknowledged transactions, and the error. */
  async function writeUntilClosed(database: string): Promise<readonly [number, string]> {
    const client = await source.connect(database);
    for (let count = 0; ; count += 1) {
      const error = await client.query(`${WRITE}; select pg_sleep(0.01)`).then(() => null, String);
      if (error !== null) return [count, error];
    }
  }

  beforeEach(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-follow-'));
    chmodSync(root, 0o755);
    source = await ImportSource.start(join(root, 'source'), binDirectory);
    await source.sql(`create role shop login replication password ${quoteSqlLiteral(SOURCE_PASSWORD)} in role pg_signal_backend;
      alter database postgres owner to shop`);
    await source.sql('create database shop owner shop');
    for (const database of DATABASES) await source.sql(SCHEMA, database);
    server = await ImportingServer.start(root, binDirectory);
  });

  afterEach(async () => {
    if (binDirectory === null || runAs() === null) return;
    await server.remove();
    await source.stop();
    rmSync(root, { recursive: true, force: true });
  });

  it('has every acknowledged row after a cutover, and leaves the source closed and clean', async () => {
    const writers = Promise.all([...DATABASES, 'shop'].map(writeUntilClosed));
    await copyAndFollow('admin');
    await source.sql(
      'create temporary table scratch (n serial primary key); analyze; reindex table orders',
      'shop',
    );
    await source.sql('vacuum', 'shop');
    await source.sql(
      "set password_encryption = 'scram-sha-256'; alter role shop password 'changed'",
    );
    expect(await cutOver()).to.include({ state: 'drained' });
    const [first, ...others] = await writers;
    for (const [, error] of [first!, ...others]) expect(error).to.match(/terminat|not queryable/);
    expect(await source.sql('select', 'shop').catch(String)).to.include('not currently accepting');
    await server.order({ kind: 'finish' }, ['complete']);
    expect(await isSourceOpen()).to.equal('false false');
    await eventually(async () =>
      expect(await server.login('shop', 'changed')).to.equal('admitted'),
    );
    expect(await server.sql(`${OWN_OBJECTS} + (select count(*) from pg_subscription)`)).to.equal(
      '0',
    );

    // An outdated order must not reopen the source.
    await server.order({ kind: 'follow', reopensAfter: 'outdated' }, ['complete']);
    expect(await isSourceOpen()).to.equal('false false');

    for (const database of DATABASES) {
      await source.sql(`alter database ${database} allow_connections true`, 'template1');
      expect(await server.sql(CONTENTS, database)).to.equal(await source.sql(CONTENTS, database));
      expect(await source.sql(OWN_OBJECTS, database)).to.equal('0');
    }
    expect(Number(await server.sql('select count(*) from orders', 'postgres')))
      .to.be.at.least(first![0])
      .and.above(0);
    expect(Number(await server.sql('select * from counted'))).to.be.above(
      Number(await source.sql('select * from counted', 'shop')),
    );
  });

  it('completes only after the standbys have received the removal of its subscriptions', async () => {
    await copyAndFollow('admin');
    const { home, port } = server.instance;
    const directory = mkdtempSync(join(root, 'wal-'));
    chmodSync(directory, 0o777);
    await server.sql("select pg_create_physical_replication_slot('standby', true)");
    const standby = spawn(
      join(binDirectory!, 'pg_receivewal'),
      ['-h', join(home, 'run'), '-p', `${port}`, '-D', directory, '-S', 'standby', '--synchronous'],
      { ...runAs(), cwd: '/', stdio: 'inherit' },
    );
    const hasFlushed = async (lsn: string): Promise<string> =>
      await server.sql(
        `select restart_lsn >= '${lsn}' from pg_replication_slots where slot_name = 'standby'`,
      );
    try {
      const { drainedLsn } = await cutOver();
      await eventually(async () => expect(await hasFlushed(drainedLsn!)).to.equal('t'));
      standby.kill('SIGSTOP');
      const completed = server.order({ kind: 'finish' }, ['complete']).then(() => 'complete');
      const waiting = eventually(async () => {
        const sessions = await server.sql(`select count(*) from pg_stat_activity
          where application_name = 'pgswarm import' and datname = 'template1' and query ~ 'flush_lsn <'`);
        expect(sessions).to.equal('1');
        return 'waiting';
      });
      expect(await Promise.race([completed, waiting])).to.equal('waiting');
      expect(await server.sql('select count(*) from pg_subscription')).to.equal('0');
      standby.kill('SIGCONT');
      await completed;
    } finally {
      standby.kill('SIGKILL');
    }
  });

  it('confirms no change to the source before a synchronous standby has it, even after a crash', async () => {
    const sync = { number: 1, names: ['pg_receivewal'] };
    const slots = "from pg_replication_slots where database = 'shop'";
    await copyAndFollow();
    await server.order({ kind: 'follow' }, ['following'], sync);
    await eventually(async () => {
      expect(await server.sql('select distinct subsynccommit from pg_subscription')).to.equal('on');
      expect(await server.sql('show synchronous_standby_names')).to.include('pg_receivewal');
    });
    await source.sql(WRITE, 'shop');
    const after = await source.sql('select pg_current_wal_flush_lsn()');
    const waiting =
      "select count(*) from pg_stat_activity where wait_event = 'SyncRep' and datname = 'shop'";
    await eventually(async () => expect(await server.sql(waiting)).to.equal('1'));

    const { home, port, volume } = server.instance;
    const [pid] = readFileSync(join(volume, 'pgdata/postmaster.pid'), 'utf8').split('\n');
    process.kill(Number(pid), 'SIGQUIT');
    await server.leader.until(server.name, ({ import: report }) =>
      /waiting for the synchronous standbys/.test(report?.message ?? ''),
    );
    expect(await server.sql('select count(*) from orders')).to.equal('1');
    expect(await source.sql(`select active, confirmed_flush_lsn < '${after}' ${slots}`)).to.equal(
      'f|t',
    );

    const directory = mkdtempSync(join(root, 'wal-'));
    chmodSync(directory, 0o777);
    const standby = spawn(
      join(binDirectory!, 'pg_receivewal'),
      ['-h', join(home, 'run'), '-p', `${port}`, '-D', directory, '--synchronous'],
      { ...runAs(), cwd: '/', stdio: 'inherit' },
    );
    try {
      await eventually(async () =>
        expect(await source.sql(`select confirmed_flush_lsn >= '${after}' ${slots}`)).to.equal('t'),
      );
    } finally {
      standby.kill('SIGKILL');
    }
  });

  it('stays closed if the source is reopened before the order to open arrives', async () => {
    await copyAndFollow('admin');
    expect(await cutOver()).to.include({ state: 'drained' });
    await source.sql('alter database shop allow_connections true', 'template1');
    await source.sql(WRITE, 'shop');
    expect(await server.order({ kind: 'finish' }, ['failed', 'complete'])).to.include({
      state: 'failed',
      isSourceOpen: true,
    });
    expect(await server.login('shop', SOURCE_PASSWORD)).to.include('pg_hba.conf rejects');
    await resume();
    await source.sql(WRITE, 'shop');
    await eventually(async () => expect(await server.sql('table total')).to.equal('2'));
  });

  it('does not mistake dropped subscriptions for a cutover', async () => {
    await copyAndFollow('admin');
    await server.order({ kind: 'cancel' }, ['complete']);
    for (const database of DATABASES) {
      const name = await server.sql(`select subname from pg_subscription
        where subdbid = (select oid from pg_database where datname = '${database}')`);
      await server.sql(`drop subscription ${name}`, database);
    }
    const report = await server.order({ kind: 'follow' }, ['failed', 'complete']);
    expect(report.state).to.equal('failed');
  });

  it('follows a database whose name has a different encoding than its contents', async () => {
    const name = 'Café & Co';
    await source.sql(`create database "${name}" owner shop encoding latin1 template template0`);
    await source.sql('set role shop; create table menu (dish text primary key)', name);
    await copyAndFollow();
    await source.sql("insert into menu values ('crème')", name);
    const { state, message } = await cutOver();
    expect(state, message).to.equal('drained');
    expect(await server.sql("select dish = U&'cr\\00E8me' from menu", `'${name}'`)).to.equal('t');
  });

  it('sees no change in a source that rounds floating-point numbers', async () => {
    await source.sql('alter database shop set extra_float_digits = -3');
    await source.sql("create function many() returns setof int language sql as 'select 1'", 'shop');
    await copyAndFollow('admin');
    expect(await cutOver()).to.include({ state: 'drained' });
  });

  it('reports a migration on the source without waiting for the cutover', async () => {
    expect(await server.copy(source.uri('shop'), { follow: true })).to.equal('copied');
    await source.sql('create table later (n int)', 'shop');
    const report = await server.order({ kind: 'follow' }, ['following', 'failed']);
    expect(report.message).to.include('shop has changes that logical replication does not carry');
  });

  it('refuses a cutover if the database postgres, which was left out as empty, has been filled', async () => {
    await source.sql('drop table orders, total cascade; drop sequence unused');
    await copyAndFollow();
    await source.sql('create table later as select 1');
    expect((await cutOver()).message).to.include('created or filled after the copy (postgres)');
    await source.sql('drop table later');
    expect(await cutOver()).to.include({ state: 'drained' });
  });

  it('refuses a source that would count it as a synchronous standby', async () => {
    await source.sql("alter system set synchronous_standby_names = 'ANY 1 (*)'");
    await source.sql('select pg_reload_conf()');
    const result = await server.copy(source.uri('shop'), { follow: true });
    expect(result).to.include('replace * in synchronous_standby_names');
  });

  it('reports a source that starts to count it as a synchronous standby', async () => {
    expect(await server.copy(source.uri('shop'), { follow: true })).to.equal('copied');
    await source.sql("alter system set synchronous_standby_names = '*'");
    await source.sql('select pg_reload_conf()');
    const { message } = await server.order({ kind: 'follow' }, ['following', 'failed']);
    expect(message).to.include('replace * in synchronous_standby_names');
  });

  it('keeps its newer rows if the source is rolled back with its slots', async () => {
    expect(await server.copy(source.uri('shop'), { follow: true })).to.equal('copied');
    const rollBack = await source.snapshot();
    await server.order({ kind: 'follow' }, ['following']);
    await source.sql(WRITE, 'shop');
    await eventually(async () => expect(await server.sql('table total')).to.equal('1'));
    await rollBack();
    // The source's WAL position no longer shows the rollback.
    await source.sql('select txid_current(), pg_switch_wal()');
    for (const { message } of [await cutOver(), await cutOver()]) {
      expect(await server.sql('select count(*) from orders'), message).to.equal('1');
      expect(message).to.match(/was rolled back.* --accept-data-loss/);
    }
  });

  it('copies updates of old rows that violate a NOT VALID domain constraint', async () => {
    await source.sql(
      `set role shop; create domain code as int; create table coded (id int primary key, c code[]);
       insert into coded values (1, '{0}'); alter domain code add check (value > 0) not valid`,
      'shop',
    );
    await copyAndFollow();
    await source.sql('update coded set id = 2', 'shop');
    const { state, message } = await cutOver();
    expect(state, message).to.equal('drained');
    expect(await server.sql('table coded')).to.equal('2|{0}');
  });

  it('copies old rows that violate a NOT VALID not-null constraint', async function () {
    if (Number(await source.sql('show server_version_num')) < 180_000) this.skip();
    await source.sql(
      `set role shop; create table loose (n int); create table keyed (id int primary key, n int);
       insert into loose values (null); insert into keyed values (1, null);
       alter table loose add not null n not valid; alter table keyed add not null n not valid`,
      'shop',
    );
    await copyAndFollow();
    await source.sql('insert into loose values (1)', 'shop');
    const { state, message } = await cutOver();
    expect(state, message).to.equal('drained');
    expect(await server.sql('select count(*), count(n) from loose')).to.equal('2|1');
    expect(await server.sql('insert into loose values (null)').catch(String)).to.include(
      'not-null',
    );
  });

  it('admits no client to a standby that lacks the cutover until its sequences are advanced', async () => {
    await copyAndFollow();
    await source.sql(`${WRITE}; ${WRITE}`, 'shop');
    await eventually(async () => expect(await server.sql('table total')).to.equal('2'));
    await server.becomeIsolatedStandby();
    await server.leader.until(server.name, ({ isClosedToClients }) => isClosedToClients === true);
    await eventually(async () =>
      expect(await server.login('shop', SOURCE_PASSWORD)).to.include('rejects connection'),
    );
    server.leader.nextTerm();
    server.withdrawOrder();
    await eventually(async () =>
      expect(await server.login('shop', SOURCE_PASSWORD)).to.equal('admitted'),
    );
    expect(await server.sql("select nextval('orders_id_seq')")).to.equal('3');
  });

  // A user can force the promotion of a standby that lacks the cutover.
  for (const time of ['during', 'after']) {
    for (const cutover of ['no', 'an abandoned', 'a complete']) {
      it(`reuses no key in data with ${cutover} cutover that is opened ${time} the cleanup`, async () => {
        await copyAndFollow();
        if (cutover === 'an abandoned') {
          expect(await cutOver()).to.include({ state: 'drained' });
          await resume();
        }
        await source.sql(`${WRITE}; ${WRITE}`, 'shop');
        await eventually(async () => expect(await server.sql('table total')).to.equal('2'));
        if (cutover === 'a complete') {
          // The source's exact value must survive a row with a higher key.
          await source.sql('insert into orders values (999)', 'shop');
          expect(await cutOver()).to.include({ state: 'drained' });
        }
        if (time === 'after') server.withdrawOrder();
        else {
          if (cutover !== 'a complete') await source.stop();
          await server.order({ kind: 'finish', isForced: true }, ['complete']);
        }
        const objects = `${OWN_OBJECTS} + (select count(*) from pg_subscription)`;
        await eventually(async () => expect(await server.sql(objects)).to.equal('0'));
        expect(await server.sql("select nextval('orders_id_seq')")).to.equal('3');
      });
    }

    it(`enforces foreign keys in older data that is opened ${time} the cleanup`, async () => {
      await source.sql('set role shop; create table line (id bigint references orders)', 'shop');
      await copyAndFollow();
      await source.sql('truncate orders, line; insert into orders values (7)', 'shop');
      await eventually(async () => expect(await server.sql('select id from orders')).to.equal('7'));
      await source.stop();
      if (time === 'after') server.withdrawOrder();
      else await server.order({ kind: 'finish', isForced: true }, ['complete']);
      const violation = 'begin; insert into line values (7); delete from orders; rollback';
      await eventually(async () =>
        expect(await server.sql(violation).catch(String)).to.include('violates foreign key'),
      );
    });
  }

  it('says how to keep the copy if the source has lost its data', async () => {
    expect(await server.copy(source.uri('shop'), { follow: true })).to.equal('copied');
    await source.sql('drop database shop with (force)');
    await source.sql('create database shop owner shop');
    for (const { message } of [
      await server.order({ kind: 'follow' }, ['failed']),
      await cutOver(),
    ]) {
      expect(message).to.match(/If the source has lost data, .* --accept-data-loss/);
    }
  });

  it('applies a TRUNCATE of a referenced table, and enforces the key after a forced cutover', async () => {
    await source.sql(
      `set role shop; create table line (id bigint primary key references orders) partition by range (id);
       create table part partition of line default`,
      'shop',
    );
    await copyAndFollow();
    await source.sql(
      'truncate orders, line; insert into orders values (7); insert into line values (7)',
      'shop',
    );
    await eventually(async () => expect(await server.sql('table line')).to.equal('7'));
    await source.stop();
    await server.order({ kind: 'cutover', id: 'forced', timeoutMs: 30_000, isForced: true }, [
      'drained',
    ]);
    expect(await server.sql('delete from orders').catch(String)).to.include('violates foreign key');
  });

  it('cuts over tables whose owner can only insert', async () => {
    await source.sql(
      `set role shop; create table ledger (id int primary key); create table journal (n int);
       revoke update, delete, truncate on ledger, journal from shop`,
      'shop',
    );
    await copyAndFollow();
    await source.sql('insert into ledger values (1); insert into journal values (2)', 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    await source.sql('alter database shop allow_connections true', 'template1');
    const query = "select *, has_table_privilege('shop', 'ledger', 'update') from ledger, journal";
    expect([await server.sql(query), await source.sql(query, 'shop')]).to.deep.equal([
      '1|2|f',
      '1|2|f',
    ]);
  });

  it('copies what cannot be followed during the cutover', async () => {
    const tables = [
      'keyless',
      'incomparable',
      'cache',
      'secured',
      'referring',
      'guarded',
      'total',
      'counter',
    ];
    await source.sql(
      `set role shop;
       create table keyless (n int unique, at timestamptz default now(), share float8 default random(), "A b" text,
         id int generated always as identity, twice int generated always as (n * 2) stored);
       create table referring (id int primary key, n int references keyless (n) on delete cascade);
       create table incomparable (a json); alter table incomparable replica identity full;
       create unlogged table cache (id int primary key);
       create table secured (id int primary key);
       alter table secured enable row level security, force row level security;
       create policy own on secured using (id > 1); create materialized view visible as table secured;
       create function is_ordinary() returns bool language sql as $$ select current_user = 'shop' $$;
       create table guarded (n int check (is_ordinary())); create table counter as select 0 as n;
       create materialized view later as select count(*) from keyless with no data;
       insert into keyless (n) values (1), (2); insert into referring values (1, 1); insert into incomparable values ('{}');
       select lo_from_bytea(7, 'changed'), lo_from_bytea(8, 'dropped'), lo_from_bytea(9, 'kept')`,
      'shop',
    );
    await copyAndFollow('admin');
    await source.sql(
      `insert into secured values (1), (2); set role shop;
       update keyless set "A b" = E'a\\tb\\n\\\\.ü' where n = 2; update incomparable set a = '[]';
       insert into cache values (1); insert into guarded values (1), (1); refresh materialized view later;
       select lo_put(7, 9000000, 'x'), lo_unlink(8), lo_from_bytea(10, 'new'); grant select on large object 9 to public`,
      'shop',
    );
    await server.sql('update total set orders = 99');
    const client = await source.connect('shop');
    const write = `set role shop; insert into keyless (n) select max(n) + 1 from keyless;
      insert into guarded values (2); update counter set n = n + 1; select pg_sleep(0.01)`;
    const writing = (async () => {
      while (await client.query(write).then(Boolean, () => false));
    })();
    expect(await cutOver()).to.include({ state: 'drained' });
    await writing;
    await server.order({ kind: 'finish' }, ['complete']);
    await source.sql('alter database shop allow_connections true', 'template1');
    expect(await server.sql('table visible')).to.equal('2');
    for (const query of [
      ...tables.map(
        (table) =>
          `select count(*), md5(string_agg(t::text, '' order by t::text collate "C")) from ${table} t`,
      ),
      'select oid, md5(lo_get(oid)), lomowner::regrole, lomacl from pg_largeobject_metadata order by 1',
      "select relname, relispopulated, relforcerowsecurity from pg_class where relname in ('later', 'secured') order by 1",
    ]) {
      expect(await server.sql(query), query).to.equal(await source.sql(query, 'shop'));
    }
  });

  it('follows a table that forces row-level security, and omits the objects of another import', async () => {
    await source.sql(
      `create role tenant; create table secured (id int primary key); alter table secured owner to tenant;
       alter table secured enable row level security, force row level security;
       create schema pgswarm_import_other; create table pgswarm_import_other.marker (id int primary key);
       create publication pgswarm_import_other for table secured`,
      'shop',
    );
    await copyAndFollow('admin');
    await source.sql('insert into secured values (1), (2)', 'shop');
    const count = 'select count(*) from secured';
    await eventually(async () => expect(await server.sql(count)).to.equal('2'));
    expect(await cutOver()).to.include({ state: 'drained' });
    await server.order({ kind: 'finish' }, ['complete']);
    expect(await server.sql(`set role tenant; ${count}`)).to.equal('0');
    expect(await server.sql(OWN_OBJECTS)).to.equal('0');
  });

  it('does not fire a trigger a second time, and restores its mode at the cutover', async () => {
    await source.sql(
      `set role shop; create table audit (id serial primary key, n int); create schema "Other";
       create function note() returns trigger language plpgsql as
         $$ begin insert into public.audit (n) values (new.n); return new; end $$;
       create table "Other".keyed (n int primary key); create table unkeyed (n int);
       create table parted (n int primary key) partition by range (n); create table part partition of parted default;
       create trigger "One" after insert on "Other".keyed for each row execute function note();
       create trigger two after insert on unkeyed for each row execute function note();
       create trigger three after insert on parted for each row execute function note();
       create trigger four after insert on "Other".keyed for each row execute function note();
       alter table "Other".keyed enable always trigger "One", enable replica trigger four;
       alter table unkeyed enable always trigger two; alter table parted enable always trigger three`,
      'shop',
    );
    await copyAndFollow('admin');
    await source.sql(
      'insert into "Other".keyed values (1); insert into unkeyed values (2); insert into parted values (3)',
      'shop',
    );
    await eventually(async () => expect(await server.sql('table part')).to.equal('3'));
    expect(await server.sql('select count(*) from audit')).to.equal('3');
    const state = `select (select string_agg(id || ' ' || n, ',' order by id) from audit),
      string_agg(tgname || tgenabled::text, ',' order by tgname, tgenabled) from pg_trigger where not tgisinternal`;
    const expected = await source.sql(state, 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    await server.order({ kind: 'finish' }, ['complete']);
    expect(await server.sql(state))
      .to.equal(expected)
      .and.include('fourR');
  });

  describe('of large tables without a key', () => {
    const IDENTITIES = `select string_agg(relname || ' ' || relreplident::text, ', ' order by relname)
      from pg_class where relname in ('coded', 'plain', 'shapes', 'small')`;
    const ORIGINAL = 'coded n, plain d, shapes d, small d';
    const ROWS = `select (select (count(*), sum(code)) from coded), (select (count(*), sum(n)) from plain),
      (select count(*) from shapes)`;

    beforeEach(async () => {
      await source.sql(
        `set role shop; create table small (n int);
         create table plain as select n / 2 as n, repeat('x', 1000) as pad from generate_series(1, 9000) n;
         create table coded as select n as code, n as maybe, repeat('x', 1000) as pad from generate_series(1, 9000) n;
         alter table coded alter code set not null, replica identity nothing;
         create unique index a on coded (maybe); create unique index "B" on coded (code);
         create table shapes as select point(n, n), pad from plain`,
        'shop',
      );
      const options = { follow: true, changeReplicaIdentity: true };
      expect(await server.copy(source.uri('shop'), options)).to.equal('copied');
      await server.order({ kind: 'follow' }, ['following']);
      expect(await source.sql(IDENTITIES, 'shop')).to.equal('coded i, plain f, shapes d, small d');
    });

    it('follows them under a changed replica identity, which neither side keeps', async () => {
      await source.sql(
        `update coded set code = -code where code < 9; delete from plain where n = 7;
         update plain set n = -1 where n = 9`,
        'shop',
      );
      const expected = await source.sql(ROWS, 'shop');
      await eventually(async () => expect(await server.sql(ROWS)).to.equal(expected));
      expect(await cutOver()).to.include({ state: 'drained' });
      await server.order({ kind: 'finish' }, ['complete']);
      expect(await server.sql(IDENTITIES)).to.equal(ORIGINAL);
      await source.sql('alter database shop allow_connections true', 'template1');
      expect(await source.sql(IDENTITIES, 'shop')).to.equal(ORIGINAL);
    });

    it('reverts the change on cancellation', async () => {
      await server.order({ kind: 'cancel' }, ['complete']);
      expect(await source.sql(IDENTITIES, 'shop')).to.equal(ORIGINAL);
      expect(await source.sql(OWN_OBJECTS, 'shop')).to.equal('0');
    });
  });

  it('ignores changes in an excluded schema', async () => {
    await source.sql('create schema provider; create table provider.log (n serial)', 'shop');
    const options = { follow: true, excludeSchemas: ['provider'] };
    expect(await server.copy(source.uri('shop'), options)).to.equal('copied');
    await server.order({ kind: 'follow' }, ['following']);
    await source.sql(`create table provider.more (n serial); ${WRITE}`, 'shop');
    const expected = await source.sql(CONTENTS, 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    expect(await server.sql(CONTENTS)).to.equal(expected);
  });

  it('can be opened without its source only once that is lost, and then reuses no key', async () => {
    await source.sql(
      `set role shop; create table keyless (n int); select lo_create(7);
       create table falling (id int generated always as identity (increment -1) primary key)`,
      'shop',
    );
    await copyAndFollow();
    const force = async (): Promise<ImportReport> =>
      await server.order(
        { kind: 'cutover', id: `c${(attempts += 1)}`, timeoutMs: 30_000, isForced: true },
        ['drained', 'failed'],
      );
    expect((await force()).message).to.include('the source is reachable');
    await resume();
    await source.sql('alter role shop connection limit 0');
    expect((await force()).message).to.match(/still running.*too many connections/);
    await source.sql('alter role shop connection limit -1');
    await resume();
    await source.sql(`${WRITE}; ${WRITE}; insert into falling default values`, 'shop');
    await eventually(async () => expect(await server.sql('table falling')).to.equal('-1'));
    await source.stop();

    const { state, missing = [] } = await force();
    expect(state).to.equal('drained');
    expect(missing.join('\n'))
      .to.match(
        /Database shop lacks any transactions that the source committed after its WAL position 0\//,
      )
      .and.include('as old as the first copy: the large objects, public.keyless.')
      .and.include('advance them yourself: public.unused.');
    await server.order({ kind: 'finish', isForced: true }, ['complete']);
    await eventually(async () =>
      expect(await server.login('shop', SOURCE_PASSWORD)).to.equal('admitted'),
    );
    await server.sql(`${WRITE}; insert into falling default values`);
    const keys = `select (select array_agg(id order by id) from orders), array_agg(id order by id),
      (table counted), (select count(*) from pg_subscription) from falling`;
    expect(await server.sql(keys)).to.equal('{1,2,3}|{-2,-1}|2|0');
  });

  it('ends a cutover with the error that stops replication', async () => {
    await copyAndFollow();
    await server.sql('alter table orders add check (price > 5)');
    await source.sql(WRITE, 'shop');
    expect((await cutOver()).message).to.match(/could not replicate .* violates check constraint/);
    expect(await isSourceOpen()).to.equal('true true');
  });

  it('interrupts no client of the source if one session cannot be terminated', async () => {
    await copyAndFollow();
    const [application, superuser] = [
      await source.connect('shop', 'shop'),
      await source.connect('shop'),
    ];
    expect((await cutOver()).message).to.match(
      /shop is not allowed to terminate process \d+ of role admin in database shop/,
    );
    await application.query(WRITE);
    await superuser.end();
    await resume();
    expect(await cutOver()).to.include({ state: 'drained' });
    expect(await server.sql('select count(*) from orders')).to.equal('1');
  });

  it('reopens the source after a crash or a timeout, and can then try again', async () => {
    await copyAndFollow();
    expect(await cutOver()).to.include({ state: 'drained' });
    await server.instance.die();
    expect(await isSourceOpen()).to.equal('false false');
    server.leader.forget(server.name);
    await server.instance.start();
    expect(await resume()).to.include({ isSourceOpen: true });
    await source.sql(WRITE, 'shop');

    // The synchronous standby does not exist, so the source's clients must not be disconnected.
    const application = await source.connect('shop', 'shop');
    const sync = { number: 1, names: ['absent'] };
    await server.order({ kind: 'follow' }, ['following'], sync);
    await eventually(async () =>
      expect(await server.sql('show synchronous_standby_names')).to.include('absent'),
    );
    const timedOut = await server.order(
      { kind: 'cutover', id: 'slow', timeoutMs: 1000 },
      ['drained', 'failed'],
      sync,
    );
    expect(timedOut.message).to.include('did not confirm a commit within 1 s');
    expect((await application.query('table total')).rows).to.deep.equal([{ orders: 1 }]);
    await resume();

    const locking = server.sql('alter sequence unused cache 2; select pg_sleep(200)').catch(String);
    const locker = "from pg_stat_activity where wait_event = 'PgSleep'";
    await eventually(async () => expect(await server.sql(`select 1 ${locker}`)).to.equal('1'));
    expect((await cutOver(3000)).message).to.include('not applied and committed within 3 s');
    expect(await isSourceOpen()).to.equal('true true');
    await server.sql(`select pg_cancel_backend(pid) ${locker}`);
    await locking;
    await resume();

    await source.sql("begin; select txid_current(); prepare transaction 'pending'", 'shop');
    expect((await cutOver()).message).to.include('has the prepared transaction pending');
    await source.sql("rollback prepared 'pending'", 'shop');
    await resume();
    await source.sql(WRITE, 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    expect(await server.sql('select count(*), (select orders from total) from orders')).to.equal(
      '2|2',
    );
  });

  it('reopens the source although the primary of the abandoned cutover hangs', async () => {
    await copyAndFollow();
    expect(await cutOver()).to.include({ state: 'drained' });
    const databases = DATABASES.map((database) => ({
      database,
      name: replicationObjectName('new-shop', database),
    }));
    const holders =
      "select application_name from pg_locks join pg_stat_activity using (pid) where locktype = 'advisory'";
    await SessionFactory.use(new AbortController().signal, async (sessions) => {
      const hung = await sessions.openSource(parseSourceAddress(source.uri('shop')), 'template1');
      await terminateCutoverSession(hung, databases, 'earlier');
      expect(await source.sql(holders, 'template1')).to.equal(`pgswarm cutover c${attempts}`);
      // Stand in for a hung primary, whose session outlives its term.
      await terminateCutoverSession(hung, databases, `c${attempts}`);
      await lockFenceForCutover(hung, databases, `c${attempts}`);
      expect(await resume()).to.include({ isSourceOpen: true });
      expect(await hung.query('select').catch(String)).to.include(
        'lost the connection to the source',
      );
    });
    await source.sql(WRITE, 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    expect(await server.sql('select count(*) from orders')).to.equal('1');
  });

  it("does not fire the source's event triggers in the copy", async () => {
    await source.sql(
      `create table ddl_log (id serial primary key, tag text);
       create materialized view answer as select 42;
       create function log_ddl() returns event_trigger language plpgsql security definer
         as 'begin insert into public.ddl_log (tag) values (tg_tag); end';
       create event trigger log_ddl on ddl_command_end execute function log_ddl()`,
      'shop',
    );
    await copyAndFollow('admin');
    const log = 'select id, tag from ddl_log order by 1';
    const expected = await source.sql(log, 'shop');
    expect(await cutOver()).to.include({ state: 'drained' });
    await server.order({ kind: 'finish' }, ['complete']);
    expect(await server.sql(log)).to.equal(expected);
    await server.sql('create table later ()');
    expect(await server.sql(log)).to.match(/CREATE TABLE$/);
  });

  it('refuses a cutover after changes that were not replicated, and can be cancelled', async () => {
    await source.sql(WRITE, 'shop');
    await copyAndFollow();
    for (const [change, undo, kind] of [
      ['create table later (n int)', 'drop table later', 'tables, views or indexes'],
      [
        "create function f() returns int language sql as 'select 1'",
        'drop function f()',
        'functions',
      ],
      ['create role newcomer', 'drop role newcomer', 'roles or their settings'],
      ['alter table orders add column note text', 'select', 'columns'],
    ] as const) {
      await source.sql(change, 'shop');
      const { message, isDifferent } = await cutOver();
      expect(isDifferent).to.equal(true);
      expect(message, change).to.include('does not carry').and.include(kind);
      await source.sql(undo, 'shop');
    }
    expect(await isSourceOpen()).to.equal('true true');
    await source.sql(WRITE, 'shop');
    await eventually(async () => {
      const { message } = await server.order({ kind: 'follow' }, ['failed']);
      expect(message).to.match(/could not replicate database shop: .*missing replicated column/);
    });

    await server.order({ kind: 'cancel' }, ['complete']);
    for (const database of DATABASES) expect(await source.sql(OWN_OBJECTS, database)).to.equal('0');
    const { message } = await server.order({ kind: 'follow' }, ['failed', 'complete']);
    expect(message).to.include('was dropped or invalidated');
  });

  it('reopens a closed source on cancellation, even if its slots have been lost', async () => {
    await copyAndFollow();
    expect(await cutOver()).to.include({ state: 'drained' });
    await server.instance.die();
    await eventually(async () => {
      await source.sql(
        'select pg_drop_replication_slot(slot_name) from pg_replication_slots',
        'template1',
      );
    });
    server.leader.forget(server.name);
    await server.instance.start();
    await server.order({ kind: 'cancel' }, ['complete']);
    expect(await isSourceOpen()).to.equal('true true');
  });

  it('removes its slots when it is stopped during the copy, and recovers from a kill', async () => {
    const blocker = await source.connect('shop');
    const blockCopy = async (): Promise<void> => {
      // Slot creation waits for this transaction.
      await blocker.query('begin; select txid_current()');
      await server.beginCopy(source.uri('shop'), { follow: true });
      await eventually(async () =>
        expect(await source.sql('select count(*) from pg_replication_slots')).to.equal('1'),
      );
      await blocker.query('commit; begin; lock table total');
      await eventually(async () => {
        const waiting =
          "select count(*) from pg_locks where not granted and locktype in ('relation', 'transactionid')";
        expect(await source.sql(waiting)).not.to.equal('0');
      });
    };
    await blockCopy();
    server.instance.signal('SIGTERM');
    await blocker.query('commit');
    await server.instance.ended();
    for (const database of DATABASES) expect(await source.sql(OWN_OBJECTS, database)).to.equal('0');

    server.leader.forget(server.name);
    await server.instance.start();
    await blockCopy();
    await server.instance.die();
    await blocker.query(`commit; ${WRITE}`);
    await blocker.end();
    server.leader.forget(server.name);
    await server.instance.start();
    await copyAndFollow();
    expect(await cutOver()).to.include({ state: 'drained' });
    expect(await server.sql('select count(*) from orders')).to.equal('1');
  });
});
