/**
 * PostgreSQL rejects an incremental backup on a standby that has replayed little WAL since the
 * parent backup, which happened daily on idle databases. pgswarm must then take a full backup and
 * record why.
 */
import { chmodSync, mkdtempSync, rmSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type CataloguedBackup } from '../../src/core/model/types/backup';
import { eventually } from '../support/eventually';
import { BackupProcess } from './support/backup-process';
import { BackupServer } from './support/backup-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { WRONG_VISIBILITY_MAPS_SQL } from '../../src/instance/restore/recovery-sql';

const ROWS = 'select count(*), sum(id) from item';

describe('incremental backups of a standby', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let root = '';
  let primary: BackupServer;
  let standby: BackupServer;
  let backups: BackupProcess;
  let taken = 0;
  const running: (() => void | Promise<void>)[] = [];

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: PostgreSQL or the user postgres is missing on this machine');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-incremental-'));
    chmodSync(root, 0o755);
    primary = await BackupServer.create(root, 'pg1', binDirectory);
    primary.initialise();
    running.push(() => primary.stop('immediate'));
    if (Number(primary.sql('show server_version_num')) < 170_000) {
      console.log('    skipped: requires PostgreSQL 17 or later');
      this.skip();
    }
    primary.sql('alter system set summarize_wal = on');
    primary.sql('select pg_reload_conf()');
    primary.sql('create table item as select generate_series(1, 100) id');
    standby = await BackupServer.create(root, 'pg2', binDirectory);
    standby.cloneFrom(primary);
    running.push(() => standby.stop('immediate'));
    backups = await BackupProcess.begin({
      archive: standby.archive,
      systemIdentifier: primary.systemIdentifier,
      machine: standby.machine,
      dataDirectory: standby.data,
      binDirectory,
    });
    running.push(async () => await backups.end());
  });

  after(async () => {
    for (const end of running.toReversed()) await end();
    if (root !== '') rmSync(root, { recursive: true, force: true });
  });

  async function take(parent: string | null): Promise<CataloguedBackup> {
    taken += 1;
    const id = `20261121T20${String(taken).padStart(4, '0')}Z`;
    const how = { method: 'base', format: 'plain', compression: 'none' } as const;
    const order = { id, parent, ...how, bytesPerSecondMax: null, because: 'a test' };
    return await backups.run<CataloguedBackup>({ kind: 'take', order });
  }

  async function rowsOf({ id }: CataloguedBackup): Promise<string> {
    const copy = await BackupServer.create(root, `copy-${id}`, binDirectory ?? '');
    await backups.run({ kind: 'materialise', id, destination: copy.data });
    copy.adopt();
    copy.start();
    const rows = copy.sql(ROWS);
    copy.stop('immediate');
    return rows;
  }

  it('fall back to a full backup, with a reason, if no WAL was replayed', async () => {
    const first = await take(null);
    const second = await take(first.id);
    expect(second).to.deep.include({
      parent: null,
      because:
        'a test; taken as a full backup because this standby has not replayed enough WAL since the parent backup',
    });
    expect(await rowsOf(second)).to.equal('100|5050');
  });

  it('are incremental if the data has changed', async () => {
    const first = await take(null);
    primary.sql('insert into item select generate_series(101, 200)');
    primary.sql('checkpoint');
    const lsn = primary.sql('select pg_current_wal_flush_lsn()');
    const isReplayed = `select pg_last_wal_replay_lsn() >= '${lsn}'`;
    await eventually(async () => {
      expect(standby.sql(isReplayed)).to.equal('t');
      await Promise.resolve();
    });
    const second = await take(first.id);
    expect(second).to.deep.include({ parent: first.id, because: 'a test' });
    expect(await rowsOf(second)).to.equal('200|20100');
  });

  it('are repaired and not continued if a defective release took part', async () => {
    const COUNT =
      'set enable_seqscan = off; set enable_bitmapscan = off; select count(*) from thinned';
    const replay = async (...statements: readonly string[]): Promise<void> => {
      for (const text of [...statements, 'checkpoint']) primary.sql(text);
      const isReplayed = `select pg_last_wal_replay_lsn() >= '${primary.sql('select pg_current_wal_flush_lsn()')}'`;
      await eventually(() => Promise.resolve(expect(standby.sql(isReplayed)).to.equal('t')));
      standby.sql('checkpoint');
    };
    await replay(
      'create table thinned (n int primary key) with (autovacuum_enabled = off); insert into thinned select generate_series(1, 2000)',
      'vacuum thinned',
    );
    const map = join(standby.data, `${primary.sql("select pg_relation_filepath('thinned')")}_vm`);
    const allVisible = readFileSync(map);
    const first = await take(null);
    await replay('delete from thinned where n % 2 = 0');
    // A defective release would have kept this page from the first backup.
    writeFileSync(map, allVisible);
    const second = await take(first.id);
    const inspect = async (name: string): Promise<readonly unknown[]> => {
      const copy = await BackupServer.create(root, name, binDirectory ?? '');
      await backups.run({ kind: 'materialise', id: second.id, destination: copy.data });
      copy.adopt();
      copy.start();
      const found = [
        copy.sql(WRONG_VISIBILITY_MAPS_SQL.join(';')).includes('thinned'),
        copy.sql(COUNT).slice(-4),
      ];
      copy.stop('immediate');
      return found;
    };
    expect(await inspect('trusted')).to.deep.equal([true, '2000']);
    const metadata = join(
      standby.archive,
      first.systemIdentifier,
      'backups',
      first.id,
      'backup.json',
    );
    writeFileSync(metadata, readFileSync(metadata, 'utf8').replace(first.postgresVersion, '17.10'));
    expect(await inspect('repaired')).to.deep.equal([false, '1000']);
    await replay('insert into thinned values (0)');
    expect((await take(second.id)).because).to.include(
      'full backup because an incremental backup is reliable only',
    );
  });

  it('fall back to a full backup if the parent is missing', async () => {
    const { parent, because } = await take('20200101T000000Z');
    expect(parent).to.equal(null);
    expect(because).to.equal(
      'a test; taken as a full backup because the parent backup no longer exists on this server',
    );
  });
});
