/** A backup or dump of a standby contains every commit that preceded its request. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect } from 'chai';
import { DUMP_API_PATH } from '../../src/adapters/control/peer-server';
import { SignedHttpClient } from '../../src/adapters/control/signed-client';
import { createDockerStreamDemuxer } from '../../src/adapters/frames';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import { type Report } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { settingsWith } from './support/assignments';
import { BackupServer } from './support/backup-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair } from './support/pair';

const ROWS = 'select count(*), sum(n) from orders';
/** A standby needs the limits of its primary. */
const LIMITS = `select format('%s = %s', name, setting) from pg_settings
  where name ~ '^max_(connections|wal_senders|worker_processes|prepared_trans|locks_per_trans)'`;

describe('a standby whose replay is behind', function () {
  this.timeout(180_000);
  const binDirectory = findBinDirectory() ?? '';
  let pair: Pair;
  let root = '';
  let taken = 0;

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-commits-'));
    chmodSync(root, 0o755);
    pair = new Pair(binDirectory, settingsWith({}));
    await pair.start();
    await pair.primary.sql('create table orders (n serial)');
    await pair.untilReplayed();
  });

  after(async () => {
    if (root === '') return;
    await pair.end();
    rmSync(root, { recursive: true, force: true });
  });

  /** Returns the rows of the primary. */
  async function commitUnreplayedRows(): Promise<string> {
    await pair.standby.sql('select pg_wal_replay_pause()');
    await eventually(async () =>
      expect(await pair.standby.sql('select pg_get_wal_replay_pause_state()')).to.equal('paused'),
    );
    await pair.primary.sql(
      'set synchronous_commit = off; insert into orders select from generate_series(1, 1000)',
    );
    return await pair.primary.sql(ROWS);
  }

  const resume = () => pair.standby.sql('select pg_wal_replay_resume()');

  function begin(changes: Partial<BackupInstruction>): string {
    const id = `20261121T20000${(taken += 1)}Z`;
    const how = { method: 'base', format: 'plain', compression: 'none', parent: null } as const;
    pair.tell({}, {}, { id, ...how, bytesPerSecondMax: null, because: 'a test', ...changes });
    return id;
  }

  async function until(id: string, isWanted: (words: string) => boolean = () => false) {
    const isReached = ({ backup }: Report) =>
      backup?.id === id && (backup.state !== 'running' || isWanted(backup.words));
    return (await pair.leader.until(pair.standbyName, isReached, 120_000)).report;
  }

  async function takeAfterWait(method: BackupInstruction['method']): Promise<string> {
    const id = begin({ method });
    await until(id, (words) => words.startsWith('waiting'));
    await resume();
    const { backup, volume } = await until(id);
    expect(backup?.state, backup?.words).to.equal('done');
    const system = volume.kind === 'tagged' ? volume.tag.systemIdentifier : '';
    return join(pair.standby.home, 'archive', system, 'backups', id, 'data');
  }

  /** Recovers only until the copy is consistent, like `pgswarm restore --immediate`. */
  async function readRows(data: string): Promise<string> {
    const copy = await BackupServer.create(root, `copy${taken}`, binDirectory);
    execFileSync('cp', ['-a', data, copy.data]);
    writeFileSync(join(copy.data, 'standby.signal'), '');
    writeFileSync(join(copy.data, 'postgresql.conf'), 'recovery_target = immediate');
    writeFileSync(join(copy.data, 'postgresql.auto.conf'), await pair.primary.sql(LIMITS));
    copy.adopt();
    copy.start();
    try {
      return copy.sql(ROWS);
    } finally {
      copy.stop('immediate');
    }
  }

  const sumDumpedRows = (text: string): string => {
    const rows = /^COPY public\.orders .*\n([\d\n]*)\n\\\./m.exec(text)?.[1]?.split('\n') ?? [];
    return `${rows.length}|${rows.reduce((sum, n) => sum + Number(n), 0)}`;
  };

  for (const method of ['base', 'snapshot'] as const) {
    it(`includes the earlier commits in a ${method} backup`, async () => {
      const rows = await commitUnreplayedRows();
      expect(await readRows(await takeAfterWait(method))).to.equal(rows);
    });
  }

  it('includes the earlier commits in a dump', async () => {
    const rows = await commitUnreplayedRows();
    const oid = await pair.primary.sql("select oid from pg_database where datname = 'postgres'");
    const dump = join(await takeAfterWait('dump'), oid);
    const text = execFileSync(join(binDirectory, 'pg_restore'), ['--file=-', dump]).toString();
    expect(sumDumpedRows(text)).to.equal(rows);
  });

  it('includes the earlier commits in a streamed dump', async () => {
    const rows = await commitUnreplayedRows();
    const segment = () => pair.primary.sql('select pg_walfile_name(pg_current_wal_insert_lsn())');
    const before = await segment();
    const dump = { database: 'postgres', format: 'plain', schemas: [], tables: [], preview: null };
    const body = JSON.stringify({ to: pair.standbyName, dump });
    const client = new SignedHttpClient('orders', pair.leader.key);
    try {
      const { content } = await client.requestFile(
        { host: '127.0.0.1', port: pair.standby.peerPort },
        { path: DUMP_API_PATH, body, timeoutMs: 60_000 },
      );
      await eventually(async () => expect(await segment()).not.to.equal(before));
      await resume();
      const parts = { stdout: '', stderr: '' };
      createDockerStreamDemuxer((name, bytes) => (parts[name] += bytes.toString()))(
        await buffer(content!),
      );
      expect(sumDumpedRows(parts.stdout), parts.stderr).to.equal(rows);
    } finally {
      client.close();
    }
  });

  it('gives up, and stores nothing, if replay does not continue', async () => {
    await commitUnreplayedRows();
    const id = begin({ replayTimeoutMs: 500 });
    const { backup, backups } = await until(id);
    await resume();
    expect(backup?.state).to.equal('given up');
    expect(backup?.words).to.match(/has not replayed the latest commits: its data ends at/);
    expect(backups.map((each) => each.id)).not.to.include(id);
  });

  it('includes the commits of a new timeline', async () => {
    await pair.switchover();
    const rows = await commitUnreplayedRows();
    expect(await readRows(await takeAfterWait('base'))).to.equal(rows);
  });
});
