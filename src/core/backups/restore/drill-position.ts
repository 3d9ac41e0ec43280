/**
 * Checks that a restore drill, or the standby that takes a backup, has all the WAL that the primary
 * had written when the task started.
 */
import { type WalEndPosition } from '../archive/archive-lag';
import { hasReached, positionAt } from '../../postgres/position';
import {
  isInTimelineHistory,
  findTimelineHistory,
  type TimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { type RecoveryProblem } from '../../model/types/restore';

/** Returns a predicate for the copy, or null if it is complete. `lineage` is that of `reached`. */
export function describeMissingCommits(
  reached: WalEndPosition,
  primary: WalEndPosition,
  lineage: TimelineHistory | null,
): string | null {
  const isComplete =
    lineage !== null &&
    isInTimelineHistory(primary, lineage) &&
    hasReached(positionAt(lineage, reached.lsn), primary, { diverged: false, unknown: false });
  return isComplete
    ? null
    : `ends at ${reached.lsn} on timeline ${reached.timeline}, but the primary was at ${primary.lsn} on timeline ${primary.timeline}`;
}

export function verifyDrillEndLsn(
  reached: WalEndPosition,
  primary: WalEndPosition,
  histories: TimelineHistoryFiles,
): RecoveryProblem | null {
  const lineage = findTimelineHistory(reached.timeline, histories);
  const missing = describeMissingCommits(reached, primary, lineage);
  if (missing === null) return null;
  const message = `could not restore the latest commits: the restored copy ${missing} when the drill started. Check the WalArchived and OffSiteCopy conditions, then repeat the drill`;
  return { reason: 'RestoreIncomplete', message };
}
