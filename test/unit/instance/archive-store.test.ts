/**
 * After a crash at any point, every acknowledged file must be complete, and no incomplete file may
 * be treated as archived.
 */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createHash, randomBytes } from 'node:crypto';
import { expect } from 'chai';
import {
  formatStoredWalFileName,
  type Compression,
} from '../../../src/core/backups/archive/stored-files';
import {
  parseWalFileName,
  formatWalFileName,
  type WalFile,
} from '../../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { listAvailableCompressionMethods } from '../../../src/instance/archive/filters';
import { failureOf } from '../../support/failure';
import { FileSteps } from '../../support/file-steps';
import { permit } from '../../../src/core/backups/retention/permit';

const MEMORY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
const SEGMENT_BYTES = 64 * 1024;
const SYSTEM = '7301234567890123456';
const NAME = '000000010000000000000007';

const file = (name: string): WalFile => parseWalFileName(name)!;
const hashOf = (bytes: Buffer): string =>
  createHash('sha256').update(bytes).digest('hex').slice(0, 32);

describe('the archive store', () => {
  let place: string;
  let volume: string;
  let corrupt: string[];

  beforeEach(async () => {
    place = await mkdtemp(join(MEMORY, 'pgswarm-archive-'));
    volume = join(place, 'archive');
    await mkdir(volume);
    corrupt = [];
  });
  afterEach(async () => await rm(place, { recursive: true }));

  const newStore = (compression: Compression = 'none'): ArchiveStore =>
    new ArchiveStore({
      ...{ volume, systemIdentifier: SYSTEM, segmentBytes: SEGMENT_BYTES, compression },
      mayDiffer: (file) => file.kind === 'partial',
      onCorrupt: (stored, because) =>
        corrupt.push(`${formatStoredWalFileName(stored)}: ${because}`),
    });

  /** Creates a segment of which half compresses well, like real WAL. */
  const segment = (): Buffer =>
    Buffer.concat([randomBytes(SEGMENT_BYTES / 2), Buffer.alloc(SEGMENT_BYTES / 2)]);

  async function handOver(name: string, bytes: Buffer): Promise<string> {
    const path = join(place, name);
    await writeFile(path, bytes);
    return path;
  }

  const inside = (...names: string[]): string => join(volume, SYSTEM, ...names);
  const storedNames = async (): Promise<string[]> =>
    (await readdir(inside('wal'), { recursive: true, withFileTypes: true }))
      .filter((each) => each.isFile())
      .map(({ name }) => name);

  for (const compression of ['none', 'gzip', 'lz4', 'zstd'] as const) {
    it(`returns a stored file unchanged (compression: ${compression})`, async function () {
      if (!(await listAvailableCompressionMethods()).includes(compression)) this.skip();
      const bytes = segment();
      const store = newStore(compression);
      expect(await store.put(file(NAME), await handOver(NAME, bytes))).to.equal('stored');
      const ending = { none: '', gzip: '.gz', lz4: '.lz4', zstd: '.zst' }[compression];
      expect(await storedNames()).to.deep.equal([`${NAME}-${hashOf(bytes)}${ending}`]);

      const later = newStore();
      expect(await later.get(file(NAME), join(place, 'back'))).to.equal(true);
      expect((await readFile(join(place, 'back'))).equals(bytes)).to.equal(true);
      expect((await readdir(place)).toSorted()).to.deep.equal([NAME, 'archive', 'back']);
      expect(await readdir(inside('incoming'))).to.be.empty;
    });
  }

  it('marks no file as damaged if reads to the same destination overlap', async () => {
    const bytes = segment();
    const store = newStore('gzip');
    await store.put(file(NAME), await handOver(NAME, bytes));
    const destination = join(place, 'back');
    const reads = Array.from(
      { length: 8 },
      async () => await newStore().get(file(NAME), destination),
    );
    expect(await Promise.all(reads)).to.deep.equal(reads.map(() => true));
    expect((await readFile(destination)).equals(bytes)).to.equal(true);
    expect(corrupt).to.deep.equal([]);
  });

  it('keeps each kind of file in its folder, and lists them all', async () => {
    const names = [
      '00000002.history',
      '000000020000000100000003',
      NAME,
      `${NAME}.00000028.backup`,
      '000000010000000000000008.partial',
    ];
    const store = newStore();
    for (const name of names) await store.put(file(name), await handOver(name, segment()));
    const expected = [
      NAME,
      `${NAME}.00000028.backup`,
      '000000010000000000000008.partial',
      '000000020000000100000003',
      '00000002.history',
    ];
    const list = (some: ArchiveStore): string[] =>
      [...some.files()].map((stored) => formatWalFileName(stored.file));
    expect(list(store)).to.have.members(expected);
    const later = newStore();
    await later.open();
    expect(list(later)).to.have.ordered.members(expected);
    expect(await readdir(inside('wal', 'histories'))).to.have.length(1);
    expect(later.has(file(NAME))).to.equal(true);
    expect(later.has(file('000000010000000000000009'))).to.equal(false);
    expect(later.locate(file(NAME))!.path).to.satisfy(existsSync);
  });

  it('accepts an identical file without rewriting it', async () => {
    const bytes = segment();
    const path = await handOver(NAME, bytes);
    expect(await newStore('gzip').put(file(NAME), path)).to.equal('stored');
    const steps = new FileSteps();
    try {
      // A new store with a different compression method must also recognize the file.
      expect(await newStore('none').put(file(NAME), path)).to.equal('present');
    } finally {
      await steps.restore();
    }
    expect(steps.names).to.not.include('rename');
    expect(await storedNames()).to.deep.equal([`${NAME}-${hashOf(bytes)}.gz`]);
  });

  it('accepts a conflicting file after the user has removed the archived version', async () => {
    const store = newStore();
    await store.put(file(NAME), await handOver('one', segment()));
    const other = await handOver('other', segment());
    expect((await failureOf(store.put(file(NAME), other))).code).to.equal('ArchiveConflict');
    await rm(store.locate(file(NAME))!.path);
    expect(await store.put(file(NAME), other)).to.equal('stored');
  });

  it('keeps both versions of a file that may legitimately differ', async () => {
    const store = newStore();
    const partial = file(`${NAME}.partial`);
    expect(await store.put(partial, await handOver('one', segment()))).to.equal('stored');
    expect(await store.put(partial, await handOver('other', segment()))).to.equal('stored');
    expect(await storedNames()).to.have.length(2);
  });

  it('rejects different contents under the same name, with a hint', async () => {
    const [one, other] = [segment(), segment()];
    const store = newStore();
    await store.put(file(NAME), await handOver(NAME, one));
    const failure = await failureOf(store.put(file(NAME), await handOver('other', other)));
    expect(failure).to.include({ kind: 'refused', code: 'ArchiveConflict' });
    expect(failure.message).to.include(hashOf(one)).and.to.include(hashOf(other));
    expect(failure.message).to.include('Determine which server belongs to this cluster');
    expect(await storedNames()).to.deep.equal([`${NAME}-${hashOf(one)}`]);
  });

  it('stores a file once if it is submitted twice concurrently', async () => {
    const path = await handOver(NAME, segment());
    const store = newStore();
    const both = [store.put(file(NAME), path), store.put(file(NAME), path)];
    expect(await Promise.all(both)).to.deep.equal(['stored', 'present']);
    expect(await storedNames()).to.have.length(1);
  });

  it('stores a file again after it was deleted externally', async () => {
    const path = await handOver(NAME, segment());
    const store = newStore();
    await store.put(file(NAME), path);
    await rm(store.locate(file(NAME))!.path);
    expect(await store.put(file(NAME), path)).to.equal('stored');
    await rm(store.locate(file(NAME))!.path);
    expect(await store.get(file(NAME), join(place, 'back'))).to.equal(false);
    expect(corrupt).to.have.length(1);
    expect(store.has(file(NAME))).to.equal(false);
  });

  it('removes files idempotently', async () => {
    const store = newStore();
    await store.put(file(NAME), await handOver(NAME, segment()));
    await store.remove(permit(file(NAME)));
    await store.remove(permit(file(NAME)));
    expect(store.has(file(NAME))).to.equal(false);
    expect(await storedNames()).to.be.empty;
    await newStore().open();
    expect(await readdir(inside('wal'))).to.be.empty;
  });

  it('reports the free disk space', async () => {
    const store = newStore();
    await store.open();
    const { freeBytes, totalBytes } = await store.space();
    expect(freeBytes).to.be.above(0).and.at.most(totalBytes);
  });

  describe('a corrupt file', () => {
    const rows = [
      { name: 'a changed byte', compression: 'none', at: 1000 },
      { name: 'a changed byte', compression: 'zstd', at: 1000 },
      { name: 'truncated', compression: 'none', at: null },
      { name: 'truncated', compression: 'lz4', at: null },
      { name: 'truncated', compression: 'gzip', at: null },
    ] as const;
    for (const { name, compression, at } of rows) {
      it(`is quarantined and treated as missing: ${name}, ${compression}`, async function () {
        if (!(await listAvailableCompressionMethods()).includes(compression)) this.skip();
        const path = await handOver(NAME, segment());
        const store = newStore(compression);
        await store.put(file(NAME), path);
        const stored = store.locate(file(NAME))!.path;
        const bytes = await readFile(stored);
        if (at === null) await writeFile(stored, bytes.subarray(0, -9));
        else await writeFile(stored, Buffer.from(bytes.with(at, bytes[at]! ^ 1)));

        const back = join(place, 'back');
        expect(await store.get(file(NAME), back)).to.equal(false);
        expect(existsSync(back) || existsSync(`${back}.new`)).to.equal(false);
        expect(corrupt).to.have.length(1);
        expect(await readdir(inside('corrupt'))).to.have.length(1);
        expect(store.has(file(NAME))).to.equal(false);
        // An intact copy can be archived afterwards.
        expect(await store.put(file(NAME), path)).to.equal('stored');
        expect(await store.get(file(NAME), back)).to.equal(true);
      });
    }

    it('is detected by a wrong segment size', async () => {
      const store = newStore();
      await store.put(file(NAME), await handOver(NAME, segment().subarray(1)));
      expect(await store.get(file(NAME), join(place, 'back'))).to.equal(false);
      expect(corrupt[0]).to.include('65535 bytes');
    });
  });

  it('syncs a file before renaming it, and its directory before acknowledging it', async () => {
    const store = newStore();
    await store.put(file(NAME), await handOver(NAME, segment()));
    const next = '000000010000000000000008';
    const path = await handOver(next, segment());
    const steps = new FileSteps();
    try {
      await store.put(file(next), path);
    } finally {
      await steps.restore();
    }
    const written = steps.names.filter((name) => ['write', 'sync', 'rename'].includes(name));
    expect(written).to.deep.equal(['write', 'sync', 'rename', 'sync']);
    expect(steps.steps.findLast(({ name }) => name === 'open')?.path).to.equal(
      inside('wal', next.slice(0, 16)),
    );
  });

  describe('crash safety', () => {
    for (const moment of ['before', 'after'] as const) {
      it(`leaves the file complete or absent after a crash ${moment} any step of a write`, async () => {
        const bytes = segment();
        const path = await handOver(NAME, bytes);
        const outcomes = await atEveryStep(
          moment,
          async (store) => {
            await store.put(file(NAME), path);
          },
          async (store) => {
            await store.open();
            expect(await readdir(inside('incoming'))).to.be.empty;
            const isThere = store.has(file(NAME));
            expect(await store.get(file(NAME), join(place, 'back'))).to.equal(isThere);
            expect(await store.put(file(NAME), path)).to.equal(isThere ? 'present' : 'stored');
            expect(await store.get(file(NAME), join(place, 'back'))).to.equal(true);
            expect((await readFile(join(place, 'back'))).equals(bytes)).to.equal(true);
            return isThere;
          },
        );
        // Both outcomes must occur, or the crashes did not cover the write.
        expect(outcomes).to.include(true).and.to.include(false);
      });

      it(`leaves the destination complete or absent after a crash ${moment} any step of a read`, async () => {
        const bytes = segment();
        await newStore().put(file(NAME), await handOver(NAME, bytes));
        const back = join(place, 'back');
        const outcomes = await atEveryStep(
          moment,
          async (store) => {
            await store.get(file(NAME), back);
          },
          async (store) => {
            const isThere = existsSync(back);
            if (isThere) expect((await readFile(back)).equals(bytes)).to.equal(true);
            await rm(back, { force: true });
            expect(await store.get(file(NAME), back)).to.equal(true);
            expect(existsSync(`${back}.new`)).to.equal(false);
            await rm(back);
            return isThere;
          },
          false,
        );
        expect(outcomes).to.include(true).and.to.include(false);
      });
    }

    /** Simulates a crash at each step by making that step hang forever. */
    async function atEveryStep(
      moment: 'before' | 'after',
      work: (store: ArchiveStore) => Promise<void>,
      check: (store: ArchiveStore) => Promise<boolean>,
      isFresh = true,
    ): Promise<boolean[]> {
      const outcomes: boolean[] = [];
      for (let step = 1; ; step += 1) {
        if (isFresh) await rm(volume, { recursive: true });
        await mkdir(volume, { recursive: true });
        const steps = new FileSteps({ step, moment });
        const end = await Promise.race([
          work(newStore()).then(() => 'done'),
          steps.reached.then(() => 'killed'),
        ]).finally(async () => await steps.restore());
        if (end === 'done') return outcomes;
        outcomes.push(await check(newStore()));
      }
    }
  });

  it('scans thousands of files without accessing each one', async () => {
    for (let folder = 0; folder < 20; folder += 1) {
      const name = `00000001${folder.toString(16).toUpperCase().padStart(8, '0')}`;
      await mkdir(inside('wal', name), { recursive: true });
      const low = Array.from({ length: 250 }, (_, n) => n.toString(16).toUpperCase());
      const names = low.map((each) => `${name}${each.padStart(8, '0')}-${'a'.repeat(32)}.zst`);
      await Promise.all(names.map(async (each) => await writeFile(inside('wal', name, each), '')));
    }
    const store = newStore();
    const disk = new FileSteps();
    try {
      await store.open();
      expect([...store.files()]).to.have.length(5_000);
      expect(disk.names).to.include('readdir').and.have.length.below(100);
      disk.steps.length = 0;
      expect(await store.get(file('0000000100000000000000FF'), join(place, 'x'))).to.equal(false);
      expect(disk.names).to.not.include('readdir');
    } finally {
      await disk.restore();
    }
  });
});
