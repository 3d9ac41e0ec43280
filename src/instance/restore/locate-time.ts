/**
 * Finds the timeline and the stretch of WAL in which a target time lies. Only timestamps that the primary
 * wrote to the WAL decide this, because the server that took a backup may have had a wrong clock.
 */
import { type BaseBackup } from '../../core/backups/archive/backups';
import {
  chooseBackup,
  describeUnreachableRecoveryTarget,
  type RestorableArchive,
  type RestoreRequest,
} from '../../core/backups/archive/choose-backup';
import {
  segmentEndLsn,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
} from '../../core/backups/archive/wal-files';
import {
  findSegmentTimeline,
  listTimelineWal,
  type ReplayRange,
} from '../../core/backups/restore/replay-range';
import { type SelectedBackup } from '../../core/backups/restore/later-wal';
import { type WalEvent } from '../../core/backups/restore/wal-events';
import { type Lsn } from '../../core/postgres/lsn';
import { precedes } from '../../core/postgres/position';
import { type AbandonedTimeline } from '../../core/postgres/replication-types';
import { findTimelineHistory, listAbandonedTimelines } from '../../core/postgres/timelines';
import { findNextCommit, findPreviousCommit } from './commit-search';
import { isBeyond } from './stop-search';
import { type WalReader } from './wal-records';

export interface TimeLocation {
  /** The request, with the abandoned timeline if the time lies on one. */
  readonly request: RestoreRequest;
  readonly abandoned: AbandonedTimeline | undefined;
  /** The newest backup that the WAL shows to end before the time. The search continues from its end. */
  readonly choice: SelectedBackup;
  /** The end of the next backup that includes a later transaction, if there is one. */
  readonly beforeLsn: Lsn | undefined;
}

interface Search {
  readonly archive: RestorableArchive;
  readonly records: WalReader;
  readonly timeMs: number;
  /** Whether an event is the end of a transaction that the target excludes. */
  readonly isLater: (event: WalEvent) => boolean;
}

/** Works backward from the newest backup, and usually reads one segment for each. */
export async function locateTime(
  requested: RestoreRequest,
  time: string,
  { archive, records }: Pick<Search, 'archive' | 'records'>,
): Promise<TimeLocation | { readonly because: string }> {
  const { target } = requested;
  const isLater = isBeyond(time, target.isExclusive);
  const search = { archive, records, isLater, timeMs: Date.parse(time) };
  const abandoned = target.timeline === 'latest' ? await findAbandonedTimeline(search) : undefined;
  if (typeof abandoned === 'string') return { because: abandoned };
  const timeline = abandoned?.timeline ?? target.timeline;
  const request = { backup: requested.backup, target: { ...target, timeline } };
  const newest = chooseBackup(request, archive);
  if (newest.kind === 'refused') return newest;
  const { wal } = newest;
  const candidates = [newest.backup, ...newest.fallbacks];
  const repeated = await describeRepeatedTime(
    wal,
    request.backup ? newest.backup.timeline : 0,
    search,
  );
  if (repeated !== null) return { because: repeated };
  let beforeLsn: Lsn | undefined;
  for (const backup of candidates) {
    const isBefore = await endsBefore(backup, wal, search);
    if (isBefore === false) beforeLsn = backup.stopLsn;
    if (isBefore !== true) continue;
    const named = { backup: backup.id, target: { ...target, timeline: wal.timeline } };
    const choice = chooseBackup(named, archive);
    return choice.kind === 'refused' ? choice : { request, abandoned, choice, beforeLsn };
  }
  // The recorded time only selects the advice. Retention tiers keep backups without their WAL.
  const closest = candidates.find(
    ({ stopLsn, stoppedAtMs }) =>
      stoppedAtMs <= search.timeMs &&
      findSegmentTimeline(wal, segmentNumberBeforeLsn(stopLsn, wal.segmentBytes)) === undefined,
  );
  const advice =
    closest === undefined
      ? null
      : `there is no WAL for that time. The closest earlier state is the end of backup ${closest.id} (${new Date(closest.stoppedAtMs).toISOString()}). To restore it, specify that backup and the target "immediate"`;
  return { because: describeUnreachableRecoveryTarget(advice, request, archive) };
}

/**
 * Whether a backup is free of transactions that ended after the time, or null if the WAL does not show
 * it. This reads nothing before the backup's first segment, so every archive gives the same answer.
 */
async function endsBefore(
  backup: BaseBackup,
  wal: ReplayRange,
  { records, isLater, timeMs }: Search,
): Promise<boolean | null> {
  const { startLsn, stopLsn, stoppedAtMs } = backup;
  const { segmentBytes } = wal;
  const first = segmentNumberAtLsn(startLsn, segmentBytes);
  let number = segmentNumberBeforeLsn(stopLsn, segmentBytes);
  for (; number >= first && findSegmentTimeline(wal, number) !== undefined; number -= 1) {
    const events = await records.readEvents(wal, { from: number, to: number }, ['Transaction']);
    const ends = events.filter(({ kind, lsn }) => kind === 'end' && precedes(wal, lsn, stopLsn));
    if (ends.length > 0) return !ends.some(isLater);
  }
  // No transaction ended during the backup, so all of them precede the start of its checkpoint.
  const checkpointMs = number < first ? await findCheckpointTime(backup, wal, records) : null;
  if (checkpointMs !== null) {
    // That time is rounded down to seconds. A backup that ended within that second narrows it.
    const limitMs = Math.min(
      checkpointMs + 1000,
      stoppedAtMs < checkpointMs ? Infinity : stoppedAtMs,
    );
    if (limitMs <= timeMs) return true;
  }
  const next = await findNextCommit(records, wal, stopLsn);
  return next === null || next === 'unknown' || isLater(next) ? null : true;
}

async function findCheckpointTime(
  { startLsn, stopLsn }: BaseBackup,
  wal: ReplayRange,
  records: WalReader,
): Promise<number | null> {
  for (let lsn = startLsn; precedes(wal, lsn, stopLsn);) {
    const atMs = await records.readCheckpointTime(wal, lsn);
    if (atMs !== null) return atMs;
    lsn = segmentEndLsn(segmentNumberAtLsn(lsn, wal.segmentBytes), wal.segmentBytes);
  }
  return null;
}

/**
 * Returns the timeline that clients used at the time, if a restore has since abandoned it, or the reason
 * why that is unclear. The successor's commits reveal a clock that was fast during the restore.
 */
async function findAbandonedTimeline(
  search: Search,
): Promise<AbandonedTimeline | string | undefined> {
  const { archive, records, timeMs, isLater } = search;
  for (const each of listAbandonedTimelines(archive.histories)) {
    const { timeline, successor, sinceMs, untilMs } = each;
    if (timeMs < sinceMs || timeMs >= untilMs) continue;
    const history = archive.histories[successor] ?? [];
    const wal = listTimelineWal({ timeline: successor, history }, archive);
    const startLsn = history.at(-1)?.endLsn ?? wal.endLsn;
    const earlier = await findNextCommit(records, wal, startLsn, (commit) => !isLater(commit));
    if (earlier === null) return each;
    if (earlier !== 'unknown') continue;
    const last = await findPreviousCommit(records, wal, wal.endLsn);
    if (last === null || precedes(wal, last.lsn, startLsn) || Date.parse(last.at) >= untilMs) {
      return each;
    }
    return `that time is ambiguous, because the clock was set back after a restore replaced timeline ${timeline} with timeline ${successor}. Specify the timeline (--timeline)`;
  }
  return undefined;
}

/**
 * If a new primary's clock is behind the old one's, the times in between occur on both timelines, and
 * nothing shows which the user means. A backup that the user named excludes the forks before it,
 * through `firstTimeline`.
 */
async function describeRepeatedTime(
  wal: ReplayRange,
  firstTimeline: number,
  { archive, records, isLater }: Search,
): Promise<string | null> {
  const forks = findTimelineHistory(wal.timeline, archive.histories)?.history ?? [];
  for (const { timeline, endLsn } of forks.filter((each) => each.timeline >= firstTimeline)) {
    const before = await findPreviousCommit(records, wal, endLsn);
    if (before === null || !isLater(before)) continue;
    const after = await findNextCommit(records, wal, endLsn);
    if (after === null || after === 'unknown' || isLater(after)) continue;
    return `that time is ambiguous, because the commit timestamps go back from ${before.at} to ${after.at} where timeline ${timeline} ends (${endLsn}). For the earlier occurrence, specify that timeline (--timeline ${timeline}). For the later one, specify a backup of a later timeline, or an LSN`;
  }
  return null;
}
