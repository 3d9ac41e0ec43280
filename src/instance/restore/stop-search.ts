/**
 * Searches the WAL for the point at which recovery will stop. Searching before the restore detects
 * a target that does not exist, comes after the last commit, or falls in the middle of a
 * destructive operation (`DROP DATABASE` or `DROP TABLESPACE`).
 */
import { segmentNumberAtLsn, segmentStartLsn } from '../../core/backups/archive/wal-files';
import { type Lsn } from '../../core/postgres/lsn';
import { along, positionAt, precedes } from '../../core/postgres/position';
import { type ReplayRange } from '../../core/backups/restore/replay-range';
import { type RestoreTarget } from '../../core/model/types/restore';
import {
  RELEVANT_RESOURCE_MANAGERS,
  type WalResourceManager,
  type WalEvent,
} from '../../core/backups/restore/wal-events';
import {
  countCommitsBetween,
  checkRecoveryStopPoint,
  type RecoveryStopPoint,
} from '../../core/backups/restore/stop-point';
import { type WalReader } from './wal-records';

/** The range in which recovery can stop, from the end of a backup to the first gap. */
export interface WalSearchRange extends ReplayRange {
  readonly fromLsn: Lsn;
  /** Number of the last segment. */
  readonly last: number;
}

/** An operation that had destroyed data but not yet committed at the stopping point. */
export interface UncommittedDestructiveOperation {
  readonly operation: string;
  readonly beforeLsn: Lsn;
  /**
   * The number of commits that are lost by stopping at `beforeLsn` instead of at the requested
   * recovery target.
   */
  readonly commits: number;
}

/** Segments per batch: enough to amortize starting pg_waldump, without needing much disk space. */
const BATCH_SEGMENTS = 8;
/**
 * The number of segments to search backward. A destructive operation takes about as long as one
 * checkpoint, and the server is assumed to write at most this many segments in that time.
 */
const MAX_LOOKBACK_SEGMENTS = 256;

/**
 * Finds the point at which recovery to the target will stop. Returns null if the WAL contains no
 * such point.
 */
export async function findRecoveryStopPoint(
  records: WalReader,
  range: WalSearchRange,
  target: RestoreTarget,
): Promise<RecoveryStopPoint | null> {
  const { point, isExclusive } = target;
  const isIncluded = !isExclusive;
  const stopAt = (mark: WalEvent | null, includes: boolean): RecoveryStopPoint | null =>
    mark && { ...positionAt(range, mark.lsn), isIncluded: includes };
  switch (point.kind) {
    case 'time':
      return stopAt(await findTime(records, range, isBeyond(point.time, isExclusive)), false);
    case 'xid': {
      const events = iterateEvents(records, range, 'Transaction');
      return stopAt(
        await findEvent(events, (mark) => mark.kind === 'end' && mark.xid === point.xid),
        isIncluded,
      );
    }
    case 'name': {
      const events = iterateEvents(records, range, 'XLOG');
      return stopAt(
        await findEvent(events, (mark) => mark.kind === 'name' && mark.name === point.name),
        true,
      );
    }
    case 'lsn': {
      const lsn = await firstFrom(records, range, point.lsn);
      return lsn === null ? null : { ...positionAt(range, lsn), isIncluded };
    }
    case 'immediate':
    case 'latest':
      return null;
  }
}

/** Lists the restore points with this name in the range, in order. */
export async function listRestorePoints(
  records: WalReader,
  range: WalSearchRange,
  name: string,
): Promise<readonly Lsn[]> {
  const found: Lsn[] = [];
  for await (const mark of iterateEvents(records, range, 'XLOG')) {
    if (mark.kind === 'name' && mark.name === name) found.push(mark.lsn);
  }
  return found;
}

/**
 * Finds a destructive operation in progress at `stop`. Returns null if the data is intact there.
 */
export async function findUncommittedDestructiveOperation(
  records: WalReader,
  recoveryPath: ReplayRange,
  stop: RecoveryStopPoint,
): Promise<UncommittedDestructiveOperation | null> {
  let marks: readonly WalEvent[] = [];
  let operation: string | null = null;
  let safe = stop;
  const last = segmentNumberAtLsn(stop.lsn, recoveryPath.segmentBytes);
  for (let to = last; to >= 0 && to > last - MAX_LOOKBACK_SEGMENTS; to -= BATCH_SEGMENTS) {
    const from = Math.max(0, to - BATCH_SEGMENTS + 1);
    const more = await records.readEvents(recoveryPath, { from, to }, RELEVANT_RESOURCE_MANAGERS);
    marks = [...more, ...marks];
    let verdict = checkRecoveryStopPoint(marks, safe);
    // Keep searching, because the earlier stopping point may fall inside another destructive
    // operation.
    while (verdict.kind === 'half done') {
      ({ operation } = verdict);
      safe = { timeline: stop.timeline, lsn: verdict.beforeLsn, isIncluded: false };
      verdict = checkRecoveryStopPoint(marks, safe);
    }
    if (verdict.kind === 'whole' || more.length === 0) break;
  }
  if (operation === null) return null;
  return { operation, beforeLsn: safe.lsn, commits: countCommitsBetween(marks, safe, stop) };
}

/**
 * Finds the stopping point for a target time. A binary search locates the segment, which is then
 * scanned for the record. This works because commit times increase with the LSN, apart from the
 * short delay between taking a timestamp and writing its record. Because of that delay, the scan
 * begins one segment earlier.
 */
async function findTime(
  records: WalReader,
  range: WalSearchRange,
  isMet: (mark: WalEvent) => boolean,
): Promise<WalEvent | null> {
  const iterateFrom = (number: number, last: number, batch?: number): AsyncIterable<WalEvent> => {
    const fromLsn = along(range).furthest(
      range.fromLsn,
      segmentStartLsn(number, range.segmentBytes),
    );
    return iterateEvents(records, { ...range, fromLsn, last }, 'Transaction', batch);
  };
  let [low, high] = [segmentNumberAtLsn(range.fromLsn, range.segmentBytes), range.last + 1];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    const end = await findEvent(iterateFrom(middle, high - 1, 1), ({ kind }) => kind === 'end');
    if (end === null || isMet(end)) high = middle;
    else low = middle;
  }
  return await findEvent(iterateFrom(Math.max(0, low - 1), range.last), isMet);
}

/**
 * Finds the first record at or after the LSN. Later segments are searched too, because a WAL switch
 * leaves the rest of a segment empty.
 */
async function firstFrom(
  records: WalReader,
  { last, ...recoveryPath }: WalSearchRange,
  from: Lsn,
): Promise<Lsn | null> {
  const { segmentBytes } = recoveryPath;
  const first = segmentNumberAtLsn(from, segmentBytes);
  for (let number = first; number <= last; number += 1) {
    const start = number === first ? from : segmentStartLsn(number, segmentBytes);
    const lsn = await records.firstFrom(recoveryPath, start);
    if (lsn !== null) return lsn;
  }
  return null;
}

async function* iterateEvents(
  records: WalReader,
  range: WalSearchRange,
  manager: WalResourceManager,
  batch = BATCH_SEGMENTS,
): AsyncGenerator<WalEvent> {
  const { fromLsn, segmentBytes, last } = range;
  for (let from = segmentNumberAtLsn(fromLsn, segmentBytes); from <= last; from += batch) {
    const to = Math.min(from + batch - 1, last);
    const events = await records.readEvents(range, { from, to }, [manager]);
    yield* events.filter(({ lsn }) => !precedes(range, lsn, fromLsn));
  }
}

async function findEvent(
  events: AsyncIterable<WalEvent>,
  isMet: (event: WalEvent) => boolean,
): Promise<WalEvent | null> {
  for await (const event of events) if (isMet(event)) return event;
  return null;
}

/**
 * Replay stops before the first transaction that ended after the target time (xlogrecovery.c,
 * `recoveryStopsBefore`).
 */
export const isBeyond =
  (time: string, isExclusive: boolean) =>
  (mark: WalEvent): boolean =>
    mark.kind === 'end' && compareTimes(mark.at, time) >= (isExclusive ? 0 : 1);

/** Compares UTC timestamps, which may have different fractional precision. */
export function compareTimes(a: string, b: string): number {
  const [one = '', other = ''] = [a, b].map((time) => {
    const [seconds = '', fraction = ''] = time.replace('Z', '').split('.');
    return `${seconds}.${fraction.padEnd(6, '0')}`;
  });
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
