/** Finds the commits next to a WAL position, which tell when a timeline was in use. */
import { type RestorableArchive } from '../../core/backups/archive/choose-backup';
import {
  segmentEndLsn,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
} from '../../core/backups/archive/wal-files';
import { type Lsn } from '../../core/postgres/lsn';
import { hasReached, positionAt, precedes } from '../../core/postgres/position';
import { type TimelineHistory, findTimelineHistory } from '../../core/postgres/timelines';
import { type WalPosition } from '../../core/postgres/replication-types';
import {
  type ReplayRange,
  bytesInReplayRange,
  findSegmentTimeline,
  listTimelineWal,
} from '../../core/backups/restore/replay-range';
import { type WalEvent } from '../../core/backups/restore/wal-events';
import { compareTimes } from './stop-search';
import { type WalReader } from './wal-records';

export type Commit = Extract<WalEvent, { kind: 'end' }>;

/** Bounds a search, which can run while the cluster is down. */
const MAX_SEGMENTS = 16;

/** Returns null if the WAL has no matching commit from `lsn` on, and `unknown` if the search could not tell. */
export async function findNextCommit(
  records: WalReader,
  wal: ReplayRange,
  lsn: Lsn,
  isWanted: (commit: Commit) => boolean = () => true,
): Promise<Commit | 'unknown' | null> {
  const first = segmentNumberAtLsn(lsn, wal.segmentBytes);
  for (let number = first; bytesInReplayRange(wal, number) > 0; number += 1) {
    if (number === first + MAX_SEGMENTS || findSegmentTimeline(wal, number) === undefined) {
      return 'unknown';
    }
    const commits = await readCommits(records, wal, number);
    const found = commits.find((each) => !precedes(wal, each.lsn, lsn) && isWanted(each));
    if (found !== undefined) return found;
    const end = await records.findEnd({ ...wal, endLsn: segmentEndLsn(number, wal.segmentBytes) });
    if (end?.damage != null && bytesInReplayRange(wal, number + 1) > 0) return 'unknown';
  }
  return null;
}

/** Returns null if there is no commit shortly before `lsn`. */
export async function findPreviousCommit(
  records: WalReader,
  wal: ReplayRange,
  lsn: Lsn,
): Promise<Commit | null> {
  const last = segmentNumberBeforeLsn(lsn, wal.segmentBytes);
  for (let number = last; number > last - MAX_SEGMENTS; number -= 1) {
    if (findSegmentTimeline(wal, number) === undefined) break;
    const commits = await readCommits(records, wal, number);
    const found = commits.findLast((each) => precedes(wal, each.lsn, lsn));
    if (found !== undefined) return found;
  }
  return null;
}

/**
 * Warns if a target time falls between a fork and the first commit after it, while the parent
 * timeline had commits. This follows a failover that lost commits, or a restore by a version before
 * 0.5.0, which did not note the abandoned timeline.
 */
export async function describeOmittedBranch(
  records: WalReader,
  archive: RestorableArchive,
  stop: WalPosition,
  time: string,
): Promise<string | null> {
  const lineage = findTimelineHistory(stop.timeline, archive.histories);
  if (lineage === null) return null;
  const isInTime = async (history: TimelineHistory, lsn: Lsn): Promise<boolean | null> => {
    const commit = await findNextCommit(records, listTimelineWal(history, archive), lsn);
    return commit === 'unknown' ? null : commit !== null && compareTimes(commit.at, time) <= 0;
  };
  for (const [index, { timeline, endLsn, abandoned }] of [
    ...lineage.history.entries(),
  ].toReversed()) {
    const isPassed = hasReached(
      positionAt(lineage, stop.lsn),
      { timeline, lsn: endLsn },
      { diverged: false, unknown: false },
    );
    if (!isPassed) continue;
    if (abandoned !== undefined || (await isInTime(lineage, endLsn)) !== false) break;
    if ((await isInTime({ timeline, history: lineage.history.slice(0, index) }, endLsn)) === true) {
      return `this omits earlier commits on timeline ${timeline}, which was abandoned at ${endLsn}. To include them, specify that timeline (--timeline ${timeline})`;
    }
  }
  return null;
}

const readCommits = async (
  records: WalReader,
  wal: ReplayRange,
  number: number,
): Promise<readonly Commit[]> =>
  (await records.readEvents(wal, { from: number, to: number }, ['Transaction'])).filter(
    (event): event is Commit => event.kind === 'end' && event.isCommit,
  );
