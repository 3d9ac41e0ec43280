/**
 * Names of the files in `pg_wal` (access/xlog_internal.h; manual: "WAL Internals", "Continuous
 * Archiving"). A segment name is `<timeline><high><low>`, with eight hexadecimal digits each. The
 * segment number is `high × (4 GB / segment size) + low`. It depends on the segment size chosen by
 * initdb, but the syntax of the name does not.
 */
import { formatLsn, locateLsn, type Lsn, offsetInSegment } from '../../postgres/lsn';

/** A file that PostgreSQL archives or restores. */
export type WalFile =
  /** A complete segment, as read during replay. */
  | { readonly kind: 'segment'; readonly timeline: number; readonly segment: string }
  /**
   * The last segment of a timeline that ended mid-segment. The new timeline's segment with the same
   * number starts with the same WAL, and PostgreSQL never requests the partial file.
   */
  | { readonly kind: 'partial'; readonly timeline: number; readonly segment: string }
  /** The backup history file for a base backup that started at `offsetBytes` in this segment. */
  | {
      readonly kind: 'label';
      readonly timeline: number;
      readonly segment: string;
      readonly offsetBytes: number;
    }
  /** A timeline history file. */
  | { readonly kind: 'history'; readonly timeline: number };

/**
 * Identifies a WAL segment by timeline and segment number. Segment numbers depend on the configured
 * segment size.
 */
export interface WalSegment {
  readonly timeline: number;
  readonly number: number;
}

/**
 * The default value for initdb's `--wal-segsize`, which accepts powers of two from 1 MB to 1 GB.
 */
export const DEFAULT_WAL_SEGMENT_BYTES = 16 * 1024 ** 2;

const FORM = /^([0-9A-F]{8})(?:([0-9A-F]{16})(\.partial|\.([0-9A-F]{8})\.backup)?|\.history)$/;
/** The number of bytes addressed by the low 32 bits of an LSN. */
const HIGH_BYTES = 2 ** 32;

/**
 * Parses a WAL file name, or returns null if it is invalid. The name must match PostgreSQL's format
 * exactly, so untrusted input cannot cause path traversal.
 */
export function parseWalFileName(name: string): WalFile | null {
  const [, head, tail, ending = '', offset] = FORM.exec(name) ?? [];
  if (head === undefined) return null;
  const timeline = parseInt(head, 16);
  // Timeline 0 is invalid (access/xlogdefs.h).
  if (timeline === 0) return null;
  if (tail === undefined) return { kind: 'history', timeline };
  const segment = `${head}${tail}`;
  if (offset !== undefined) {
    return { kind: 'label', timeline, segment, offsetBytes: parseInt(offset, 16) };
  }
  return { kind: ending === '.partial' ? 'partial' : 'segment', timeline, segment };
}

/** The inverse of `parseWalFileName`. */
export function formatWalFileName(file: WalFile): string {
  switch (file.kind) {
    case 'segment':
      return file.segment;
    case 'partial':
      return `${file.segment}.partial`;
    case 'label':
      return `${file.segment}.${digits(file.offsetBytes)}.backup`;
    case 'history':
      return `${digits(file.timeline)}.history`;
  }
}

/** Parses a WAL segment name. Returns null if the name is invalid for this segment size. */
export function parseWalSegmentName(name: string, segmentBytes: number): WalSegment | null {
  const file = parseWalFileName(name);
  if (file?.kind !== 'segment') return null;
  const low = parseInt(name.slice(16), 16);
  const perHigh = HIGH_BYTES / segmentBytes;
  if (low >= perHigh) return null;
  return { timeline: file.timeline, number: parseInt(name.slice(8, 16), 16) * perHigh + low };
}

/** The inverse of `parseWalSegmentName`. */
export function formatSegmentName({ timeline, number }: WalSegment, segmentBytes: number): string {
  const perHigh = HIGH_BYTES / segmentBytes;
  return [timeline, Math.floor(number / perHigh), number % perHigh].map(digits).join('');
}

/** The name of the segment that contains the byte at `lsn`. */
export const segmentNameAtLsn = (timeline: number, lsn: Lsn, segmentBytes: number): string =>
  formatSegmentName({ timeline, number: segmentNumberAtLsn(lsn, segmentBytes) }, segmentBytes);

export type SegmentFile = Extract<WalFile, { kind: 'segment' }>;

export const segmentFile = (segment: WalSegment, segmentBytes: number): SegmentFile => ({
  kind: 'segment',
  timeline: segment.timeline,
  segment: formatSegmentName(segment, segmentBytes),
});

export const nextSegment = ({ timeline, number }: WalSegment): WalSegment => ({
  timeline,
  number: number + 1,
});

/** The number of the segment that contains the byte at `lsn`. */
export const segmentNumberAtLsn = (lsn: Lsn, segmentBytes: number): number =>
  locateLsn(lsn, segmentBytes).number;

/** The number of the segment that contains the last byte before `lsn`. */
export function segmentNumberBeforeLsn(lsn: Lsn, segmentBytes: number): number {
  const { number, offset } = locateLsn(lsn, segmentBytes);
  return offset === 0 ? Math.max(0, number - 1) : number;
}

/** The LSN of the segment's first byte. */
export const segmentStartLsn = (number: number, segmentBytes: number): Lsn =>
  formatLsn(BigInt(number) * BigInt(segmentBytes));

/** The LSN just past the segment's last byte. */
export const segmentEndLsn = (number: number, segmentBytes: number): Lsn =>
  segmentStartLsn(number + 1, segmentBytes);

export interface SegmentFileUsage {
  readonly name: string;
  /** The number of bytes that contain WAL, counted from the start of the file. */
  readonly usedBytes: number;
}

/** The segment files that contain a timeline's WAL from `fromLsn` to `endLsn`. */
export function listSegmentFiles(
  range: { readonly timeline: number; readonly fromLsn: Lsn; readonly endLsn: Lsn },
  segmentBytes: number,
): readonly SegmentFileUsage[] {
  const { timeline, fromLsn, endLsn } = range;
  const last = segmentNumberBeforeLsn(endLsn, segmentBytes);
  const lastBytes = offsetInSegment(endLsn, last, segmentBytes);
  const parts: SegmentFileUsage[] = [];
  for (let number = segmentNumberAtLsn(fromLsn, segmentBytes); number <= last; number += 1) {
    const name = formatSegmentName({ timeline, number }, segmentBytes);
    parts.push({ name, usedBytes: number === last ? lastBytes : segmentBytes });
  }
  return parts;
}

/** The LSN just past the named segment, or null if `name` does not denote a complete segment. */
export function segmentFileEndLsn(name: string, segmentBytes: number): Lsn | null {
  const segment = parseWalSegmentName(name, segmentBytes);
  return segment === null ? null : segmentEndLsn(segment.number, segmentBytes);
}

/** The highest segment number that a 64-bit LSN allows. */
export const maxSegmentNumber = (segmentBytes: number): number => 2 ** 64 / segmentBytes - 1;

const digits = (value: number): string => value.toString(16).toUpperCase().padStart(8, '0');
