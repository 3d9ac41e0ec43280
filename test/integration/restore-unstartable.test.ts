/** In-place restores of a crashed primary whose data directory is broken. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { lsnToBytes } from '../../src/core/postgres/lsn';
import { type RestoreJournal } from '../../src/core/backups/restore/in-place';
import { LOST_TAIL_CAVEAT } from '../../src/instance/restore/lost-tail';
import { expect } from 'chai';
import { findBinDirectory, runAs } from './support/instance-process';
import { CLOCK, RestoringServer } from './support/restoring-server';

describe('an in-place restore of a primary that cannot start', function () {
  let server: RestoringServer;
  const rows = (): Promise<string> => server.rows('select n from t order by n');

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory);
    await server.pg1.sql('create table t (n int)');
    await server.backUp();
  });

  after(async () => await (server as RestoringServer | undefined)?.end());

  async function crashAndRemove(name: string): Promise<void> {
    await server.pg1.die();
    rmSync(join(server.pg1.volume, 'pgdata', name), { recursive: true });
    await server.pg1.start();
  }

  async function restore(target: Parameters<RestoringServer['wish']>[0]): Promise<string> {
    const wish = server.wish(target);
    const { isPossible, words } = await server.ask(wish);
    expect(isPossible, words).to.equal(true);
    const { restored } = await server.restore(wish);
    expect(restored?.state, restored?.remark).to.equal('reached');
    await server.accept(wish);
    return await rows();
  }

  it('takes the last commit from pg_wal if the control file is lost', async () => {
    await server.pg1.sql('insert into t values (1)');
    const before = server.leader.last('pg1')?.bootId;
    await crashAndRemove('global/pg_control');
    await server.leader.until(
      'pg1',
      ({ bootId, backups }) => bootId !== before && backups.length === 1,
    );
    expect(await restore({ latest: true })).to.equal('1');
  });

  it('ignores the contents of a damaged control file', async () => {
    await server.pg1.die();
    writeFileSync(join(server.pg1.volume, 'pgdata/global/pg_control'), 'damaged!', { flag: 'r+' });
    await server.pg1.start();
    expect(await restore({ latest: true })).to.equal('1');
  });

  it('takes the last commit from the archive if pg_wal is lost', async () => {
    await server.pg1.sql('insert into t values (2)');
    const lsn = lsnToBytes(await server.pg1.sql('select pg_current_wal_flush_lsn()'));
    await server.leader.until(
      'pg1',
      ({ archive }) => lsnToBytes(archive?.window?.points?.latest.lsn ?? '0/0') >= lsn,
    );
    await crashAndRemove('pg_wal');
    const unproven = await server.ask(server.wish({ time: new Date().toISOString() }));
    expect(unproven.isPossible, unproven.words).to.equal(false);
    expect((await server.ask(server.wish({ latest: true }))).words).to.include(LOST_TAIL_CAVEAT);
    expect(await restore({ latest: true })).to.equal('1 2');
  });

  it('keeps the discarded commits of the open segment restorable', async () => {
    const early = await server.pg1.sql(CLOCK);
    await server.pg1.sql('insert into t values (3)');
    const late = await server.pg1.sql(CLOCK);
    await crashAndRemove('PG_VERSION');
    expect(await restore({ time: early })).to.equal('1 2');
    await server.pg1.sql('insert into t values (4)');
    expect(await restore({ time: late })).to.equal('1 2 3');
  });

  it('is not required after a crash with an intact, large open segment', async () => {
    const { pg1, leader } = server;
    await pg1.sql('create table large as select generate_series(1, 100000) as n');
    const lsn = lsnToBytes(await pg1.sql('select pg_current_wal_flush_lsn()'));
    const { report } = await leader.until(
      'pg1',
      ({ archive }) => lsnToBytes(archive?.window?.points?.latest.lsn ?? '0/0') >= lsn,
    );
    await pg1.die();
    await pg1.start();
    await leader.until(
      'pg1',
      ({ bootId, postgres }) => bootId !== report.bootId && postgres.state === 'primary',
    );
    expect(await server.rows('select count(*) from large')).to.equal('100000');
  });

  for (const kind of ['open', 'complete']) {
    it(`is required if crash recovery would miss an archived ${kind} segment`, async () => {
      const { pg1, leader } = server;
      for (const text of [
        'checkpoint',
        'select pg_switch_wal()',
        `create table lost_${kind} as select 7 as n`,
      ]) {
        await pg1.sql(text);
      }
      const name = await pg1.sql('select pg_walfile_name(pg_current_wal_lsn())');
      if (kind === 'complete') await pg1.sql('select pg_switch_wal()');
      const lsn = lsnToBytes(await pg1.sql('select pg_current_wal_flush_lsn()'));
      await leader.until(
        'pg1',
        ({ archive }) => lsnToBytes(archive?.window?.points?.latest.lsn ?? '0/0') >= lsn,
      );
      await crashAndRemove(`pg_wal/${name}`);
      await leader.until('pg1', ({ problem }) => problem?.message.includes(name) === true);
      await restore({ latest: true });
      expect(await server.rows(`table lost_${kind}`)).to.equal('7');
    });
  }

  it('keeps the unarchived commits through two attempts if only a backend has crashed', async () => {
    const { pg1, leader } = server;
    await pg1.sql('create table unarchived (n int)');
    const lsn = lsnToBytes(await pg1.sql('select pg_current_wal_flush_lsn()'));
    await leader.until(
      'pg1',
      ({ archive }) => lsnToBytes(archive?.window?.points?.latest.lsn ?? '0/0') >= lsn,
    );
    rmSync(join(pg1.volume, 'pgdata/pg_notify'), { recursive: true });
    const crash =
      "do $$ begin insert into unarchived values (8); commit; execute format('copy (select) to program %L', 'kill -9 ' || pg_backend_pid()); end $$";
    expect(await pg1.sql(crash).catch(() => 'crashed')).to.equal('crashed');
    await leader.until('pg1', ({ problem }) => problem?.message.includes('pg_notify') === true);
    await server.restore(server.wish({ latest: true }));
    const again = server.wish({ latest: true });
    await server.restore(again);
    await server.accept(again);
    expect(await server.rows('table unarchived')).to.equal('8');
  });

  it('plans again if an earlier version began the restore', async () => {
    const wish = server.wish({ latest: true });
    await server.restore(wish);
    await server.pg1.die();
    const path = join(server.pg1.volume, 'restore.json');
    const { replay, ...earlier } = JSON.parse(readFileSync(path, 'utf8')) as RestoreJournal;
    writeFileSync(path, JSON.stringify(earlier));
    const before = server.leader.last('pg1');
    await server.pg1.start();
    await server.leader.until(
      'pg1',
      (report) => report.bootId !== before?.bootId && report.restored?.state === 'reached',
    );
    expect(JSON.parse(readFileSync(path, 'utf8'))).to.deep.include({ replay });
    await server.accept(wish);
    expect(await rows()).to.equal('1 2 3');
  });
});
