import { writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect } from 'chai';
import { createDockerStreamDemuxer } from '../../src/adapters/frames';
import { localConnectionArguments, runPostgresClient } from '../../src/adapters/postgres/clients';
import {
  type StreamedDumpRequest,
  type StreamedDumpResult,
} from '../../src/core/backups/streamed-dump';
import { streamDump, type DumpSource } from '../../src/instance/backup/streamed-dump';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { eventually, LocalCluster } from './support/local-cluster';

const database = 'host=elsewhere';
const SESSIONS =
  "from pg_stat_activity where application_name = 'pgswarm dump' and query ~ '^COPY'";

async function read(stream: Readable): Promise<StreamedDumpResult & { readonly text: string }> {
  const parts = { stdout: '', stderr: '' };
  createDockerStreamDemuxer((name, bytes) => (parts[name] += bytes.toString()))(
    await buffer(stream),
  );
  return { ...(JSON.parse(parts.stderr) as StreamedDumpResult), text: parts.stdout };
}

describe('a streamed dump', function () {
  this.timeout(120_000);
  let servers: LocalCluster<'pg1'> | undefined;
  let source: DumpSource;
  const sql = (text: string, options = {}) => servers!.at('pg1').sql(text, options);
  const dump = (fields: Partial<StreamedDumpRequest>) =>
    streamDump(
      { database, format: 'plain', schemas: [], tables: [], preview: null, ...fields },
      source,
    );
  const untilSessions = (count: string) =>
    eventually(async () => (await sql(`select count(*) ${SESSIONS}`)) === count);

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    servers = await LocalCluster.create(binDirectory, ['pg1'], settingsWith({}));
    const address = {
      socketDirectory: await sql('show unix_socket_directories'),
      port: Number(await sql('show port')),
    };
    // The dump runs as this process's user, which peer authentication would reject.
    writeFileSync(await sql('show hba_file'), 'local all all trust\n');
    await sql('select pg_reload_conf()');
    source = { binDirectory, address };
    await sql('create database shop');
    await sql(
      `create schema s; create table s.t (v text) partition by list (v);
       create table s."Part 1" partition of s.t default; insert into s.t values ('in a partition');
       create schema history; create table history.old partition of s.t for values in ('old');
       insert into s.t values ('old');
       create table t as select 'in public' v;
       create table large as select repeat('x', 1000) from generate_series(1, 30000)`,
      { database: 'shop' },
    );
    await sql(`alter database shop rename to "${database}"`);
  });
  after(() => servers?.end());

  it("contains the partitions of the named schema's table", async () => {
    const { text, error } = await read(dump({ schemas: ['s'], tables: ['t'] }));
    expect(error).to.equal(null);
    expect(text).to.include('in a partition').and.not.include('in public');
  });

  describe('for a table that is in use', () => {
    const inShop = { database: 'rows' };
    const inRows = (text: string) => sql(text, inShop);
    const take = async (fields: Partial<StreamedDumpRequest>): Promise<string> => {
      const { text, error } = await read(dump({ ...inShop, ...fields }));
      expect(error).to.equal(null);
      return text;
    };
    const feed = (script: string) =>
      runPostgresClient(
        'psql',
        [...localConnectionArguments(source.address), '-Xq', '--set=ON_ERROR_STOP=on', 'rows'],
        { binDirectory: source.binDirectory, input: Readable.from([script]) },
      );

    before(async () => {
      await sql('create database rows');
      await sql('create role clerk');
      await sql("alter database rows set datestyle = 'SQL, DMY'");
      await sql('alter database rows set extra_float_digits = 0');
      await inRows(`create schema "My s"; create type "My s".mood as enum ('ok');
        create table "My s"."O'rders" (id int generated always as identity, gone int, note text,
          ratio float8, day date, mood "My s".mood, twice int generated always as (id * 2) stored)
          partition by range (id);
        create table "My s".low partition of "My s"."O'rders" default;
        alter table "My s"."O'rders" drop gone, owner to clerk;
        insert into "My s"."O'rders" (note, ratio, day, mood)
          values (E'\\\\.\\nMüller\\t:source', 0.1::float8 + 0.2, '2026-02-01', 'ok'), (null, null, null, null);
        create table tickets (id serial primary key, down int generated always as identity (increment -1));
        create table untouched (id serial); insert into untouched default values;
        insert into tickets select from generate_series(1, 3)`);
    });

    it('brings back all rows beside the table', async () => {
      const script = await take({ tables: ['"My s"."O\'rders"'], into: "Old 'rows'" });
      const [table, copy] = [`"My s"."O'rders"`, `"My s"."Old 'rows'"`];
      await feed(script);
      const rowsOf = (name: string) =>
        inRows(`set extra_float_digits = 3; select json_agg(t order by id) from ${name} t`);
      expect(await rowsOf(copy))
        .to.equal(await rowsOf(table))
        .and.include('0.30000000000000004');
      expect(await inRows("select tableowner from pg_tables where tablename ~ '^Old'")).to.equal(
        'clerk',
      );
    });

    it('refuses to put several tables into one', async () => {
      for (const tables of [[], ['tickets', 'untouched']]) {
        const { text, error } = await read(dump({ ...inShop, tables, into: 'old' }));
        expect([text, error]).to.deep.equal([
          '',
          '--into requires a --table that matches exactly one table',
        ]);
      }
    });

    it('adds only the rows, and moves sequences only forward', async () => {
      const script = await take({ tables: ['tickets'], isDataOnly: true });
      expect(script).not.to.include('untouched');
      const insert = 'insert into tickets default values';
      const list = "select string_agg(id || '/' || down, ' ' order by id) from tickets";
      await inRows(`truncate tickets; ${insert}`);
      await feed(script);
      await inRows(insert);
      expect(await inRows(list)).to.equal('1/-1 2/-2 3/-3 4/-4 5/-5');
      await inRows('truncate tickets restart identity');
      await feed(script);
      await inRows(insert);
      expect(await inRows(list)).to.equal('1/-1 2/-2 3/-3 4/-4');
      const whole = await take({ isDataOnly: true });
      expect(whole.match(/setval.*/g))
        .to.have.lengthOf(4)
        .and.satisfy((lines: string[]) => lines.every((line) => line.includes('WHERE last_value')));
    });
  });

  async function expectRefusal(fields: Partial<StreamedDumpRequest>, words: string): Promise<void> {
    const { text, error } = await read(dump(fields));
    expect(error).to.include(words);
    expect(text).to.equal('');
    const accepted = await read(dump({ ...fields, acceptsDataLoss: true }));
    expect(accepted.error).to.equal(null);
    expect(accepted.text).to.include('database dump complete');
  }

  it('refuses to omit rows that are stored outside the named schemas', async () => {
    await expectRefusal({ schemas: ['s'] }, 'partitions in other schemas (s.t in history)');
    for (const fields of [{ schemas: ['s', 'history'] }, { tables: ['s.t'] }]) {
      expect((await read(dump(fields))).text).to.match(/^old$/m);
    }
  });

  it('refuses to omit compressed rows, large objects, and the unlogged rows of a preview', async () => {
    const app = { database: 'app' };
    await sql(
      `create schema metrics; create table metrics.m (v text); create schema _timescaledb_internal;
       create table _timescaledb_internal._hyper_1_1_chunk () inherits (metrics.m);
       create table files as select lo_from_bytea(0, 'file') as id;
       create unlogged table cache as select 'cached' v; create table plain as select 'logged' v`,
      app,
    );
    await expectRefusal({ ...app, tables: ['metrics.m'] }, 'hypertables (metrics.m)');
    await expectRefusal({ ...app, schemas: ['metrics', '_timescaledb_internal'] }, 'hypertables');
    await expectRefusal({ ...app, tables: ['files'] }, 'large objects');
    await expectRefusal(
      { ...app, preview: 'p1' },
      'unlogged tables (public.cache), which standbys and restored copies do not contain',
    );
    expect((await read(dump({ ...app, preview: 'p1', tables: ['plain'] }))).text).to.match(
      /^logged$/m,
    );
    expect((await read(dump(app))).text)
      .to.match(/^cached$/m)
      .and.include('x66696c65');
  });

  it('fails if one of the tables does not exist', async () => {
    expect((await read(dump({ tables: ['t', 'missing'] }))).error).to.include('no matching tables');
  });

  it('waits for a slow reader, and then delivers every row', async () => {
    const stream = dump({ tables: ['large'] });
    await untilSessions('1');
    expect((await read(stream)).text.match(/^x{1000}$/gm)).to.have.length(30_000);
  });

  it('reports a session that is terminated', async () => {
    const stream = dump({ tables: ['large'] });
    await untilSessions('1');
    await sql(`select pg_terminate_backend(pid) ${SESSIONS}`);
    expect((await read(stream)).error).to.include('large');
  });

  it('releases its locks when the reader goes away', async () => {
    const stream = dump({ tables: ['large'] });
    await untilSessions('1');
    stream.destroy();
    await untilSessions('0');
    expect(await sql(`select count(*) ${SESSIONS}`)).to.equal('0');
  });
});
