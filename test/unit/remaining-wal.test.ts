/** After a crash, a restore either replays every complete record or has evidence that some are lost. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { segmentFile } from '../../src/core/archive/wal-files';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import { archiveUnfinishedSegments } from '../../src/instance/archive/remaining-wal';
import { describeStoredWal, readOpenCopy } from '../../src/instance/archive/stored-wal';
import { expect } from 'chai';
import { formatLsn, lsnToBytes } from '../../src/core/postgres/lsn';
import fc from '../support/properties';
import { buildWal, withFlippedByte } from '../support/wal-segments';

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
