/**
 * Searches the WAL for the point at which recovery will stop, before anything is changed. This
 * rejects a missing target early, recognizes a target with no later commits, and checks that the
 * data is intact at that point.
 */
import { segmentAt, segmentStart } from '../../core/archive/wal-files';
import { compareLsn, type Lsn } from '../../core/postgres/lsn';
import { type RestoreTarget } from '../../core/restore/target';
import { MARKING, type Marking, type WalMark } from '../../core/restore/wal-marks';
import { commitsBetween, judgeStop, type Stop } from '../../core/restore/whole';
import { type WalReader, type WalWay } from './wal-records';

/** The range in which recovery can stop, from the end of a backup to the first gap. */
export interface Stretch extends WalWay {
  readonly fromLsn: Lsn;
  /** Number of the last segment. */
  readonly last: number;
}

/** An operation that had destroyed data but not yet committed at the stopping point. */
export interface HalfDone {
  readonly what: string;
  readonly beforeLsn: Lsn;
  /** The number of commits that are lost by stopping at `beforeLsn` instead. */
  readonly commits: number;
}

/** Segments per batch: enough to amortize starting pg_waldump, without needing much disk space. */
const AT_ONCE = 8;
/**
 * How many segments to search backward. A destructive operation lasts about one checkpoint, during
 * which no more than this is assumed to be written.
 */
const BACK_MAX = 256;

/** Returns null if the WAL contains no stopping point for the target. */
export async function findStop(
  records: WalReader,
  stretch: Stretch,
  target: RestoreTarget,
): Promise<Stop | null> {
  const { point, isExclusive } = target;
  const isIncluded = !isExclusive;
  switch (point.kind) {
    case 'time':
      return await findTime(records, stretch, isBeyond(point.time, isExclusive));
    case 'xid':
      return await findMark(records, stretch, {
        managers: ['Transaction'],
        isMet: (mark) => mark.kind === 'end' && mark.xid === point.xid,
        isIncluded,
      });
    case 'name':
      return await findMark(records, stretch, {
        managers: ['XLOG'],
        isMet: (mark) => mark.kind === 'name' && mark.name === point.name,
        isIncluded: true,
      });
    case 'lsn': {
      const lsn = await firstFrom(records, stretch, point.lsn);
      return lsn === null ? null : { lsn, isIncluded };
    }
    case 'immediate':
    case 'latest':
      return null;
  }
}

/**
 * Finds a destructive operation in progress at `stop`. Returns null if the data is intact there.
 */
export async function findHalfDone(
  records: WalReader,
  way: WalWay,
  stop: Stop,
): Promise<HalfDone | null> {
  let marks: readonly WalMark[] = [];
  let found: Omit<HalfDone, 'commits'> | null = null;
  const last = segmentAt(stop.lsn, way.segmentBytes);
  for (let to = last; to >= 0 && to > last - BACK_MAX; to -= AT_ONCE) {
    const from = Math.max(0, to - AT_ONCE + 1);
    const more = await records.marks(way, { from, to }, MARKING);
    marks = [...more, ...marks];
    for (;;) {
      const verdict = judgeStop(marks, stopBefore(found) ?? stop);
      if (verdict.kind === 'half done') {
        // Another such operation may be in progress at the earlier stopping point.
        found = verdict;
        continue;
      }
      if (verdict.kind === 'whole' || more.length === 0) return withCommits(found, marks, stop);
      break;
    }
  }
  return withCommits(found, marks, stop);
}

const stopBefore = (found: Omit<HalfDone, 'commits'> | null): Stop | null =>
  found === null ? null : { lsn: found.beforeLsn, isIncluded: false };

function withCommits(
  found: Omit<HalfDone, 'commits'> | null,
  marks: readonly WalMark[],
  stop: Stop,
): HalfDone | null {
  const from = stopBefore(found);
  if (found === null || from === null) return null;
  const { what, beforeLsn } = found;
  return { what, beforeLsn, commits: commitsBetween(marks, from, stop) };
}

/**
 * Commit times increase with the LSN, apart from the short delay between taking a timestamp and
 * writing its record. Finds the segment by binary search, then scans forward for the record.
 */
async function findTime(
  records: WalReader,
  stretch: Stretch,
  isMet: (mark: WalMark) => boolean,
): Promise<Stop | null> {
  const first = segmentAt(stretch.fromLsn, stretch.segmentBytes);
  let [low, high] = [first, stretch.last + 1];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    const end = await firstEnd(records, stretch, { from: middle, to: high - 1 });
    if (end === null || isMet(end)) high = middle;
    else low = middle;
  }
  return await findMark(
    records,
    { ...stretch, first: low },
    { managers: ['Transaction'], isMet, isIncluded: false },
  );
}

async function firstEnd(
  records: WalReader,
  way: WalWay,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<WalMark | null> {
  for (let number = from; number <= to; number += 1) {
    const marks = await records.marks(way, { from: number, to: number }, ['Transaction']);
    const end = marks.find(({ kind }) => kind === 'end');
    if (end !== undefined) return end;
  }
  return null;
}

/** Continues into later segments, because the rest of a segment is empty after a WAL switch. */
async function firstFrom(
  records: WalReader,
  { last, ...way }: Stretch,
  from: Lsn,
): Promise<Lsn | null> {
  const { segmentBytes } = way;
  const first = segmentAt(from, segmentBytes);
  for (let number = first; number <= last; number += 1) {
    const start = number === first ? from : segmentStart(number, segmentBytes);
    const lsn = await records.firstFrom(way, start);
    if (lsn !== null) return lsn;
  }
  return null;
}

interface Wanted {
  readonly managers: readonly Marking[];
  readonly isMet: (mark: WalMark) => boolean;
  readonly isIncluded: boolean;
}

async function findMark(
  records: WalReader,
  stretch: Stretch & { readonly first?: number },
  { managers, isMet, isIncluded }: Wanted,
): Promise<Stop | null> {
  const { fromLsn, segmentBytes, last } = stretch;
  const first = stretch.first ?? segmentAt(fromLsn, segmentBytes);
  for (let from = first; from <= last; from += AT_ONCE) {
    const to = Math.min(from + AT_ONCE - 1, last);
    const marks = await records.marks(stretch, { from, to }, managers);
    const found = marks.find((mark) => compareLsn(mark.lsn, fromLsn) >= 0 && isMet(mark));
    if (found !== undefined) return { lsn: found.lsn, isIncluded };
  }
  return null;
}

/** Replay stops before the first transaction that ended later (xlogrecovery.c, `recoveryStopsBefore`). */
const isBeyond =
  (time: string, isExclusive: boolean) =>
  (mark: WalMark): boolean =>
    mark.kind === 'end' && compareTimes(mark.at, time) >= (isExclusive ? 0 : 1);

/** Compares UTC timestamps, which may have different fractional precision. */
function compareTimes(a: string, b: string): number {
  const [one = '', other = ''] = [a, b].map((time) => {
    const [seconds = '', fraction = ''] = time.replace('Z', '').split('.');
    return `${seconds}.${fraction.padEnd(6, '0')}`;
  });
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
