/**
 * Tablespaces must have the same rows on every server and in every restored copy, and a copy must
 * never modify the running server's tablespaces. The WAL contains absolute paths, so all servers
 * mount their volumes at the same path, as containers do.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { DATA_MOUNT_PATH } from '../../src/core/swarm/services/desired';
import { stripTablespaceLocations } from '../../src/adapters/postgres/tablespace-records';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import {
  type InPlaceRestoreRequest,
  type RestoreTarget,
  type ScratchRestoreInstruction,
  type ScratchRestoreProgress,
} from '../../src/core/model/types/restore';
import { findBinDirectory } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { eventually, LocalCluster } from './support/local-cluster';
import { settingsWith } from './support/assignments';

const SETTINGS = settingsWith({ hba: [], database: 'postgres', owner: 'postgres' });
type Name = 'pg1' | 'pg2';

describe('tablespaces with PostgreSQL', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let servers: LocalCluster<Name>;
  let end = async (): Promise<void> => await Promise.resolve();

  before(async function () {
    if (binDirectory === null || process.getuid?.() !== 0) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql, and namespaces');
      this.skip();
    }
    servers = await LocalCluster.create(binDirectory, ['pg1', 'pg2'], SETTINGS, DATA_MOUNT_PATH);
    end = async () => await servers.end();
  });

  after(async () => {
    await end();
  });

  const primary = async (text: string): Promise<string> =>
    await servers.at(servers.primary).sql(text);

  /** Creates a tablespace as described in the pgswarm manual. */
  async function createTablespace(name: string): Promise<void> {
    const location = `${DATA_MOUNT_PATH}/tablespaces/${name}`;
    await primary(`copy (select) to program 'cat; mkdir -p ${location}'`);
    await primary(`create tablespace ${name} location '${location}'`);
  }

  async function write(table: string, tablespace: string, rows: number): Promise<void> {
    await primary(`create table ${table} (n int, v text) tablespace ${tablespace}`);
    await primary(`insert into ${table} select g, md5(g::text) from generate_series(1, ${rows}) g`);
  }

  async function expectSame(name: Name, table: string): Promise<void> {
    const rows = `select count(*), md5(string_agg(n || v, ',' order by n)) from ${table}`;
    const lsn = await primary('select pg_current_wal_flush_lsn()');
    const hasReplayed = `select pg_last_wal_replay_lsn() >= '${lsn}'`;
    await eventually(
      async () =>
        (await servers
          .at(name)
          .sql(hasReplayed)
          .catch(() => '')) === 't',
    );
    expect(await servers.at(name).sql(rows)).to.equal(await primary(rows));
    expect(await servers.at(name).sql(`select count(*) > 0 from ${table}`)).to.equal('t');
  }

  const standby = (): Name => (servers.primary === 'pg1' ? 'pg2' : 'pg1');

  const filesAt = (name: Name, tablespace: string): readonly string[] =>
    readdirSync(join(servers.at(name).volume, 'tablespaces', tablespace));

  it('are created on a running standby that lacks the directory', async () => {
    for (const name of ['fast', 'second', 'third', 'fourth']) await createTablespace(name);
    await write('price', 'fast', 20_000);
    await expectSame('pg2', 'price');
    for (const name of ['fast', 'second', 'third', 'fourth']) {
      expect(filesAt('pg2', name)).to.have.length(1);
    }
    await servers.until('pg2', (report) => isStreaming(report) && report.problem === null);
  });

  /** Forces a reclone of pg2 by simulating an interrupted rewind. */
  async function cloneAgain(): Promise<void> {
    await servers.stop('pg2');
    servers.at('pg2').place('rewinding', 'test\n');
    await servers.at('pg2').die();
    await servers.at('pg2').start();
    await servers.follow('pg2');
    await expectSame('pg2', 'price');
  }

  it('are copied by a reclone, which removes the old files', async () => {
    await cloneAgain();
    const link = "select pg_tablespace_location(oid) from pg_tablespace where spcname = 'fast'";
    expect(await servers.at('pg2').sql(link)).to.equal(`${DATA_MOUNT_PATH}/tablespaces/fast`);
    const { volume } = servers.at('pg2');
    await eventually(() => !existsSync(join(volume, 'pgdata.old')));
    await write('price2', 'fast', 1000);
    await expectSame('pg2', 'price2');
    await expectSame('pg2', 'price');
  });

  it('do not prevent a reclone if they are missing from the catalog', async () => {
    // Simulate a restore to just before CREATE TABLESPACE committed.
    const half = `${DATA_MOUNT_PATH}/tablespaces/half`;
    const make = `mkdir -p ${half}/PG_17_0 && ln -s ${half} pg_tblspc/99999`;
    const onBoth = async (command: string): Promise<void> => {
      for (const name of ['pg1', 'pg2'] as const) {
        await servers.at(name).sql(`copy (select) to program 'cat; ${command}'`);
      }
    };
    await onBoth(make);
    await cloneAgain();
    await onBoth(`rm -rf pg_tblspc/99999 ${half}`);
  });

  it('are copied from the new primary to the old primary by a rewind', async () => {
    await servers.at('pg1').sql('checkpoint');
    await servers.stop('pg2');
    await primary("insert into price values (0, 'lost')");
    await servers.at('pg1').die();
    await servers.promote('pg2');
    await createTablespace('faster');
    await write('offer', 'faster', 5000);
    await servers.at('pg1').start();
    await servers.follow('pg1');
    await expectSame('pg1', 'offer');
    await expectSame('pg1', 'price');
  });

  it('are rewound despite other files in their location, once those are readable', async () => {
    const entries = (['pg1', 'pg2'] as const).map((name) => {
      const location = join(servers.at(name).volume, 'tablespaces', 'fast');
      return [join(location, 'lost+found'), join(location, 'README')] as const;
    });
    for (const [directory, file] of entries) {
      mkdirSync(directory, { mode: 0o700 });
      writeFileSync(file, '');
    }
    for (const [from, to] of [
      ['pg2', 'pg1'],
      ['pg1', 'pg2'],
    ] as const) {
      await servers.stop(to);
      await primary("insert into price values (0, 'lost')");
      await servers.at(from).die();
      await servers.promote(to);
      await servers.at(from).start();
      if (from === 'pg2') {
        // pg_rewind itself reads every directory.
        servers.tellToFollow(from);
        await servers.until(from, ({ problem }) =>
          /could not run pg_rewind.*lost\+found/.test(problem?.message ?? ''),
        );
        for (const [directory] of entries) rmSync(directory, { recursive: true });
      }
      await servers.follow(from);
      await expectSame(from, 'price');
    }
    for (const path of entries.flat()) rmSync(path, { recursive: true, force: true });
  });

  it('outside the data volume stop a standby with an error until the directory exists', async () => {
    const elsewhere = '/tmp/pgswarm-elsewhere';
    await servers.stop('pg1');
    await primary(`copy (select) to program 'cat; mkdir -p ${elsewhere}'`);
    await primary(`create tablespace elsewhere location '${elsewhere}'`);
    await primary('drop tablespace elsewhere');
    rmSync(elsewhere, { recursive: true });
    servers.tellToFollow('pg1');
    const { report } = await servers.until(
      'pg1',
      ({ problem }) => problem?.reason === 'TablespaceMissing',
    );
    expect(report.problem!.message).to.match(/directory "\/tmp\/pgswarm-elsewhere" does not exist/);
    mkdirSync(elsewhere);
    execFileSync('chown', ['postgres:', elsewhere]);

    await servers.until('pg1', isStreaming);
    await expectSame('pg1', 'offer');
  });

  // ── backups and restores ──────────────────────────────────────────────────────────────────

  let orders = 0;
  const PRICES = "select string_agg(distinct v, ' ') || ' ' || count(*) from price3";

  async function backUp(order: Partial<BackupInstruction>): Promise<string> {
    orders += 1;
    const backup: BackupInstruction = {
      ...{ id: `b${orders}`, method: 'base', parent: null, format: 'tar', compression: 'zstd' },
      ...{ bytesPerSecondMax: null, because: 'test', ...order },
    };
    servers.tell({ backup });
    const { report } = await servers.until(
      servers.primary,
      ({ backup: work }) => work?.id === backup.id && work.state !== 'running',
    );
    expect(report.backup).to.include({ state: 'done' });
    return backup.id;
  }

  async function restoreCopy(
    order: Partial<ScratchRestoreInstruction>,
  ): Promise<ScratchRestoreProgress> {
    orders += 1;
    const scratchRestore: ScratchRestoreInstruction = {
      ...{
        id: `c${orders}`,
        kind: 'drill',
        isRemote: false,
        upgrade: null,
        isForDump: false,
        target: DRILL_RECOVERY_TARGET,
        backup: null,
        query: null,
      },
      ...order,
    };
    servers.tell({ scratchRestore });
    const { report } = await servers.until(
      servers.primary,
      ({ scratchRestore: work }) => work?.id === scratchRestore.id && work.state !== 'running',
    );
    return report.scratchRestore!;
  }

  const named = (name: string): RestoreTarget => ({
    ...{ point: { kind: 'name', name }, isExclusive: false, timeline: 'latest', action: 'promote' },
  });

  async function restore(target: RestoreTarget): Promise<InPlaceRestoreRequest> {
    orders += 1;
    const at = new Date().toISOString();
    const order: InPlaceRestoreRequest = { id: `r${orders}`, target, backup: null, by: 'ann', at };
    servers.leader.assign(
      servers.primary,
      { kind: 'restored', order },
      { settings: { ...SETTINGS, isIsolated: true } },
    );
    const { report } = await servers.until(
      servers.primary,
      ({ restored }) => restored?.id === order.id && restored.state !== 'replaying',
    );
    expect(report.restored).to.include({ state: 'reached' });
    return order;
  }

  it('can have their locations removed from the WAL without affecting other records', async () => {
    await createTablespace('fast4');
    const file = await primary('select pg_walfile_name(pg_current_wal_insert_lsn())');
    const folder = join(servers.at(servers.primary).home, 'wal');
    mkdirSync(folder);
    const own = join(servers.at(servers.primary).volume, 'pgdata', 'pg_wal', file);
    const dump = (path: string): readonly string[] => {
      const { stdout } = spawnSync(join(binDirectory ?? '', 'pg_waldump'), [path], {
        encoding: 'utf8',
        maxBuffer: 2 ** 30,
      });
      return stdout.split('\n');
    };
    const segment = readFileSync(own);
    writeFileSync(join(folder, file), segment);
    const before = dump(join(folder, file));
    const { tablespaces } = stripTablespaceLocations(segment, null);
    expect(tablespaces.map(({ location }) => location)).to.include(
      `${DATA_MOUNT_PATH}/tablespaces/fast4`,
    );
    writeFileSync(join(folder, file), segment);
    const isCreate = (line: string): boolean =>
      line.includes('Tablespace') && line.includes('CREATE');
    expect(before.filter(isCreate)).to.have.length(tablespaces.length);
    expect(dump(join(folder, file))).to.deep.equal(
      before.map((line) => (isCreate(line) ? line.replace(/".*"$/, '""') : line)),
    );
  });

  for (const { name, order } of [
    { name: 'a tar base backup', order: { format: 'tar' } },
    { name: 'a plain base backup', order: { format: 'plain', compression: 'none' } },
    { name: 'a snapshot', order: { method: 'snapshot', format: 'plain', compression: 'none' } },
  ] as const) {
    it(`are restored from ${name}`, async () => {
      const own = `in_${order.method ?? 'base'}_${order.format}`;
      await createTablespace(own);
      await write(own, own, 2000);
      const backup = await backUp(order);
      await write(`${own}_later`, own, 3000);
      const query = `select (select count(*) = 2000 from ${own}) and (select sum(n) = 4501500 from ${own}_later)`;
      const segment = await primary('select pg_walfile_name(pg_switch_wal())');
      await servers.until(servers.primary, ({ archive }) => (archive?.last?.file ?? '') >= segment);
      const { outcome, words } = await restoreCopy({ backup, query });
      expect(outcome, words).to.deep.include({ backup, problem: null });
    });
  }

  it('created after the backup are not modified by a preview or an undone restore', async () => {
    await createTablespace('fast3');
    await primary('create table price3 (n int, v text) tablespace fast3');
    await primary("insert into price3 select g, 'monday' from generate_series(1, 20000) g");
    await primary('delete from price3');
    await primary('vacuum price3');
    await primary("select pg_create_restore_point('before-tuesday')");
    await primary("insert into price3 select g, 'tuesday' from generate_series(1, 20000) g");
    await primary('checkpoint');

    const preview = await restoreCopy({ kind: 'preview', target: named('before-tuesday') });
    expect(preview, preview.words).to.include({ state: 'ready' });
    servers.tell({});
    expect(await primary(PRICES)).to.equal('tuesday 20000');

    await restore(named('before-tuesday'));
    expect(await primary('select count(*) from price3')).to.equal('0');
    servers.tell({});
    await servers.until(servers.primary, (report) => isPrimary(report) && report.restored === null);
    expect(await primary(PRICES)).to.equal('tuesday 20000');
    expect(await primary('select count(*) from offer')).to.equal('5000');
    await expectSame(standby(), 'price3');
  });

  it('remain usable after a restore is accepted', async () => {
    const { id } = await restore(named('before-tuesday'));
    servers.leader.nextTerm();
    servers.tell({}, { accepted: id });
    await servers.until(servers.primary, (report) => isPrimary(report) && report.restored === null);
    await primary("insert into price3 select g, 'wednesday' from generate_series(1, 3000) g");
    expect(await primary(PRICES)).to.equal('wednesday 3000');
    await servers.follow(standby());
    await expectSame(standby(), 'price3');
    await expectSame(standby(), 'offer');
    const location =
      "select pg_tablespace_location(oid) from pg_tablespace where spcname = 'fast3'";
    expect(await primary(location)).to.equal(`${DATA_MOUNT_PATH}/tablespaces/fast3`);
    const backup = await backUp({});
    const query = "select count(*) = 3000 and min(v) = 'wednesday' from price3";
    const { outcome } = await restoreCopy({ backup, query });
    expect(outcome).to.deep.include({ backup, problem: null });
  });
});
