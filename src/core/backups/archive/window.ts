/**
 * Computes the recovery window, the range within which point-in-time recovery from the archive is
 * possible. Replay starts at a backup and stops at the first missing segment, so no point between
 * that segment and the end of the next backup is recoverable.
 */
import { type Lsn } from '../../postgres/lsn';
import { byTimelineThenLsn, hasReached, positionAt } from '../../postgres/position';
import {
  timelineHistoryFileName,
  findTimelineHistory,
  type TimelineHistoryFiles,
  type TimelineHistory,
} from '../../postgres/timelines';
import {
  isUsableBackup,
  computeReplayRanges,
  type ArchiveContents,
  type BackupReplayRange,
  type UsableBackup,
} from './backups';
import { filterSegmentsFrom } from './inventory';
import { type SegmentRange } from '../../model/types/archive';
import { segmentNumberAtLsn, segmentNumberBeforeLsn } from './wal-files';
import { filterSegmentsByTimelineHistory } from './lineage-segments';

export interface RecoveryWindow {
  readonly timeline: number;
  /** The end of the oldest usable backup, or null if there is none. */
  readonly earliest: { readonly lsn: Lsn; readonly atMs: number } | null;
  /** The end of the last segment that replay can reach. */
  readonly latestLsn: Lsn | null;
  /** Unrecoverable ranges between `earliest` and `latestLsn`. */
  readonly gaps: readonly RecoveryWindowGap[];
  /** The missing segments that stop replay at `latestLsn`, or null if there is no later WAL. */
  readonly missingSegments: SegmentRange | null;
  /** All backups, ordered by stop LSN. */
  readonly backups: readonly BackupReplayRange[];
}

export interface RecoveryWindowGap {
  readonly fromLsn: Lsn;
  /** The stop LSN and stop time of the first backup after the gap. */
  readonly toLsn: Lsn;
  readonly toMs: number;
  /** The missing segments. */
  readonly missingSegments: SegmentRange;
  /**
   * True if the archive has no WAL after the gap. In that case, the first backup after the gap
   * includes WAL that is newer than anything archived.
   */
  readonly isAtEnd: boolean;
}

/** Computes the recovery window for a target timeline, across timeline switches. */
export function computeRecoveryWindow(
  contents: ArchiveContents,
  histories: TimelineHistoryFiles,
  timeline: number,
): RecoveryWindow {
  const lineage = findTimelineHistory(timeline, histories);
  const because = `the history of timeline ${timeline} is unknown: ${timelineHistoryFileName(timeline)} is missing from the archive`;
  const backups: readonly BackupReplayRange[] =
    lineage === null
      ? contents.backups.map((backup) => ({ kind: 'unusable', backup, because }))
      : computeReplayRanges(contents, lineage);
  const usable = backups.filter(isUsableBackup);
  const last = findFurthestBackup(usable, timeline);
  const oldest = usable[0]?.backup;
  return {
    timeline,
    earliest: oldest === undefined ? null : { lsn: oldest.stopLsn, atMs: oldest.stoppedAtMs },
    latestLsn: last?.untilLsn ?? null,
    gaps: lineage === null ? [] : findGaps(usable, lineage, contents.segmentBytes),
    missingSegments: last?.missingSegments ?? null,
    backups,
  };
}

/**
 * Finds the gaps in the recovery window. A gap precedes every backup whose stop LSN cannot be
 * reached by replaying an earlier backup. `usable` must be ordered by stop LSN.
 */
function findGaps(
  usable: readonly UsableBackup[],
  lineage: TimelineHistory,
  segmentBytes: number,
): readonly RecoveryWindowGap[] {
  const lineageSegments = filterSegmentsByTimelineHistory(lineage, segmentBytes);
  let furthest: UsableBackup | null = null;
  return usable.flatMap((each): RecoveryWindowGap[] => {
    const { stopLsn: toLsn, stoppedAtMs: toMs } = each.backup;
    const before = furthest;
    furthest = findFurthestBackup(before === null ? [each] : [before, each], lineage.timeline);
    if (before === null) return [];
    const { untilLsn: fromLsn } = before;
    const stop = positionAt(each.backup, toLsn);
    if (hasReached(positionAt(lineage, fromLsn), stop, { diverged: false, unknown: false })) {
      return [];
    }
    // The segments in between, up to the first timeline switch.
    const [next] = filterSegmentsFrom(lineageSegments, segmentNumberAtLsn(fromLsn, segmentBytes));
    const last = segmentNumberBeforeLsn(toLsn, segmentBytes);
    const missingSegments =
      before.missingSegments ?? (next && { ...next, to: Math.min(next.to, last) });
    return missingSegments === undefined
      ? []
      : [{ fromLsn, toLsn, toMs, missingSegments, isAtEnd: before.missingSegments === null }];
  });
}

const findFurthestBackup = (
  usable: readonly UsableBackup[],
  timeline: number,
): UsableBackup | null =>
  usable.reduce<UsableBackup | null>(
    (far, each) =>
      far === null ||
      byTimelineThenLsn({ timeline, lsn: each.untilLsn }, { timeline, lsn: far.untilLsn }) > 0
        ? each
        : far,
    null,
  );
