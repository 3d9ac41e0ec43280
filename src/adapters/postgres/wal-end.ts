/**
 * Measures how much WAL follows an LSN, using a binary search over page headers. Each page stores
 * the address at which it was written (`XLogPageHeaderData.xlp_pageaddr` in
 * access/xlog_internal.h), so unused pages of a recycled segment can be recognized by their
 * outdated address.
 */
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { locateLsn, type Lsn } from '../../core/postgres/lsn';
import { WAL_PAGE_BYTES, WAL_PAGE_HEADER } from '../../core/postgres/wal-layout';
import { withOpenFile } from '../files/open-file';

const SEGMENT_NAME = /^([0-9A-F]{8})([0-9A-F]{8})([0-9A-F]{8})$/;
const PAGE_BYTES = BigInt(WAL_PAGE_BYTES);

interface Segments {
  readonly bytes: bigint;
  /**
   * Maps segment numbers to file paths. If a segment exists on several timelines, the newest
   * timeline is used.
   */
  readonly paths: ReadonlyMap<bigint, string>;
}

/**
 * Returns the number of bytes from `start` to the end of the last written page, or null if the WAL
 * is missing.
 */
export async function countWalBytesAfterLsn(
  walDirectory: string,
  start: Lsn,
): Promise<number | null> {
  const segments = await listSegments(walDirectory);
  if (segments === null) return null;
  const { number, offset } = locateLsn(start, WAL_PAGE_BYTES);
  const firstPage = BigInt(number);
  if (!(await isWritten(segments, firstPage))) return null;
  let [written, absent] = [firstPage, firstMissingPage(segments, firstPage * PAGE_BYTES)];
  while (absent - written > 1n) {
    const middle = (written + absent) / 2n;
    if (await isWritten(segments, middle)) written = middle;
    else absent = middle;
  }
  return Number((absent - firstPage) * PAGE_BYTES) - offset;
}

async function listSegments(walDirectory: string): Promise<Segments | null> {
  const names = (await readdir(walDirectory).catch(() => []))
    .filter((name) => SEGMENT_NAME.test(name))
    .toSorted();
  if (names[0] === undefined) return null;
  const bytes = BigInt((await stat(join(walDirectory, names[0]))).size);
  if (bytes === 0n) return null;
  const perFile = 0x1_0000_0000n / bytes;
  const paths = new Map(
    names.map((name) => {
      const [, , high = '0', low = '0'] = SEGMENT_NAME.exec(name) ?? [];
      return [BigInt(`0x${high}`) * perFile + BigInt(`0x${low}`), join(walDirectory, name)];
    }),
  );
  return { bytes, paths };
}

/**
 * Returns the page at which the first missing segment would start. This is the upper bound for the
 * binary search.
 */
function firstMissingPage({ bytes, paths }: Segments, start: bigint): bigint {
  let segment = start / bytes;
  while (paths.has(segment)) segment += 1n;
  return (segment * bytes) / PAGE_BYTES;
}

async function isWritten({ bytes, paths }: Segments, page: bigint): Promise<boolean> {
  const position = page * PAGE_BYTES;
  const path = paths.get(position / bytes);
  const file = path === undefined ? null : await open(path, 'r').catch(() => null);
  if (file === null) return false;
  return await withOpenFile(file, async () => {
    const { addressAt, addressBytes } = WAL_PAGE_HEADER;
    const offset = Number(position % bytes) + addressAt;
    const buffer = Buffer.alloc(addressBytes);
    const { bytesRead } = await file.read(buffer, 0, addressBytes, offset);
    return bytesRead === addressBytes && buffer.readBigUInt64LE() === position;
  });
}
