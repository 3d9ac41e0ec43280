/** Chooses what to bring back from the off-site store for a target that is older than the local archive. */
import { describeTimelineMismatch, sortByStopLsn, type BaseBackup } from '../archive/backups';
import { type RestoreRequest } from '../archive/choose-backup';
import { containsSegment } from '../archive/inventory';
import { type SegmentInventory } from '../../model/types/archive';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  parseWalSegmentName,
  segmentNumberAtLsn,
} from '../archive/wal-files';
import { hasReached, positionAt } from '../../postgres/position';
import { findTimelineHistory } from '../../postgres/timelines';
import { type DownloadPlan } from './choose';
import { getRemoteFileIndexKey } from './items';
import { listAvailableBackups, type RemoteDatabaseArchive } from './stored-database';

export interface PresentFiles {
  readonly backups: readonly string[];
  readonly inventory: SegmentInventory;
  /** Whether to omit the WAL after the backup that follows the target. Recovery rarely needs it. */
  readonly stopsAtNextBackup: boolean;
}

export function selectMissingFiles(
  plan: DownloadPlan,
  { target: { point } }: RestoreRequest,
  database: RemoteDatabaseArchive,
  present: PresentFiles,
): Pick<DownloadPlan, 'backups' | 'segments'> {
  const lineage = findTimelineHistory(plan.end.timeline, plan.histories);
  const followsTarget = ({ id, timeline, stopLsn }: BaseBackup): boolean => {
    if (point.kind === 'lsn') {
      return !hasReached(
        positionAt(lineage ?? plan.end, point.lsn),
        { timeline, lsn: stopLsn },
        { diverged: true, unknown: true },
      );
    }
    return point.kind !== 'latest' && plan.backups.every((planned) => planned < id);
  };

  const next = sortByStopLsn(listAvailableBackups(database))
    .filter((each) => lineage !== null && describeTimelineMismatch(each, lineage) === null)
    .find(followsTarget);
  const last =
    next === undefined || !present.stopsAtNextBackup
      ? Infinity
      : segmentNumberAtLsn(next.stopLsn, DEFAULT_WAL_SEGMENT_BYTES) + 1;
  return {
    backups: plan.backups.filter((id) => !present.backups.includes(id)),
    segments: plan.segments.filter((item) => {
      const segment = parseWalSegmentName(getRemoteFileIndexKey(item), DEFAULT_WAL_SEGMENT_BYTES);
      return (
        segment !== null && segment.number <= last && !containsSegment(present.inventory, segment)
      );
    }),
  };
}
