/** Imports a running PostgreSQL server without following it. */
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  chooseRowHash,
  computeTableChecksum,
  type ComparedTable,
} from '../../src/adapters/postgres/import/checksums';
import { SessionFactory } from '../../src/adapters/postgres/import/session';
import { TABLES_SQL } from '../../src/adapters/postgres/import/sql';
import { NO_EXCLUSIONS } from '../../src/core/migration/import/exclusions';
import { parseSourceAddress } from '../../src/core/migration/import/source-address';
import { type ImportReport } from '../../src/core/model/types/import';
import { quoteSqlLiteral } from '../../src/core/databases/declared';
import { eventually } from '../support/eventually';
import { freePort } from '../support/free-port';
import { ImportSource, SOURCE_PASSWORD } from './support/import-source';
import { ImportingServer } from './support/importing-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { PGBOUNCER, SourcePooler } from './support/source-pooler';
import {
  UNQUALIFIED_QUERY,
  UNQUALIFIED_RESULT,
  UNQUALIFIED_SCHEMA,
} from './support/unqualified-names';

const ODD = `o'dd "db"=x`;
const ROLES = `
set password_encryption = 'md5';
create role shop login superuser password ${quoteSqlLiteral(SOURCE_PASSWORD)};
create role legacy login password 'legacy';
create role managed login password ${quoteSqlLiteral(SOURCE_PASSWORD)};
set password_encryption = 'scram-sha-256';
create role readers;
create role "Report User" login password 'reports' connection limit 7 valid until '2999-01-01' in role readers;
alter role "Report User" set search_path = "$user", "Sales";
alter role "Report User" set statement_timeout = '7s'`;
const SHOP = `
set role shop;
create schema "Sales";
create table "Sales".orders (id serial primary key, price float8, at timestamptz, note text, data bytea);
insert into "Sales".orders (price, at, note, data)
  select n / 3.0, '2026-01-01'::timestamptz + n * interval '1 h', 'ü' || n || E'\\n\\t\\\\', int4send(n)
    from generate_series(1, 5000) n;
create table parent (a int);
create table child (b text) inherits (parent);
alter table parent add column c int default 3;
insert into child (a, b) values (1, 'x'), (1, 'x');
create table parts (n int) partition by range (n);
create table low partition of parts for values from (0) to (10);
insert into parts select generate_series(0, 9);
create unlogged table cache as select 1 as n;
create table nothing ();
create materialized view totals as select count(*) from "Sales".orders;
select lo_from_bytea(4242, 'large'); grant select on large object 4242 to legacy; comment on large object 4242 is 'a file';
grant usage on schema "Sales" to readers;
grant select on "Sales".orders to readers;
revoke all on database shop from public;
grant connect on database shop to readers, legacy;
comment on database shop is 'The shop';
alter database shop set timezone = 'Asia/Tokyo';
alter database shop set default_transaction_read_only = on`;
const CONTENTS = [
  `select count(*), sum(id), sum(price::numeric(20, 6)), extract(epoch from max(at))::int8,
          md5(string_agg(note || encode(data, 'hex'), '' order by id)) from "Sales".orders`,
  'select a, b, c from child',
  'select sum(n) from parts',
  'select * from cache',
  'select * from totals',
  "select encode(lo_get(4242), 'escape')",
  "select lomacl, obj_description(oid, 'pg_largeobject') from pg_largeobject_metadata",
  'select last_value from "Sales".orders_id_seq',
  `select has_table_privilege('Report User', '"Sales".orders', 'select'), has_table_privilege('legacy', 'child', 'select'),
          has_database_privilege('managed', 'shop', 'connect'), has_schema_privilege('legacy', 'public', 'create')`,
  "select rolconnlimit, extract(epoch from rolvaliduntil)::int8, rolconfig from pg_roles where rolname = 'Report User'",
  "select pg_get_userbyid(datdba), shobj_description(oid, 'pg_database'), current_setting('timezone'), current_setting('default_transaction_read_only') from pg_database where datname = 'shop'",
];

describe('an import', function () {
  this.timeout(180_000);
  const binDirectory = findBinDirectory();
  let root: string;
  let source: ImportSource;
  let server: ImportingServer;

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-import-'));
    chmodSync(root, 0o755);
    source = await ImportSource.start(join(root, 'source'), binDirectory);
    await source.sql(ROLES);
    await source.sql('create database shop owner shop');
    await source.sql(SHOP, 'shop');
    await source.sql(
      `create database "o'dd ""db""=x" owner managed template template0 encoding 'LATIN1'`,
    );
    await source.sql('set role managed; create table t as select chr(228) as letter', ODD);
  });

  beforeEach(async () => (server = await ImportingServer.start(root, binDirectory!)));
  afterEach(async () => await server.remove());

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    await source.stop();
    rmSync(root, { recursive: true, force: true });
  });

  it('copies roles, databases, privileges and settings without writing to the source', async () => {
    const nextXid = 'select txid_snapshot_xmax(txid_current_snapshot())';
    await source.sql('alter system set autovacuum = off');
    await source.sql('select pg_reload_conf()');
    const before = await source.sql(nextXid);
    expect(await server.copy(source.uri('shop'))).to.equal('copied');
    expect(await source.sql(nextXid)).to.equal(before);

    const { notes } = await server.order({ kind: 'follow' }, ['complete']);
    for (const query of CONTENTS) {
      expect(await server.sql(query), query).to.equal(await source.sql(query, 'shop'));
    }
    const databases = `select string_agg(datname || ' ' || pg_encoding_to_char(encoding), ', ' order by datname::text collate "C") from pg_database where not datistemplate`;
    expect(await server.sql(databases)).to.equal(`${ODD} LATIN1, postgres UTF8, shop UTF8`);
    expect(await server.sql("select count(*) from pg_stats where tablename = 'orders'")).to.equal(
      '5',
    );
    expect(
      await server.sql('select string_agg(rolname, null) from pg_roles where rolsuper'),
    ).to.equal('postgres');
    expect(
      await server.sql("select relallvisible = relpages from pg_class where relname = 'orders'"),
    ).to.equal('t');
    expect(notes.join('\n'))
      .to.match(/imported databases \(o'dd "db"=x, shop\) have \d+ MB/)
      .and.include('passwords of legacy, managed are not imported, because they use MD5')
      .and.include('SUPERUSER is removed from admin, shop')
      .and.include('work_mem: "7MB"');

    expect(await server.login('shop', SOURCE_PASSWORD)).to.include('pg_hba.conf rejects');
    await server.order({ kind: 'finish' }, ['complete']);
    await eventually(async () =>
      expect(await server.login('shop', SOURCE_PASSWORD)).to.equal('admitted'),
    );
    expect(await server.login('Report User', 'reports')).to.equal('admitted');
    expect(await server.login('legacy', 'legacy')).to.include('password authentication failed');
    expect(server.instance.log).not.to.include('p@ss').and.not.include('p%40ss');
  });

  it('computes checksums that depend on every value, but not on the order of rows', async () => {
    const contents = [
      "('a', ''), ('b', 'c')",
      "('b', 'c'), ('a', '')",
      "('a', null), ('b', 'c')",
      "('a', 'c'), ('b', '')",
      "('a ', ''), ('b', 'c')",
    ];
    await SessionFactory.use(new AbortController().signal, async (sessions) => {
      const session = await sessions.openSource(parseSourceAddress(source.uri('shop')), 'postgres');
      await session.query('create temporary table pairs (x text, y text)');
      for (const hash of ['md5', await chooseRowHash(session, session)] as const) {
        const sums: string[] = [];
        for (const rows of contents) {
          await session.query(`truncate pairs; insert into pairs values ${rows}`);
          const table = { name: 'pairs', columns: 'x,y' };
          sums.push((await computeTableChecksum(session, table, hash)).checksum);
        }
        expect(
          sums.map((sum) => sums.indexOf(sum)),
          hash,
        ).to.deep.equal([0, 0, 2, 3, 4]);
      }
      const otherCpu = {
        ...session,
        one: async () => await session.one<never>("select '1' as checksum"),
      };
      expect(await chooseRowHash(session, otherCpu)).to.equal('md5');
    });
  });

  it("compares a table whose index function needs the extension's schema", async () => {
    await source.sql('create database places');
    await source.sql(
      `create schema geo; create extension earthdistance schema geo cascade;
       create function near(float8) returns float8 immutable language sql as 'select $1';
       create table public.shops as select 1.5::float8 as at; create index on shops (near(at));
       set search_path = public, geo;
       create or replace function near(float8) returns float8 immutable language sql as 'select $1 / earth()'`,
      'places',
    );
    const rows = await SessionFactory.use(new AbortController().signal, async (sessions) => {
      const session = await sessions.openSource(parseSourceAddress(source.uri('shop')), 'places');
      const [table] = await session.query<ComparedTable>(TABLES_SQL, [NO_EXCLUSIONS]);
      const before = await computeTableChecksum(session, table!, 'md5');
      await source.sql('set search_path = public, geo; update shops set at = 2.5', 'places');
      const after = await computeTableChecksum(session, table!, 'md5');
      return [before.rows, after.rows, before.checksum === after.checksum];
    });
    expect(rows).to.deep.equal([1, 1, false]);
    await source.sql(
      "create function public.earth() returns int language sql as 'select 1'",
      'places',
    );
    expect(await server.copy(source.uri('shop'), { databases: ['places'] })).to.match(
      /retried after 20.*could not copy database places: .*earth\(\).*ALTER FUNCTION/s,
    );
    await source.sql('drop database places');
  });

  it('gives a search path to the functions that need one, and to no other', async () => {
    await source.sql('create database searched owner managed');
    await source.sql(UNQUALIFIED_SCHEMA, 'searched');
    try {
      expect(await server.copy(source.uri('shop'), { databases: ['searched'] })).to.equal('copied');
      const { notes } = await server.order({ kind: 'follow' }, ['complete']);
      expect(notes.join('\n'))
        .to.include('public.plain(text) (extensions, public)')
        .and.include('shop cannot read public.people.')
        .and.not.include('fsync');
      expect(await server.sql(UNQUALIFIED_QUERY, 'searched')).to.equal(UNQUALIFIED_RESULT);
    } finally {
      await source.sql('drop database searched');
    }
  });

  it("does not call the owner's functions, operators or aggregates in place of built-in ones", async () => {
    await source.sql('create database traps owner managed');
    const trap = (signature: string, result: string): string =>
      `create function public.${signature} returns ${result} language plpgsql
         as $$ begin raise '${signature} was called by %', current_user; end $$;`;
    await source.sql(
      `grant create on schema public to managed; set role managed;
       create table t as select 7 as n;
       ${trap('hashtextextended(text, int)', 'bigint')} ${trap('current_setting(text)', 'text')}
       ${trap('md5(text)', 'text')} ${trap('add(bigint, bigint)', 'bigint')}
       ${trap('compare(text, text)', 'bool')}
       create aggregate public.sum(bigint) (sfunc = add, stype = bigint, initcond = 0);
       create operator public.= (leftarg = text, rightarg = text, function = compare);
       alter database traps set search_path = public, pg_catalog`,
      'traps',
    );
    const uri = source.uri('shop').replace(/postgres$/, 'traps');
    try {
      expect(await server.copy(uri, { databases: ['traps'] })).to.equal('copied');
      const { notes } = await server.order({ kind: 'follow' }, ['complete']);
      expect(notes.join('\n')).to.include('work_mem: "7MB"');
      expect(await server.sql('table t', 'traps')).to.equal('7');
    } finally {
      await source.sql('drop database traps');
    }
  });

  it("runs an ordinary role's functions without superuser privileges, on both sides", async () => {
    await source.sql('create database folded owner managed');
    await source.sql(
      `grant create on schema public to managed; set role managed;
       create function who() returns int immutable language plpgsql as $$ begin
         if (select rolsuper from pg_catalog.pg_roles where rolname = current_user) then
           raise 'called by %', current_user;
         end if;
         return 1;
       end $$;
       create domain checked as int check (value > who());
       create table t (n int check (n > who()), g int generated always as (who()) stored, d checked[] default '{5}');
       create index on t ((n + who()));
       create function fits(t) returns bool immutable language sql as 'select public.who() = 1';
       alter table t add check (fits(t));
       create view v as select * from t;
       create function viewed() returns bool stable language sql begin atomic select count(*) >= public.who() - 1 from t; end;
       alter table t add constraint late check (viewed());
       insert into t (n) values (7)`,
      'folded',
    );
    const definitions = `select string_agg(proname || prosecdef, ' ' order by proname) from pg_proc where oid >= 16384`;
    try {
      expect(await server.copy(source.uri('shop'), { databases: ['folded'] })).to.equal('copied');
      await server.order({ kind: 'follow' }, ['complete']);
      expect(await server.sql('set role managed; table t', 'folded')).to.equal('7|1|{5}');
      expect(await server.sql(definitions, 'folded')).to.equal('fitsfalse viewedfalse whofalse');
      expect(await server.sql('select count(*) from pg_event_trigger', 'folded')).to.equal('0');
    } finally {
      await source.sql('drop database folded');
    }
  });

  it("leaves out a provider's schema and extensions, and tries the schema before any row", async () => {
    await source.sql('create database hosted owner managed');
    await source.sql(
      `create schema "_Pro*vider"; create table "_Pro*vider".secret as select 1 as n;
       create function "_Pro*vider".audit() returns event_trigger language plpgsql as 'begin end';
       create event trigger "Audit" on ddl_command_end execute function "_Pro*vider".audit();
       comment on event trigger "Audit" is 'of the provider';
       create extension citext schema "_Pro*vider";
       create extension "uuid-ossp"; create extension hstore;
       grant execute on all functions in schema public to legacy;
       create schema other; create table other.parent (id int primary key); insert into other.parent values (1);
       grant usage on schema other to managed; grant select on other.parent to managed;
       create table kept (id int references other.parent); insert into kept values (1);
       alter table kept owner to managed`,
      'hosted',
    );
    const copy = async (...excludeSchemas: string[]): Promise<string> =>
      await server.copy(source.uri('managed'), {
        databases: ['hosted'],
        excludeSchemas,
        excludeExtensions: ['uuid-ossp', 'misspelled'],
      });
    try {
      expect(await copy()).to.include('list their schemas in bootstrap.import.excludeSchemas');
      const reads = "select seq_tup_read from pg_stat_user_tables where relname = 'kept'";
      const readsBefore = await source.sql(reads, 'hosted');
      expect(await copy('_Pro*vider', 'other')).to.match(/"other" does not exist.*is excluded/s);
      expect(await source.sql(reads, 'hosted')).to.equal(readsBefore);
      expect(await copy('_Pro*vider')).to.equal('copied');
      const { notes } = await server.order({ kind: 'follow' }, ['complete']);
      expect(notes.join('\n'))
        .to.include('schemas are left out: _Pro*vider.')
        .and.include('event triggers are left out: Audit.')
        .and.include('match nothing on the source: misspelled.')
        .and.match(/Privileges on objects .*: function public.uuid_/);
      const contents = `select (table kept), string_agg(extname, ' ' order by extname),
        (select proacl::text ~ 'legacy' from pg_proc where proname = 'akeys') from pg_extension`;
      expect(await server.sql(contents, 'hosted')).to.equal('1|hstore plpgsql|t');
    } finally {
      await source.sql('drop database hosted');
    }
  });

  it('keeps MD5 passwords for as long as the cluster allows them', async () => {
    const { settings } = server;
    server.settings = { ...settings, allowsMd5Passwords: true };
    expect(await server.copy(source.uri('shop'))).to.equal('copied');
    const { notes } = await server.order({ kind: 'finish' }, ['complete']);
    expect(notes.join('\n')).not.to.include('MD5');
    await eventually(async () =>
      expect(await server.login('legacy', 'legacy')).to.equal('admitted'),
    );
    expect(await server.login('legacy', 'wrong')).to.include('password authentication failed');
    expect(await server.login('Report User', 'reports')).to.equal('admitted');
    server.settings = settings;
    await server.order({ kind: 'finish' }, ['complete']);
    await eventually(async () =>
      expect(await server.login('legacy', 'legacy')).to.include('failed'),
    );
  });

  describe('of a source that is in use', () => {
    const SCHEMA = `grant create on schema public to managed; set role managed;
      create table t (id serial primary key, v text); insert into t (v) values ('old'); select lo_from_bytea(7, 'old')`;
    beforeEach(async () => {
      await source.sql('create database busy owner managed');
      await source.sql(`alter database busy set track_counts = off`);
      await source.sql(SCHEMA, 'busy');
      await source.sql('create database later owner managed');
      await source.sql('set role managed; create table gate (n int primary key)', 'later');
    });
    afterEach(async () => {
      await source.sql(
        "select pg_terminate_backend(pid) from pg_stat_activity where datname in ('busy', 'later')",
      );
      for (const name of ['busy', 'later']) await source.sql(`drop database ${name}`);
    });

    /** Runs `write` after `busy` has been copied, while the copy of `later` waits for a lock. */
    async function copyAround(write: () => Promise<unknown>): Promise<ImportReport> {
      const [first, second] = [await source.connect('busy'), await source.connect('later')];
      const awaitWaiting = async (database: string): Promise<unknown> =>
        await eventually(async () =>
          expect(
            await source.sql("select datname from pg_stat_activity where wait_event_type = 'Lock'"),
          ).to.equal(database),
        );
      // Each database is read twice: first its schema, and then its rows.
      await second.query('begin; lock gate');
      const result = server.copy(source.uri('managed'), { databases: ['busy', 'later'] });
      await awaitWaiting('later');
      await first.query('begin; lock t');
      await second.query('commit');
      await awaitWaiting('busy');
      await second.query('begin; lock gate');
      await first.query('commit');
      await awaitWaiting('later');
      await write();
      await second.query('commit');
      expect(await result).to.equal('copied');
      return await server.order({ kind: 'follow' }, ['complete', 'failed']);
    }

    for (const [write, change] of [
      ['truncate t', 'the rows of public.t'],
      ["select nextval('t_id_seq')", 'sequence values'],
      ['create table added as select 1', 'tables, views or indexes'],
      ["select lo_put(7, 0, 'new')", 'large objects'],
      ["begin; update t set v = 'new'", 'uncommitted rows of public.t'],
    ] as const) {
      it(`stays closed after: ${write}`, async () => {
        const writer = await source.connect('busy', 'managed');
        const { state, message } = await copyAround(async () => await writer.query(write));
        expect(state).to.equal('failed');
        expect(message).to.include(`written to during the copy (database busy: ${change}`);
      });
    }

    it('opens after maintenance, a rollback and writes to a different database', async () => {
      const { state, message } = await copyAround(async () => {
        for (const text of [
          'vacuum freeze analyze',
          'begin; delete from t; rollback',
          'create temporary table s as table t',
        ]) {
          await source.sql(text, 'busy');
        }
        await source.sql('create table elsewhere (); drop table elsewhere');
      });
      expect(state, message).to.equal('complete');
    });

    it('opens without a transaction that was open at the snapshot only if the user accepts that', async () => {
      const writer = await source.connect('busy', 'managed');
      await writer.query("begin; select lo_from_bytea(8, 'new')");
      const { message } = await copyAround(async () => await writer.query('commit'));
      expect(message).to.include('pgswarm cutover new-shop --accept-data-loss');
      const cutover = { kind: 'cutover', id: 'c1', timeoutMs: 30_000 } as const;
      await server.order(cutover, ['failed']);
      const { missing } = await server.order({ ...cutover, id: 'c2', isForced: true }, ['drained']);
      expect(missing?.join()).to.include('large objects');
      expect(await server.login('managed', SOURCE_PASSWORD)).to.include('pg_hba.conf rejects');
      await server.order({ kind: 'finish', isForced: true }, ['complete']);
      await eventually(async () =>
        expect(await server.login('managed', SOURCE_PASSWORD)).to.equal('admitted'),
      );
      expect(
        await server.sql('select *, (select count(*) from pg_largeobject_metadata) from t', 'busy'),
      ).to.equal('1|old|1');
      await server.order({ kind: 'follow' }, ['complete']);
    });
  });

  it('opens a copy of an idle standby, unless the standby lacks unlogged rows', async () => {
    const standby = await ImportSource.start(join(root, 'standby'), binDirectory!);
    try {
      for (const [name, kind] of [
        ['shop', ''],
        ['cache', 'unlogged'],
      ]) {
        await standby.sql(`create database ${name}`);
        await standby.sql(
          `create ${kind} table t (n serial); insert into t default values; checkpoint`,
          name,
        );
      }
      await standby.restartAsStandby();
      expect(await server.copy(standby.uri('admin'))).to.include(
        'no rows of unlogged tables (public.t)',
      );
      expect(await server.copy(standby.uri('admin'), { databases: ['shop'] })).to.equal('copied');
      const { state, message } = await server.order({ kind: 'follow' }, ['complete', 'failed']);
      expect(state, message).to.equal('complete');
      expect(await server.sql('table t')).to.equal('1');
    } finally {
      await standby.stop();
    }
  });

  describe('through a pooler', () => {
    const SESSION_STATE = `select pg_backend_pid() as pid, (select count(*) from pg_prepared_statements) as statements,
      (select json_object_agg(name, setting) from pg_settings) as settings`;
    let pooler: SourcePooler | undefined;

    before(async function () {
      if (!existsSync(PGBOUNCER)) this.skip();
      await source.sql('create database pooled');
      await source.sql('create table t as select 7 as n', 'pooled');
    });
    afterEach(async () => await pooler?.stop());
    after(async () => await source.sql('drop database if exists pooled'));

    it('refuses transaction pooling, and leaves the pooled connection unchanged', async () => {
      pooler = await SourcePooler.start(root, source, {
        pool_mode: 'transaction',
        default_pool_size: 1,
      });
      const application = await pooler.connect('pooled');
      const before = (await application.query(SESSION_STATE)).rows;
      expect(await server.copy(pooler.uri('pooled'), { databases: ['pooled'] })).to.include(
        'direct address',
      );
      expect((await application.query(SESSION_STATE)).rows).to.deep.equal(before);
      expect((await application.query('table t')).rows).to.deep.equal([{ n: 7 }]);
    });

    it('recognizes every way of sharing connections', async () => {
      for (const settings of [
        { pool_mode: 'transaction', server_round_robin: 0 },
        { pool_mode: 'transaction', server_round_robin: 1 },
        { pool_mode: 'statement' },
      ]) {
        await pooler?.stop();
        pooler = await SourcePooler.start(root, source, settings);
        const address = parseSourceAddress(pooler.uri('pooled'));
        for (const size of settings.pool_mode === 'statement' ? [1] : [1, 2, 3, 4]) {
          await pooler.fill('pooled', size);
          const result = await SessionFactory.use(
            new AbortController().signal,
            async (sessions) => await sessions.openSource(address, 'pooled'),
          ).then(() => 'accepted', String);
          expect(result, `${JSON.stringify(settings)}, ${size}`).to.include('direct address');
        }
      }
    });

    it('works with session pooling', async () => {
      pooler = await SourcePooler.start(root, source, { pool_mode: 'session' });
      expect(await server.copy(pooler.uri('pooled'), { databases: ['pooled'] })).to.equal('copied');
      await server.order({ kind: 'follow' }, ['complete']);
      expect(await server.sql('table t', 'pooled')).to.equal('7');
    });
  });

  it('explains what is wrong, leaves the volume empty, and then works without a superuser', async () => {
    const selected = { databases: [ODD] };
    const unreachable = source.uri('shop').replace(`:${source.port}`, `:${await freePort()}`);
    expect(await server.copy(unreachable)).to.match(
      /could not connect to database postgres.*ECONNREFUSED/,
    );
    expect(await server.copy(source.uri('shop', 'wrong'))).to.include(
      'password authentication failed',
    );
    expect(await server.copy('mysql://shop:secret@db/shop')).to.include('invalid import secret');
    expect(await server.copy(source.uri('managed'))).to.include(
      'database shop does not accept connections from this role',
    );
    expect(await server.copy(source.uri('shop'), { databases: ['typo'] })).to.include(
      'database typo does not exist',
    );
    expect(await server.copy(source.uri('shop'), { locale: 'xx_XX' })).to.match(
      /database shop cannot be created \(invalid .*"xx_XX"/,
    );
    await source.sql(
      'begin read write; create publication everything for all tables; commit',
      'shop',
    );
    expect(await server.copy(source.uri('shop'), { follow: true })).to.include(
      'has a publication FOR ALL TABLES',
    );
    await source.sql('begin read write; drop publication everything; commit', 'shop');
    await source.sql('create table private (n int)', ODD);
    expect(await server.copy(source.uri('managed'), selected)).to.include(
      'managed cannot read all rows of public.private',
    );
    await source.sql("drop table private; update pg_extension set extname = 'gone'", ODD);
    expect(await server.copy(source.uri('managed'), selected)).to.include(
      'extensions that the image lacks (gone)',
    );
    await source.sql("update pg_extension set extname = 'plpgsql'", ODD);
    expect(readdirSync(server.instance.volume, { recursive: true }).join()).not.to.include(
      'PG_VERSION',
    );
    expect(await source.sql('select count(*) from pg_replication_slots')).to.equal('0');

    expect(await server.copy(source.uri('managed'), selected)).to.equal('copied');
    const { notes } = await server.order({ kind: 'follow' }, ['complete']);
    expect(notes.join('\n')).to.include('are not imported, because managed cannot read them');
    expect(
      await server.sql('select ascii(letter) from t', `'${ODD.replace("'", "\\'")}'`),
    ).to.equal('228');
  });
});
