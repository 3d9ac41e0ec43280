/** Tests recycled WAL segments that still contain pages from an earlier timeline. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  zeroRestOfWalPage,
  clearStaleWalPages,
  readLastWalPage,
} from '../../../src/adapters/postgres/wal-pages';
import { formatSegmentName } from '../../../src/core/backups/archive/wal-files';

const SEGMENT_BYTES = 1024 ** 2;
const PAGE_BYTES = 8192;
const PAGES = SEGMENT_BYTES / PAGE_BYTES;

describe('WAL page handling', () => {
  let path: string;
  const wal = (): { path: string; segmentBytes: number } => ({ path, segmentBytes: SEGMENT_BYTES });

  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), 'pgswarm-own-wal-'));
    writeFileSync(join(path, '00000002.history'), '1\t0/380000\tno recovery target specified\n');
  });

  afterEach(() => rmSync(path, { recursive: true, force: true }));

  /** Writes a segment. `pages` gives each page's timeline, and the remaining pages are zeroed. */
  function segment(
    timeline: number,
    number: number,
    pages: readonly number[],
    from = number,
  ): void {
    const bytes = Buffer.alloc(SEGMENT_BYTES);
    pages.forEach((of, index) => {
      const offset = index * PAGE_BYTES;
      bytes.fill(of, offset, offset + PAGE_BYTES);
      bytes.writeUInt32LE(of, offset + 4);
      bytes.writeBigUInt64LE(BigInt(from * SEGMENT_BYTES + offset), offset + 8);
    });
    writeFileSync(fileOf(timeline, number), bytes);
  }

  const fileOf = (timeline: number, number: number): string =>
    join(path, formatSegmentName({ timeline, number }, SEGMENT_BYTES));
  const many = (count: number, timeline: number): readonly number[] =>
    Array.from({ length: count }, () => timeline);

  it('clears only the stale pages after the received WAL', async () => {
    segment(1, 3, many(PAGES, 1));
    segment(2, 3, [...many(PAGES / 2, 1), ...many(PAGES / 2, 2)]);
    segment(2, 4, [...many(5, 2), ...many(PAGES - 5, 1)]);
    segment(2, 5, many(PAGES, 1));
    segment(2, 6, many(PAGES, 1), 2);
    const [before, kept] = [readFileSync(fileOf(2, 4)), [fileOf(1, 3), fileOf(2, 3), fileOf(2, 6)]];
    const contents = kept.map((file) => readFileSync(file));

    const names = [4, 5].map((number) => formatSegmentName({ timeline: 2, number }, SEGMENT_BYTES));
    expect(await clearStaleWalPages(wal())).to.deep.equal(names);
    const after = readFileSync(fileOf(2, 4));
    expect(after.subarray(0, 5 * PAGE_BYTES).equals(before.subarray(0, 5 * PAGE_BYTES))).to.equal(
      true,
    );
    expect(after.subarray(5 * PAGE_BYTES).every((byte) => byte === 0)).to.equal(true);
    expect(existsSync(fileOf(2, 5))).to.equal(false);
    kept.forEach((file, index) => {
      expect(readFileSync(file).equals(contents[index] ?? Buffer.alloc(0))).to.equal(true);
    });
    expect(await clearStaleWalPages(wal())).to.deep.equal([]);
  });

  it('clears nothing if the timeline history file is missing', async () => {
    rmSync(join(path, '00000002.history'));
    segment(2, 5, many(PAGES, 1));
    expect(await clearStaleWalPages(wal())).to.deep.equal([]);
    expect(existsSync(fileOf(2, 5))).to.equal(true);
  });

  it('finds the last page overall, before an LSN, and across a segment switch', async () => {
    segment(2, 4, many(1, 2));
    segment(2, 5, many(3, 2));
    segment(2, 6, many(PAGES, 1), 2);
    const place = async (beforeLsn: string | null): Promise<unknown> => {
      const page = await readLastWalPage(wal(), 2, beforeLsn);
      return page === null ? null : [page.segment.number, page.offset / PAGE_BYTES];
    };
    expect(await place(null)).to.deep.equal([5, 2]);
    expect(await place('0/502001')).to.deep.equal([5, 1]);
    expect(await place('0/502000')).to.deep.equal([5, 0]);
    expect(await place('0/500000')).to.deep.equal([4, 0]);
    expect(await place('0/400000')).to.equal(null);
  });

  it('zeroes from an offset to the end of the page', async () => {
    segment(2, 4, many(2, 2));
    await zeroRestOfWalPage(wal(), { timeline: 2, number: 4 }, 100);
    const bytes = readFileSync(fileOf(2, 4));
    expect([bytes[99], bytes[100], bytes[PAGE_BYTES - 1], bytes[PAGE_BYTES]]).to.deep.equal([
      2, 0, 0, 2,
    ]);
  });
});
