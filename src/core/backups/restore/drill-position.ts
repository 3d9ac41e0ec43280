/**
 * Checks that a restore drill recovered all the WAL that the primary had written when the drill
 * started.
 */
import { type WalEndPosition } from '../archive/archive-lag';
import { hasReached, positionAt } from '../../postgres/position';
import {
  isInTimelineHistory,
  findTimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { type RecoveryProblem } from '../../model/types/restore';

export function verifyDrillEndLsn(
  reached: WalEndPosition,
  primary: WalEndPosition,
  histories: TimelineHistoryFiles,
): RecoveryProblem | null {
  const lineage = findTimelineHistory(reached.timeline, histories);
  const isSameHistory = lineage !== null && isInTimelineHistory(primary, lineage);
  if (
    isSameHistory &&
    hasReached(positionAt(lineage, reached.lsn), primary, { diverged: false, unknown: false })
  ) {
    return null;
  }
  return {
    reason: 'RestoreIncomplete',
    message:
      `could not restore the latest commits: the restored copy ends at ${reached.lsn} on timeline ${reached.timeline}, ` +
      `but the primary was at ${primary.lsn} on timeline ${primary.timeline} when the drill started. ` +
      'Check the WalArchived and OffSiteCopy conditions, then repeat the drill',
  };
}
