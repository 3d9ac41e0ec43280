/** Determines which WAL segments are supplied to recovery, and where replay is expected to end. */
import {
  segmentRangeEndLsn,
  type ArchiveContents,
  type BaseBackup,
  type UsableBackup,
} from '../archive/backups';
import {
  createSegmentInventory,
  filterSegmentsFrom,
  intersectSegmentInventories,
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../archive/inventory';
import { filterSegmentsByTimelineHistory } from '../archive/lineage-segments';
import { type SegmentInventory } from '../../model/types/archive';
import { segmentNumberBeforeLsn } from '../archive/wal-files';
import { advanceLsn, locateLsn, type Lsn, offsetInSegment } from '../../postgres/lsn';
import { byTimelineThenLsn, positionAt, precedes } from '../../postgres/position';
import { WAL_LONG_PAGE_HEADER, WAL_PAGE_BYTES, WAL_PAGE_HEADER } from '../../postgres/wal-layout';
import { type TimelineHistory } from '../../postgres/timelines';
import { type WalPosition } from '../../postgres/replication-types';
import { type RestoreTarget } from '../../model/types/restore';

/** The WAL that a recovery may read. Later WAL is withheld, so that replay ends where it was planned. */
export interface ReplayRange {
  /** The timeline whose history the segments follow. */
  readonly timeline: number;
  readonly segmentBytes: number;
  /** Each segment number appears on only one timeline. The last may be on a later one; see `extendToFork`. */
  readonly segments: SegmentInventory;
  readonly endLsn: Lsn;
}

/**
 * The bounds of the end of the last record that a recovery must replay, as read from the WAL beforehand.
 * They differ if only the starts of that record and of the next one are known.
 */
export interface ExpectedReplayEnd extends WalPosition {
  /** Null if replay may continue to the end of the WAL, including any that only the backup has. */
  readonly maxLsn: Lsn | null;
}

/** A backup, and the WAL that follows it. */
export interface RecoveryStart {
  readonly backup: BaseBackup;
  /** All archived WAL in the target timeline's history. There may be gaps. */
  readonly wal: ReplayRange;
  /**
   * The last LSN that recovery from this backup can reach, and any missing segments that prevent
   * further replay.
   */
  readonly replayRange: Pick<UsableBackup, 'untilLsn' | 'missingSegments'>;
}

/** Narrows the WAL of a timeline history to what a recovery from one backup may read. */
export function computeWalReplayRange(
  { point }: RestoreTarget,
  { wal, backup, replayRange: { missingSegments } }: RecoveryStart,
  archive: ArchiveContents,
): ReplayRange {
  const { partialSegmentEnds = [], segmentBytes } = archive;
  // Withhold open segments that end before the backup does. PostgreSQL prefers an archived segment
  // to the backup's own copy, even if the backup's copy contains more WAL.
  const shorter = partialSegmentEnds
    .filter(
      (end) => byTimelineThenLsn(positionAt(wal, end.lsn), positionAt(wal, backup.stopLsn)) < 0,
    )
    .map(({ timeline, lsn }) => ({ timeline, number: segmentNumberBeforeLsn(lsn, segmentBytes) }));
  // A target LSN precedes any gap, so the WAL after the gap is not needed.
  const afterGap =
    missingSegments !== null && point.kind === 'lsn'
      ? filterSegmentsFrom(wal.segments, missingSegments.to + 1)
      : [];
  const segments = subtractSegmentInventory(
    wal.segments,
    mergeSegmentInventories(createSegmentInventory(shorter), afterGap),
  );
  const last = segments.at(-1);
  const archivedLsn =
    last && (last.timeline > wal.timeline ? wal.endLsn : segmentRangeEndLsn(last, archive));
  const { stopLsn } = backup;
  const endLsn = archivedLsn && precedes(wal, stopLsn, archivedLsn) ? archivedLsn : stopLsn;
  return { ...wal, segments, endLsn };
}

/** The timeline of the file that supplies a segment, or undefined if the range lacks that segment. */
export const findSegmentTimeline = (
  { segments }: ReplayRange,
  number: number,
): number | undefined => segments.find(({ from, to }) => from <= number && number <= to)?.timeline;

/** The number of bytes of a segment that lie within the range. */
export const bytesInReplayRange = ({ endLsn, segmentBytes }: ReplayRange, number: number): number =>
  Math.min(segmentBytes, Math.max(0, offsetInSegment(endLsn, number, segmentBytes)));

/** Returns the end of the record that precedes the one at `lsn`. A page header can lie between them. */
export function previousRecordEndLsn(lsn: Lsn, segmentBytes: number): Lsn {
  const { offset } = locateLsn(lsn, segmentBytes);
  const header = offset < WAL_PAGE_BYTES ? WAL_LONG_PAGE_HEADER : WAL_PAGE_HEADER;
  const inPage = offset % WAL_PAGE_BYTES;
  return inPage <= header.bytes ? advanceLsn(lsn, -inPage) : lsn;
}

/** All archived WAL along a timeline history. There may be gaps. */
export function listTimelineWal(
  lineage: TimelineHistory,
  contents: Omit<ArchiveContents, 'backups'>,
): ReplayRange {
  const { segmentBytes, inventory } = contents;
  const segments = intersectSegmentInventories(
    filterSegmentsByTimelineHistory(lineage, segmentBytes),
    inventory,
  );
  const last = segments.at(-1);
  return {
    timeline: lineage.timeline,
    segmentBytes,
    segments,
    endLsn: last ? segmentRangeEndLsn(last, contents) : '0/0',
  };
}
