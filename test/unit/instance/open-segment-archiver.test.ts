import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { errorMessage } from '../../../src/core/base/errors';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { OpenSegmentArchiver } from '../../../src/instance/archive/open-segment-archiver';
import { listPartialSegments } from '../../../src/instance/archive/open-segment';
import { getOpenSegmentDirectory } from '../../../src/instance/archive/salvage';

const segmentBytes = 1024 ** 2;
const HISTORY = '1\t0/100100\tno recovery target specified\n';

describe('open segment archiving', () => {
  let root: string;
  let store: ArchiveStore;
  let following: OpenSegmentArchiver;
  let clock: sinon.SinonFakeTimers;

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-following-'));
    const walDirectory = join(root, 'pg_wal');
    mkdirSync(join(walDirectory, 'archive_status'), { recursive: true });
    for (const name of ['000000010000000000000005', '000000020000000000000001']) {
      writeFileSync(join(walDirectory, name), Buffer.alloc(segmentBytes, name));
    }
    for (const name of ['00000002.history', '00000003.history']) {
      writeFileSync(join(walDirectory, name), HISTORY);
    }
    store = new ArchiveStore({
      volume: root,
      systemIdentifier: '7',
      segmentBytes,
      compression: 'none',
      mayDiffer: () => false,
      onCorrupt: () => expect.fail('a file is corrupt'),
    });
    const state = {
      lastArchived: null,
      failure: null,
      waiting: 0,
      pausedForMs: null,
      bytesPerSecond: null,
    };
    const archiver = { state, isQuiet: false, archiveReadyFiles: () => Promise.resolve() };
    const histories = { tryLoad: () => Promise.resolve() };
    following = new OpenSegmentArchiver({ store, archiver, histories, walDirectory, segmentBytes });
    clock = sinon.useFakeTimers({ toFake: ['performance'] });
  });

  afterEach(() => {
    clock.restore();
    rmSync(root, { recursive: true });
  });

  it('stores the history of the current timeline even without a .ready file', async () => {
    await following.follow({ timeline: 2, lsn: '0/100200' });
    expect(await store.get({ kind: 'history', timeline: 2 }, join(root, 'copy'))).to.equal(true);
    expect(readFileSync(join(root, 'copy'), 'utf8')).to.equal(HISTORY);
    expect(store.has({ kind: 'history', timeline: 3 })).to.equal(false);
  });

  it('stores a segment without a .ready file as soon as the server has left it', async () => {
    const file = { kind: 'segment', timeline: 1, segment: '000000010000000000000005' } as const;
    await following.follow({ timeline: 1, lsn: '0/500100' });
    expect(store.has(file)).to.equal(false);
    writeFileSync(join(root, 'pg_wal', '000000010000000000000006'), Buffer.alloc(segmentBytes));
    await following.follow({ timeline: 1, lsn: '0/600100' });
    expect(await store.get(file, join(root, 'copy'))).to.equal(true);
    const stored = readFileSync(join(root, 'copy'));
    expect(stored.equals(Buffer.alloc(segmentBytes, file.segment))).to.equal(true);
  });

  for (const lsn of ['0/500200', '0/500300']) {
    it(`replaces WAL that it copied before pg_wal had it, at ${lsn}`, async () => {
      const name = '000000010000000000000005';
      const wal = Buffer.alloc(segmentBytes, name);
      writeFileSync(join(root, 'pg_wal', name), Buffer.from(wal).fill(0, 0x180));
      await following.follow({ timeline: 1, lsn: '0/500100' });
      await following.follow({ timeline: 1, lsn: '0/500200' });
      writeFileSync(join(root, 'pg_wal', name), wal);
      await following.follow({ timeline: 1, lsn });
      const bytes = Number.parseInt(lsn.slice(-3), 16);
      expect(readFileSync(following.segment!.path)).to.deep.equal(wal.subarray(0, bytes));
    });
  }

  for (const [title, end] of [
    ['reports a growing lag while the archive volume hangs', { timeline: 1, lsn: '0/500200' }],
    ['reports the lag after a restore to an earlier position', { timeline: 2, lsn: '0/100200' }],
  ] as const) {
    it(title, async () => {
      await following.follow({ timeline: 1, lsn: '0/500100' });
      expect(following.measureLagMs(null)).to.equal(0);
      const open = sinon.stub(store, 'open').returns(new Promise(() => undefined));
      void following.follow(end);
      clock.tick(90_000);
      expect(following.measureLagMs(end)).to.equal(90_000);
      open.restore();
      await following.follow(end);
      expect(following.measureLagMs(end)).to.equal(0);
    });
  }

  for (const [kind, damage] of Object.entries({
    missing: (path: string) => rmSync(path),
    overwritten: (path: string) => writeFileSync(path, Buffer.alloc(0x100)),
  })) {
    it(`repairs a copy that is ${kind} while PostgreSQL is stopped`, async () => {
      const end = { timeline: 1, lsn: '0/500100' };
      await following.follow(end);
      const { path, name } = following.segment!;
      damage(path);
      clock.tick(86_400_000);
      await following.follow(null);
      expect(readFileSync(path)).to.deep.equal(Buffer.alloc(0x100, name));
      expect(following.archived).to.include(end);
    });

    it(`withdraws and reports a copy that is ${kind} and cannot be repaired`, async () => {
      const end = { timeline: 1, lsn: '0/500100' };
      await following.follow(end);
      await following.follow(null);
      expect(following.copied).to.include(end);
      damage(following.segment!.path);
      writeFileSync(join(root, 'pg_wal', following.segment!.name), Buffer.alloc(segmentBytes, 1));
      following.reset();
      clock.tick(86_400_000);
      expect(await following.follow(null).catch(errorMessage)).to.include('could not repair');
      expect([following.copied, following.archived]).to.deep.equal([null, null]);
      await following.follow(end);
      expect(following.copied).to.include(end);
    });
  }

  it('does not mistake an unreadable directory of open segments for an empty one', async () => {
    await store.open();
    expect(await listPartialSegments(store)).to.deep.equal([]);
    writeFileSync(getOpenSegmentDirectory(store.directory), '');
    expect(await listPartialSegments(store).catch(errorMessage)).to.include('ENOTDIR');
  });
});
