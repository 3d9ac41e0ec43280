/** Checks that a loaded database behaves like the dumped one, and that a load can be undone. */
import { expect } from 'chai';
import { listPreviousDatabases, undoLoad } from '../../src/adapters/postgres/load/staged-load';
import fc from '../support/properties';
import { zip } from '../support/zip';
import { FileLoader } from './support/file-loader';
import { findBinDirectory, runAs } from './support/instance-process';
import {
  UNQUALIFIED_QUERY,
  UNQUALIFIED_RESULT,
  UNQUALIFIED_SCHEMA,
} from './support/unqualified-names';
import { buildReopenSql, CLOSED_DATABASES_SQL } from '../../src/core/databases/dump-file/closing';
import { selectPreviousDatabases } from '../../src/core/databases/dump-file/previous';
import { asDump } from '../support/as-dump';

const ORDER = "select string_agg(name, ' ' order by name) from fruit";
const ROWS = "select count(*), md5(string_agg(n::text || note, '' order by n)) from item";
const SHOP = `
create table fruit as select unnest(array['apple', 'Banana', 'cherry']) as name;
create table item as select n, md5(n::text) as note from generate_series(1, 2000) n;
create extension pg_stat_statements;
grant all on all functions in schema public to staff;
grant select on fruit to staff`;

describe('a loaded database', function () {
  this.timeout(180_000);
  const binDirectory = findBinDirectory();
  let loader: FileLoader;

  const sql = async (text: string, database = 'app'): Promise<string> =>
    await loader.target.sql(text, database);
  const notes = (): string => loader.notes.join('\n');

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    loader = await FileLoader.start(binDirectory, process.env['PGSWARM_TEST_TARGET_BIN']);
    for (const statement of [
      'create role staff; create role app in role staff; create role absent',
      "create database shop template template0 locale_provider icu icu_locale 'en'",
      "alter database shop set search_path = public, extensions; comment on database shop is 'Grüße'",
      'revoke temporary on database shop from public; grant create on database shop to absent',
    ]) {
      await loader.source.sql(statement);
    }
    await loader.source.sql(SHOP, 'shop');
  });

  after(async () => await (loader as FileLoader | undefined)?.stop());

  it('lets an existing role join the roles from pg_dumpall', async () => {
    const all = loader
      .dump('pg_dumpall --roles-only')
      .toString()
      .replaceAll(/^.* absent.*$/gm, '');
    expect(await loader.load(Buffer.from(all))).to.equal('');
    expect(await sql("select pg_has_role('app', 'staff', 'member')")).to.equal('t');
  });

  for (const format of ['custom', 'tar', 'directory']) {
    it(`keeps the sort order, settings and privileges of a ${format} archive`, async () => {
      loader.dump(`pg_dump --format=${format} -f ${format} shop`);
      const database = format === 'custom' ? 'app' : format;
      expect(await loader.load(format, { database })).to.equal(database);
      expect(await sql(ORDER, database)).to.equal('apple Banana cherry');
      const properties = `select current_setting('search_path'), shobj_description(oid, 'pg_database'),
        has_database_privilege('staff', oid, 'temporary'), has_table_privilege('app', 'fruit', 'select'),
        (select proacl::text ~ 'staff=X' from pg_proc where proname = 'pg_stat_statements_reset')
        from pg_database where datname = current_database()`;
      expect(await sql(properties, database)).to.equal('public, extensions|Grüße|f|t|t');
      expect(notes())
        .to.include('has ICU locale en')
        .and.to.match(/Skipped: GRANT CREATE .* \(role "absent" does not exist/);
    });
  }

  for (const format of ['plain', 'custom']) {
    it(`gets the roles that its policies name, even without owners: ${format}`, async () => {
      const database = `policies_${format}`;
      await loader.source.sql(`create database ${database}`);
      await loader.source.sql(
        `create role "Signed in, ${format}"; create table t as select 1 as n;
         create policy own on t as restrictive for select to staff, "Signed in, ${format}" using (n = 1)`,
        database,
      );
      const file = loader.dump(`pg_dump --format=${format} ${database}`);
      expect(await loader.load(file, { database, keepsOwners: false })).to.equal(database);
      const roles = 'select roles from pg_policies';
      expect(await sql(roles, database)).to.equal(await loader.source.sql(roles, database));
      expect(notes()).to.include(`Role Signed in, ${format} was created without a login`);
    });
  }

  for (const format of ['plain', 'custom', 'directory']) {
    it(`gets a search path for the functions that need one: ${format}`, async () => {
      const database = `searched_${format}`;
      await loader.source.sql(`create database ${database}`);
      await loader.source.sql(UNQUALIFIED_SCHEMA, database);
      loader.dump(`pg_dump --format=${format} -f ${database} ${database}`);
      expect(await loader.load(database, { database, keepsOwners: false })).to.equal(database);
      expect(await sql(UNQUALIFIED_QUERY, database)).to.equal(UNQUALIFIED_RESULT);
      expect(notes()).to.include(
        'public.plain(text) (extensions, public), public.total() (public)',
      );
    });
  }

  it('omits a subscription together with its long comment', async () => {
    const database = 'subscribed';
    await loader.source.sql(`create database ${database}`);
    await loader.source.sql(
      `create table t as select 1; create subscription s connection '' publication p with (connect = false);
       comment on subscription s is '${'x'.repeat(1e6)}'`,
      database,
    );
    for (const format of ['custom', 'plain']) {
      const file = loader.dump(`pg_dump --format=${format} ${database}`);
      expect(await loader.load(file, { database }), format).to.equal(database);
    }
  });

  it('keeps the bytes of SQL from a database without an encoding', async () => {
    await loader.source.sql("create database bytes template template0 encoding 'SQL_ASCII'");
    await loader.source.sql("create table file as select E'caf\\xe9' as name", 'bytes');
    expect(await loader.load(loader.dump('pg_dump bytes'), { database: 'bytes' })).to.equal(
      'bytes',
    );
    expect(
      await sql("select encode(convert_to(name, 'SQL_ASCII'), 'hex') from file", 'bytes'),
    ).to.equal('636166e9');
    expect(notes()).to.include('database bytes has locale C and encoding SQL_ASCII');
  });

  it('keeps a locale that the cluster file declares, and names the one that SQL gets', async () => {
    await loader.target.sql('create database fixed');
    expect(await loader.load('custom', { database: 'fixed', fixedLocales: ['fixed'] })).to.equal(
      'fixed',
    );
    expect(await sql(ORDER, 'fixed')).to.equal('Banana apple cherry');
    await loader.load(loader.dump('pg_dump shop'), { database: 'plain' });
    expect(notes()).to.include('The file records no sort order, so database plain has locale C ');
  });

  for (const [options, order, note] of [
    ["ENCODING = 'UTF8' LOCALE = 'C'", 'Banana apple', ''],
    ['OWNER = staff', 'Banana apple', 'records no sort order'],
    ["ENCODING = 'LATIN1' OWNER = staff", 'Banana apple', ''],
    [
      "ENCODING = 'UTF8' LC_COLLATE = 'de_XX.utf8' LC_CTYPE = 'de_XX.utf8'",
      'apple Banana',
      'ICU locale de-XX',
    ],
    ["ENCODING = 'UTF8' LOCALE = 'English_United States.1252'", 'apple Banana', 'ICU locale en '],
  ] as const) {
    it(`is created from an old or foreign dump with ${options}`, async () => {
      const script = `CREATE DATABASE old WITH TEMPLATE = template0 ${options};\n\\connect old
        create table fruit as select unnest(array['apple', 'Banana']) as name;`;
      expect(await loader.load(asDump(script))).to.equal('old');
      expect(await sql(ORDER, 'old')).to.equal(order);
      expect(notes()).to.include(note);
      expect(
        await sql(
          'select pg_get_userbyid(datdba) from pg_database where datname = current_database()',
          'old',
        ),
      ).to.equal(options.includes('OWNER') ? 'staff' : 'app');
    });
  }

  it('accepts a privilege on a function whose arguments have changed', async () => {
    const script = `create extension pg_stat_statements; create table t ();
      GRANT ALL ON FUNCTION public.pg_stat_statements_reset(userid oid) TO staff;`;
    expect(await loader.load(asDump(script), { database: 'changed' })).to.equal('changed');
    expect(
      await sql(
        "select has_function_privilege('staff', 'pg_stat_statements_reset'::regproc, 'execute')",
        'changed',
      ),
    ).to.equal('t');
  });

  it('keeps its rows whatever a dump without a schema selects', async () => {
    const database = 'selected';
    for (const server of [loader.source, loader.target]) {
      await server.sql(`create database ${database}`);
      await server.sql(
        `create table kept as select 1 as n; create view seen as table kept; create sequence counter;
         create table parted (n int) partition by list (n); create table part partition of parted default`,
        database,
      );
    }
    await loader.source.sql('insert into parted values (1); select lo_create(7)', database);
    for (const selection of ['-t parted', '-t part', '-t seen', '-t counter', '-b -N public']) {
      for (const format of ['custom', 'plain']) {
        const command = `pg_dump --data-only --format=${format} ${selection} ${database}`;
        const result = await loader.load(loader.dump(command), { database });
        expect(await sql('table kept', database).catch(String), `${command}: ${result}`).to.equal(
          '1',
        );
      }
    }
  });

  it('keeps a name that ends in byte 0xA0 after \\connect', async () => {
    const script = 'create database città;\n\\connect città\ncreate table t as select 1;';
    expect(await loader.load(asDump(script))).to.equal('città');
    expect(await sql('table t', 'città')).to.equal('1');
  });

  it("refreshes a materialized view under its owner's policies", async () => {
    await loader.source.sql('create database secured');
    for (const server of [loader.source, loader.target]) await server.sql('create role tenant');
    await loader.source.sql(
      `create table invoice as select generate_series(1, 5) as n; create policy own on invoice using (n < 3);
       create materialized view counted as select count(*) from invoice;
       alter table invoice enable row level security, force row level security, owner to tenant;
       alter materialized view counted owner to tenant`,
      'secured',
    );
    for (const database of ['plain', 'custom']) {
      const file = loader.dump(`pg_dump --format=${database} secured`);
      expect(await loader.load(file, { database })).to.equal(database);
      expect(await sql('select count(*), (table counted) from invoice', database)).to.equal('5|2');
    }
  });

  it('is opened again after 0.5.0 has closed it for a load of only data', async () => {
    await sql('create database busy allow_connections false');
    await sql("alter database busy set pgswarm.closed_for = 'pgswarm_load_old_0'");
    expect(await sql(CLOSED_DATABASES_SQL)).to.equal('busy|pgswarm_load_old_0');
    await sql(buildReopenSql('pgswarm_load_old_0'));
    expect(await sql(CLOSED_DATABASES_SQL, 'busy')).to.equal('');
  });

  it('gets a search path for a constraint that reads a later table', async () => {
    const script = `select pg_catalog.set_config('search_path', '', false); set check_function_bodies = false;
      create schema s; create function s.known(v int) returns bool language sql stable
        as 'select exists (select from codes where code = v)';
      create table s.a (v int check (s.known(v))); create table s.codes (code int);
      insert into s.codes values (1); insert into s.a values (1);`;
    expect(await loader.load(asDump(script), { database: 'later' })).to.equal('later');
    expect(await sql('table s.a', 'later')).to.equal('1');
  });

  it('can be exchanged for the previous one, and back', async () => {
    await loader.target.sql('alter database app connection limit 7');
    const expected = await sql(ROWS);
    expect(await loader.load(asDump('create table wrong as select 1 as n;'))).to.equal('app');
    expect(notes()).to.match(
      /Replacing database app \(2 tables, about 2003 rows\) with 1 table, about 1 rows/,
    );
    const undo = async (): Promise<void> => {
      const previous = (await listPreviousDatabases(loader.runner)).at(-1)!;
      expect(
        await sql(`select datconnlimit from pg_database where datname = '${previous.name}'`),
      ).to.equal('0');
      await undoLoad([previous], loader.options);
    };
    await sql('insert into wrong values (2)');
    await undo();
    expect(await sql(ROWS)).to.equal(expected);
    const properties = `select datconnlimit, setconfig from pg_database join pg_db_role_setting on setdatabase = oid where datname = 'app'`;
    expect(await sql(properties)).to.equal('7|{"search_path=public, extensions"}');
    await undo();
    expect(await sql('select sum(n) from wrong')).to.equal('3');
  });

  it('is undone together with the other databases of its file', async () => {
    const names = ['east', 'west'];
    const script = (value: number): Buffer =>
      asDump(
        names
          .map(
            (name) =>
              `create database ${name};\n\\connect ${name}\ncreate table t as select ${value};\n`,
          )
          .join(''),
      );
    for (const value of [1, 2]) await loader.load(script(value));
    for (const expected of ['1', '2']) {
      const all = await listPreviousDatabases(loader.runner);
      // An earlier test has replaced a different database, so the load must be named.
      expect(selectPreviousDatabases(all, { isUndo: true })).to.deep.equal([]);
      const last = selectPreviousDatabases(all, { name: all.at(-1)!.name, isUndo: true });
      expect(selectPreviousDatabases(last, { isUndo: true })).to.deep.equal(last);
      expect(last.map(({ formerName }) => formerName)).to.deep.equal(names);
      await undoLoad(last, loader.options);
      for (const name of names) expect(await sql('table t', name)).to.equal(expected);
    }
  });

  it('belongs to the owner of its tables if it is new', async () => {
    const script = asDump('create table public.t ();\nalter table public.t owner to staff;\n');
    expect(await loader.load(script, { database: 'owned' })).to.equal('owned');
    expect(await sql("select has_schema_privilege('staff', 'public', 'create')", 'owned')).to.equal(
      't',
    );
  });

  it('is read from an archive with a long table of contents', async () => {
    await loader.source.sql('create database wide');
    await loader.source.sql(
      `create table item as select 1 as n, '' as note; comment on table item is '${'x'.repeat(3e6)}'`,
      'wide',
    );
    expect(await loader.load(loader.dump('pg_dump -Fc wide'), { database: 'wide' })).to.equal(
      'wide',
    );
    expect(
      await sql("select length(obj_description('item'::regclass)), count(*) from item", 'wide'),
    ).to.equal('3000000|1');
  });

  it('has all rows if the load of a truncated or damaged file succeeds', async () => {
    const expected = await loader.source.sql(ROWS, 'shop');
    const script = loader.dump('pg_dump -t item shop');
    const compressed = [
      zip('item.sql', script),
      ...['gzip', 'zstd'].map((program) => loader.dump(`pg_dump -t item shop | ${program}`)),
    ];
    const archives = ['-Fc', '-Ft'].map((format) => loader.dump(`pg_dump ${format} -t item shop`));
    const share = fc.nat(9999);
    const at = (file: Buffer, part: number): number => Math.floor((file.length * part) / 10_000);
    const truncated = fc
      .tuple(fc.constantFrom(script, ...compressed, ...archives), share)
      .map(([file, part]) => file.subarray(0, at(file, part)));
    // Only these formats have checksums.
    const damaged = fc
      .tuple(fc.constantFrom(...compressed), share)
      .map(([file, part]) =>
        Buffer.from(file).fill(file[at(file, part)]! ^ 1, at(file, part), at(file, part) + 1),
      );
    const outcomeOf = async (file: Buffer): Promise<'loaded' | 'refused'> => {
      const result = await loader.load(file, { database: 'damaged' });
      if (result !== 'damaged') {
        expect(result).to.match(/^OperatingError/);
        expect(await sql('select count(*) from item', 'damaged'), result).to.equal('1');
        return 'refused';
      }
      expect(await sql(ROWS, 'damaged')).to.equal(expected);
      // The remaining row shows that a refused load leaves the database unchanged.
      await sql('delete from item where n > 1', 'damaged');
      return 'loaded';
    };
    // Random damage is almost always refused, and need not hit every format.
    expect(await outcomeOf(script.subarray(0, -1))).to.equal('loaded');
    for (const before of ['COPY ', '1000\t', '\\.\n']) {
      const start = script.subarray(0, script.indexOf(`\n${before}`) + 1);
      expect(start.length, before).to.be.above(0);
      expect(await outcomeOf(start), before).to.equal('refused');
    }
    for (const file of [...compressed, ...archives]) {
      expect(await outcomeOf(file)).to.equal('loaded');
      expect(await outcomeOf(file.subarray(0, at(file, 5000)))).to.equal('refused');
    }
    await fc.assert(
      fc.asyncProperty(fc.oneof(truncated, damaged), async (file) => {
        await outcomeOf(file);
      }),
      { numRuns: 30 },
    );
  });
});
