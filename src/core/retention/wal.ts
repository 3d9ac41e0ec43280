/**
 * Decides which archived WAL can be deleted. WAL is kept if any retained backup may need it to
 * recover along any timeline. Segments are deleted only from the beginning of each timeline.
 * History files are always kept, because they are tiny and recovery depends on them.
 */
import { formatDuration } from '../spec/quantities';
import {
  findTimelineHistory,
  newestTimelineHistory,
  type TimelineHistoryFiles,
} from '../replication/timelines';
import { type ArchiveContents, type BaseBackup } from '../archive/backups';
import { formatSegmentName, type WalSegment, segmentNumberAtLsn } from '../archive/wal-files';
import { findNeededWal } from './needed-wal';

export interface WalRetentionInput extends ArchiveContents {
  readonly histories: TimelineHistoryFiles;
  /**
   * For each timeline, the oldest segment that has not yet reached the maximum age. Used only if
   * there are no backups.
   */
  readonly oldestUnexpired: readonly WalSegment[];
}

export interface RetainedBackupSet {
  readonly kept: readonly BaseBackup[];
  readonly isAnyUsable: boolean;
  /** The age at which WAL expires if there are no backups, or null to keep it. */
  readonly maxAgeMs: number | null;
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
    return timelines.map((timeline) => withoutBackup(timeline, archive, retained.maxAgeMs));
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
  { oldestUnexpired }: WalRetentionInput,
  maxAgeMs: number | null,
): WalRetentionDecision {
  const first = oldestUnexpired.find((segment) => segment.timeline === timeline);
  if (maxAgeMs === null || first === undefined) return retainAllWal(timeline, 'there is no backup');
  const because = `there is no backup, and the WAL is older than ${formatDuration(maxAgeMs)}`;
  return { timeline, below: first.number, because };
}

const retainAllWal = (timeline: number, because: string): WalRetentionDecision => ({
  timeline,
  below: 0,
  because: `all WAL is retained because ${because}`,
});
