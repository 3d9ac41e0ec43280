/** Archive volume failures must be explained, lose no data, and clear when the volume recovers. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, promises as files } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { parseWalFileName, type WalFile } from '../../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { listAvailableCompressionMethods } from '../../../src/instance/archive/filters';
import { failureOf } from '../../support/failure';
import { unmount } from '../../support/unmount';

const MEMORY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
const SEGMENT_BYTES = 1024 * 1024;

describe('archive volume failures', () => {
  let place: string;
  let volume: string;
  let isMounted = false;
  const sandbox = createSandbox();

  beforeEach(async () => {
    place = await mkdtemp(join(MEMORY, 'pgswarm-trouble-'));
    volume = join(place, 'archive');
    await mkdir(volume);
  });
  afterEach(async () => {
    sandbox.restore();
    if (isMounted) await unmount(volume);
    isMounted = false;
    await rm(place, { recursive: true });
  });

  /** Mounts a separate file system, which requires root. */
  function mount(options: string): boolean {
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', volume], { stdio: 'pipe' });
      isMounted = true;
    } catch {
      console.log('    skipped: could not mount a file system');
    }
    return isMounted;
  }
  const remount = (how: string): void =>
    void execFileSync('mount', ['-o', `remount,${how}`, volume], { stdio: 'pipe' });

  const newStore = (compression: 'none' | 'zstd' = 'none'): ArchiveStore =>
    new ArchiveStore({
      ...{ volume, systemIdentifier: '7', segmentBytes: SEGMENT_BYTES, compression },
      mayDiffer: () => false,
      onCorrupt: (_, because) => {
        throw new Error(`unexpected corruption: ${because}`);
      },
    });

  const segments = Array.from({ length: 6 }, (_, n) =>
    parseWalFileName(`0000000100000000000000A${n}`)!,
  );
  async function handOver(): Promise<string> {
    const path = join(place, 'handed-over');
    await writeFile(path, randomBytes(SEGMENT_BYTES));
    return path;
  }

  /** Stores segments until a write fails. */
  async function fill(store: ArchiveStore, path: string): Promise<readonly WalFile[]> {
    for (const [index, file] of segments.entries()) {
      const isStored = await store.put(file, path).then(
        () => true,
        () => false,
      );
      if (!isStored) return segments.slice(0, index);
    }
    throw new Error('the volume did not fill up');
  }

  for (const compression of ['none', 'zstd'] as const) {
    it(`reports a full volume and recovers (compression: ${compression})`, async function () {
      if (!(await listAvailableCompressionMethods()).includes(compression)) this.skip();
      if (!mount('size=2500k')) this.skip();
      const store = newStore(compression);
      const path = await handOver();
      const stored = await fill(store, path);
      expect(stored).to.have.length(2);
      const next = segments[stored.length]!;
      const failure = await failureOf(store.put(next, path));
      expect(failure.code).to.equal('ArchiveVolumeFull');
      expect(failure.message)
        .to.include('the archive volume is full')
        .and.to.include('PostgreSQL retains');
      expect(await readdir(join(store.directory, 'incoming'))).to.be.empty;
      expect(store.has(next)).to.equal(false);
      // Existing files remain readable, and archiving resumes once space is available.
      expect(await store.get(stored[0]!, join(place, 'back'))).to.equal(true);
      remount('size=6m');
      expect(await store.put(next, path)).to.equal('stored');
    });
  }

  it('reports a read-only volume and still serves its files', async function () {
    if (!mount('size=8m')) this.skip();
    const path = await handOver();
    const [one, two] = segments as [WalFile, WalFile];
    await newStore().put(one, path);
    await writeFile(join(volume, '7', 'incoming', 'left-over'), '');
    remount('ro');
    const store = newStore();
    expect((await failureOf(store.put(two, path))).code).to.equal('ArchiveVolumeReadOnly');
    expect(await store.put(one, path)).to.equal('present');
    expect(await store.get(one, join(place, 'back'))).to.equal(true);
    remount('rw');
    expect(await store.put(two, path)).to.equal('stored');
  });

  it('reports a missing volume and recovers when it reappears', async () => {
    const store = newStore();
    const path = await handOver();
    const [one, two, three] = segments as [WalFile, WalFile, WalFile];
    await store.put(one, path);
    const elsewhere = join(place, 'elsewhere');
    await rename(store.directory, elsewhere);
    const put = async (): Promise<unknown> => await store.put(two, path);
    const get = async (): Promise<unknown> => await store.get(one, join(place, 'back'));
    for (const attempt of [put, put, get]) {
      const failure = await failureOf(attempt());
      expect(failure.code).to.equal('ArchiveVolumeGone');
      expect(failure.message).to.include('The volume may have been unmounted');
    }
    // Nothing may be written to the empty mount point, which is on a different disk.
    expect(await readdir(volume)).to.be.empty;
    await rename(elsewhere, store.directory);
    expect(await store.put(two, path)).to.equal('stored');
    // Files that were added in the meantime are found by the rescan.
    await newStore().put(three, path);
    await rename(store.directory, elsewhere);
    await failureOf(store.put(three, path));
    await rename(elsewhere, store.directory);
    expect(await store.put(three, path)).to.equal('present');
  });

  const injected = [
    { errno: 'EIO', call: 'sync', code: 'ArchiveVolumeBroken' },
    { errno: 'EIO', call: 'write', code: 'ArchiveVolumeBroken' },
    { errno: 'EDQUOT', call: 'write', code: 'ArchiveVolumeFull' },
    { errno: 'EROFS', call: 'rename', code: 'ArchiveVolumeReadOnly' },
    { errno: 'EACCES', call: 'open', code: 'ArchiveVolumeDenied' },
    { errno: 'EIO', call: 'read', code: 'WalFileUnreadable' },
  ] as const;
  for (const { errno, call, code } of injected) {
    it(`reports ${errno} from ${call} as ${code} and leaves no temporary file`, async () => {
      const store = newStore();
      const path = await handOver();
      const [one, two] = segments as [WalFile, WalFile];
      await store.put(one, path);
      breakCalls(call, errno);
      expect((await failureOf(store.put(two, path))).code).to.equal(code);
      sandbox.restore();
      expect(await readdir(join(store.directory, 'incoming'))).to.be.empty;
      expect(await store.put(two, path)).to.equal('stored');
    });
  }

  it('distinguishes archive read errors from write errors at the destination', async () => {
    const store = newStore();
    const path = await handOver();
    await store.put(segments[0]!, path);
    breakCalls('read', 'EIO');
    const failure = await failureOf(store.get(segments[0]!, join(place, 'back')));
    expect(failure.code).to.equal('ArchiveVolumeBroken');
    sandbox.restore();
    const nowhere = join(place, 'nowhere', 'back');
    expect((await failureOf(store.get(segments[0]!, nowhere))).code).to.equal('WalFileNotWritten');
    expect(store.has(segments[0]!)).to.equal(true);
  });

  it('reports a missing source file as unreadable', async () => {
    const failure = await failureOf(newStore().put(segments[0]!, join(place, 'not-there')));
    expect(failure.code).to.equal('WalFileUnreadable');
  });

  type Broken = (typeof injected)[number]['call'];
  function breakCalls(call: Broken, code: string): void {
    const broken = async (): Promise<never> => {
      await Promise.resolve();
      throw Object.assign(new Error(`${code}: injected, ${call}`), { code, syscall: call });
    };
    const { open } = files;
    if (call === 'rename') {
      sandbox.stub(files, 'rename').callsFake(broken);
      return;
    }
    sandbox.stub(files, 'open').callsFake(async (...given) => {
      if (call === 'open') return given[1] === 'wx' ? await broken() : await open(...given);
      return Object.assign(await open(...given), { [call]: broken });
    });
  }
});
