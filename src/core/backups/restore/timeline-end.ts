/**
 * A timeline that ended in a promotion never completes its last segment. Its last records are archived
 * only in the first segment of a later timeline, which starts with a copy of them (xlog.c,
 * `XLogInitNewTimeline`). Up to the fork, that file stands in for the missing one.
 */
import { segmentRangeEndLsn, type ArchiveContents } from '../archive/backups';
import {
  containsSegment,
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../archive/inventory';
import { segmentNumberBeforeLsn } from '../archive/wal-files';
import { latestPosition, positionAt, precedes } from '../../postgres/position';
import {
  listForks,
  type TimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { listTimelineWal, type ReplayRange } from './replay-range';

/**
 * Returns a timeline's WAL, and the archive as if it had that timeline's last segment. A timeline whose
 * own WAL continues after its last fork keeps that WAL: a restore or a failover abandoned it.
 */
export function extendToFork(
  lineage: TimelineHistory,
  archive: ArchiveContents,
  histories: TimelineHistoryFiles,
): { readonly contents: ArchiveContents; readonly wal: ReplayRange } {
  const { timeline } = lineage;
  const { inventory, segmentBytes, partialSegmentEnds = [] } = archive;
  const own = listTimelineWal(lineage, archive);
  const forks = listForks(timeline, histories);
  const { lsn: endLsn } = latestPosition(
    positionAt(own, own.endLsn),
    ...forks.map(({ lsn }) => ({ timeline, lsn })),
  );
  const number = segmentNumberBeforeLsn(endLsn, segmentBytes);
  const last = { timeline, from: number, to: number };
  const successor = forks.find(
    (each) =>
      !precedes(own, each.lsn, endLsn) &&
      containsSegment(inventory, { ...each, number }) &&
      !precedes(each, segmentRangeEndLsn({ ...each, to: number }, archive), endLsn),
  );
  const isComplete =
    !precedes(own, own.endLsn, endLsn) ||
    archive.backups.some(
      (each) => each.timeline === timeline && precedes(own, endLsn, each.stopLsn),
    );
  if (successor === undefined || isComplete) return { contents: archive, wal: own };
  const segments = mergeSegmentInventories(subtractSegmentInventory(own.segments, [last]), [
    { ...last, timeline: successor.timeline },
  ]);
  return {
    wal: { ...own, segments, endLsn },
    contents: {
      ...archive,
      inventory: mergeSegmentInventories(inventory, [last]),
      partialSegmentEnds: [{ timeline, lsn: endLsn }, ...partialSegmentEnds],
    },
  };
}
