/**
 * Takes, verifies and restores base backups of a real PostgreSQL server under write load. Also
 * checks the cleanup after an interrupted backup.
 */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  chmodSync,
  writeFileSync,
  openSync,
  writeSync,
  readSync,
  renameSync,
  closeSync,
  copyFileSync,
} from 'node:fs';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect } from 'chai';
import {
  type BackupInstruction,
  type BackupVerification,
  type CataloguedBackup,
} from '../../src/core/model/types/backup';
import { renderManifestChecksum } from '../../src/core/backups/manifest';
import { formatLsn, lsnToBytes } from '../../src/core/postgres/lsn';
import { type BackupListing } from '../../src/instance/backup/catalogue';
import { unmount } from '../support/unmount';
import { BackupProcess, type Failure } from './support/backup-process';
import { BackupServer } from './support/backup-server';
import { until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const SLOW = 256 * 1024;
const SEGMENT_BYTES = 16n * 1024n ** 2n;
const CHECKSUM = "select md5(string_agg(t::text, ',' order by id)) from fixed t";

describe('base backups', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let root = '';
  let primary: BackupServer;
  let standby: BackupServer;
  let stopWriting: () => Promise<void>;
  let checksum: string;
  let ids = 0;
  const running: BackupProcess[] = [];

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: PostgreSQL or the user postgres is missing on this machine');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-backup-'));
    chmodSync(root, 0o755);
    primary = await BackupServer.create(root, 'pg1', binDirectory);
    primary.initialise();
    primary.sql(
      'create table fixed as select g as id, md5(g::text) as text from generate_series(1, 200000) g; create table written (id bigint generated always as identity primary key, at timestamptz default now())',
    );
    checksum = primary.sql(CHECKSUM);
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
    rmSync(root, { recursive: true, force: true });
  });

  async function manager(
    server: BackupServer,
    environment: Readonly<Record<string, string>> = {},
    archive: string = server.archive,
  ): Promise<BackupProcess> {
    const begun = await BackupProcess.begin(
      {
        archive,
        systemIdentifier: primary.systemIdentifier,
        machine: server.machine,
        dataDirectory: server.data,
        binDirectory: binDirectory ?? '',
      },
      environment,
    );
    running.push(begun);
    return begun;
  }

  const order = (changes: Partial<BackupInstruction>): BackupInstruction => {
    ids += 1;
    return {
      id: `20261121T18${String(ids).padStart(4, '0')}Z`,
      method: 'base',
      parent: null,
      format: 'plain',
      compression: 'none',
      bytesPerSecondMax: null,
      because: 'a test',
      ...changes,
    };
  };

  const folder = (server: BackupServer, ...names: readonly string[]): string =>
    join(server.archive, primary.systemIdentifier, ...names);

  const flip = (path: string, at: number): void => {
    const file = openSync(path, 'r+');
    const byte = Buffer.alloc(1);
    readSync(file, byte, 0, 1, at);
    byte[0] = byte[0]! ^ 0x01;
    writeSync(file, byte, 0, 1, at);
    closeSync(file);
  };

  const failure = async (effect: Promise<unknown>): Promise<Failure> =>
    await effect.then(
      () => {
        throw new Error('expected the operation to fail');
      },
      (error: unknown) => error as Failure,
    );

  const written = (server: BackupServer): number =>
    Number(server.sql('select coalesce(max(id), 0) from written'));

  const nothingIsLeft = (server: BackupServer): void => {
    expect(readdirSync(folder(server, 'incoming'))).to.deep.equal([]);
  };

  /** Sets the simulated free disk space atomically. */
  const leaveRoom = (room: string, megabytes: number): void => {
    writeFileSync(`${room}.new`, String(megabytes * 1024 ** 2));
    renameSync(`${room}.new`, room);
  };

  const littleRoom = (room: string): Readonly<Record<string, string>> => ({
    NODE_OPTIONS: `--require ${resolve(__dirname, 'support/little-room.cjs')}`,
    PGSWARM_TEST_FREE_BYTES: room,
  });

  const both = ['primary', 'standby'] as const;
  /** The format is independent of the server's role, so not every combination is tested. */
  const kinds = [
    { method: 'base', format: 'plain', compression: 'none', roles: both },
    { method: 'base', format: 'tar', compression: 'none', roles: ['primary'] },
    { method: 'base', format: 'tar', compression: 'gzip', roles: ['standby'] },
    { method: 'base', format: 'tar', compression: 'lz4', roles: ['primary'] },
    { method: 'base', format: 'tar', compression: 'zstd', roles: ['standby'] },
    ...(['gzip', 'lz4', 'zstd'] as const).map(
      (compression) =>
        ({
          method: 'base',
          format: 'tar',
          compression,
          rate: 400 * SLOW,
          roles: ['primary'],
        }) as const,
    ),
    { method: 'snapshot', format: 'plain', compression: 'none', roles: both },
  ] as const;
  const copying = ['base', 'snapshot'] as const;

  for (const each of kinds) {
    const { roles, rate, ...kind } = { rate: null, ...each };
    for (const role of roles) {
      it(`restore the original data: ${kind.method}, ${kind.format}, ${kind.compression}${rate === null ? '' : ', rate-limited'}, from a ${role}`, async () => {
        const server = role === 'primary' ? primary : standby;
        const backups = await manager(server);
        const before = written(server);
        const ordered = order({ ...kind, bytesPerSecondMax: rate });
        const taken = await backups.run<CataloguedBackup>({ kind: 'take', order: ordered });
        const after = written(primary);
        expect(taken).to.deep.include({
          ...kind,
          id: ordered.id,
          server: server.name,
          parent: null,
        });
        expect(taken.bytes).to.be.above(1_000_000);
        expect(taken.wal?.timeline).to.equal(1);

        const { problem } = await backups.run<BackupVerification>({ kind: 'verify', id: taken.id });
        expect(problem).to.equal(null);
        const { backups: listed } = await backups.run<BackupListing>({ kind: 'list' });
        expect(listed.find(({ id }) => id === taken.id)?.verification?.problem).to.equal(null);

        const copy = await BackupServer.create(root, `copy-${taken.id}`, binDirectory ?? '');
        await backups.run({ kind: 'materialise', id: taken.id, destination: copy.data });
        expect(readdirSync(copy.data)).not.to.include.oneOf(['standby.signal', 'postmaster.pid']);
        // Without the label, replay could silently start too late.
        expect(readdirSync(copy.data)).to.include('backup_label');
        expect(existsSync(`${copy.data}.part`)).to.equal(false);
        copy.adopt();
        copy.start();
        expect(copy.sql(CHECKSUM)).to.equal(checksum);
        const [count, last] = copy
          .sql('select count(*), max(id) from written')
          .split('|')
          .map(Number);
        expect(count).to.equal(last);
        expect(last).to.be.within(before, after);
        copy.stop('immediate');
        rmSync(copy.home, { recursive: true });
        nothingIsLeft(server);
        await backups.run({ kind: 'remove', id: taken.id });
        expect(readdirSync(folder(server, 'backups'))).not.to.include(taken.id);
        nothingIsLeft(server);
      });
    }
  }

  it('pass verification if the WAL ends right after a page header, as on a rewound standby', async () => {
    const backups = await manager(primary);
    const { id, wal } = await backups.run<CataloguedBackup>({ kind: 'take', order: order({}) });
    const data = folder(primary, 'backups', id, 'data');
    const next = (lsnToBytes(wal?.stopLsn ?? '') / SEGMENT_BYTES + 1n) * SEGMENT_BYTES;
    const segment = primary.sql(`select pg_walfile_name('${formatLsn(next)}'::pg_lsn + 1)`);
    const begun = `select pg_current_wal_lsn() > '${formatLsn(next)}'::pg_lsn + 100`;
    await until(() => primary.sql(begun) === 't');
    copyFileSync(join(primary.data, 'pg_wal', segment), join(data, 'pg_wal', segment));
    const manifest = join(data, 'backup_manifest');
    const lines = readFileSync(manifest, 'utf8')
      .replace(/("End-LSN": ")[^"]+/, `$1${formatLsn(next + 40n)}`)
      .replace(/"Manifest-Checksum".*\n$/, '');
    const sha256 = createHash('sha256').update(lines).digest('hex');
    writeFileSync(manifest, lines + renderManifestChecksum(sha256));
    expect((await backups.run<BackupVerification>({ kind: 'verify', id })).problem).to.equal(null);
    await backups.run({ kind: 'remove', id });
  });

  it('fail verification if a byte is flipped in the data or the WAL', async () => {
    const backups = await manager(primary);
    const plain = await backups.run<CataloguedBackup>({ kind: 'take', order: order({}) });
    const snapshot = await backups.run<CataloguedBackup>({
      kind: 'take',
      order: order({ method: 'snapshot' }),
    });
    const tar = await backups.run<CataloguedBackup>({
      kind: 'take',
      order: order({ format: 'tar', compression: 'zstd' }),
    });
    const data = folder(primary, 'backups', plain.id, 'data');
    const relation = primary.sql("select pg_relation_filepath('fixed')");
    const wal = join(data, 'pg_wal', readdirSync(join(data, 'pg_wal'))[0] ?? '');
    const start = Number(`0x${plain.wal?.startLsn.split('/')[1] ?? ''}`) % (16 * 1024 * 1024);
    const packed = folder(primary, 'backups', tar.id, 'data', 'base.tar.zst');
    const copied = folder(primary, 'backups', snapshot.id, 'data', relation);
    const damages: readonly (readonly [CataloguedBackup, string, number, string])[] = [
      [plain, join(data, relation), 12_345, relation],
      // Skip the record header (access/xlogrecord.h). The shortest record ends 6 bytes later.
      [plain, wal, start + 24, 'WAL'],
      [tar, packed, 500_000, 'base.tar.zst'],
      [snapshot, copied, 12_345, relation],
    ];
    for (const [{ id }, path, at, words] of damages) {
      flip(path, at);
      const found = await backups.run<BackupVerification>({ kind: 'verify', id });
      expect(found.problem, path).to.contain(words);
      flip(path, at);
      expect((await backups.run<BackupVerification>({ kind: 'verify', id })).problem).to.equal(
        null,
      );
    }
    for (const { id } of [plain, tar, snapshot]) await backups.run({ kind: 'remove', id });
  });

  it('can be dumps of all databases, from which a single database is restored', async () => {
    const name = 'it\'s a "shop" \\ café';
    const quoted = `"${name.replaceAll('"', '""')}"`;
    primary.sql('create role keeper login');
    primary.sql(`create database ${quoted} owner keeper`);
    // A load recreates a dropped role without its login, which makes the refresh of this view fail.
    primary.sql(
      "create materialized view v as select 1 / count(*) from pg_roles where rolname = 'keeper' and rolcanlogin",
      name,
    );
    primary.sql('create table goods as select generate_series(1, 5000) as id', name);
    const goods = 'select count(*), sum(id) from goods';
    const before = primary.sql(goods, name);
    const backups = await manager(primary);
    const { id, ...taken } = await backups.run<CataloguedBackup>({
      kind: 'take',
      order: order({ method: 'dump', compression: 'zstd' }),
    });
    expect(taken).to.deep.include({ method: 'dump', wal: null, compression: 'gzip' });
    expect((await backups.run<BackupVerification>({ kind: 'verify', id })).problem).to.equal(null);
    const globals = readFileSync(folder(primary, 'backups', id, 'data/globals.sql'), 'utf8');
    expect(globals).to.contain('CREATE ROLE keeper');

    primary.sql('delete from goods where id > 10; create table later (id int)', name);
    const exists = await failure(backups.run({ kind: 'load', id, database: name }));
    expect(exists.code).to.equal('DatabaseExists');
    await backups.run({ kind: 'load', id, database: name, replace: true });
    expect(primary.sql(goods, name)).to.equal(before);
    expect(primary.sql("select to_regclass('later') is null", name)).to.equal('t');
    const restoring = (database: string): Promise<Failure> =>
      failure(backups.run({ kind: 'load', id, database, replace: true }));
    const unknown = await restoring('shop');
    expect(unknown.code).to.equal('DatabaseUnknown');
    expect(unknown.message).to.contain(`Available databases: template1, postgres, ${name}`);
    // A failed load leaves the database unchanged and open for connections.
    primary.sql('create role other');
    primary.sql(`alter database ${quoted} owner to other`);
    primary.sql('reassign owned by keeper to other; delete from goods where id > 20', name);
    primary.sql('drop role keeper');
    expect((await restoring(name)).message).to.include('division by zero');
    expect(primary.sql('select count(*) from goods', name)).to.equal('20');
    expect(
      primary.sql("select count(*) from pg_database where datname ~ '^pgswarm_(?!load_previous)'"),
    ).to.equal('0');
    expect(primary.sql("select count(*) from pg_roles where rolname = 'keeper'")).to.equal('0');
    primary.sql(`drop database ${quoted}`);
    expect((await restoring(name)).message).to.include('division by zero');
    expect(primary.sql("select count(*) from pg_database where datname !~ '_previous_'")).to.equal(
      '3',
    );

    const dump = folder(primary, 'backups', id, 'data/globals.sql');
    flip(dump, 100);
    const { problem } = await backups.run<BackupVerification>({ kind: 'verify', id });
    expect(problem).to.equal('data/globals.sql does not match its checksum');
    await backups.run({ kind: 'remove', id });
    primary.sql(`drop database if exists ${quoted}`);
    const [previous] = primary
      .sql("select datname from pg_database where datname ~ '^pgswarm_load_previous'")
      .split('\n');
    primary.sql(`drop database ${previous}`);
    primary.sql('drop role other');
  });

  for (const method of copying) {
    it(`leave no files when cancelled: ${method}`, async () => {
      const backups = await manager(primary);
      const taking = backups.begin({
        kind: 'take',
        order: order({ method, bytesPerSecondMax: SLOW }),
      });
      await backups.progress();
      taking.cancel();
      expect((await failure(taking.done)).name).to.equal('AbortError');
      nothingIsLeft(primary);
      expect(await backups.run<BackupListing>({ kind: 'list' })).to.deep.equal({
        backups: [],
        broken: [],
      });
    });

    it(`are complete or absent after the instance manager is killed: ${method}`, async () => {
      const slots = (): string => primary.sql('select count(*) from pg_replication_slots');
      const outcomes: Record<string, string> = {};
      let backups = await manager(primary);
      for (const phase of ['copying', 'written', 'published'] as const) {
        const ordered = order({ method, format: 'tar', compression: 'lz4' });
        const { done } = backups.begin(
          phase === 'copying'
            ? { kind: 'take', order: { ...ordered, bytesPerSecondMax: SLOW } }
            : { kind: 'take', order: ordered, haltAt: phase },
        );
        await Promise.race([phase === 'copying' ? backups.progress() : backups.halted(), done]);
        if (phase === 'copying') await until(() => slots() === '1');
        await backups.end();
        expect((await failure(done)).code).to.equal('Killed');
        const unfinished = readdirSync(folder(primary, 'incoming'));
        expect(unfinished.includes(`backup-${ordered.id}`), phase).to.equal(phase !== 'published');

        backups = await manager(primary);
        nothingIsLeft(primary);
        // A leftover slot would retain WAL indefinitely.
        await until(() => slots() === '0');
        const { backups: listed, broken } = await backups.run<BackupListing>({ kind: 'list' });
        expect(broken).to.deep.equal([]);
        outcomes[phase] = 'absent';
        for (const { id, isUnverified } of listed) {
          expect({ id, isUnverified }).to.deep.equal({ id: ordered.id, isUnverified: true });
          const { problem } = await backups.run<BackupVerification>({ kind: 'verify', id });
          outcomes[phase] = problem ?? 'complete';
          await backups.run({ kind: 'remove', id });
        }
      }
      expect(outcomes).to.deep.equal({
        copying: 'absent',
        written: 'absent',
        published: 'complete',
      });
    });

    it(`do not start without enough disk space, and abort when it runs out: ${method}`, async () => {
      const room = join(root, 'room');
      leaveRoom(room, 90);
      const backups = await manager(primary, littleRoom(room));
      const refused = await failure(backups.run({ kind: 'take', order: order({ method }) }));
      expect(refused.code).to.equal('NoRoom');
      expect(refused.message).to.match(
        /not enough disk space on the archive volume for pg1 \(about \d+ MB required, 90 MB free\)/,
      );
      leaveRoom(room, 900);
      const taking = backups.begin({
        kind: 'take',
        order: order({ method, bytesPerSecondMax: SLOW }),
      });
      await backups.progress();
      leaveRoom(room, 10);
      const given = await failure(taking.done);
      expect(given.code).to.equal('NoRoom');
      expect(given.message).to.contain('only 10 MB is free');
      nothingIsLeft(primary);
    });
  }

  it('leave no files after a real disk-full error', async function () {
    const volume = join(root, 'small');
    mkdirSync(volume);
    const { uid = 0, gid = 0 } = runAs() ?? {};
    const small = `size=30m,uid=${uid},gid=${gid},mode=0700`;
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', small, 'tmpfs', volume], { stdio: 'pipe' });
    } catch {
      console.log('      skipped: mounting is not permitted');
      this.skip();
    }
    try {
      // Report free space, as if another process had filled the volume after the check.
      const room = join(root, 'room');
      leaveRoom(room, 900);
      const backups = await manager(primary, littleRoom(room), volume);
      const { code, message } = await failure(backups.run({ kind: 'take', order: order({}) }));
      expect(code, message).to.equal('ArchiveVolumeFull');
      expect(message).to.contain('enlarge the volume');
      expect(readdirSync(join(volume, primary.systemIdentifier, 'incoming'))).to.deep.equal([]);
      await backups.end();
    } finally {
      await unmount(volume);
    }
  });

  it('fail with a specific error if PostgreSQL stops or the standby is promoted', async () => {
    const backups = await manager(standby);
    for (const method of copying) {
      const lost = backups.begin({
        kind: 'take',
        order: order({ method, bytesPerSecondMax: SLOW }),
      });
      await backups.progress();
      standby.stop('immediate');
      expect((await failure(lost.done)).code).to.equal('ConnectionLost');
      nothingIsLeft(standby);
      standby.start();
    }
    // The rate lets the backup reach its end, where PostgreSQL detects the promotion.
    const promoted = backups.begin({
      kind: 'take',
      order: order({ bytesPerSecondMax: 40 * SLOW }),
    });
    await backups.progress();
    standby.run('pg_ctl', ['-D', standby.data, '-w', '-s', 'promote']);
    const { code, message } = await failure(promoted.done);
    expect(code, message).to.equal('PromotedMeanwhile');
    expect(message).to.contain('retry the backup');
    nothingIsLeft(standby);
  });

  it('store the configuration files next to the tar archive', async () => {
    const backups = await manager(primary);
    const taken = await backups.run<CataloguedBackup>({
      kind: 'take',
      order: order({ format: 'tar', compression: 'zstd' }),
    });
    const kept = folder(primary, 'backups', taken.id, 'configuration');
    expect(readFileSync(join(kept, 'pg_hba.conf'), 'utf8')).to.contain('pgswarm_replication');
    await backups.run({ kind: 'remove', id: taken.id });
  });
});
