/** Starts each kind of dump during each kind of migration, and compares the dumped rows. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect } from 'chai';
import { Client } from 'pg';
import { createDockerStreamDemuxer } from '../../src/adapters/frames';
import { dumpLocalDatabase } from '../../src/adapters/postgres/dump-guard';
import { withLocalConnection } from '../../src/adapters/postgres/local-connection';
import { runProgram } from '../../src/adapters/postgres/programs';
import { type BackupContext } from '../../src/instance/backup/backup-context';
import { writeDump } from '../../src/instance/backup/dump';
import { streamDump } from '../../src/instance/backup/streamed-dump';
import { eventually } from '../support/eventually';
import { BareServer, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const ROWS = ['1\t¥', '2\ttwo'];
const FILL = "insert into item values (1, '¥'), (2, 'two')";
const CREATE = `drop table if exists item, old; create table item (id int, name text); ${FILL}`;
/** The table has the same rows before and after each of these. */
const MIGRATIONS = [
  'alter table item alter id type bigint',
  `truncate item; ${FILL}`,
  'alter table item rename to old; create table item as table old',
  `lock item; delete from item; ${FILL}`,
];
/** Jobs that run without a pause, each after its setup. */
const JOBS = [
  ['', `truncate item; ${FILL}`],
  ['', `drop table item; create table item (id int, name text); ${FILL}`],
  [
    String.raw`create table old (n int) partition by list (n); create table "é\101""" partition of old default`,
    'truncate old',
  ],
] as const;
const SETTINGS = [
  'client_encoding = sjis',
  'client_encoding = koi8r',
  'session_preload_libraries = missing',
];

const rowsIn = (script: string): readonly string[] | undefined =>
  /^COPY public\.item .*\n([^]*?)^\\\.$/m.exec(script)?.[1]?.split('\n').slice(0, -1);

describe('the rows of a dump', function () {
  this.timeout(180_000);
  const binDirectory = findBinDirectory() ?? '';
  let server: BareServer;
  let client: Client;
  let root: string | undefined;

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-dumps-'));
    server = await BareServer.create(binDirectory, ['--encoding=UTF8', '--no-sync']);
    await server.start();
    client = new Client({ host: server.directory, port: server.address.port, user: 'postgres' });
    await client.connect();
  });

  beforeEach(async () => await client.query(`alter database postgres reset all; ${CREATE}`));

  after(async () => {
    if (root === undefined) return;
    await client.end();
    await server.quiet();
    await server.gone();
    server.remove();
    rmSync(root, { recursive: true });
  });

  async function stream(
    tables: readonly string[],
    schemas: readonly string[] = [],
  ): Promise<string> {
    const frames = streamDump(
      { database: 'postgres', format: 'plain', schemas, tables, preview: null },
      { address: server.address, binDirectory },
    );
    const parts = { stdout: '', stderr: '' };
    createDockerStreamDemuxer((name, bytes) => (parts[name] += bytes.toString()))(
      await buffer(frames),
    );
    expect(JSON.parse(parts.stderr), parts.stderr).to.eql({ error: null, warnings: [] });
    expect(parts.stdout.match(/^-- PostgreSQL database dump$/gm)).to.have.length(1);
    return parts.stdout;
  }

  async function backUp({ address } = server): Promise<string> {
    const directory = mkdtempSync(join(root!, 'backup-'));
    await withLocalConnection(address, async (connection) => {
      await writeDump(directory, {
        source: { binDirectory, connection, machine: { ...address, majorVersion: 15 } },
        order: { compression: 'none' },
        signal: new AbortController().signal,
        onProgress: () => undefined,
      } as unknown as BackupContext);
    });
    const oid = server.sql("select oid from pg_database where datname = 'postgres'", 'template1');
    return await runProgram('pg_restore', ['--file=-', join(directory, 'data', oid)], {
      binDirectory,
    });
  }

  for (const [kind, dump] of Object.entries({
    'a backup': backUp,
    'a streamed database': async () => await stream([]),
    'a streamed schema': async () => await stream([], ['public']),
    // pg_dump can fail to resolve an unqualified name while its table is being replaced.
    'a streamed table': async () => await stream(['public.item']),
  })) {
    for (const migration of MIGRATIONS) {
      it(`are complete in ${kind} that starts during: ${migration}`, async () => {
        await client.query(`begin; ${migration}`);
        const script = dump();
        await eventually(async () =>
          expect((await client.query('select from pg_locks where not granted')).rowCount).to.equal(
            1,
          ),
        );
        await client.query('commit');
        expect(rowsIn(await script)).to.eql(ROWS);
      });
    }

    // A dump cannot select a table by its name before it exists.
    for (const migration of kind === 'a streamed table' ? [] : MIGRATIONS) {
      it(`are complete or refused in ${kind} if a new table gets: ${migration}`, async () => {
        await client.query('drop table if exists first; alter table item rename to first');
        await client.query('begin; alter table first alter id type smallint');
        const result = dump().then(rowsIn, String);
        for (const next of ['lock first; create table item as table first', migration]) {
          await until(() => server.sql('select count(*) from pg_locks where not granted') === '1');
          await client.query(`commit; begin; ${next}`);
        }
        await client.query('select pg_sleep(1); commit');
        const isRefused = String(await result).includes(
          'could lack the rows of the new table public.item',
        );
        if (!isRefused || migration.startsWith('lock')) expect(await result).to.eql(ROWS);
      });
    }

    for (const [setup, job] of JOBS) {
      it(`are complete in ${kind} beside a job that repeats: ${job}`, async () => {
        await client.query(setup);
        const ended = new AbortController();
        const repeat = async (): Promise<void> => {
          while (!ended.signal.aborted) await client.query(`${job}; select pg_sleep(0.02)`);
        };
        const [script] = await Promise.all([dump().finally(() => ended.abort()), repeat()]);
        expect(rowsIn(script)).to.eql(ROWS);
      });
    }

    for (const setting of SETTINGS) {
      it(`are unchanged in ${kind} with ${setting}`, async () => {
        await client.query(`alter database postgres set ${setting}`);
        expect(rowsIn(await dump())).to.eql(ROWS);
      });
    }
  }

  it('are read again if a table is created and rewritten after the first listing', async () => {
    await client.query('drop table item');
    let attempts = 0;
    await dumpLocalDatabase(
      { address: server.address, signal: new AbortController().signal },
      async () => {
        attempts += 1;
        for (const sql of attempts === 1 ? [CREATE, 'truncate item'] : []) await client.query(sql);
      },
    );
    expect(attempts).to.equal(2);
  });

  describe('on a standby with unlogged tables and many partitions', () => {
    let standby: BareServer;

    before(async () => {
      await client.query(`alter database postgres reset all; create unlogged table cache as select 1;
        create table event (n int) partition by list (n)`);
      for (let n = 0; n < 500; n += 1) {
        await client.query(`create table event_${n} partition of event for values in (${n})`);
      }
      standby = await BareServer.create(binDirectory, ['--no-sync']);
      const file = join(standby.directory, 'postgresql.conf');
      const settings = readFileSync(file);
      rmSync(standby.directory, { recursive: true });
      const clone = standby.help(join(binDirectory, 'pg_basebackup'), [
        ...['-RN', '--checkpoint=fast', '-D', standby.directory, '-U', 'postgres'],
        ...['-h', server.directory, '-p', `${server.address.port}`],
      ]);
      await once(clone, 'exit');
      writeFileSync(file, settings);
      await standby.start();
    });

    after(async () => {
      await standby.quiet();
      await standby.gone();
      standby.remove();
    });

    for (const migration of MIGRATIONS) {
      it(`are complete in a backup that starts during: ${migration}`, async () => {
        await client.query(`begin; ${migration}`);
        const lsn = server.sql('select pg_switch_wal()');
        await until(() => standby.sql(`select pg_last_wal_replay_lsn() >= '${lsn}'`) === 't');
        const script = backUp(standby);
        await until(() => standby.sql('select count(*) from pg_locks where not granted') === '1');
        await client.query('commit');
        expect(rowsIn(await script)).to.eql(ROWS);
      });
    }
  });
});
