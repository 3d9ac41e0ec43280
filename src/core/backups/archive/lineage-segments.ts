/**
 * Determines the segments that replay needs to reach a timeline. Timeline switches usually occur
 * mid-segment, and the new timeline's first segment starts with a copy of the old timeline's WAL up
 * to the switch point (xlog.c, `XLogInitNewTimeline`). The segment containing the switch therefore
 * belongs to the new timeline, and the old timeline's file with that number is excluded.
 */
import { timelineRanges, type TimelineHistory } from '../../postgres/timelines';
import { containsSegment, mergeSegmentInventories } from './inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { maxSegmentNumber, segmentNumberAtLsn, type WalSegment } from './wal-files';

/**
 * Returns all WAL segments along a timeline history. Each segment number belongs to exactly one
 * timeline.
 */
export function filterSegmentsByTimelineHistory(
  lineage: TimelineHistory,
  segmentBytes: number,
): SegmentInventory {
  const known = lineageSegmentsCache.get(lineage.history);
  if (known?.timeline === lineage.timeline && known.segmentBytes === segmentBytes) {
    return known.segments;
  }
  const segments = computeLineageSegments(lineage, segmentBytes);
  lineageSegmentsCache.set(lineage.history, { timeline: lineage.timeline, segmentBytes, segments });
  return segments;
}

/** The result is needed for every archived or restored file, and its cost grows with each timeline. */
const lineageSegmentsCache = new WeakMap<
  TimelineHistory['history'],
  { readonly timeline: number; readonly segmentBytes: number; readonly segments: SegmentInventory }
>();

function computeLineageSegments(lineage: TimelineHistory, segmentBytes: number): SegmentInventory {
  const ranges = timelineRanges(lineage).map(({ timeline, fromLsn, endLsn }) => ({
    timeline,
    from: segmentNumberAtLsn(fromLsn, segmentBytes),
    to:
      endLsn === null
        ? maxSegmentNumber(segmentBytes)
        : segmentNumberAtLsn(endLsn, segmentBytes) - 1,
  }));
  // Drop empty ranges. They occur when a timeline starts and ends within the same segment.
  return mergeSegmentInventories(ranges.filter(({ from, to }) => from <= to));
}

/**
 * Whether replay along a timeline history may read this segment.
 *
 * Segments outside the history must not be given to PostgreSQL, because it would accept them. It
 * looks for a segment on every timeline that starts at or before that segment, newest first,
 * without checking where each timeline ended (xlogrecovery.c, `XLogFileReadAnyTLI`). If the new
 * timeline's first segment is not archived yet, PostgreSQL therefore requests the same segment on
 * the old timeline. A former primary that kept writing may have archived that file, in which case
 * replay would continue past the switch point into diverged WAL.
 */
export const isSegmentInTimelineHistory = (
  segment: WalSegment,
  lineage: TimelineHistory,
  segmentBytes: number,
): boolean => containsSegment(filterSegmentsByTimelineHistory(lineage, segmentBytes), segment);
