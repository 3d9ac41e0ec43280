/**
 * Tests write protection and recovery when the data volume of a real PostgreSQL server fills up.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdtempSync, rmSync, statfsSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Report } from '../../src/core/model/protocol';
import { type DiskSpaceLevel } from '../../src/core/model/types/storage';
import { eventually } from '../support/eventually';
import { unmount } from '../support/unmount';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';
import { primaryWith, settingsWith } from './support/assignments';

const MEGABYTE = 1024 ** 2;
/** With this volume size, writes are rejected below 64 MB of free space. */
const VOLUME_BYTES = 400 * MEGABYTE;
const RESERVE_BYTES = VOLUME_BYTES / 8;
const SETTINGS = settingsWith({
  parameters: { shared_buffers: '32MB', max_connections: '40', max_wal_size: '64MB' },
});
const PRIMARY = primaryWith();

describe('a server whose data volume fills up', () => {
  const binDirectory = findBinDirectory();
  const identity = runAs();
  let root = '';
  let leader: FakeLeader;
  let pg1: InstanceProcess;

  before(async function () {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-room-'));
    chmodSync(root, 0o755);
    leader = new FakeLeader('orders', randomBytes(32), SETTINGS);
    if (binDirectory === null || identity === null || !mountSmall(join(root, 'pg1/data'))) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql, its user, and mount');
      this.skip();
    }
    const { key } = leader;
    const leaderPort = await leader.listen();
    pg1 = new InstanceProcess({
      root,
      cluster: 'orders',
      server: 'pg1',
      key,
      leaderPort,
      binDirectory,
    });
    await pg1.start();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', PRIMARY);
    await leader.until('pg1', isPrimary);
    await untilStage('ample');
    await pg1.sql('create table entries (id serial)');
  });

  after(async () => {
    if (root === '') return;
    if (existsSync(join(root, 'pg1/log'))) {
      await pg1.die();
      leader.close();
      await unmount(join(root, 'pg1/data'));
    }
    rmSync(root, { recursive: true, force: true });
  });

  const reserve = (): string => join(pg1.volume, 'reserve');
  const insert = async (): Promise<string> => await pg1.sql('insert into entries default values');

  async function untilStage(stage: DiskSpaceLevel): Promise<void> {
    await leader.until('pg1', (report) => report.dataVolume?.stage === stage && isPrimary(report));
  }

  async function untilReserved(): Promise<void> {
    await leader.until('pg1', () => existsSync(reserve()), 60_000);
    const { size, blocks } = statSync(reserve());
    expect([size, blocks * 512]).to.deep.equal([RESERVE_BYTES, RESERVE_BYTES]);
  }

  const filler = (): string => join(pg1.volume, 'lost+found');

  /** Fills the volume until only `leftBytes` are free. */
  function fill(leftBytes: number): void {
    const { bavail, bsize } = statfsSync(pg1.volume);
    const taken = statSync(filler(), { throwIfNoEntry: false })?.size ?? 0;
    const bytes = String(taken + bavail * bsize - leftBytes);
    execFileSync('fallocate', ['-l', bytes, filler()]);
  }

  const makeRoom = (): void => rmSync(filler());

  it('keeps a fully allocated reserve file', untilReserved);

  it('makes transactions read-only by default until disk space is freed', async () => {
    fill(50 * MEGABYTE);
    await untilStage('full');
    await eventuallyRefused();
    await pg1.sql('begin read write; insert into entries default values; commit');
    makeRoom();
    await untilStage('ample');
    await eventually(insert);
  });

  it('releases half of the reserve if PostgreSQL could not otherwise shut down cleanly', async () => {
    fill(0);
    await untilStage('full');
    await eventually(async () => {
      expect(statSync(reserve()).size).to.equal(RESERVE_BYTES / 2);
      return Promise.resolve();
    });
    // Without free space this would PANIC, because slot state is written to new files.
    await pg1.sql('checkpoint');
  });

  it('releases the rest of the reserve for startup, and recreates it later', async () => {
    fill(0);
    process.kill(pg1.postmasterPid, 'SIGKILL');
    await leader.until('pg1', (report) => !isPrimary(report));
    await leader.until('pg1', isPrimary);
    expect(existsSync(reserve())).to.equal(false);
    expect(pg1.log).to.include('released the reserved disk space');
    // Writes are rejected from startup, so that they cannot use the released space.
    expect(await refusal()).to.match(/read-only transaction/);
    makeRoom();
    await untilStage('ample');
    await eventually(insert);
    await untilReserved();
  });

  it('warns if the volume has free space but few inodes', async () => {
    const { files, ffree } = statfsSync(pg1.volume);
    const setInodes = (count: number): unknown =>
      execFileSync('mount', ['-o', `remount,nr_inodes=${count}`, pg1.volume]);
    setInodes(files - ffree + 20);
    await leader.until(
      'pg1',
      ({ dataVolume }) => dataVolume?.stage === 'tight' && dataVolume.freeInodes !== undefined,
      20_000,
    );
    await insert();
    setInodes(files);
    await untilStage('ample');
  });

  it('pauses WAL archiving for the requested time', async () => {
    leader.archivePauseMs = 60_000;
    const pausedLeftMs = ({ archive }: Report): number => archive?.pausedLeftMs ?? 0;
    await leader.until('pg1', (report) => pausedLeftMs(report) > 55_000);
    leader.archivePauseMs = null;
    await leader.until('pg1', ({ archive }) => archive !== null && archive.pausedLeftMs === null);
  });

  async function refusal(): Promise<string> {
    return await insert().then(
      () => 'the write was accepted',
      (error: unknown) => String(error),
    );
  }

  async function eventuallyRefused(): Promise<void> {
    await eventually(async () => expect(await refusal()).to.match(/read-only transaction/));
  }
});

/** Mounts a small tmpfs. Returns false if mounting is not permitted. */
function mountSmall(path: string): boolean {
  const { uid, gid } = runAs() ?? {};
  const owner = uid === undefined || gid === undefined ? '' : `,uid=${uid},gid=${gid}`;
  try {
    execFileSync('mkdir', ['-p', path]);
    const options = `size=${VOLUME_BYTES},mode=0700${owner}`;
    execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', path], { stdio: 'pipe' });
    return true;
  } catch {
    return false;
  }
}
