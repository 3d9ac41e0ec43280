/** Tests what a former primary on shared storage keeps, with real PostgreSQL. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Report } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { type PairName } from './support/pair';
import { isPrimary } from './support/reports';

const BACKUP_ID = '20260101T000000Z';

describe('a former primary on shared storage', () => {
  const binDirectory = findBinDirectory();
  const leader = new FakeLeader('orders', randomBytes(32), settingsWith());
  let root: string | undefined;
  let servers: Record<PairName, InstanceProcess>;

  const rows = (name: PairName) => servers[name].sql('select array_agg(n order by n) from t');
  async function copy(name: PairName, from: PairName, volumeId: string): Promise<void> {
    leader.nextTerm();
    leader.assign(name, { kind: 'take-over', from, volumeId });
    await leader.until(
      name,
      ({ volume }) => volume.kind === 'tagged' && volume.tag.volumeId === volumeId,
    );
  }
  async function promote(name: PairName): Promise<void> {
    leader.assign(name, primaryWith());
    await leader.until(name, isPrimary);
    await eventually(async () =>
      expect(await readdir(servers[name].volume)).to.include('primary-term'),
    );
  }
  async function discard(name: PairName, holder: PairName): Promise<Report> {
    leader.assign(name, { kind: 'idle', holder, isOutdated: true });
    return (await leader.until(name, ({ volume }) => volume.kind === 'empty')).report;
  }

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-shared-'));
    chmodSync(root, 0o755);
    const shared = join(root, 'shared');
    mkdirSync(shared);
    const leaderPort = await leader.listen();
    const options = { root, cluster: 'orders', key: leader.key, leaderPort, binDirectory };
    const start = async (server: PairName): Promise<InstanceProcess> => {
      const instance = new InstanceProcess({ ...options, server });
      symlinkSync(instance.volume, join(shared, server));
      instance.variables = { PGSWARM_SHARED_DIR: shared };
      await instance.start();
      return instance;
    };
    servers = { pg1: await start('pg1'), pg2: await start('pg2') };
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    await promote('pg1');
    await servers.pg1.sql('create table t as select 1 as n');
    const order = { id: BACKUP_ID, method: 'base', format: 'tar', compression: 'none' };
    const backup = { ...order, parent: null, bytesPerSecondMax: null, because: 'test', spec: null };
    leader.assign('pg1', primaryWith(), { backup: backup as never });
    await leader.until('pg1', (report) => report.backup?.state === 'done');
  });

  after(async () => {
    if (root === undefined) return;
    for (const server of Object.values(servers)) await server.die();
    leader.close();
    rmSync(root, { recursive: true });
  });

  it('saves and counts the commits that it acknowledged after its data was copied', async () => {
    await servers.pg1.sql('insert into t values (2)');
    await copy('pg2', 'pg1', 'v2');
    await promote('pg2');
    for (const n of [3, 4, 5]) await servers.pg1.sql(`insert into t values (${n})`);
    const { divergence, losslessTerm } = await discard('pg1', 'pg2');
    expect(await rows('pg2')).to.equal('{1,2}');
    expect(divergence).to.include({ term: 1, transactions: 3 });
    expect(losslessTerm).to.equal(undefined);
    const { keptIn, fromLsn } = divergence!;
    const records = execFileSync(join(binDirectory!, 'pg_waldump'), [
      ...['--path', join(servers.pg1.volume, keptIn), '--start', fromLsn],
      ...['--rmgr', 'Transaction', '--limit', '3'],
    ]);
    expect(String(records).match(/COMMIT/g)).to.have.length(3);
  });

  it('still reports its backups and the loss after a restart', async () => {
    const { bootId } = leader.last('pg1')!;
    await servers.pg1.die();
    await servers.pg1.start();
    const { report } = await leader.until(
      'pg1',
      (each) => each.bootId !== bootId && each.backups[0]?.id === BACKUP_ID,
    );
    expect(report.divergence).to.include({ transactions: 3 });
  });

  it('proves that a crash lost no commits', async () => {
    await servers.pg2.sql('insert into t values (6)');
    await servers.pg2.die();
    await copy('pg1', 'pg2', 'v3');
    await promote('pg1');
    leader.assign('pg2', { kind: 'idle', holder: 'pg1' });
    await servers.pg2.start();
    expect(await discard('pg2', 'pg1')).to.include({ losslessTerm: 2, divergence: null });
    expect(await rows('pg1')).to.equal('{1,2,6}');
  });

  it('saves all WAL and claims nothing if its successor was never promoted', async () => {
    await copy('pg2', 'pg1', 'v4');
    await servers.pg1.sql('insert into t values (7)');
    const segment = await servers.pg1.sql('select pg_walfile_name(pg_current_wal_lsn())');
    await copy('pg1', 'pg2', 'v5');
    expect(leader.last('pg1')?.losslessTerm).to.equal(undefined);
    const folder = join(servers.pg1.volume, 'diverged');
    const saved = readdirSync(folder).find((name) => name.endsWith('-unchecked'));
    expect(readdirSync(join(folder, saved!))).to.include(segment);
  });
});
