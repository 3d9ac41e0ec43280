/** Reads WAL pages in a data directory and clears stale pages left by earlier timelines. */
import { open, readdir, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import {
  formatSegmentName,
  parseWalSegmentName,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { type Lsn, offsetInSegment } from '../../core/postgres/lsn';
import { WAL_PAGE_BYTES, WAL_PAGE_HEADER } from '../../core/postgres/wal-layout';
import { timelineHistoryFileName, parseTimelineHistory } from '../../core/postgres/timelines';
import { classifyWalPage, type WalPageOrigin } from '../../core/postgres/wal-page';
import { readTextFileIfExists, syncDirectory } from './durable-files';
import { type ForkPoint } from '../../core/postgres/timelines';
import { withOpenFile } from '../files/open-file';

export interface WalDirectory {
  readonly path: string;
  readonly segmentBytes: number;
}

/** A range of bytes within a WAL segment. */
export interface WalSegmentSlice {
  readonly segment: WalSegment;
  readonly offset: number;
  readonly bytes: Buffer;
}

/**
 * Clears stale pages from recycled WAL segments. A segment recycled for a new timeline can still
 * contain pages written on an earlier timeline. The operation is safe to repeat after an
 * interruption. Returns the names of the modified segments.
 */
export async function clearStaleWalPages(wal: WalDirectory): Promise<readonly string[]> {
  const cleared: string[] = [];
  const since = new Map<number, Lsn | null>();
  for (const segment of await listSegments(wal)) {
    const { timeline } = segment;
    if (!since.has(timeline)) since.set(timeline, await readTimelineStart(wal, timeline));
    const sinceLsn = since.get(timeline) ?? null;
    if (sinceLsn !== null && (await clearSegment(wal, segment, sinceLsn))) {
      cleared.push(formatSegmentName(segment, wal.segmentBytes));
    }
  }
  if (cleared.length > 0) await syncDirectory(wal.path);
  return cleared;
}

/**
 * Returns the last page that belongs to the timeline and starts before `beforeLsn` (if given), or
 * null if there is none.
 */
export async function readLastWalPage(
  wal: WalDirectory,
  timeline: number,
  beforeLsn: Lsn | null,
): Promise<WalSegmentSlice | null> {
  const bytesWanted = ({ number }: WalSegment): number =>
    beforeLsn === null ? Infinity : offsetInSegment(beforeLsn, number, wal.segmentBytes);
  const sinceLsn = (await readTimelineStart(wal, timeline)) ?? '0/0';
  const candidates = (await listSegments(wal)).filter(
    (segment) => segment.timeline === timeline && bytesWanted(segment) > 0,
  );
  for (const segment of candidates.toReversed()) {
    const part = await withSegment(wal, segment, 'r', async (file) => {
      const pages = await countOwnPages(file, segment, { ...wal, sinceLsn });
      const wanted = Math.min(pages, Math.ceil(bytesWanted(segment) / WAL_PAGE_BYTES));
      if (wanted === 0) return null;
      const offset = (wanted - 1) * WAL_PAGE_BYTES;
      const bytes = Buffer.alloc(WAL_PAGE_BYTES);
      await file.read(bytes, 0, WAL_PAGE_BYTES, offset);
      return { segment, offset, bytes };
    });
    if (part !== null) return part;
  }
  return null;
}

/**
 * Overwrites the rest of the page with zeros, starting at `offset`, and syncs the file. Later pages
 * need no clearing because they do not belong to the timeline.
 */
export async function zeroRestOfWalPage(
  wal: WalDirectory,
  segment: WalSegment,
  offset: number,
): Promise<void> {
  const pageEnd = (Math.floor(offset / WAL_PAGE_BYTES) + 1) * WAL_PAGE_BYTES;
  await withSegment(wal, segment, 'r+', (file) => zeroDurably(file, offset, pageEnd));
}

async function zeroDurably(file: FileHandle, from: number, to: number): Promise<void> {
  await file.write(Buffer.alloc(to - from), 0, to - from, from);
  await file.sync();
}

/** Lists the segments, sorted by timeline and then by position. */
async function listSegments({ path, segmentBytes }: WalDirectory): Promise<readonly WalSegment[]> {
  return (await readdir(path))
    .toSorted()
    .flatMap((name) => parseWalSegmentName(name, segmentBytes) ?? []);
}

/** Returns a timeline's start LSN, or null for timeline 1 or if its history file is missing. */
export async function readTimelineStart(
  { path }: Pick<WalDirectory, 'path'>,
  timeline: number,
): Promise<Lsn | null> {
  const text = await readTextFileIfExists(join(path, timelineHistoryFileName(timeline)));
  return text === null ? null : (parseTimelineHistory(text).at(-1)?.endLsn ?? null);
}

async function clearSegment(
  wal: WalDirectory,
  segment: WalSegment,
  sinceLsn: Lsn,
): Promise<boolean> {
  const place = { ...wal, sinceLsn };
  const name = formatSegmentName(segment, wal.segmentBytes);
  const isWhollyLeftOver = await withSegment(wal, segment, 'r+', async (file) => {
    const own = await countOwnPages(file, segment, place);
    const next = own * WAL_PAGE_BYTES;
    if (next === wal.segmentBytes) return null;
    if ((await classifyPage(file, segment, { ...place, offset: next })) !== 'left over') {
      return null;
    }
    if (own === 0) return true;
    await zeroDurably(file, next, wal.segmentBytes);
    return false;
  });
  // Delete a segment that contains only stale pages. PostgreSQL recreates it when needed.
  if (isWhollyLeftOver === true) await rm(join(wal.path, name));
  return isWhollyLeftOver !== null;
}

interface TimelineDirectory extends WalDirectory {
  readonly sinceLsn: Lsn;
}

/**
 * Counts the pages that belong to the segment's timeline. WAL is written sequentially, so these
 * pages are all at the start of the segment and a binary search can find the last of them.
 */
async function countOwnPages(
  file: FileHandle,
  segment: WalSegment,
  place: TimelineDirectory,
): Promise<number> {
  const all = place.segmentBytes / WAL_PAGE_BYTES;
  const last = { ...place, offset: place.segmentBytes - WAL_PAGE_BYTES };
  // Check the last page first, because most segments are full.
  if ((await classifyPage(file, segment, last)) === 'own') return all;
  let [own, foreign] = [0, all];
  while (foreign - own > 1) {
    const middle = Math.floor((own + foreign) / 2);
    const offset = (middle - 1) * WAL_PAGE_BYTES;
    if ((await classifyPage(file, segment, { ...place, offset })) === 'own') own = middle;
    else foreign = middle;
  }
  return own;
}

async function classifyPage(
  file: FileHandle,
  segment: WalSegment,
  { offset, sinceLsn, segmentBytes }: TimelineDirectory & { readonly offset: number },
): Promise<WalPageOrigin> {
  const { timelineAt, addressAt, addressBytes } = WAL_PAGE_HEADER;
  const buffer = Buffer.alloc(addressAt + addressBytes);
  const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
  if (bytesRead < buffer.length) return 'empty';
  const header = {
    timeline: buffer.readUInt32LE(timelineAt),
    address: buffer.readBigUInt64LE(addressAt),
  };
  const address = BigInt(segment.number) * BigInt(segmentBytes) + BigInt(offset);
  return classifyWalPage(header, address, { timeline: segment.timeline, sinceLsn });
}

async function withSegment<T>(
  { path, segmentBytes }: WalDirectory,
  segment: WalSegment,
  flags: 'r' | 'r+',
  work: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await open(join(path, formatSegmentName(segment, segmentBytes)), flags);
  return await withOpenFile(file, work);
}

/** Returns the forks whose segment is present only on the timeline that ends there, or on earlier ones. */
export async function listForksWithoutSuccessor(
  wal: WalDirectory,
  forks: readonly ForkPoint[],
): Promise<readonly ForkPoint[]> {
  const segments = await listSegments(wal);
  return forks.filter(({ timeline, endLsn }) => {
    const copies = segments.filter(({ number }) => {
      const offset = offsetInSegment(endLsn, number, wal.segmentBytes);
      return offset >= 0 && offset < wal.segmentBytes;
    });
    return copies.length > 0 && copies.every((each) => each.timeline <= timeline);
  });
}

/**
 * Removes a timeline's WAL from `lsn` onward. The last segment goes first, so that an interruption
 * leaves a continuous WAL, and the operation can be repeated.
 */
export async function truncateTimelineWal(
  wal: WalDirectory,
  timeline: number,
  lsn: Lsn,
): Promise<void> {
  const segments = (await listSegments(wal)).filter((each) => each.timeline === timeline);
  for (const segment of segments.toReversed()) {
    const offset = offsetInSegment(lsn, segment.number, wal.segmentBytes);
    if (offset >= wal.segmentBytes) break;
    if (offset <= 0) await rm(join(wal.path, formatSegmentName(segment, wal.segmentBytes)));
    else {
      await syncDirectory(wal.path);
      await withSegment(wal, segment, 'r+', (file) => zeroDurably(file, offset, wal.segmentBytes));
    }
  }
  await syncDirectory(wal.path);
}
