/** The WAL that recovery is given, and where it is expected to end. */
import { type RestorableArchive } from '../archive/choose-backup';
import {
  containsSegment,
  segmentsStartingAt,
  buildInventory,
  subtractInventory,
  type SegmentInventory,
} from '../archive/inventory';
import { segmentNumberAt, segmentNumberBefore, segmentStart } from '../archive/wal-files';
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type ChosenBackup } from './later-wal';
import { type RestoreTarget } from './target';

export interface ReplayRange {
  readonly segments: SegmentInventory;
  /** Recovery fails if it ends in an earlier segment. */
  readonly walEndsAtLsn: Lsn | null;
  /** Where the contents of the final, open segment end; null if replay does not end in one. */
  readonly openEndLsn: Lsn | null;
}

export function replayRange(
  { point }: RestoreTarget,
  { backup, segments: all, walEndsAtLsn, reach: { untilLsn, hole } }: ChosenBackup,
  { begun = [], segmentBytes }: RestorableArchive,
): ReplayRange {
  const open = begun
    .map((end) => ({ ...end, number: segmentNumberBefore(end.lsn, segmentBytes) }))
    .filter((each) => containsSegment(all, each));
  // PostgreSQL prefers the archive's file to the backup's own, even if the backup's is longer.
  const shorter = open.filter(({ lsn }) => compareLsn(lsn, backup.stopLsn) < 0);
  const segments = subtractInventory(all, buildInventory(shorter));
  const openEndLsn = open.some(({ lsn }) => lsn === untilLsn) ? untilLsn : null;
  if (hole === null || point.kind !== 'lsn') return { segments, walEndsAtLsn, openEndLsn };
  // The requested position precedes the gap, so the WAL after the gap is not expected.
  const lastStart = segmentStart(segmentNumberAt(untilLsn, segmentBytes), segmentBytes);
  return {
    segments: subtractInventory(segments, segmentsStartingAt(segments, hole.to + 1)),
    walEndsAtLsn: maxLsn([lastStart, backup.stopLsn]),
    openEndLsn,
  };
}
