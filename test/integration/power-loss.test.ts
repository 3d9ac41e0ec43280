/** Discards a file system's unsynced writes after an operation, and checks what survives. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, dirname } from 'node:path';
import { expect } from 'chai';
import { writeFileDurably, syncTree } from '../../src/adapters/postgres/durable-files';
import { createTablespaceDirectories } from '../../src/adapters/postgres/tablespaces';
import { type BackupVerification } from '../../src/core/model/types/backup';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import {
  readSynchronizedSlots,
  restorePreviousHbaFile,
  writeHbaFile,
  writeSynchronizedSlots,
} from '../../src/instance/postgres/data-directory';
import { LoopDisk } from '../lab/loop-disk';
import { BackupProcess } from './support/backup-process';
import { BackupServer } from './support/backup-server';
import { findBinDirectory } from './support/instance-process';
import { linkFromBundle, packBundle } from '../../src/instance/major-upgrade/bundle';
import { installUpgradedData, revertToKeptData } from '../../src/instance/major-upgrade/volume';
import { createStagingDirectory, openDataVolume } from '../../src/instance/volume/volume';

const ROWS = "select count(*), md5(string_agg(t::text, ',' order by id)) from numbers t";
const SEGMENT = { kind: 'segment', timeline: 1, segment: '000000010000000000000001' } as const;
const BACKUPS = [
  { method: 'base', format: 'tar', compression: 'zstd' },
  { method: 'base', format: 'plain', compression: 'none' },
  { method: 'snapshot', format: 'plain', compression: 'none' },
  { method: 'dump', format: 'plain', compression: 'none' },
] as const;

describe('a power loss', () => {
  const binDirectory = findBinDirectory() ?? '';
  let root: string;
  let volume: string;
  let disk: LoopDisk;

  beforeEach(async () => {
    root = fs.mkdtempSync(join(tmpdir(), 'pgswarm-power-'));
    fs.chmodSync(root, 0o755);
    volume = join(root, 'volume');
    disk = await LoopDisk.create(join(root, 'disk.img'));
    await disk.mount(volume);
  });

  afterEach(async () => {
    await disk.remove();
    fs.rmSync(root, { recursive: true });
  });

  async function losePower(): Promise<void> {
    await disk.fail();
    await disk.unmount();
    // A concurrent test may have copied the mount into its own namespace, which would keep the
    // failed file system alive. Removing the mount point detaches such copies.
    fs.rmdirSync(volume);
    await disk.mount(volume);
  }

  it('discards only unsynced files', async () => {
    await writeFileDurably(join(volume, 'synced'), 'text');
    fs.writeFileSync(join(volume, 'unsynced'), 'text');
    await losePower();
    expect(fs.readdirSync(volume)).to.deep.equal(['synced']);
    expect(fs.readFileSync(join(volume, 'synced'), 'utf8')).to.equal('text');
  });

  it('does not bring back revoked pg_hba.conf rules as the fallback', async () => {
    for (const text of ['revoked', 'current']) {
      await writeHbaFile(volume, text, () => Promise.resolve());
    }
    await losePower();
    await restorePreviousHbaFile(volume);
    expect(fs.readFileSync(join(volume, 'pg_hba.conf'), 'utf8')).to.equal('current');
  });

  it('does not bring back synchronized_standby_slots', async () => {
    await writeSynchronizedSlots(volume, ['pg2']);
    await writeSynchronizedSlots(volume, null);
    await losePower();
    expect(await readSynchronizedSlots(volume)).to.equal(null);
  });

  it('preserves new tablespace directories', async () => {
    await createTablespaceDirectories(join(volume, 'pgdata'), [join(volume, 'tablespaces/fast')]);
    await losePower();
    expect(fs.readdirSync(join(volume, 'tablespaces'))).to.deep.equal(['fast']);
  });

  it("preserves a standby's linked files and its undo copy in a major upgrade", async () => {
    const owner = { cluster: 'orders', server: 'pg2' };
    const write = (path: string, text: string): void => {
      fs.mkdirSync(dirname(path), { recursive: true });
      fs.writeFileSync(path, text);
    };
    const [primary, bundle] = [join(root, 'upgraded'), join(root, 'bundle')];
    const [old, next] = [join(volume, 'pgdata'), join(volume, 'pgdata.new')];
    const FILES = ['global/pg_control', 'base/5/16384'] as const;
    for (const name of FILES) {
      write(join(primary, name), 'upgraded');
      write(join(old, name), 'own');
      write(join(volume, 'pgdata.undo', name), 'copied');
    }
    fs.linkSync(join(primary, FILES[1]), join(root, 'old-relation'));
    write(
      join(volume, 'pgswarm.json'),
      JSON.stringify({ ...owner, systemIdentifier: '17', volumeId: 'v' }),
    );
    await syncTree(volume);
    const survivors = async (): Promise<readonly string[]> => {
      await losePower();
      await openDataVolume(volume, owner);
      return FILES.map((name) => fs.readFileSync(join(old, name), 'utf8'));
    };
    const { signal } = new AbortController();
    const link = async (): Promise<void> => {
      await createStagingDirectory(volume);
      await linkFromBundle(bundle, { old, next }, signal);
    };
    await packBundle(primary, bundle, signal);
    await link();
    expect(await survivors()).to.deep.equal(['own', 'own']);
    await link();
    const journal = {
      before: '17',
      after: '18',
      hasRun: true,
      isIndependent: false,
      undoWalBytes: 0,
    };
    await installUpgradedData(volume, journal);
    expect(await survivors()).to.deep.equal(['upgraded', 'own']);
    await revertToKeptData(volume);
    expect(await survivors()).to.deep.equal(['copied', 'copied']);
  });

  it('preserves archived WAL, even if a user copied it into the archive', async () => {
    const content = randomBytes(2 ** 20);
    const [source, restored] = [join(root, 'segment'), join(root, 'restored')];
    fs.writeFileSync(source, content);
    const open = (directory: string): ArchiveStore =>
      new ArchiveStore({
        ...{ volume: directory, systemIdentifier: '7', segmentBytes: content.length },
        ...{ compression: 'none', mayDiffer: () => false, onCorrupt: () => undefined },
      });
    const expectArchived = async (): Promise<void> => {
      await losePower();
      expect(await open(volume).get(SEGMENT, restored)).to.equal(true);
      expect(fs.readFileSync(restored).equals(content)).to.equal(true);
    };
    const store = open(volume);
    await store.put(SEGMENT, source);
    await expectArchived();

    const { path } = store.locate(SEGMENT)!;
    fs.rmSync(path);
    fs.writeFileSync(path, content);
    expect(await open(volume).put(SEGMENT, source)).to.equal('present');
    await expectArchived();
  });

  it('preserves every kind of backup, and the rows restored from it', async function () {
    this.timeout(300_000);
    const primary = await BackupServer.create(root, 'pg1', binDirectory);
    primary.initialise();
    primary.sql(
      'create table numbers as select id, md5(id::text) from generate_series(1, 5000) id',
    );
    const { systemIdentifier, machine, data: dataDirectory } = primary;
    const options = { archive: volume, systemIdentifier, machine, dataDirectory, binDirectory };
    const backups = await BackupProcess.begin(options);
    try {
      for (const [index, kind] of BACKUPS.entries()) {
        const id = `20261121T18000${index}Z`;
        const order = { ...kind, id, parent: null, bytesPerSecondMax: null, because: 'a test' };
        await backups.run({ kind: 'take', order });
        await losePower();
        if (kind.method === 'dump') {
          const { problem } = await backups.run<BackupVerification>({ kind: 'verify', id });
          expect(problem).to.equal(null);
          continue;
        }
        const copy = await BackupServer.create(volume, `copy${index}`, binDirectory);
        await backups.run({ kind: 'materialise', id, destination: copy.data });
        await losePower();
        copy.adopt();
        copy.start();
        try {
          expect(copy.sql(ROWS), JSON.stringify(kind)).to.equal(primary.sql(ROWS));
        } finally {
          copy.stop('immediate');
        }
      }
    } finally {
      await backups.end();
      primary.stop('immediate');
    }
  });
});
