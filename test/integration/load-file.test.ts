/** Loads the output of pg_dump and pg_dumpall in every format, complete and truncated. */
import { readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { type ClientRunner } from '../../src/adapters/postgres/load/client';
import { MARKED_ROLES_SQL } from '../../src/core/databases/dump-file/new-roles';
import { zip } from '../support/zip';
import { FileLoader } from './support/file-loader';
import { type ImportSource } from './support/import-source';
import { findBinDirectory, runAs } from './support/instance-process';
import { asDump } from '../support/as-dump';

const ODD = `Öd'd "db"`;
const SHOP = `
set role shop;
create table orders (id serial primary key, note text);
insert into orders (note) select 'ü' || n || E'\\n\\\\connect other\\n\\\\.\\nDROP DATABASE x;' from generate_series(1, 3000) n;
create function trap() returns text language sql as $$ select '
\\connect other
DROP DATABASE shop;
-- PostgreSQL database dump
'::text $$;
create type mood as enum ('good');
create domain positive as int check (value > 0);
create type pair as (a int, b int);
create view recent as select * from orders;
create view grouped as select id, note from orders group by id;
select lo_from_bytea(4242, 'large');
grant select on orders to reader`;
const CONTENTS = `select count(*), md5(string_agg(note, '' order by id)), md5(trap()),
  encode(lo_get(4242), 'escape'), (select last_value from orders_id_seq) from orders`;
const OWNERS = `select string_agg(distinct refobjid::regrole::text, ' ') from pg_shdepend
  where deptype = 'o' and dbid = (select oid from pg_database where datname = current_database())`;

describe('loading a file', function () {
  this.timeout(300_000);
  const binDirectory = findBinDirectory();
  let root: string;
  let source: ImportSource;
  let target: ImportSource;
  let expected: string;
  let loader: FileLoader;
  let load: FileLoader['load'];
  let dump: FileLoader['dump'];
  let runner: ClientRunner;

  const globals = async (): Promise<string> =>
    await target.sql(
      "select datname from pg_database union all select rolname from pg_roles where rolname !~ '^pg_' order by 1",
    );

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    loader = await FileLoader.start(binDirectory);
    ({ root, source, target, load, dump, runner } = loader);
    await source.sql(
      "create role shop login superuser password 'x'; create role reader; grant reader to shop; create role app",
    );
    await source.sql('create database shop owner shop');
    await source.sql(`create database "Öd'd ""db"""`);
    await source.sql(
      "alter database shop set work_mem = '9MB'; create table legacy as select 7 as n",
    );
    await source.sql(SHOP, 'shop');
    await source.sql('create table odd as select 8 as n', ODD);
    expected = await source.sql(CONTENTS, 'shop');
    await target.sql("alter database app set work_mem = '5MB'");
  });

  after(async () => await (loader as FileLoader | undefined)?.stop());

  it('fills an empty database, and replaces a used one only on request', async () => {
    const sql = dump('pg_dump shop');
    expect(await load(sql)).to.include('role "shop" does not exist');
    expect(await load(sql, { replace: false, keepsOwners: false })).to.equal('app');
    expect(await target.sql(CONTENTS, 'app')).to.equal(expected);
    expect(await target.sql(OWNERS, 'app')).to.equal('app');
    expect(await target.sql('show work_mem', 'app')).to.equal('5MB');
    expect(await load(sql, { replace: false, keepsOwners: false })).to.include('use --replace');
  });

  it('refuses a used database before it runs the script', async () => {
    for (const start of ['', 'create database app;\n\\connect app\n']) {
      const file = asDump(`${start}create table t as select 1 / 0;`);
      expect(await load(file, { replace: false }), start).to.include('use --replace');
    }
    const elsewhere = asDump(
      'create database side;\n\\connect side\ncreate table t as select 1 / 0;',
    );
    expect(await load(elsewhere, { replace: false })).to.include('division by zero');
  });

  it('reads every format', async () => {
    const sql = dump('pg_dump shop');
    dump('pg_dump -Fd -f directory shop');
    const windows = Buffer.from(sql.toString().replaceAll('\n', '\r\n'));
    const files = {
      ...{
        gzip: gzipSync(sql),
        windows,
        commented: Buffer.concat([Buffer.from('-- nightly\r\n'), windows]),
        verbose: dump(
          'pg_dump --verbose --disable-triggers --use-set-session-authorization shop 2> /dev/null',
        ),
        converted: dump('pg_dump -Fc shop | pg_restore --single-transaction -f -'),
        encoded: dump('pg_dump -E WIN1252 shop'),
        inserts: dump('pg_dump --inserts --clean --if-exists shop'),
      },
      ...{
        custom: dump('pg_dump -Fc shop'),
        tar: gzipSync(dump('pg_dump -Ft shop')),
        directory: 'directory',
      },
      ...Object.fromEntries(
        ['zstd', 'lz4'].map((program) => [program, dump(`pg_dump shop | ${program}`)]),
      ),
      tarredDirectory: dump('tar -czf - directory'),
      tarredArchive: dump('mkdir backup && pg_dump -Fc -f backup/export shop && tar -cf - backup'),
      zip: zip('shop.sql', sql),
      schema: dump('pg_dump --schema=public --blobs shop'),
      schemaArchive: dump('pg_dump -Fc --schema=public --blobs shop'),
      create: dump('pg_dump --create --clean shop'),
      clean: dump('pg_dump --clean shop'),
      cleanSchema: dump('pg_dump --clean --schema=public --blobs --quote-all-identifiers shop'),
    };
    for (const [name, file] of Object.entries(files)) {
      const session = await target.connect('app');
      await session.query('truncate orders');
      expect(await load(file, { keepsOwners: false, isDatabaseChosen: true }), name).to.equal(
        'app',
      );
      expect(await target.sql(OWNERS, 'app'), name).to.equal('app');
      expect(await target.sql(CONTENTS, 'app'), name).to.equal(expected);
    }
  });

  it('refuses a dump that was re-encoded', async () => {
    const sql = dump('pg_dump shop').toString();
    const utf16 = Buffer.from(`\ufeff${sql}`, 'utf16le');
    const files = {
      marked: Buffer.from(`\ufeff${sql}`),
      utf16,
      bigEndian: Buffer.from(utf16).swap16(),
      unmarked: utf16.subarray(2),
      compressed: gzipSync(utf16),
      powerShell7: Buffer.from(sql.replaceAll('ü', '├╝').replaceAll('\n', '\r\n')),
    };
    for (const [name, file] of Object.entries(files)) {
      expect(await load(file, { keepsOwners: false }), name).to.include('has re-encoded it');
    }
    expect(await target.sql(CONTENTS, 'app')).to.equal(expected);
  });

  it('refuses anything but a complete dump', async () => {
    const before = await globals();
    const sql = dump('pg_dump shop').toString();
    const dataOnly = [
      '',
      '--inserts',
      '--disable-triggers',
      '--create',
      '-Fc',
      '-Ft',
      '-t orders_id_seq',
      '-Fc -t orders_id_seq',
    ];
    const cases: readonly (readonly [Buffer, string])[] = [
      [Buffer.from('create table t ();'), 'not the output of pg_dump'],
      [Buffer.from('\ufeffcreate table t ();'), 'not the output of pg_dump'],
      [Buffer.from(`begin;\n${sql}`), 'SQL before or after the dump'],
      [Buffer.from(`${sql}delete from public.orders;\n`), 'SQL before or after the dump'],
      [asDump('\\connect app\ndrop table orders;'), 'without creating it'],
      [dump('pg_dumpall --data-only'), 'data without the schema'],
      ...dataOnly.map(
        (options) =>
          [dump(`pg_dump --data-only ${options} shop`), 'data without the schema'] as const,
      ),
      ...[
        '\\set ON_ERROR_STOP off',
        '\\c app',
        '\\connect :name',
        '\\connect app admin',
        '\\restrict a \\c app',
        "select 'select 1'\\gexec",
      ].map(
        (command) => [asDump(`${command}\ndrop table orders;`), 'pg_dump does not write'] as const,
      ),
    ];
    for (const [index, [file, message]] of cases.entries()) {
      expect(await load(file, { keepsOwners: false }), `case ${index}`).to.include(message);
    }
    expect([await globals(), await target.sql(CONTENTS, 'app')]).to.deep.equal([before, expected]);
  });

  it('omits the contents of template1 only if the loss is accepted', async () => {
    const file = asDump(
      'create table t as select 1;\n\\connect template1\ncreate table u as select 2;',
    );
    expect(await load(file)).to.include('contents in template1');
    expect(await load(file, { acceptsDataLoss: true })).to.equal('app');
    expect(await target.sql('table t', 'app')).to.equal('1');
  });

  it('marks new roles until the swap', async () => {
    const listMarked = (): Promise<string> =>
      target.sql(`select name from (${MARKED_ROLES_SQL}) m`);
    const seen: string[] = [];
    const beforeSwap = async (): Promise<void> => void seen.push(await listMarked());
    const file = asDump(
      'create table t (); create user "Né w" createrole; set role "Né w"; create role unmarked;',
    );
    expect(await load(file, { database: 'marks', beforeSwap })).to.equal('marks');
    expect([...seen, await listMarked()]).to.deep.equal(['Né w', '']);
    await target.sql('drop role unmarked, "Né w"');
    await target.sql('drop database marks');
  });

  it("stops copying a tar archive before the manager's disk is full", async () => {
    const nearlyFull: ClientRunner = async (command) =>
      command.script.startsWith('df ')
        ? { code: 0, stdout: String(1024 ** 2 + 20), stderr: '' }
        : await runner(command);
    const before = await globals();
    const changes = { runner: nearlyFull, keepsOwners: false };
    expect(await load(gzipSync(dump('pg_dump -Ft shop')), changes)).to.include('too little disk');
    expect(await globals()).to.equal(before);
  });

  it('changes nothing if a file is truncated', async () => {
    await target.sql('create table precious as select 1 as n', 'app');
    const before = await globals();
    const [sql, all] = [dump('pg_dump shop'), dump('pg_dumpall --clean')];
    const cut = (file: Buffer, share: number): Buffer =>
      file.subarray(0, Math.floor(file.length * share));
    const upTo = (file: Buffer, marker: string): Buffer =>
      file.subarray(0, file.lastIndexOf(marker));
    for (const [directory, level] of [
      ['plain', 0],
      ['zipped', 5],
    ] as const) {
      dump(`pg_dump -Fd -Z${level} -f ${directory} shop`);
      const [file] = readdirSync(join(root, directory))
        .map((name) => join(root, directory, name))
        .filter((path) => /\/\d+\.dat/.test(path))
        .toSorted((a, b) => readFileSync(b).length - readFileSync(a).length);
      truncateSync(file!, level === 0 ? readFileSync(file!).indexOf('\n') + 1 : 2000);
    }
    const files = {
      empty: Buffer.alloc(0),
      'in a transaction': asDump('create table t (n int); begin; insert into t values (1);'),
      'after a row': upTo(sql, '2999\t'),
      'after a statement': upTo(sql, 'ALTER TABLE ONLY'),
      'between two databases': upTo(all, '-- Database "shop"'),
      gzip: cut(gzipSync(sql), 0.999),
      zstd: cut(dump('pg_dump shop | zstd'), 0.999),
      custom: cut(dump('pg_dump -Fc shop'), 0.8),
      tar: cut(dump('pg_dump -Ft shop'), 0.5),
      ...{ plain: 'plain', zipped: 'zipped' },
    };
    for (const [name, file] of Object.entries(files)) {
      expect(await load(file, { keepsOwners: false }), name).to.match(
        /truncated|it is empty|Unexpected EOF|unexpected end of file|could not (read|close|uncompress|find)/,
      );
      expect(await globals(), name).to.equal(before);
    }
    expect(await target.sql('table precious', 'app')).to.equal('1');
  });

  it("refuses a dump of an import's copy from before the cutover, but not of its source", async () => {
    const schema = 'create schema pgswarm_import_shop_0123456789;\ncreate table copied (n int);\n';
    expect(await load(asDump(schema))).to.include("before an import's cutover");
    expect(await target.sql('table precious', 'app')).to.equal('1');
    const source = `${schema}create publication pgswarm_import_shop_0123456789;\ncreate table precious as select 1 as n;\n`;
    expect(await load(asDump(source))).to.equal('app');
  });

  it('lets psql refuse the commands that only psql can see', async () => {
    const script =
      "select set_config('standard_conforming_strings', 'off', false);\nselect 'a\\'';\n\\c app\ndrop table precious; -- ';\n";
    expect(await load(asDump(script), { replace: false })).to.match(
      // PostgreSQL 19 refuses the setting itself.
      /are restricted|non-standard string literals/,
    );
    expect(await target.sql('table precious', 'app')).to.equal('1');
  });

  it('works with a psql that has no restricted mode', async () => {
    const olderPsql: ClientRunner = async (command) => {
      const input = await text(command.input);
      if (/\\(un)?restrict/.test(command.script + input)) throw new Error('invalid command');
      const result = await runner({ ...command, input: Readable.from([input]) });
      return { ...result, stdout: result.stdout.replaceAll(/^.*restrict.*$/gm, '') };
    };
    const file = asDump('\\restrict a\ncreate table t as select 1;\n\\unrestrict a');
    expect(await load(file, { runner: olderPsql, database: 'other' })).to.equal('other');
    expect(await target.sql('table t', 'other')).to.equal('1');
    await target.sql('drop database other');
  });

  it('changes nothing if an archive is damaged, but loads that of an empty database', async () => {
    const throughTerminal = (file: Buffer): Buffer =>
      Buffer.from(file.toString('latin1').replaceAll('\n', '\r\n'), 'latin1');
    await source.sql('create database production');
    const empty = dump('pg_dump -Fc production');
    // The number of entries follows the two version strings, and precedes the first entry.
    const withoutEntries = (file: Buffer): Buffer => {
      const skip = (at: number): number => at + 5 + file.readUInt32LE(at + 1);
      const countAt = skip(skip(file.indexOf('shop') + 'shop'.length));
      return Buffer.from(file).fill(0, countAt, countAt + 5);
    };
    dump('pg_dump -Fd -f damaged shop');
    const toc = join(root, 'damaged/toc.dat');
    writeFileSync(toc, withoutEntries(readFileSync(toc)));
    for (const [file, message] of [
      [withoutEntries(dump('pg_dump -Fc shop')), 'damaged'],
      [withoutEntries(dump('pg_dump -Ft shop')), 'damaged'],
      ['damaged', 'damaged'],
      [throughTerminal(dump('pg_dump -Fc shop')), 'terminal'],
      [gzipSync(throughTerminal(dump('pg_dump -Ft shop'))), 'terminal'],
      // The length of this database's name is a line feed.
      [throughTerminal(empty), 'terminal'],
    ] as const) {
      expect(await load(file, { keepsOwners: false })).to.include(message);
      expect(await target.sql('table precious', 'app')).to.equal('1');
    }
    await source.sql('drop database production');
    await target.sql('create database other');
    await target.sql('create table t (n int)', 'other');
    expect(await load(empty, { database: 'other' })).to.include('it has no tables');
    await target.sql('drop table t', 'other');
    expect(await load(empty, { database: 'other' })).to.equal('other');
    expect(await target.sql("select to_regclass('t') is null", 'other')).to.equal('t');
    await target.sql('drop database other');
  });

  it('keeps the previous database if the result of the swap is unknown', async () => {
    const losesResult: ClientRunner = async (command) => {
      const sql = await text(command.input);
      const result = await runner({ ...command, input: Readable.from([sql]) });
      return /rename to/.test(sql) ? { code: 2, stdout: '', stderr: 'connection lost' } : result;
    };
    const message = await load(asDump('create table t (n int);'), { runner: losesResult });
    const [kept = ''] = /pgswarm_load_previous\w+/.exec(message) ?? [];
    expect(await target.sql('table precious', kept)).to.equal('1');
    await target.sql(`drop database ${kept}`);
  });

  it('loads all databases and the new roles from pg_dumpall', async () => {
    expect((await load(dump('pg_dumpall --clean'))).split(',')).to.have.members([
      ODD,
      'shop',
      'app',
    ]);
    expect(await target.sql(CONTENTS, 'shop')).to.equal(expected);
    expect(
      await target.sql(
        OWNERS.replace(
          'select',
          "select current_setting('work_mem'), pg_has_role('shop', 'reader', 'member'),",
        ),
        'shop',
      ),
    ).to.equal('9MB|t|shop');
    expect([
      await target.sql('table odd', ODD),
      await target.sql('table legacy', 'app'),
    ]).to.deep.equal(['8', '7']);
    expect(
      await target.sql(
        "select rolcanlogin, rolsuper from pg_roles where rolname in ('app', 'shop')",
      ),
    ).to.equal('t|f\nt|f');
    expect(loader.notes.join('\n'))
      .to.include('Role app already exists')
      .and.include('Role shop is not a superuser');
    expect(await globals()).not.to.include('pgswarm_load_test');
  });

  it('names the search values that an earlier version computed, in a script and in an archive', async () => {
    await source.sql('create database search');
    await source.sql(
      "create extension unaccent; create table t as select 'a'::tsvector as words",
      'search',
    );
    const version = (await source.sql('show server_version_num')).slice(0, 2);
    const outdatedIn = async (file: Buffer, from: string): Promise<readonly string[]> => {
      const text = file
        .toString('latin1')
        .replace(new RegExp(`${version}(\\.\\d+|beta|rc|devel)`), `${from}$1`);
      const found: string[] = [];
      const onOutdatedColumns = (names: readonly string[]): void => void found.push(...names);
      expect(
        await load(Buffer.from(text, 'latin1'), { onOutdatedColumns, keepsOwners: false }),
      ).to.equal('app');
      return found.map((name) => name.replace('public.', ''));
    };
    for (const file of [dump('pg_dump search'), dump('pg_dump -Fc search')]) {
      expect(await outdatedIn(file, version)).to.deep.equal([]);
      // PostgreSQL 15 has no changes since earlier versions in the list of release steps.
      expect(await outdatedIn(file, '14')).to.deep.equal(version === '15' ? [] : ['app: t.words']);
    }
    await source.sql('drop database search');
  });
});
