/**
 * Tests tablespaces in incremental backups, in restores with missing directories, and in new
 * clusters.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import { DATA_MOUNT_PATH } from '../../src/core/swarm/services/desired';
import { buildBootstrapRestoreConfig } from '../../src/core/backups/restore/bootstrap';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import {
  type InPlaceRestoreRequest,
  type RestoreTarget,
  type ScratchRestoreInstruction,
} from '../../src/core/model/types/restore';
import { findBinDirectory } from './support/instance-process';
import { isPrimary } from './support/reports';
import { LocalCluster } from './support/local-cluster';
import { primaryWith, settingsWith } from './support/assignments';
import { POSTGRES_VERSION } from './support/postgres-version';

const SETTINGS = settingsWith({
  ...{ hba: [], database: 'postgres', owner: 'postgres' },
  parameters: { shared_buffers: '32MB', ...(POSTGRES_VERSION >= 17 && { summarize_wal: 'on' }) },
});
type Name = 'pg1' | 'fresh';

describe('restored tablespaces', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let servers: LocalCluster<Name>;
  let end = async (): Promise<void> => await Promise.resolve();
  let orders = 0;

  before(async function () {
    if (binDirectory === null || process.getuid?.() !== 0) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql, and namespaces');
      this.skip();
    }
    servers = await LocalCluster.create<Name>(binDirectory, ['pg1'], SETTINGS, DATA_MOUNT_PATH);
    end = async () => await servers.end();
    await createTablespace('old');
    await sql('create table numbers_old tablespace old as select generate_series(1, 5000) n');
    await backUp('tar', null);
  });

  after(async () => {
    await end();
  });

  const sql = async (text: string): Promise<string> => await servers.at('pg1').sql(text);

  async function createTablespace(name: string): Promise<void> {
    const location = `${DATA_MOUNT_PATH}/tablespaces/${name}`;
    await sql(`copy (select) to program 'cat; mkdir -p ${location}'`);
    await sql(`create tablespace ${name} location '${location}'`);
  }

  async function backUp(format: 'tar' | 'plain', parent: string | null): Promise<string> {
    orders += 1;
    const backup: BackupInstruction = {
      ...{ id: `b${orders}`, method: 'base', parent, format, compression: 'zstd' },
      ...{ bytesPerSecondMax: null, because: 'test' },
    };
    servers.tell({ backup });
    const { report } = await servers.until(
      'pg1',
      ({ backup: work }) => work?.id === backup.id && work.state !== 'running',
    );
    expect(report.backup).to.include({ state: 'done', words: 'complete and verified' });
    return backup.id;
  }

  const archived = async (): Promise<void> => {
    const segment = await sql('select pg_walfile_name(pg_switch_wal())');
    await servers.until('pg1', ({ archive }) => (archive?.last?.file ?? '') >= segment);
  };

  for (const format of ['tar', 'plain'] as const) {
    it(`are complete in an incremental backup (${format})`, async function () {
      if (POSTGRES_VERSION < 17) this.skip();
      const full = await backUp(format, null);
      await createTablespace(`new_${format}`);
      await sql(`create table t_${format} tablespace new_${format} as select 7 as n`);
      await sql('update numbers_old set n = n + 1 where n <= 10');
      const backup = await backUp(format, full);
      expect(servers.leader.last('pg1')!.backups.find(({ id }) => id === backup)).to.include({
        parent: full,
      });
      const wanted = await sql('select count(*), sum(n) from numbers_old');
      const [count, sum] = wanted.split('|');
      const query = `select count(*) = ${count} and sum(n) = ${sum} and (select sum(n) = 7 from t_${format}) from numbers_old`;
      orders += 1;
      const scratchRestore: ScratchRestoreInstruction = {
        ...{
          id: `c${orders}`,
          kind: 'drill',
          isRemote: false,
          upgrade: null,
          isForDump: false,
          target: DRILL_RECOVERY_TARGET,
          backup,
          query,
        },
      };
      servers.tell({ scratchRestore });
      const { report } = await servers.until(
        'pg1',
        ({ scratchRestore: work }) => work?.id === scratchRestore.id && work.state === 'ended',
      );
      const { outcome, words } = report.scratchRestore!;
      expect(outcome, words).to.deep.include({ backup, problem: null });
    });
  }

  it('are recreated during replay if their directory no longer exists', async () => {
    await createTablespace('gone');
    await sql('create table lost tablespace gone as select generate_series(1, 100) n');
    await sql("select pg_create_restore_point('with-lost')");
    await sql('drop table lost');
    await sql('drop tablespace gone');
    rmSync(join(servers.at('pg1').volume, 'tablespaces', 'gone'), { recursive: true });
    const point = { kind: 'name', name: 'with-lost' } as const;
    const target: RestoreTarget = {
      ...{ point, isExclusive: false, timeline: 'latest', action: 'promote' },
    };
    const at = new Date().toISOString();
    const order: InPlaceRestoreRequest = { id: 'r1', target, backup: null, by: 'ann', at };
    const settings = { ...SETTINGS, isIsolated: true } as const;
    servers.leader.assign('pg1', { kind: 'restored', order }, { settings });
    await servers.until('pg1', ({ restored }) => restored?.state === 'reached');
    expect(await sql('select count(*) from lost')).to.equal('100');
    servers.tell({});
    await servers.until('pg1', (report) => isPrimary(report) && report.restored === null);
    expect(await sql("select count(*) from pg_tablespace where spcname = 'gone'")).to.equal('0');
    expect(await sql('select count(*) from numbers_old')).to.equal('5000');
  });

  it('have their original locations in a new cluster restored from the archive', async () => {
    await createTablespace('young');
    await sql('create table numbers_young tablespace young as select generate_series(1, 300) n');
    await archived();
    const PGSWARM_SOURCE_DIR = join(servers.at('pg1').home, 'archive');
    const fresh = await servers.add('fresh', { PGSWARM_SOURCE_DIR });
    const restore = buildBootstrapRestoreConfig({ volume: 'archive', target: { latest: true } });
    servers.leader.assign('fresh', { kind: 'initialise', volumeId: 'v1', restore });
    await servers.until('fresh', ({ volume }) => volume.kind === 'tagged');
    servers.leader.assign('fresh', primaryWith());
    await servers.until('fresh', isPrimary);
    expect(await fresh.sql('select count(*), sum(n) from numbers_young')).to.equal('300|45150');
    expect(await fresh.sql('select count(*) from numbers_old')).to.equal('5000');
    const places = `select string_agg(pg_tablespace_location(oid), ' ' order by spcname)
      from pg_tablespace where spcname in ('old', 'young')`;
    expect(await fresh.sql(places)).to.equal(
      `${DATA_MOUNT_PATH}/tablespaces/old ${DATA_MOUNT_PATH}/tablespaces/young`,
    );
  });
});
