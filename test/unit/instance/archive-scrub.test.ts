import { randomBytes } from 'node:crypto';
import {
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  truncate,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { type Compression } from '../../../src/core/backups/archive/stored-files';
import {
  formatSegmentName,
  parseWalFileName,
  type WalFile,
} from '../../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { listAvailableCompressionMethods } from '../../../src/instance/archive/filters';
import { ArchiveScrubber, countChecksumsPerRun } from '../../../src/instance/archive/scrub';
import { failureOf } from '../../support/failure';
import { archive } from '../core/backups/archive-world';
import { spy } from 'sinon';
import { createLogger } from 'winston';
import { ScrubPosition } from '../../../src/instance/archive/scrub-position';
import { permit } from '../../../src/core/backups/retention/permit';

const segmentBytes = 1024 ** 2;
const CONTENT = randomBytes(segmentBytes);
const segment = (number: number): WalFile =>
  parseWalFileName(formatSegmentName({ timeline: 1, number }, segmentBytes))!;

async function flip(path: string, at = 5000): Promise<void> {
  const bytes = await readFile(path);
  await writeFile(path, bytes.with(at, bytes[at]! ^ 1));
}

describe('the archive scrub', () => {
  let volume: string;
  let store: ArchiveStore;
  let scrub: ArchiveScrubber;
  let nowMs = 0;

  const newStore = (compression: Compression): ArchiveStore =>
    new ArchiveStore({
      volume,
      systemIdentifier: '7',
      segmentBytes,
      compression,
      mayDiffer: () => false,
      onCorrupt: () => undefined,
    });
  const newScrubber = (of: ConstructorParameters<typeof ArchiveScrubber>[0]): ArchiveScrubber =>
    new ArchiveScrubber(
      of,
      new ScrubPosition(join(volume, 'position'), createLogger({ silent: true })),
    );
  const put = async (number: number): Promise<string> =>
    await store.put(segment(number), join(volume, 'source'));

  async function runFor(seconds: number, isQuiet = false): Promise<void> {
    for (const endMs = nowMs + seconds * 1000; nowMs < endMs; nowMs += 10_000) {
      await scrub.run({ nowMs, mayContinue: () => !isQuiet });
    }
  }

  /** Archives two segments, completes both passes, and returns the path of the first segment. */
  async function prepare(compression: Compression = 'none'): Promise<string> {
    store = newStore(compression);
    scrub = newScrubber(store);
    await Promise.all([1, 2].map(put));
    const { path } = store.locate(segment(1))!;
    await utimes(path, 1, 1);
    await runFor(30);
    expect([...store.files()]).to.have.length(2);
    return path;
  }

  beforeEach(async () => {
    volume = await mkdtemp(join(tmpdir(), 'pgswarm-scrub-'));
    await writeFile(join(volume, 'source'), CONTENT);
  });
  afterEach(async () => await rm(volume, { recursive: true }));

  for (const [name, compression, damage] of [
    ['an empty file', 'zstd', (path: string) => truncate(path)],
    ['a truncated file', 'gzip', (path: string) => truncate(path, 1000)],
    ['a file with an invalid header', 'zstd', (path: string) => flip(path, 0)],
    ['an overwritten file', 'none', flip],
  ] as const) {
    it(`quarantines ${name} and remembers it after a restart`, async function () {
      if (!(await listAvailableCompressionMethods()).includes(compression)) this.skip();
      await damage(await prepare(compression));
      await runFor(30);
      expect([...store.files()].map(({ file }) => file)).to.deep.equal([segment(2)]);
      const restarted = newStore(compression);
      await restarted.open();
      expect(restarted.losses.segments('damaged')).to.deep.equal(archive([1, 1, 1]));
    });
  }

  it('finds silent corruption in the daily checksum pass', async () => {
    const path = await prepare();
    await flip(path);
    await utimes(path, 1, 1);
    await runFor(120);
    expect(store.has(segment(1))).to.equal(true);
    nowMs += 24 * 3_600_000;
    await runFor(20);
    expect(store.has(segment(1))).to.equal(false);
  });

  it('verifies enough files in each run to finish within 30 days', () => {
    expect([0, 259_200, 259_201, 1_000_000].map(countChecksumsPerRun)).to.deep.equal([1, 1, 2, 4]);
  });

  it('notices a deleted folder once it may run, and accepts a file that is copied back', async () => {
    const path = await prepare();
    await rm(dirname(path), { recursive: true });
    await runFor(60, true);
    expect(store.losses.segments()).to.deep.equal([]);
    await runFor(30);
    expect(store.losses.segments('deleted')).to.deep.equal(archive([1, 1, 2]));
    expect(await put(2)).to.equal('stored');
    await writeFile(path, CONTENT.subarray(0, 100));
    await runFor(30);
    expect(await readdir(dirname(path))).to.have.length(2);
    expect(store.has(segment(1))).to.equal(false);
    await writeFile(path, CONTENT);
    await runFor(30);
    expect(store.has(segment(1))).to.equal(true);
    expect(store.losses.segments()).to.deep.equal([]);
  });

  it('does not count a file that retention deleted as lost', async () => {
    await prepare();
    const { stored } = store.locate(segment(1))!;
    await Promise.all([store.remove(permit(stored.file)), store.verify(stored)]);
    expect(store.losses.segments()).to.deep.equal([]);
  });

  it('keeps reporting an unreadable file without quarantining it, and checks the others', async () => {
    const path = await prepare('gzip');
    await rm(path);
    await mkdir(join(path, 'child'), { recursive: true });
    await flip(store.locate(segment(2))!.path);
    expect((await failureOf(runFor(10))).message).to.include(path);
    expect((await failureOf(runFor(10))).message).to.include(path);
    expect(store.losses.segments()).to.deep.equal(archive([1, 2, 2]));
  });

  it('replaces a damaged file when PostgreSQL archives it again', async () => {
    const path = await prepare();
    await flip(path);
    expect(await put(1)).to.equal('stored');
    expect(CONTENT.equals(await readFile(path))).to.equal(true);
  });

  it('continues the checksum pass after every restart', async () => {
    await prepare();
    await Promise.all([3, 5000, 5001].map(put));
    const verify = spy(store, 'verify');
    const checked: unknown[] = [];
    for (let restart = 0; restart < 6; restart += 1) {
      const before = await readFile(join(volume, 'position'), 'utf8');
      scrub = newScrubber(store);
      do await runFor(10);
      while ((await readFile(join(volume, 'position'), 'utf8')) === before);
      checked.push(verify.lastCall.args[0].file);
    }
    expect(checked).to.deep.equal([5001, 5000, 3, 2, 1, 5001].map(segment));
  });

  it('does bounded work in an archive of a million files', async () => {
    const stored = { file: segment(1), hash: '', compression: 'none' } as const;
    const calls = { listed: 0, verified: 0 };
    scrub = newScrubber({
      has: () => true,
      folders: () => Promise.resolve(Array.from({ length: 4096 }, (_, index) => `${index}`)),
      filesIn: () => {
        calls.listed += 1;
        return Promise.resolve(
          Array.from({ length: 256 }, () => ({ stored, path: join(volume, 'source') })),
        );
      },
      verify: () => {
        calls.verified += 1;
        return Promise.resolve(true);
      },
    });
    await runFor(10);
    expect(calls).to.deep.equal({ listed: 5, verified: 5 });
  });
});
