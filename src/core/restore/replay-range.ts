/** Determines which WAL segments are supplied to recovery, and where replay is expected to end. */
import { type RestorableArchive } from '../archive/choose-backup';
import {
  containsSegment,
  filterSegmentsFrom,
  createSegmentInventory,
  subtractSegmentInventory,
} from '../archive/inventory';
import { type SegmentInventory } from '../archive/types';
import { segmentNumberAtLsn, segmentNumberBeforeLsn, segmentStartLsn } from '../archive/wal-files';
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type SelectedBackup } from './later-wal';
import { type RestoreTarget } from './types';

export interface ReplayRange {
  readonly segments: SegmentInventory;
  /**
   * The expected end of the WAL. Recovery is considered to have failed if replay ends in an earlier
   * segment.
   */
  readonly walEndsAtLsn: Lsn | null;
  /**
   * The end of the WAL in the final open (partially written) segment, or null if replay does not
   * end in an open segment.
   */
  readonly openEndLsn: Lsn | null;
}

export function computeWalReplayRange(
  { point }: RestoreTarget,
  {
    backup,
    segments: all,
    walEndsAtLsn,
    replayRange: { untilLsn, missingSegments },
  }: SelectedBackup,
  { partialSegmentEnds = [], segmentBytes }: RestorableArchive,
): ReplayRange {
  const open = partialSegmentEnds
    .map((end) => ({ ...end, number: segmentNumberBeforeLsn(end.lsn, segmentBytes) }))
    .filter((each) => containsSegment(all, each));
  // Withhold open segments that end before the backup does. PostgreSQL prefers an archived segment
  // to the backup's own copy, even if the backup's copy contains more WAL.
  const shorter = open.filter(({ lsn }) => compareLsn(lsn, backup.stopLsn) < 0);
  const segments = subtractSegmentInventory(all, createSegmentInventory(shorter));
  const openEndLsn = open.some(({ lsn }) => lsn === untilLsn) ? untilLsn : null;
  if (missingSegments === null || point.kind !== 'lsn') {
    return { segments, walEndsAtLsn, openEndLsn };
  }
  // The archive has a gap, but the target LSN precedes it, so recovery is not expected to replay
  // any WAL after the gap.
  const lastStart = segmentStartLsn(segmentNumberAtLsn(untilLsn, segmentBytes), segmentBytes);
  return {
    segments: subtractSegmentInventory(
      segments,
      filterSegmentsFrom(segments, missingSegments.to + 1),
    ),
    walEndsAtLsn: maxLsn([lastStart, backup.stopLsn]),
    openEndLsn,
  };
}
