/**
 * Computes the end LSN of a WAL record in the same way as WAL replay. A record starts with its
 * total length (uint32, `XLogRecord.xl_tot_len` in access/xlogrecord.h) and continues after the
 * header of each page it spans. The end is rounded up to a multiple of 8 bytes
 * (access/xlog_internal.h; xlogreader.c, `NextRecPtr`). This holds for all supported PostgreSQL
 * versions.
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { segmentNameAtLsn } from '../../core/archive/wal-files';
import { formatLsn, lsnToBytes, type Lsn } from '../../core/postgres/lsn';
import { fallbackIfNotFound } from '../files/missing';

const PAGE_BYTES = 8192n;
const PAGE_HEADER_BYTES = 24n;
/** The first page of a segment has a longer header. */
const SEGMENT_HEADER_BYTES = 40n;
const ALIGNMENT_BYTES = 8n;
const LENGTH_BYTES = 4;

export interface WalSegmentLayout {
  readonly timeline: number;
  readonly segmentBytes: number;
}

/**
 * Returns the end LSN of the record at `start`, or null if the segment or the record is missing.
 */
export async function readRecordEndLsn(
  walDirectory: string,
  place: WalSegmentLayout,
  start: Lsn,
): Promise<Lsn | null> {
  const segment = join(walDirectory, segmentNameAtLsn(place.timeline, start, place.segmentBytes));
  const offset = Number(lsnToBytes(start) % BigInt(place.segmentBytes));
  const file = await open(segment, 'r').catch(fallbackIfNotFound(null));
  if (file === null) return null;
  try {
    const { bytesRead, buffer } = await file.read(
      Buffer.alloc(LENGTH_BYTES),
      0,
      LENGTH_BYTES,
      offset,
    );
    const length = bytesRead === LENGTH_BYTES ? buffer.readUInt32LE() : 0;
    return length === 0 ? null : computeRecordEndLsn(start, length, place.segmentBytes);
  } finally {
    await file.close();
  }
}

/** Returns the end LSN of a record that starts at `start` and is `length` bytes long. */
export function computeRecordEndLsn(start: Lsn, length: number, segmentBytes: number): Lsn {
  let position = lsnToBytes(start);
  let left = BigInt(length);
  for (;;) {
    const pageBytesLeft = PAGE_BYTES - (position % PAGE_BYTES);
    if (left <= pageBytesLeft) break;
    left -= pageBytesLeft;
    position += pageBytesLeft;
    position += position % BigInt(segmentBytes) === 0n ? SEGMENT_HEADER_BYTES : PAGE_HEADER_BYTES;
  }
  const end = position + left;
  return formatLsn(end + ((ALIGNMENT_BYTES - (end % ALIGNMENT_BYTES)) % ALIGNMENT_BYTES));
}
