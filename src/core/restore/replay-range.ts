/** The WAL that recovery is given, and where it is expected to end. */
import { type RestorableArchive } from '../archive/choose-backup';
import { contains, fromNumber, inventoryOf, subtract, type Inventory } from '../archive/inventory';
import { segmentAt, segmentBefore, segmentStart } from '../archive/wal-files';
import { compareLsn, furthestLsn, type Lsn } from '../postgres/lsn';
import { type Chosen } from './later-wal';
import { type RestoreTarget } from './target';

export interface ReplayRange {
  readonly segments: Inventory;
  /** Recovery fails if it ends in an earlier segment. */
  readonly walEndsAtLsn: Lsn | null;
  /** Where the contents of the final, open segment end; null if replay does not end in one. */
  readonly openEndLsn: Lsn | null;
}

export function replayRange(
  { point }: RestoreTarget,
  { backup, segments: all, walEndsAtLsn, reach: { untilLsn, hole } }: Chosen,
  { begun = [], segmentBytes }: RestorableArchive,
): ReplayRange {
  const open = begun
    .map((end) => ({ ...end, number: segmentBefore(end.lsn, segmentBytes) }))
    .filter((each) => contains(all, each));
  // PostgreSQL prefers the archive's file to the backup's own, even if the backup's is longer.
  const shorter = open.filter(({ lsn }) => compareLsn(lsn, backup.stopLsn) < 0);
  const segments = subtract(all, inventoryOf(shorter));
  const openEndLsn = open.some(({ lsn }) => lsn === untilLsn) ? untilLsn : null;
  if (hole === null || point.kind !== 'lsn') return { segments, walEndsAtLsn, openEndLsn };
  // The requested position precedes the gap, so the WAL after the gap is not expected.
  const lastStart = segmentStart(segmentAt(untilLsn, segmentBytes), segmentBytes);
  return {
    segments: subtract(segments, fromNumber(segments, hole.to + 1)),
    walEndsAtLsn: furthestLsn([lastStart, backup.stopLsn]),
    openEndLsn,
  };
}
