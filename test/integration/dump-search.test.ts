/** Starts each kind of dump during each kind of migration, and compares the dumped rows. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect } from 'chai';
import { Client } from 'pg';
import { createDockerStreamDemuxer } from '../../src/adapters/frames';
import { withLocalConnection } from '../../src/adapters/postgres/local-connection';
import { runProgram } from '../../src/adapters/postgres/programs';
import { type BackupContext } from '../../src/instance/backup/backup-context';
import { writeDump } from '../../src/instance/backup/dump';
import { streamDump } from '../../src/instance/backup/streamed-dump';
import { eventually } from '../support/eventually';
import { BareServer } from './support/bare-server';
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

  async function stream(tables: readonly string[]): Promise<string> {
    const frames = streamDump(
      { database: 'postgres', format: 'plain', schemas: [], tables, preview: null },
      { address: server.address, binDirectory },
    );
    const parts = { stdout: '', stderr: '' };
    createDockerStreamDemuxer((name, bytes) => (parts[name] += bytes.toString()))(
      await buffer(frames),
    );
    expect(JSON.parse(parts.stderr)).to.eql({ error: null, warnings: [] });
    expect(parts.stdout.match(/^-- PostgreSQL database dump$/gm)).to.have.length(1);
    return parts.stdout;
  }

  async function backUp(): Promise<string> {
    const directory = mkdtempSync(join(root!, 'backup-'));
    await withLocalConnection(server.address, async (connection) => {
      await writeDump(directory, {
        source: { binDirectory, connection, machine: { ...server.address, majorVersion: 15 } },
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
});
