/**
 * Detects persistent gaps in a server's archive, as opposed to gaps that archive repair is still
 * filling.
 */
import {
  timelineHistoryFileName,
  newestTimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { sortByStopLsn, describeTimelineMismatch, type ArchiveContents } from './backups';
import {
  countSegments,
  filterSegmentsFrom,
  intersectSegmentInventories,
  subtractSegmentInventory,
} from './inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { formatSegmentName, segmentNumberBeforeLsn } from './wal-files';
import { filterSegmentsByTimelineHistory } from './lineage-segments';

export interface ArchiveGapCheckInput extends ArchiveContents {
  /**
   * All segments known to have been archived on any server, including segments that have since been
   * lost.
   */
  readonly known: SegmentInventory;
  readonly histories: TimelineHistoryFiles;
  readonly hasHistory: (timeline: number) => boolean;
}

export interface ArchiveGap {
  /** The first missing file. */
  readonly file: string;
  /**
   * The number of archived segments before the gap. Repair fetches the oldest segments first, so a
   * growing count indicates progress.
   */
  readonly segmentsBefore: number;
}

export interface TrackedArchiveGap extends ArchiveGap {
  readonly stalledMs: number;
  readonly seenAtMs: number;
}

/**
 * How long a gap must last to count as persistent. This is longer than two repair passes plus the
 * timeout for fetching one file.
 */
const PERSISTENT_AFTER_MS = 90_000;

/** Finds the first missing file that is needed to replay WAL from the archive's oldest backup. */
export function findArchiveGap(archive: ArchiveGapCheckInput): ArchiveGap | null {
  const { segmentBytes, inventory, histories } = archive;
  const lineage = newestTimelineHistory(histories);
  const oldest = sortByStopLsn(archive.backups).find(
    (each) => describeTimelineMismatch(each, lineage) === null,
  );
  if (oldest === undefined) return null;
  const history = [...lineage.history, lineage].find(
    ({ timeline }) =>
      timeline > oldest.timeline && timeline in histories && !archive.hasHistory(timeline),
  );
  if (history !== undefined) {
    return { file: timelineHistoryFileName(history.timeline), segmentsBefore: 0 };
  }
  const first = segmentNumberBeforeLsn(oldest.stopLsn, segmentBytes);
  const needed = filterSegmentsFrom(filterSegmentsByTimelineHistory(lineage, segmentBytes), first);
  const last = intersectSegmentInventories(needed, archive.known).at(-1);
  const [hole] = subtractSegmentInventory(needed, inventory);
  if (hole === undefined || last === undefined || hole.from > last.to) return null;
  return {
    file: formatSegmentName({ timeline: hole.timeline, number: hole.from }, segmentBytes),
    segmentsBefore:
      countSegments(inventory) - countSegments(filterSegmentsFrom(inventory, hole.from)),
  };
}

/**
 * Tracks how long the repair of a gap has been stalled, excluding any time during which archiving
 * is paused.
 */
export function trackArchiveGap(
  before: TrackedArchiveGap | null,
  gap: ArchiveGap | null,
  { nowMs, isPaused }: { readonly nowMs: number; readonly isPaused: boolean },
): TrackedArchiveGap | null {
  if (gap === null) return null;
  if (before?.file !== gap.file || gap.segmentsBefore > before.segmentsBefore) {
    return { ...gap, stalledMs: 0, seenAtMs: nowMs };
  }
  const stalledMs = before.stalledMs + (isPaused ? 0 : nowMs - before.seenAtMs);
  return { ...gap, stalledMs, seenAtMs: nowMs };
}

export const isPersistentArchiveGap = (gap: TrackedArchiveGap | null): gap is TrackedArchiveGap =>
  gap !== null && gap.stalledMs >= PERSISTENT_AFTER_MS;
