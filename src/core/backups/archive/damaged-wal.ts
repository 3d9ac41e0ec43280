/** Decides what follows from a WAL segment with invalid pages or records. */
import { type TimelineHistory } from '../../postgres/timelines';
import { describeTimelineMismatch, type ArchiveContents } from './backups';
import {
  createSegmentInventory,
  filterSegmentsFrom,
  intersectSegmentInventories,
  subtractSegmentInventory,
} from './inventory';
import { filterSegmentsByTimelineHistory, isSegmentInTimelineHistory } from './lineage-segments';
import { type SegmentInventory } from '../../model/types/archive';
import {
  formatSegmentName,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
  type WalFile,
  type WalSegment,
} from './wal-files';

/**
 * Whether a segment may end early without being damaged. PostgreSQL archives the unfinished and
 * recycled segments of a timeline that has ended under the names of complete segments.
 */
export const mayBeUnfinished = (
  segment: WalSegment,
  newest: TimelineHistory,
  segmentBytes: number,
): boolean =>
  segment.timeline <= newest.timeline && !isSegmentInTimelineHistory(segment, newest, segmentBytes);

/**
 * Names the note that a damaged segment had `bytes` of WAL. It has the form of a backup history file,
 * which is uploaded and expired with the WAL, and which a restore takes as proof that WAL reached that
 * position. The odd offset cannot be the start of a backup.
 */
export const damageNoteFile = (
  { timeline, segment }: { readonly timeline: number; readonly segment: string },
  bytes: number,
): WalFile => ({ kind: 'label', timeline, segment, offsetBytes: (bytes - 2) | 1 });

/** Returns the first missing segment of each timeline that begins with a gap. */
export const listGapSegments = (
  { timeline, history }: TimelineHistory,
  segmentBytes: number,
): SegmentInventory =>
  createSegmentInventory(
    history.flatMap(({ hasGap, endLsn }, index) =>
      hasGap === true
        ? {
            timeline: history[index + 1]?.timeline ?? timeline,
            number: segmentNumberAtLsn(endLsn, segmentBytes),
          }
        : [],
    ),
  );

/**
 * Returns the first damaged segment that keeps even the newest backup from reaching the present.
 * The inventory includes the segments that other servers can supply.
 */
export function findBlockingDamage(
  { backups, inventory, segmentBytes }: ArchiveContents,
  damaged: SegmentInventory,
  lineage: TimelineHistory,
): string | null {
  const stops = backups
    .filter((backup) => describeTimelineMismatch(backup, lineage) === null)
    .map(({ stopLsn }) => segmentNumberBeforeLsn(stopLsn, segmentBytes));
  if (stops.length === 0) return null;
  const needed = filterSegmentsFrom(
    filterSegmentsByTimelineHistory(lineage, segmentBytes),
    Math.max(...stops),
  );
  const [first] = intersectSegmentInventories(needed, subtractSegmentInventory(damaged, inventory));
  return first === undefined
    ? null
    : formatSegmentName({ timeline: first.timeline, number: first.from }, segmentBytes);
}
