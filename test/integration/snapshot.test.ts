/**
 * Covers snapshot cases beyond `backup.test.ts`: file systems with reflinks, and a lost session or
 * a promotion during the snapshot.
 */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statfsSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  type BackupInstruction,
  type BackupVerification,
  type CataloguedBackup,
} from '../../src/core/model/types/backup';
import { eventually } from '../support/eventually';
import { unmount } from '../support/unmount';
import { until } from './support/bare-server';
import { BackupProcess, type Failure } from './support/backup-process';
import { BackupServer } from './support/backup-server';
import { findBinDirectory, runAs } from './support/instance-process';

const MEGABYTE = 1024 ** 2;
const SLOW = 256 * 1024;
const TABLES = "select md5(string_agg(t::text, ',' order by id)) from fixed t";

/** Mounts a file system with reflinks. Returns null if this user cannot mount file systems. */
function mountCloning(root: string): string | null {
  if (process.getuid?.() !== 0) return null;
  const [image, path] = [join(root, 'image'), join(root, 'cloning')];
  mkdirSync(path);
  const script = join(__dirname, '../empty-disk.sh');
  const empty = execFileSync('bash', [script, 'xfs'], { encoding: 'utf8' }).trim();
  execFileSync('cp', ['--sparse=always', empty, image]);
  // All copies have the same UUID.
  execFileSync('mount', ['-o', 'loop,nouuid', image, path]);
  return path;
}

describe('snapshots', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory() ?? '';
  let root = '';
  /** The path of a file system with reflinks, or null if none could be mounted. */
  let cloning: string | null = null;
  /** A directory on a different file system. */
  let elsewhere = '';
  let primary: BackupServer;
  let standby: BackupServer;
  let stopWriting: () => Promise<void>;
  let ids = 0;
  const running: BackupProcess[] = [];

  before(async function () {
    if (binDirectory === '' || runAs() === null) {
      console.log('    skipped: PostgreSQL or the user postgres is missing on this machine');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-snapshot-'));
    chmodSync(root, 0o755);
    cloning = mountCloning(root);
    elsewhere = join(root, 'elsewhere');
    mkdirSync(elsewhere, { mode: 0o700 });
    const { uid = 0, gid = 0 } = runAs() ?? {};
    chownSync(elsewhere, uid, gid);
    primary = await BackupServer.create(cloning ?? root, 'pg1', binDirectory);
    primary.initialise();
    primary.sql(
      'create table fixed as select g as id, md5(g::text) as text from generate_series(1, 500000) g; create table written (id bigint generated always as identity primary key, at timestamptz default now())',
    );
    standby = await BackupServer.create(root, 'pg2', binDirectory);
    standby.cloneFrom(primary);
    stopWriting = primary.writes();
  });

  afterEach(async () => {
    for (const each of running.splice(0)) await each.end();
  });

  after(async () => {
    if (root === '') return;
    await stopWriting();
    standby.stop('immediate');
    primary.stop('immediate');
    if (cloning !== null) await unmount(cloning);
    rmSync(root, { recursive: true, force: true });
  });

  async function manager(server: BackupServer, archive: string): Promise<BackupProcess> {
    const begun = await BackupProcess.begin({
      archive,
      systemIdentifier: primary.systemIdentifier,
      machine: server.machine,
      dataDirectory: server.data,
      binDirectory,
    });
    running.push(begun);
    return begun;
  }

  const order = (changes: Partial<BackupInstruction> = {}): BackupInstruction => {
    ids += 1;
    return {
      id: `20261121T18${String(ids).padStart(4, '0')}Z`,
      method: 'snapshot',
      parent: null,
      format: 'plain',
      compression: 'none',
      bytesPerSecondMax: null,
      because: 'a test',
      ...changes,
    };
  };

  const failure = async (effect: Promise<unknown>): Promise<Failure> =>
    await effect.then(
      () => {
        throw new Error('expected the operation to fail');
      },
      (error: unknown) => error as Failure,
    );

  const nothingIsLeft = async (server: BackupServer, archive: string): Promise<void> => {
    const folder = join(archive, primary.systemIdentifier);
    for (const name of ['incoming', 'backups']) {
      expect(readdirSync(join(folder, name)), name).to.deep.equal([]);
    }
    // PostgreSQL drops the temporary slot once it notices that the session has ended.
    await until(() => server.sql('select count(*) from pg_replication_slots') === '0');
  };

  it('share blocks with the data directory and preserve every table', async function () {
    if (cloning === null) {
      console.log('      skipped: mounting a file system requires root');
      this.skip();
    }
    const free = (): number => {
      execFileSync('sync', ['-f', primary.archive]);
      const { bavail, bsize } = statfsSync(primary.archive);
      return bavail * bsize;
    };
    const backups = await manager(primary, primary.archive);
    const [before, from] = [free(), Number(primary.sql('select max(id) from written'))];
    // Copying would take minutes at this rate, but reflinks are not throttled.
    const taken = await backups.run<CataloguedBackup>({
      kind: 'take',
      order: order({ bytesPerSecondMax: SLOW }),
    });
    const took = before - free();
    const until = Number(primary.sql('select max(id) from written'));
    expect(taken.bytes).to.be.above(60 * MEGABYTE);
    // The WAL is reflinked too, but concurrent writes use some disk space.
    expect(took).to.be.below(taken.bytes / 2);
    const { problem } = await backups.run<BackupVerification>({ kind: 'verify', id: taken.id });
    expect(problem).to.equal(null);

    const copy = await BackupServer.create(cloning, 'copy', binDirectory);
    await backups.run({ kind: 'materialise', id: taken.id, destination: copy.data });
    const wal = readdirSync(join(copy.data, 'pg_wal'));
    // These segments must not be archived again, because the last one may be incomplete.
    expect(readdirSync(join(copy.data, 'pg_wal/archive_status'))).to.deep.equal(
      wal.filter((name) => /^\w{24}$/.test(name)).map((name) => `${name}.done`),
    );
    copy.adopt();
    copy.start();
    try {
      expect(copy.sql(TABLES)).to.equal(primary.sql(TABLES));
      const rows = copy.sql('select count(*), max(id) from written');
      const [count, last] = rows.split('|').map(Number);
      expect(count).to.equal(last);
      expect(last).to.be.within(from, until);
    } finally {
      copy.stop('immediate');
    }
    await backups.run({ kind: 'remove', id: taken.id });
    await nothingIsLeft(primary, primary.archive);
  });

  // Regression: the backup's initial checkpoint invalidated the slot that should retain its WAL.
  it('work on a standby whose last checkpoint is older than max_slot_wal_keep_size allows', async () => {
    standby.sql("alter system set max_slot_wal_keep_size = '32MB'");
    standby.sql('select pg_reload_conf()');
    standby.sql('checkpoint');
    for (let segments = 6; segments > 0; segments -= 1) primary.sql('select pg_switch_wal()');
    primary.sql('checkpoint');
    const written = primary.sql('select pg_current_wal_flush_lsn()');
    await eventually(async () => {
      const isThere = `select pg_last_wal_replay_lsn() >= '${written}'`;
      expect(await Promise.resolve(standby.sql(isThere))).to.equal('t');
    });
    const backups = await manager(standby, elsewhere);
    const { id } = await backups.run<CataloguedBackup>({ kind: 'take', order: order() });
    await backups.run({ kind: 'remove', id });
    await nothingIsLeft(standby, elsewhere);
  });

  it('fail immediately if their session is terminated', async () => {
    const backups = await manager(primary, elsewhere);
    const taking = backups.begin({ kind: 'take', order: order({ bytesPerSecondMax: SLOW }) });
    await backups.progress();
    primary.sql(
      "select pg_terminate_backend(active_pid) from pg_replication_slots where slot_name like 'pgswarm_backup_%'",
    );
    const { code, message } = await failure(taking.done);
    expect(code, message).to.equal('ConnectionLost');
    expect(message).to.contain('The incomplete backup was discarded');
    await nothingIsLeft(primary, elsewhere);
  });

  it('fail immediately if the standby is promoted', async () => {
    const backups = await manager(standby, elsewhere);
    const taking = backups.begin({ kind: 'take', order: order({ bytesPerSecondMax: SLOW }) });
    await backups.progress();
    standby.run('pg_ctl', ['-D', standby.data, '-w', '-s', 'promote']);
    const { code, message } = await failure(taking.done);
    expect(code, message).to.equal('PromotedMeanwhile');
    await nothingIsLeft(standby, elsewhere);
  });
});
