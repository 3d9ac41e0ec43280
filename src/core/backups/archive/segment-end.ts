/** Finds where the WAL ends in a segment that may be unfinished, recycled or damaged. */
import { viewOf } from '../../postgres/crc32c';
import { WAL_PAGE_BYTES, WAL_PAGE_HEADER } from '../../postgres/wal-layout';
import { SegmentScanner, type SegmentScan, type WalOrigin } from './segment-scanner';
import { type WalSegment } from './wal-files';

export interface SegmentEnd {
  /** Where replay ends, or 0 if no record ends in this segment. */
  readonly replayBytes: number;
  /** How far PostgreSQL has written. Any later bytes are zeros, or belong to a recycled segment. */
  readonly writtenBytes: number;
  /** Why the WAL between the two is unreadable. A record that was cut off is not damage. */
  readonly damage: string | null;
}

/** `data` is the segment, or its beginning. */
export function findSegmentEnd(
  data: Uint8Array,
  segment: WalSegment,
  origin: WalOrigin,
): SegmentEnd {
  const scanUpTo = (bytes: number): SegmentScan => {
    const scanner = new SegmentScanner(segment, origin);
    scanner.push(data.subarray(0, bytes));
    return scanner.scan;
  };
  const { problem, validBytes, tail } = scanUpTo(data.length);
  if (problem === null) {
    // Replay skips the rest of a segment after a switch record.
    const isFinished = data.length === origin.segmentBytes && tail === null && validBytes > 0;
    return {
      replayBytes: isFinished ? data.length : validBytes,
      writtenBytes: data.length,
      damage: null,
    };
  }
  const pageBytes = measureOwnPages(data, segment.number * origin.segmentBytes);
  const usedBytes = data.subarray(0, pageBytes).findLastIndex((byte) => byte !== 0) + 1;
  if (usedBytes <= validBytes) {
    return { replayBytes: validBytes, writtenBytes: validBytes, damage: null };
  }
  const damage = scanUpTo(pageBytes).problem;
  return { replayBytes: validBytes, writtenBytes: damage === null ? pageBytes : usedBytes, damage };
}

/** Returns the end of the last page that was written at its present address. */
function measureOwnPages(data: Uint8Array, address: number): number {
  const view = viewOf(data);
  let bytes = 0;
  for (let at = 0; at + WAL_PAGE_HEADER.bytes <= data.length; at += WAL_PAGE_BYTES) {
    if (view.getBigUint64(at + WAL_PAGE_HEADER.addressAt, true) === BigInt(address + at)) {
      bytes = Math.min(at + WAL_PAGE_BYTES, data.length);
    }
  }
  return bytes;
}
