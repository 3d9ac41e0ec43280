/** After a crash, a restore either replays every complete record or has evidence that some are lost. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { segmentFile } from '../../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import {
  archiveUnfinishedSegments,
  archiveUnmarkedSegments,
  findLastMarkedSegment,
  findNewestWalTimeline,
} from '../../../src/instance/archive/remaining-wal';
import { describeStoredWal, readOpenCopy } from '../../../src/instance/archive/stored-wal';
import { expect } from 'chai';
import { formatLsn, lsnToBytes } from '../../../src/core/postgres/lsn';
import fc from '../../support/properties';
import { buildWal, withFlippedByte } from '../../support/wal-segments';

const segmentBytes = 16 * 1024 ** 2;
const database = { systemIdentifier: '7575', segmentBytes };
const SEGMENT = { timeline: 1, number: 2 };
const NAME = '000000010000000000000002';
const PAGE = 8192;
const WRITTEN = 16 * PAGE;

/** The records end where the switch record would begin. */
function write(sizes: readonly number[], segment = SEGMENT): Buffer {
  const { segments, pieces } = buildWal(database, segment, sizes);
  const last = pieces.at(-1)!;
  fc.pre(last.bytes === 24 && last.at % PAGE > 24);
  return segments[0]!.subarray(0, sizes.length === 0 ? 0 : last.at);
}

describe('the last WAL of a crashed server', () => {
  let root: string;
  before(() => (root = mkdtempSync(join(tmpdir(), 'pgswarm-remaining-'))));
  after(() => rmSync(root, { recursive: true }));

  it('is archived from the longest intact version, or its loss is noted', async () => {
    const outcomes = new Set<string>();
    const recycled = write([WRITTEN], { timeline: 1, number: 1 });
    const crash = fc.record({
      sizes: fc.array(fc.nat(12_000), { minLength: 4, maxLength: 4 }),
      copied: fc.nat(4),
      onPeer: fc.nat(4),
      fault: fc.constantFrom('none', 'torn', 'damaged', 'deleted'),
    });
    const property = fc.asyncProperty(crash, async ({ sizes, copied, onPeer, fault }) => {
      const [wal, copy, peer, second] = [4, copied, onPeer, 2].map((count) =>
        write(sizes.slice(0, count)),
      ) as [Buffer, Buffer, Buffer, Buffer];
      const pages = Math.ceil(wal.length / PAGE) * PAGE;
      const written = fault === 'torn' ? write([...sizes, 30_000]) : wal;
      const own = Buffer.concat([Buffer.concat([written], pages), recycled.subarray(pages)]);
      const volume = mkdtempSync(join(root, 'volume'));
      const store = new ArchiveStore({
        ...database,
        volume,
        compression: 'none',
        mayDiffer: () => false,
        onCorrupt: () => undefined,
      });
      await store.open();
      mkdirSync(join(store.directory, 'open'));
      writeFileSync(join(store.directory, 'open', NAME), copy);
      // The damage is in the checksum of the third record.
      if (fault !== 'deleted') {
        writeFileSync(
          join(volume, NAME),
          withFlippedByte(own, fault === 'damaged' ? second.length + 20 : -1),
        );
      }
      const start = SEGMENT.number * segmentBytes;
      await archiveUnfinishedSegments({
        ...{ store, database, walDirectory: volume, next: SEGMENT },
        checkpoint: { timeline: 1, lsn: formatLsn(BigInt(start + wal.length - 8)) },
        readPeerCopies: () => Promise.resolve([peer]),
      });
      const archived = await readOpenCopy(store, segmentFile(SEGMENT, segmentBytes));
      const { evidence = [] } = await describeStoredWal(store, segmentBytes);
      const isNoted = evidence.some(({ lsn }) => lsnToBytes(lsn) > start + archived.length);
      const isLost = onPeer < 4 && copied < { none: 0, torn: 0, damaged: 3, deleted: 4 }[fault];
      expect({ isWhole: archived.equals(wal), isNoted }).to.deep.equal({
        isWhole: !isLost,
        isNoted: isLost,
      });
      outcomes.add(`${fault} ${isLost}`);
    });
    await fc.assert(property, { numRuns: 60 });
    expect(outcomes.size).to.equal(6);
  });
});

describe('a segment without a status file', () => {
  const [switched = Buffer.alloc(0)] = buildWal(database, SEGMENT, [500, 20_000]).segments;
  const cutOff = Buffer.from(switched).fill(0, PAGE);
  const recycled = Buffer.from(switched).fill('old WAL', 4 * PAGE);
  const file = segmentFile(SEGMENT, segmentBytes);
  let volume: string;
  beforeEach(() => (volume = mkdtempSync(join(tmpdir(), 'pgswarm-inherited-'))));
  afterEach(() => rmSync(volume, { recursive: true }));

  const CASES = [
    { title: 'is archived if the fork is at its end', isArchived: true },
    { title: 'is archived after a second promotion', timeline: 3, isArchived: true },
    { title: "gets the primary's padding in a recycled file", wal: recycled, isArchived: true },
    { title: 'is left out if the fork is within it', fork: '0/2000100', isArchived: false },
    { title: 'is left out if it is incomplete', wal: cutOff, isArchived: false },
    { title: 'is archived if its timeline continues', timeline: 1, isArchived: true },
    { title: 'is left out if it may still be open', timeline: 1, isLast: true, isArchived: false },
    { title: 'is not archived again after it has expired', status: 'done', isArchived: false },
  ];
  for (const { title, isArchived, ...given } of CASES) {
    it(title, async () => {
      const { timeline = 2, fork = '0/3000000', wal = switched, status, isLast = false } = given;
      const walDirectory = join(volume, 'pg_wal');
      const store = new ArchiveStore({
        ...database,
        volume,
        compression: 'none',
        mayDiffer: () => false,
        recordCheck: { mayBeUnfinished: () => Promise.resolve(false) },
        onCorrupt: () => expect.fail('a file is corrupt'),
      });
      await store.open();
      mkdirSync(join(walDirectory, 'archive_status'), { recursive: true });
      const path = join(walDirectory, NAME);
      writeFileSync(path, wal);
      const next = `0000000${timeline}0000000000000003`;
      writeFileSync(join(walDirectory, next), '');
      if (timeline === 1 && !isLast) {
        writeFileSync(join(walDirectory, 'archive_status', `${next}.done`), '');
      }
      const forks = [`1\t${fork}\t\n`, '2\t0/3000200\t\n'].slice(0, timeline - 1);
      writeFileSync(join(walDirectory, `0000000${timeline}.history`), forks.join(''));
      if (status !== undefined) {
        writeFileSync(join(walDirectory, 'archive_status', `${NAME}.${status}`), '');
      }
      expect(await findNewestWalTimeline(walDirectory)).to.equal(timeline);
      const last = await findLastMarkedSegment(walDirectory, segmentBytes);
      await archiveUnmarkedSegments(last, { store, segmentBytes, walDirectory });
      const stored = store.locate(file);
      expect(stored !== null && readFileSync(stored.path).equals(switched)).to.equal(isArchived);
      expect(stored !== null).to.equal(isArchived);
      expect(readFileSync(path).equals(wal)).to.equal(true);
      expect(store.losses.segments()).to.deep.equal([]);
    });
  }
});
