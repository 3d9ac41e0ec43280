/**
 * Builds one history with many drops, three backups and a failover, and compares the rows that
 * `--before-drop` restores with those that were committed just before each drop.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'chai';
import { selectDroppedTable } from '../../src/cli/commands/dump';
import { parseRecoveryTargetOptions } from '../../src/cli/restore-target';
import { type RestoreTarget } from '../../src/core/model/types/restore';
import { buildStreamedDumpArguments } from '../../src/core/backups/streamed-dump';
import { eventually } from '../support/eventually';
import { freePort } from '../support/free-port';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair, type PairName } from './support/pair';
import { now, RestoringServer } from './support/restoring-server';

const PATIENCE_MS = 240_000;
const PLAIN = ['-X', '-A', '-t', '-q', '-v', 'ON_ERROR_STOP=1'];
const LONG_NAME = 'é'.repeat(40);

/** Stands for the last rows, which are committed immediately before the wanted transaction. */
const MARK = 'MARK';
const create = (table: string): string =>
  `create table ${table} (n int primary key, note text); insert into ${table} values (1)`;
const partitioned = (table: string): string => `
  create table ${table} (n int primary key) partition by range (n);
  create table ${table}_low partition of ${table} for values from (0) to (2);
  create table ${table}_rest partition of ${table} default partition by hash (n);
  create table ${table}_all partition of ${table}_rest for values with (modulus 1, remainder 0);
  insert into ${table} values (1)`;
const repeat = (times: number, sql: string): string =>
  `do $$ begin for i in 1..${times} loop execute format('${sql}', i); commit; end loop; end $$`;

interface Case {
  readonly title: string;
  readonly table: string;
  /** The table's name before the transaction, if the option gives a different one. */
  readonly actual?: string;
  readonly verb?: 'truncated';
  /** The transactions that follow the first backup, the second backup, and the third one. */
  readonly old?: readonly string[];
  readonly middle?: readonly string[];
  readonly recent?: readonly string[];
}

// prettier-ignore
const CASES: readonly Case[] = [
  { title: 'a table from before the last backup', table: 'plain', old: [create('plain')], recent: [MARK, 'drop table plain'] },
  { title: 'a table and a schema from after the last backup', table: 'fresh', actual: 'fresh.fresh',
    recent: ['create schema fresh', create('fresh.fresh'), MARK, 'drop table fresh.fresh'] },
  { title: 'a drop before later backups and a failover', table: 'early', old: [create('early'), MARK, 'drop table early'] },
  { title: 'TRUNCATE of several tables, with RESTART IDENTITY and CASCADE', table: 'child', verb: 'truncated',
    old: [create('parent'), create('child'), 'alter table child add id serial, add p int references parent', create('third')],
    middle: [MARK, 'truncate third, parent restart identity cascade'] },
  { title: 'TRUNCATE that is refilled in its transaction', table: 'refilled', verb: 'truncated',
    recent: [create('refilled'), MARK, 'truncate refilled; insert into refilled values (1), (2), (3)'] },
  { title: 'DROP SCHEMA CASCADE, with a commit record of several pages', table: 'gone.item',
    old: ['create schema gone', create('gone.item'), repeat(60, 'create table gone.t%s (n int primary key)'),
      MARK, 'drop schema gone cascade', 'create schema gone', create('gone.item')] },
  { title: 'a table whose schema was dropped later', table: 'later.thing',
    old: ['create schema later', create('later.thing')], middle: [MARK, 'drop table later.thing', 'drop schema later'] },
  { title: 'a partitioned table', table: 'parts', old: [partitioned('parts')], recent: [MARK, 'drop table parts'] },
  { title: 'TRUNCATE of a partitioned table, but not of one partition', table: 'ranges', verb: 'truncated',
    old: [partitioned('ranges')],
    middle: [MARK, 'begin; savepoint s; truncate ranges; release s; commit'], recent: ['truncate ranges_low', 'drop table ranges_low'] },
  { title: 'a drop in a savepoint of a larger transaction, but no rollback', table: 'nested',
    recent: [create('nested'), MARK,
      "begin; insert into nested values (9); savepoint s; drop table nested; release s; insert into log (entry) values ('inside'); commit",
      create('nested'), 'begin; drop table nested; rollback',
      'begin; create table other (); savepoint s; truncate nested; rollback to s; drop table other; commit'] },
  { title: 'a renamed table', table: 'renamed',
    old: [create('original'), create('renamed')], middle: ['alter table renamed rename to former'],
    recent: ['alter table original rename to renamed', MARK, 'drop table renamed', 'drop table former'] },
  { title: 'a table that one transaction renames and drops', table: 'doomed', actual: 'public.healthy',
    recent: [create('healthy'), MARK, 'alter table healthy rename to doomed; drop table doomed'] },
  { title: 'a drop among rewrites', table: 'rewritten',
    old: [create('rewritten'), 'vacuum full rewritten'],
    middle: ['alter table rewritten alter n type bigint', MARK, 'drop table rewritten', create('rewritten'), 'vacuum full rewritten'],
    recent: ['cluster rewritten using rewritten_pkey', 'reindex table rewritten', 'alter table rewritten set unlogged',
      'alter table rewritten alter n type bigint; alter table rewritten add r float default random()',
      'alter table rewritten drop constraint rewritten_pkey'] },
  { title: 'the last of many drops', table: 'twice',
    recent: [repeat(20, 'create table twice as select %s; drop table twice'), create('twice'), 'truncate twice', 'drop table twice',
      create('twice'), MARK, 'drop table twice', create('twice')] },
  { title: 'a name that another schema, another database and temporary tables use', table: 'public.shared',
    old: [create('shared'), 'create schema twin', create('twin.shared')],
    middle: [MARK, 'drop table public.shared'],
    recent: ['drop table twin.shared', 'create temp table shared (n int); drop table shared'] },
  { title: 'quoted names', table: '"My Schema"."Or""der.s*"',
    middle: ['create schema "My Schema"', create('"My Schema"."Or""der.s*"'), MARK, 'drop table "My Schema"."Or""der.s*"'] },
  { title: 'a name in upper case', table: 'FOLDED', actual: 'public.folded',
    recent: [create('folded'), create('"FOLDED"'), MARK, 'drop table folded', 'drop table "FOLDED"'] },
  { title: 'a name that PostgreSQL shortens', table: LONG_NAME, actual: `public."${LONG_NAME.slice(0, 31)}"`,
    recent: [create(LONG_NAME), MARK, `drop table ${LONG_NAME}`] },
];

const PORTS = { now: () => new Date(), output: { note: () => undefined } } as never;
const targetOf = (beforeDrop: string, database = 'app'): RestoreTarget =>
  parseRecoveryTargetOptions(PORTS, { beforeDrop }, database);

const binDirectory = findBinDirectory() ?? '';

describe('a preview before the drop of a table', function () {
  this.timeout(2 * PATIENCE_MS);
  const parameters = { ...settingsWith().parameters, wal_compression: 'pglz' };
  let pair: Pair;
  let previewPort = 0;
  let orders = 0;
  /** The server that takes the backups and runs the previews. */
  let server: PairName = 'pg2';

  const sql = (text: string, database = 'app'): Promise<string> =>
    pair.primary.sql(text, { database });

  const psql = (port: number, host: string, args: readonly string[], input = ''): string =>
    execFileSync(join(binDirectory, 'psql'), [...PLAIN, '-h', host, '-p', String(port), ...args], {
      ...runAs(),
      cwd: '/',
      input,
      encoding: 'utf8',
      stdio: 'pipe',
      env: { PGUSER: 'postgres', PGDATABASE: 'app', PGCLIENTENCODING: 'UTF8' },
    }).trim();
  const previewSocket = (): string => join(pair.server(server).home, 'run', 'copy');
  const inPreview = (text: string, database = 'app'): string =>
    psql(previewPort, previewSocket(), ['-d', database, '-c', text]);

  async function run(phase: 'old' | 'middle' | 'recent'): Promise<void> {
    for (const { title, table, actual = table, [phase]: steps = [] } of CASES) {
      const mark = `insert into ${actual} values (2); insert into log (entry) values ('${title}')`;
      for (const step of steps) await sql(step === MARK ? mark : step);
      await sql("insert into log (entry) values ('later')");
    }
  }

  async function backUp(id: string): Promise<void> {
    const options = { method: 'base', parent: null, format: 'tar', compression: 'zstd' } as const;
    pair.order(server, { backup: { id, ...options, bytesPerSecondMax: null, because: 'test' } });
    const { report } = await pair.leader.until(
      server,
      ({ backup }) => backup?.id === id && backup.state !== 'running',
      PATIENCE_MS,
    );
    expect(report.backup?.state, report.backup?.words).to.equal('done');
  }

  async function preview(target: RestoreTarget): Promise<{ state: string; words: string }> {
    const id = `preview-${(orders += 1)}`;
    const options = { isRemote: false, upgrade: null, isForDump: false, backup: null, query: null };
    pair.order(server, { scratchRestore: { id, kind: 'preview', target, ...options } });
    const { report } = await pair.leader.until(
      server,
      ({ scratchRestore: each }) => each?.id === id && each.state !== 'running',
      PATIENCE_MS,
    );
    return report.scratchRestore!;
  }

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    pair = new Pair(binDirectory, settingsWith({ parameters }));
    previewPort = await freePort();
    await pair.start({ PGSWARM_PREVIEW_PORT: String(previewPort) });
    await eventually(() => sql('create table log (id serial, entry text)'));
    await pair.untilReplayed();
    await backUp('b1');
    await run('old');
    await sql('checkpoint');
    await pair.untilReplayed();
    await backUp('b2');
    await pair.failover();
    await run('middle');
    await backUp('b3');
    await run('recent');
    await sql(repeat(500, 'create table staging%1$s (n int); drop table staging%1$s'));
    await sql('create database second');
    await sql(`${create('shared')}, (5)`, 'second');
    await sql('drop table shared', 'second');
  });

  after(async () => await (pair as Pair | undefined)?.end());

  for (const { title, table, verb = 'dropped', ...rest } of CASES) {
    it(`finds ${title}`, async () => {
      const { actual = table.includes('.') ? table : `public.${table}` } = rest;
      const { state, words } = await preview(targetOf(table));
      expect(state, words).to.equal('ready');
      expect(words).to.include(`table ${actual} was ${verb} at ${now().slice(0, 3)}`);
      expect(inPreview(`select n from ${actual} order by n`)).to.equal('1\n2');
      expect(inPreview('select entry from log order by id desc limit 1')).to.equal(title);
    });
  }

  it('finds a table in a database that was created after the last backup', async () => {
    const { state, words } = await preview(targetOf('shared', 'second'));
    expect(state, words).to.equal('ready');
    expect(inPreview('select n from shared order by n', 'second')).to.equal('1\n5');
  });

  it('dumps only the table, with its owner, privileges, indexes and sequence', async () => {
    const table = 'shop."Goods*"';
    await sql(`create role clerk; create schema shop; create table shop."Goods2" ();
      create table ${table} (id int generated always as identity primary key, name text unique);
      alter table ${table} owner to app; grant select on ${table} to clerk;
      insert into ${table} (name) values ('a'), ('b')`);
    const definition = `select relowner::regrole, relacl, (select count(*) from pg_index where indrelid = oid)
      from pg_class where oid = '${table}'::regclass`;
    const original = await sql(definition);
    await sql(`drop table ${table}`);
    const beforeDrop = '"Goods*"';
    expect(await preview(targetOf(beforeDrop))).to.include({ state: 'ready' });
    const { table: tables = [] } = selectDroppedTable({ beforeDrop, format: 'plain', wait: 1 });
    const request = {
      database: 'app',
      format: 'plain',
      schemas: [],
      tables,
      preview: null,
    } as const;
    const address = ['-h', previewSocket(), '-p', String(previewPort), '-U', 'postgres', 'app'];
    const dump = execFileSync(
      join(binDirectory, 'pg_dump'),
      [...buildStreamedDumpArguments(request, 15), ...address],
      { ...runAs(), cwd: '/', encoding: 'utf8' },
    );
    psql(pair.primary.port, join(pair.primary.home, 'run'), [], dump);
    expect(await sql(definition)).to.equal(original);
    await sql(`insert into ${table} (name) values ('c')`);
    expect(await sql(`select string_agg(name, '' order by id) from ${table}`)).to.equal('abc');
  });

  it('finds a drop whose WAL is not archived, and prints the time of its commit', async () => {
    await sql(create('just_now'));
    const fromMs = Date.now();
    const xid = await sql('drop table just_now; select txid_current()');
    const untilMs = Date.now();
    const { words } = await preview(targetOf('just_now'));
    const [, at = '', found] = /was dropped at (\S+) by transaction (\d+)/.exec(words) ?? [];
    expect(found, words).to.equal(xid);
    expect(Date.parse(at)).to.be.within(fromMs, untilMs);
    expect(inPreview('select n from just_now')).to.equal('1');
  });

  for (const [title, table, steps, message] of [
    [
      'a table that was never dropped',
      'log',
      ['vacuum full log'],
      /^no table log was dropped or truncated in database app since .* \(backup b1\)/,
    ],
    ['a name that never existed', 'typo', [], /^no table typo was dropped/],
    [
      'a name that two schemas have had',
      'shared',
      [],
      /ambiguous\. Specify twin\.shared or public\.shared$/,
    ],
    [
      'a transaction that truncates and rewrites',
      'both_ways',
      [create('both_ways'), 'truncate both_ways; alter table both_ways alter n type bigint'],
      /possibly truncated .* use --xid \d+ --exclusive$/,
    ],
  ] as const) {
    it(`refuses ${title}`, async () => {
      for (const step of steps) await sql(step);
      const { state, words } = await preview(targetOf(table));
      expect(words).to.match(message);
      expect(state).to.equal('ended');
    });
  }

  it('finds a drop on a standby whose last backup is at the end of the WAL', async () => {
    pair.tell();
    server = pair.standbyName;
    await sql(`${create('idle')}; checkpoint`);
    await pair.untilReplayed();
    await backUp('b4');
    await sql('drop table idle');
    await sql('select pg_switch_wal()');
    await pair.untilReplayed();
    await backUp('b5');
    const { state, words } = await preview(targetOf('idle'));
    expect(state, words).to.equal('ready');
    expect(inPreview('select n from idle')).to.equal('1');
  });
});

describe('an in-place restore before the drop of a table', function () {
  this.timeout(2 * PATIENCE_MS);
  const parameters = { ...settingsWith().parameters, wal_level: 'logical' };
  let server: RestoringServer;
  const wish = (table: string) => ({
    ...server.wish({ latest: true }),
    target: targetOf(table, 'postgres'),
  });

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory, { parameters });
    await server.pg1.sql(`${create('first')}; ${create('second')}`);
    await server.backUp();
    // The temporary server must follow a limit that was raised after the backup.
    server.settings = { parameters: { ...parameters, max_connections: '60' } };
    await server.lead({ restartFor: 'limit' });
    await eventually(async () => expect(await server.rows('show max_connections')).to.equal('60'));
    await server.pg1.sql('insert into first values (2)');
    await server.pg1.sql('truncate first');
    await server.pg1.sql('insert into second values (3)');
    await server.pg1.sql('drop table second');
  });

  after(async () => await (server as RestoringServer | undefined)?.end());

  it('is refused while the primary runs, if the table was not dropped', async () => {
    const { isPossible, words } = await server.ask(wish('third'));
    expect(words).to.match(/^no table third was dropped/);
    expect(isPossible).to.equal(false);
    expect(await server.rows('select pg_is_in_recovery()')).to.equal('f');
  });

  it('restores the rows, and can then try a later drop', async () => {
    const order = wish('first');
    expect((await server.ask(order)).words).to.include('table public.first was truncated at ');
    const { restored } = await server.restore(order);
    expect(restored).to.include({ state: 'reached' });
    expect(restored?.remark).to.match(/^table public.first was truncated at /);
    expect(await server.rows('select n from first union all select n from second')).to.equal(
      '1 2 1',
    );
    await server.restore(wish('second'));
    expect(await server.rows('select n from first union all select n from second')).to.equal('1 3');
  });
});
