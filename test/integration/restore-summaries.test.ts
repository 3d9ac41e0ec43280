/** Tests WAL summarization after an in-place restore to a point on an earlier timeline. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { detectPostgresMajorVersion } from '../../src/adapters/postgres/new-data-directory';
import { WAL_SUMMARIZER_STATE_SQL } from '../../src/adapters/postgres/sql';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';

const SETTINGS = settingsWith({ parameters: { shared_buffers: '32MB', summarize_wal: 'on' } });

describe('an in-place restore to a point before the last promotion', function () {
  // Backups are unpacked at the lowest CPU priority, which is slow on a busy machine.
  this.timeout(300_000);
  const leader = new FakeLeader('orders', randomBytes(32), SETTINGS);
  let root: string | undefined;
  let pg1: InstanceProcess;

  async function fillSegment(n: number): Promise<void> {
    await pg1.sql(`insert into t values (${n})`);
    await pg1.sql('select pg_switch_wal()');
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    if ((await detectPostgresMajorVersion(binDirectory)) < 17) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-summaries-'));
    chmodSync(root, 0o755);
    const options = { root, key: leader.key, leaderPort: await leader.listen(), binDirectory };
    pg1 = new InstanceProcess({ ...options, cluster: 'orders', server: 'pg1' });
    await pg1.start();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', primaryWith());
    // The backup needs the replication role, whose password is set shortly after the first start.
    await leader.until('pg1', (report) => report.isPasswordChanged !== undefined);
    const order = { id: '20260101T000000Z', method: 'base', format: 'plain', compression: 'none' };
    const backup = { ...order, parent: null, bytesPerSecondMax: null, because: 'test', spec: null };
    leader.assign('pg1', primaryWith(), { backup: backup as never });
    await leader.until('pg1', (report) => report.backup?.state === 'done');
    leader.assign('pg1', primaryWith());
    await pg1.sql('create table t as select 1 as n');
    await pg1.sql("select pg_create_restore_point('early')");
    await fillSegment(2);
    await fillSegment(3);
    // The instance manager restarts PostgreSQL as a standby and promotes it.
    pg1.place('pgdata/standby.signal', '');
    process.kill(pg1.postmasterPid, 'SIGINT');
    await leader.until(
      'pg1',
      ({ postgres }) => postgres.state === 'primary' && postgres.timeline === 2,
    );
    await fillSegment(4);
  });

  after(async () => {
    if (root === undefined) return;
    await pg1.die();
    leader.close();
    rmSync(root, { recursive: true });
  });

  it('leaves the WAL summarizer working', async () => {
    const point = { kind: 'name', name: 'early' } as const;
    const target = { point, isExclusive: false, timeline: 'latest', action: 'pause' } as const;
    const order = { id: 'r1', target, backup: null, by: 'ann', at: new Date().toISOString() };
    leader.assign(
      'pg1',
      { kind: 'restored', order },
      { settings: { ...SETTINGS, isIsolated: true } },
    );
    await leader.until('pg1', ({ restored }) => restored?.state === 'reached', 240_000);
    leader.nextTerm();
    leader.assign('pg1', primaryWith({ accepted: order.id }));
    await leader.until('pg1', (report) => isPrimary(report) && report.restored === null);
    await fillSegment(5);
    await pg1.sql('insert into t values (6)');
    expect(await pg1.sql('select array_agg(n order by n) from t')).to.equal('{1,5,6}');
    const lsn = await pg1.sql('select pg_current_wal_flush_lsn()');
    await pg1.sql('checkpoint');
    const query = `select max(end_lsn) >= '${lsn}' from pg_available_wal_summaries() where tli = 3`;
    await eventually(async () => expect(await pg1.sql(query)).to.equal('t'));
    expect(pg1.log).to.not.match(/"walsummarizer".*"ERROR"/);
  });

  it('detects a summarizer that fails near the end of the WAL', async () => {
    const query = `select "hasFailed" from (${WAL_SUMMARIZER_STATE_SQL}) state`;
    expect(await pg1.sql(query)).to.equal('f');
    chmodSync(join(pg1.volume, 'pgdata/pg_wal/summaries'), 0o500);
    await pg1.sql('checkpoint');
    await eventually(async () => expect(await pg1.sql(query)).to.equal('t'));
  });
});
