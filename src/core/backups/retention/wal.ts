/**
 * Decides which archived WAL can be deleted. WAL is kept if any retained backup may need it to
 * recover along any timeline. Segments are deleted only from the beginning of each timeline.
 * History files are always kept, because they are tiny and recovery depends on them.
 */
import { type Lsn } from '../../postgres/lsn';
import {
  findTimelineHistory,
  newestTimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { type ArchiveContents, type BaseBackup } from '../archive/backups';
import { formatSegmentName, segmentNumberAtLsn } from '../archive/wal-files';
import { findNeededWal } from './needed-wal';

export interface WalRetentionInput extends ArchiveContents {
  readonly histories: TimelineHistoryFiles;
}

export interface RetainedBackupSet {
  readonly kept: readonly BaseBackup[];
  readonly isAnyUsable: boolean;
  /** If there are no backups, WAL before this LSN expires. */
  readonly oldestNeededLsn?: Lsn | undefined;
}

export interface WalRetentionDecision {
  readonly timeline: number;
  /** Segments below this number may be deleted. */
  readonly below: number;
  readonly because: string;
}

/** For each timeline that has archived WAL, determines the oldest segment to keep. */
export function decideWalRetention(
  archive: WalRetentionInput,
  retained: RetainedBackupSet,
): readonly WalRetentionDecision[] {
  const timelines = [...new Set(archive.inventory.map(({ timeline }) => timeline))];
  if (archive.backups.length === 0) {
    return timelines.map((timeline) => withoutBackup(timeline, archive, retained.oldestNeededLsn));
  }
  if (!retained.isAnyUsable) {
    return timelines.map((timeline) => retainAllWal(timeline, 'no backup is usable'));
  }
  const needs = findNeededWal(retained.kept, { ...archive, timelines });
  const [oldest] = retained.kept
    .map(({ id, startLsn }) => ({ id, from: segmentNumberAtLsn(startLsn, archive.segmentBytes) }))
    .toSorted((a, b) => a.from - b.from);
  return timelines.map((timeline) => {
    const needed = needs.get(timeline);
    if (needed === undefined) return decideUnreachableTimeline(timeline, archive);
    // A timeline whose history is unknown could descend from any backup.
    const first =
      findTimelineHistory(timeline, archive.histories) === null ? (oldest ?? needed) : needed;
    const below = first.from;
    const name = formatSegmentName({ timeline, number: below }, archive.segmentBytes);
    return { timeline, below, because: `backup ${first.id} requires WAL starting at ${name}` };
  });
}

/**
 * Decides retention for a timeline that is unreachable from all retained backups. Its WAL is
 * deleted only if the timeline's history is known.
 */
function decideUnreachableTimeline(
  timeline: number,
  { histories, inventory }: WalRetentionInput,
): WalRetentionDecision {
  const isNew = timeline > newestTimelineHistory(histories).timeline;
  if (isNew || findTimelineHistory(timeline, histories) === null) {
    return retainAllWal(timeline, `the history of timeline ${timeline} is unknown`);
  }
  const last = inventory.findLast((range) => range.timeline === timeline)?.to ?? -1;
  return {
    timeline,
    below: last + 1,
    because: `no retained backup can be recovered to timeline ${timeline}`,
  };
}

function withoutBackup(
  timeline: number,
  { histories, segmentBytes }: WalRetentionInput,
  oldestNeededLsn: Lsn | undefined,
): WalRetentionDecision {
  if (oldestNeededLsn === undefined || timeline > newestTimelineHistory(histories).timeline) {
    return retainAllWal(timeline, 'there is no backup');
  }
  // The previous segment stays, so that the next one to be archived can be checked against it.
  const below = Math.max(0, segmentNumberAtLsn(oldestNeededLsn, segmentBytes) - 1);
  const because = `there is no backup, and no server needs WAL before ${oldestNeededLsn}`;
  return { timeline, below, because };
}

const retainAllWal = (timeline: number, because: string): WalRetentionDecision => ({
  timeline,
  below: 0,
  because: `all WAL is retained because ${because}`,
});
