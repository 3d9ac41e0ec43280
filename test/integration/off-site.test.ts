/**
 * Verifies with real PostgreSQL that the bucket and the encryption key are enough to restore the
 * data after all nodes are lost.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import {
  type InstanceSettings,
  type Report,
  type AssignedTask,
} from '../../src/core/model/protocol';
import { type RemoteArchiveSpec } from '../../src/core/model/types/off-site';
import { type RestorePoint, type ScratchRestoreOutcome } from '../../src/core/model/types/restore';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import { BUCKET, BUCKET_KEYS, needsBucket, openBucket, type Bucket } from '../support/bucket';
import { eventually } from '../support/eventually';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';
import { WAL_POSITION_MAX_AGE_MS } from '../../src/core/backups/off-site/positions';

const PRIMARY: AssignedTask = {
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
};
const BACKUP: Omit<BackupInstruction, 'id'> = {
  ...{ method: 'base', parent: null, format: 'tar', compression: 'zstd', bytesPerSecondMax: null },
  because: 'test',
};
const FIRST = '20261121T010000Z';
const SECOND = '20261121T020000Z';
const NUMBERS = 'select array_agg(n order by n) from numbers';
const TIME = `select to_char(now() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;

const isFilled = ({ volume }: Report): boolean => volume.kind === 'tagged';
const isCopied = ({ remote }: Report): boolean => remote?.waiting === 0 && remote.behindMs === null;

describe('an off-site copy', function () {
  const binDirectory = findBinDirectory();
  const key = `encryption-key = ${randomBytes(32).toString('base64')}\n`;
  const leaders: FakeLeader[] = [];
  const instances: InstanceProcess[] = [];
  let root = '';
  let bucket: Bucket;
  let orders: FakeLeader;
  let source: InstanceProcess;
  let between = '';

  const place = (changes: Partial<RemoteArchiveSpec['s3']> = {}): RemoteArchiveSpec => {
    const endpoint = `http://127.0.0.1:${bucket.port}`;
    const s3 = { bucket: BUCKET, endpoint, region: 'us-east-1', prefix: 'swarm-1', ...changes };
    return { secret: 'orders-off-site', s3 };
  };
  const settingsOf = (
    remote: RemoteArchiveSpec,
    keep: InstanceSettings['retention']['keep'] = null,
  ): InstanceSettings => ({
    parameters: { shared_buffers: '32MB' },
    hba: ['host all all 127.0.0.1/32 scram-sha-256'],
    ...{ subnet: '10.0.200.0/24', database: 'app', owner: 'app' },
    archive: { compression: 'zstd', timeoutMs: 300_000, remote },
    retention: { keep, maxAgeMs: null },
  });
  const begin = async (
    cluster: string,
    secret = `${BUCKET_KEYS}${key}`,
  ): Promise<{ readonly leader: FakeLeader; readonly instance: InstanceProcess }> => {
    mkdirSync(join(root, cluster));
    const leader = new FakeLeader(cluster, randomBytes(32), settingsOf(place()));
    leaders.push(leader);
    const leaderPort = await leader.listen();
    const instance = new InstanceProcess({
      ...{ root: join(root, cluster), cluster, server: 'pg1', leaderPort, key: leader.key },
      binDirectory: binDirectory ?? '',
    });
    instances.push(instance);
    writeFileSync(join(instance.home, 'secrets/remote'), secret, { mode: 0o644 });
    await instance.start();
    return { leader, instance };
  };
  const run = async (options: Parameters<FakeLeader['assign']>[2]): Promise<void> => {
    orders.assign('pg1', PRIMARY, { copiesOffSite: true, ...options });
    await Promise.resolve();
  };
  const takeBackup = async (id: string, settings = settingsOf(place())): Promise<void> => {
    await run({ backup: { ...BACKUP, id }, settings });
    await orders.until('pg1', ({ backup }) => backup?.id === id && backup.state === 'done');
    await run({ settings });
  };
  const archived = async (): Promise<void> => {
    const segment = await source.sql('select pg_walfile_name(pg_switch_wal())');
    const last = 'select last_archived_wal from pg_stat_archiver';
    await eventually(async () => expect(await source.sql(last)).to.equal(segment));
  };
  /** Waits until the server claims that the store can restore everything committed so far. */
  const restorable = async (clusterUid: string): Promise<void> => {
    const at = new Date(Date.now() - WAL_POSITION_MAX_AGE_MS).toISOString();
    const lsn = await source.sql('select pg_current_wal_flush_lsn()');
    orders.offSite = { clusterUid, primary: { timeline: 1, lsn, at } };
    await orders.until('pg1', ({ remote }) => remote?.store?.restorableUntil === at);
  };
  const backupsThere = async (): Promise<readonly string[]> => {
    const names = await bucket.names();
    const ids = names.flatMap((name) => /\/backups\/([^/]+)\/.*\.end\b/.exec(name)?.[1] ?? []);
    return [...new Set(ids)].toSorted();
  };

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    needsBucket(this);
    root = mkdtempSync(join(tmpdir(), 'pgswarm-off-site-'));
    chmodSync(root, 0o755);
    bucket = await openBucket();
    ({ leader: orders, instance: source } = await begin('orders'));
    orders.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await orders.until('pg1', isFilled);
    await run({});
    await orders.until('pg1', isPrimary);
    await eventually(async () => await source.sql('create table numbers (n int)'));
    await source.sql('insert into numbers values (1)');
    await takeBackup(FIRST);
    await source.sql('insert into numbers values (2)');
    await archived();
  });

  after(async () => {
    if (root === '') return;
    for (const each of instances) await each.die();
    for (const each of leaders) each.close();
    await bucket.close();
    rmSync(root, { recursive: true, force: true });
  });

  const restoring = (point: RestorePoint): AssignedTask => {
    const target = { point, isExclusive: false, timeline: 'latest', action: 'promote' } as const;
    const restore = { volume: '', remoteOf: 'orders', backup: null, target };
    return { kind: 'initialise', volumeId: 'v1', restore };
  };
  const restored = async (cluster: string, point: RestorePoint): Promise<string> => {
    const { leader, instance } = await begin(cluster);
    leader.assign('pg1', restoring(point));
    await leader.until('pg1', isFilled, 90_000);
    leader.assign('pg1', PRIMARY);
    await leader.until('pg1', isPrimary);
    const numbers = await instance.sql(NUMBERS);
    expect(readdirSync(join(instance.home, 'archive'))).to.not.include('fetched');
    await instance.die();
    return numbers;
  };

  const tested = async (
    id: string,
    { query = null as string | null, settings = settingsOf(place()) },
  ): Promise<ScratchRestoreOutcome | null> => {
    const order = {
      kind: 'drill',
      upgrade: null,
      isForDump: false,
      target: DRILL_RECOVERY_TARGET,
      backup: null,
      isRemote: true,
    } as const;
    await run({ scratchRestore: { ...order, id, query }, settings });
    const { report } = await orders.until(
      'pg1',
      ({ scratchRestore }) => scratchRestore?.id === id && scratchRestore.state === 'ended',
      90_000,
    );
    return report.scratchRestore?.outcome ?? null;
  };

  it('is uploaded completely and reported as complete', async () => {
    const { report } = await orders.until(
      'pg1',
      (each) => isCopied(each) && each.remote?.backups === 1,
    );
    expect(report.remote?.problem).to.equal(null);
    expect(report.remote?.store?.obstacle).to.equal(null);
    expect(await backupsThere()).to.deep.equal([FIRST]);
  });

  it('resumes after a store outage and applies the retention policy', async () => {
    const keep = 1;
    await takeBackup(SECOND, settingsOf(place(), keep));
    await orders.until('pg1', ({ backups }) => backups.every(({ id }) => id === SECOND));
    await orders.until('pg1', ({ remote }) => remote?.backups === 2);
    const nowhere = settingsOf(place({ endpoint: 'http://127.0.0.1:1' }), keep);
    await run({ settings: nowhere });
    const { report } = await orders.until('pg1', ({ remote }) => remote?.problem != null);
    expect(report.remote?.problem).to.deep.include({ reason: 'RemoteUnreachable' });
    // The drill must fail rather than fall back to the local archive.
    const failed = await tested('r0', { settings: nowhere });
    expect(failed?.problem?.reason).to.equal('RemoteUnreachable');
    await source.sql('insert into numbers values (3)');
    between = await source.sql(TIME);
    await source.sql('insert into numbers values (4)');
    await archived();
    await run({ settings: settingsOf(place(), keep) });
    await orders.until('pg1', (each) => isCopied(each) && each.remote?.problem === null);
    await eventually(async () => {
      expect(await backupsThere()).to.deep.equal([SECOND]);
      await Promise.resolve();
    });
  });

  it('is the source for an off-site restore drill', async () => {
    // Create a table in the cluster's database that is in the WAL but not in any backup.
    await source.sql('create table late as select 7 as n', { database: 'app' });
    await archived();
    const segment = await source.sql('select last_archived_wal from pg_stat_archiver');
    const isEndOfSegment = (name: string): boolean =>
      name.includes(`/${segment}`) && name.endsWith('.end');
    await eventually(async () => {
      expect((await bucket.names()).some(isEndOfSegment)).to.equal(true);
    });
    const query = 'select n = 7 from late';
    const proven = await tested('r1', { query });
    expect([proven?.backup, proven?.problem?.message]).to.deep.equal([SECOND, undefined]);
    expect(readdirSync(join(source.home, 'archive/scratch'))).to.deep.equal([]);
  });

  it('restores the data, including the open segment, after all nodes are lost', async () => {
    await restorable('first');
    const { primary: outdated } = orders.offSite!;
    await source.sql('create table filler ()');
    await restorable('first');
    // A new uid makes the server compare the stored WAL with its own. Uploads stop while the store
    // is ahead of the primary's reported position, and resume when that position is refreshed.
    orders.offSite = { clusterUid: 'recreated', primary: outdated };
    await orders.until('pg1', ({ remote }) => remote?.problem?.reason === 'HistoryConflict');
    await source.sql('insert into numbers values (5)');
    await restorable('recreated');
    await source.die();
    rmSync(source.home, { recursive: true });
    expect(await restored('all', { kind: 'latest' })).to.equal('{1,2,3,4,5}');
    expect(await restored('then', { kind: 'time', time: between })).to.equal('{1,2,3}');
  });

  it('cannot be read without its key, and the error identifies that key', async () => {
    const another = `${BUCKET_KEYS}encryption-key = ${randomBytes(32).toString('hex')}`;
    const { leader } = await begin('thief', another);
    leader.assign('pg1', restoring({ kind: 'latest' }));
    const { report } = await leader.until('pg1', ({ problem }) => problem !== null);
    expect(report.problem?.message).to.match(
      /encrypted with the key [0-9a-f]{16}, which is missing from/,
    );
  });
});
