/**
 * Checks the WAL records that cross segment boundaries. A mismatch does not show which of the
 * segments is damaged.
 */
import { joinCrc32c, updateCrc32c, viewOf } from '../../postgres/crc32c';
import { WAL_RECORD_HEADER } from '../../postgres/wal-layout';
import { hasValidChecksum, type RecordFragment, type SegmentScan } from './segment-scanner';
import { type WalSegment } from './wal-files';

/** A record never crosses a timeline switch, so it began on the timeline of the first page. */
export const precedingSegment = ({ segment, firstPage }: SegmentScan): WalSegment => ({
  timeline: firstPage?.timeline ?? segment.timeline,
  number: segment.number - 1,
});

/** Whether the scanned bytes contain neither the beginning nor the end of a record. */
export const isInsideRecord = ({ head }: SegmentScan): boolean =>
  head !== null && head.bytes < head.remainingBytes;

/** Whether consecutive segments fit together. All but the first and the last are inside a record. */
export function doSegmentsJoin([first, ...others]: readonly SegmentScan[]): boolean {
  if (first === undefined || isInsideRecord(first)) return true;
  let record = first.tail;
  if (
    others.some(({ firstPage }) => (firstPage ?? first.firstPage)?.magic !== first.firstPage?.magic)
  ) {
    return false;
  }
  for (const { head, startsAfresh, firstLink } of others) {
    if (head === null) return record === null ? isLinked(first, firstLink) : !startsAfresh;
    if (record === null || head.remainingBytes !== countMissingBytes(record)) return false;
    record = appendFragment(record, head);
  }
  return mayBeValid(record);
}

/** Segments from two histories can each be intact, and differ only in this link. */
const isLinked = ({ lastRecordAt }: SegmentScan, link: number): boolean =>
  link === 0 || lastRecordAt === null || link === lastRecordAt;

const countMissingBytes = ({ remainingBytes, bytes }: RecordFragment): number =>
  remainingBytes - bytes;

const mayBeValid = (record: RecordFragment | null): boolean =>
  record === null ||
  countMissingBytes(record) > 0 ||
  (record.bytes >= WAL_RECORD_HEADER.bytes && hasValidChecksum(viewOf(record.start), record.crc));

function appendFragment(record: RecordFragment, next: RecordFragment): RecordFragment {
  const joined = Uint8Array.from([...record.start, ...next.start]);
  const crc = updateCrc32c(record.crc, viewOf(joined), WAL_RECORD_HEADER.bytes, joined.length);
  return {
    remainingBytes: record.remainingBytes,
    bytes: record.bytes + next.bytes,
    start: joined.subarray(0, WAL_RECORD_HEADER.bytes),
    crc: joinCrc32c(crc, next.crc, next.bytes - next.start.length),
  };
}
