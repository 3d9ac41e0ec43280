/**
 * Computes the end LSN of a WAL record in the same way as WAL replay. A record starts with its
 * total length and continues after the header of each page it spans. The end is rounded up to the
 * alignment of records (xlogreader.c, `NextRecPtr`).
 */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { segmentNameAtLsn } from '../../core/backups/archive/wal-files';
import { advanceLsn, locateLsn, type Lsn } from '../../core/postgres/lsn';
import {
  WAL_ALIGNMENT_BYTES,
  WAL_LONG_PAGE_HEADER,
  WAL_PAGE_BYTES,
  WAL_PAGE_HEADER,
  WAL_RECORD_HEADER,
} from '../../core/postgres/wal-layout';
import { fallbackIfNotFound } from '../files/missing';
import { withOpenFile } from '../files/open-file';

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
  const { offset } = locateLsn(start, place.segmentBytes);
  const file = await open(segment, 'r').catch(fallbackIfNotFound(null));
  if (file === null) return null;
  return await withOpenFile(file, async () => {
    const { lengthAt, lengthBytes } = WAL_RECORD_HEADER;
    const buffer = Buffer.alloc(lengthBytes);
    const { bytesRead } = await file.read(buffer, 0, lengthBytes, offset + lengthAt);
    const length = bytesRead === lengthBytes ? buffer.readUInt32LE() : 0;
    return length === 0 ? null : computeRecordEndLsn(start, length, place.segmentBytes);
  });
}

/** Returns the end LSN of a record that starts at `start` and is `length` bytes long. */
export function computeRecordEndLsn(start: Lsn, length: number, segmentBytes: number): Lsn {
  const { offset } = locateLsn(start, segmentBytes);
  let position = offset;
  let left = length;
  for (;;) {
    const pageBytesLeft = WAL_PAGE_BYTES - (position % WAL_PAGE_BYTES);
    if (left <= pageBytesLeft) break;
    left -= pageBytesLeft;
    position += pageBytesLeft;
    position += (position % segmentBytes === 0 ? WAL_LONG_PAGE_HEADER : WAL_PAGE_HEADER).bytes;
  }
  const end = Math.ceil((position + left) / WAL_ALIGNMENT_BYTES) * WAL_ALIGNMENT_BYTES;
  return advanceLsn(start, end - offset);
}

/**
 * The position of `time` in a checkpoint record, counted from its end, because versions differ in the
 * fields that precede it (catalog/pg_control.h, `CheckPoint`).
 */
const CHECKPOINT_TIME_FROM_END = 24;

/**
 * Returns the time of the checkpoint record at `offset` in Unix milliseconds. It has whole seconds only.
 * `wal` starts with a segment, and must include the next one, in which the record may continue.
 */
export function parseCheckpointTime(wal: Buffer, offset: number, segmentBytes: number): number {
  const nextPage = offset - (offset % WAL_PAGE_BYTES) + WAL_PAGE_BYTES;
  const header = nextPage === segmentBytes ? WAL_LONG_PAGE_HEADER : WAL_PAGE_HEADER;
  const rest = wal.subarray(nextPage + header.bytes, nextPage + WAL_PAGE_BYTES);
  const record = Buffer.concat([wal.subarray(offset, nextPage), rest]);
  const length = record.readUInt32LE(WAL_RECORD_HEADER.lengthAt);
  return Number(record.readBigInt64LE(length - CHECKPOINT_TIME_FROM_END)) * 1000;
}
