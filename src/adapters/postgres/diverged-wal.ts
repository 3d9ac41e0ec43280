/**
 * Uses pg_waldump to summarize the WAL after a given LSN. A crashed server has no record of where
 * its WAL ends; the end is found by reading up to the first invalid record.
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  formatSegmentName,
  parseWalSegmentName,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
  segmentStartLsn,
} from '../../core/backups/archive/wal-files';
import { type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { WAL_PAGE_HEADER } from '../../core/postgres/wal-layout';
import { type TimelineRange } from '../../core/postgres/timelines';
import { computeRecordEndLsn } from './wal-record';
import { runPgWaldump } from './waldump';
import { withOpenFile } from '../files/open-file';

export interface DivergedWalSummary {
  /** False if some segments are missing, in which case the results are lower bounds. */
  readonly isComplete: boolean;
  /** The end position of each non-empty WAL range, in order. */
  readonly ends: readonly TimelineWalRange[];
  /** Number of committed transactions, including COMMIT PREPARED. */
  readonly commits: number;
  /**
   * The number of prepared transactions. Like commits, they were acknowledged to clients as
   * durable.
   */
  readonly prepared: number;
  /** The time of the first commit, in ISO 8601 format. */
  readonly firstCommitAt: string | null;
  readonly lastCommitAt: string | null;
}

export interface TimelineWalRange {
  readonly timeline: number;
  readonly fromLsn: Lsn;
  readonly endLsn: Lsn;
}

export interface WalDumpSource {
  readonly walDirectory: string;
  readonly segmentBytes: number;
  readonly binDirectory: string;
  readonly signal?: AbortSignal;
  /**
   * The maximum number of records to read from each WAL range. Use 1 to test whether a range
   * contains any records.
   */
  readonly recordsMax?: number;
}

const EMPTY_SUMMARY: DivergedWalSummary = {
  isComplete: true,
  ends: [],
  commits: 0,
  prepared: 0,
  firstCommitAt: null,
  lastCommitAt: null,
};

/**
 * Matches a line of pg_waldump output, such as:
 * rmgr: Heap len (rec/tot): 59/ 259, tx: 735, lsn: 0/01500110, prev …, desc: INSERT …
 */
const RECORD = /^rmgr: (\w+)\s+len \(rec\/tot\):\s*\d+\/\s*(\d+), .*? lsn: ([0-9A-F]+\/[0-9A-F]+),/;
/**
 * Matches a commit record and captures its timestamp, which is in UTC because `buildProgramEnvironment`
 * sets TZ.
 */
const COMMIT =
  /desc: COMMIT(?:_PREPARED)? (?:\d+: )?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d(?:\.\d+)?) UTC/;
const PREPARE = /desc: PREPARE /;

/**
 * Summarizes the WAL records in the given ranges. The records are processed as a stream because
 * they may amount to gigabytes.
 */
export async function summarizeDivergedWal(
  ranges: readonly TimelineRange[],
  source: WalDumpSource,
): Promise<DivergedWalSummary> {
  let summary = EMPTY_SUMMARY;
  for (const range of ranges) {
    const numbers = await writtenSegments(range, source, () => {
      summary = { ...summary, isComplete: false };
    });
    const fromLsn = firstReadable(range, numbers, source.segmentBytes);
    if (fromLsn !== range.fromLsn) summary = { ...summary, isComplete: false };
    const last = numbers.at(-1);
    if (fromLsn === null || last === undefined) continue;
    const end =
      range.endLsn === null ? last : segmentNumberBeforeLsn(range.endLsn, source.segmentBytes);
    if (end - segmentNumberAtLsn(fromLsn, source.segmentBytes) >= numbers.length) {
      summary = { ...summary, isComplete: false };
    }
    const readable = { ...range, fromLsn };
    await runPgWaldump(waldumpArguments(readable, last, source), source, (line) => {
      summary = addWalRecordToSummary(summary, line, readable, source.segmentBytes);
    });
  }
  return summary;
}

/** Runs pg_waldump on a range. Nothing is read if the range's first segment is missing. */
export async function dumpTimelineRange(
  range: TimelineRange,
  source: WalDumpSource,
  onLine: (line: string) => void,
): Promise<void> {
  const numbers = await writtenSegments(range, source);
  const last = numbers.at(-1);
  if (last === undefined || numbers[0] !== segmentNumberAtLsn(range.fromLsn, source.segmentBytes)) {
    return;
  }
  await runPgWaldump(waldumpArguments(range, last, source), source, onLine);
}

/** Adds one line of pg_waldump output to the summary. */
export function addWalRecordToSummary(
  before: DivergedWalSummary,
  line: string,
  range: TimelineRange,
  segmentBytes: number,
): DivergedWalSummary {
  const { timeline, fromLsn } = range;
  const [, manager, length, start] = RECORD.exec(line) ?? [];
  if (start === undefined || along(range).compare(start, fromLsn) < 0) return before;
  const endLsn = computeRecordEndLsn(start, Number(length), segmentBytes);
  const others = before.ends.filter((end) => end.timeline !== timeline);
  const after = { ...before, ends: [...others, { timeline, fromLsn, endLsn }] };
  if (manager !== 'Transaction') return after;
  if (PREPARE.test(line)) return { ...after, prepared: before.prepared + 1 };
  const [, date, time] = COMMIT.exec(line) ?? [];
  if (date === undefined || time === undefined) return after;
  const at = `${date}T${time}Z`;
  return {
    ...after,
    commits: before.commits + 1,
    firstCommitAt: before.firstCommitAt ?? at,
    lastCommitAt: at,
  };
}

/**
 * Returns the segment numbers of a WAL range in ascending order, excluding preallocated, recycled
 * and truncated segments.
 */
export async function writtenSegments(
  { timeline, fromLsn, endLsn }: TimelineRange,
  { walDirectory, segmentBytes }: WalDumpSource,
  onTruncated?: () => void,
): Promise<readonly number[]> {
  const first = segmentNumberAtLsn(fromLsn, segmentBytes);
  const last = endLsn === null ? Infinity : segmentNumberBeforeLsn(endLsn, segmentBytes);
  const numbers: number[] = [];
  for (const name of (await readdir(walDirectory)).toSorted()) {
    const segment = parseWalSegmentName(name, segmentBytes);
    if (segment?.timeline !== timeline || segment.number < first || segment.number > last) continue;
    const address = await firstPageAddress(join(walDirectory, name), segmentBytes);
    if (address === null) onTruncated?.();
    if (address === BigInt(segment.number) * BigInt(segmentBytes)) numbers.push(segment.number);
  }
  return numbers;
}

/** Reads `xlp_pageaddr` from the segment's first page header. Returns null if the file is truncated. */
async function firstPageAddress(path: string, segmentBytes: number): Promise<bigint | null> {
  return await withOpenFile(await open(path, 'r'), async (file) => {
    if ((await file.stat()).size < segmentBytes) return null;
    const { addressAt, addressBytes } = WAL_PAGE_HEADER;
    const { buffer } = await file.read(Buffer.alloc(addressBytes), 0, addressBytes, addressAt);
    return buffer.readBigUInt64LE();
  });
}

/**
 * Returns the first LSN that can still be read, or null if there is none. Earlier segments may have
 * been removed by a checkpoint.
 */
function firstReadable(
  { fromLsn }: TimelineRange,
  [first]: readonly number[],
  segmentBytes: number,
): Lsn | null {
  const wanted = segmentNumberAtLsn(fromLsn, segmentBytes);
  if (first === wanted) return fromLsn;
  if (first !== undefined) return segmentStartLsn(first, segmentBytes);
  // If `fromLsn` is at a segment boundary, a missing segment just means that no record follows.
  return segmentStartLsn(wanted, segmentBytes) === fromLsn ? fromLsn : null;
}

/**
 * Builds the arguments for pg_waldump. The first and last segments are specified explicitly.
 * Otherwise pg_waldump reads the segment size from an arbitrary file in the directory, and fails if
 * that file is a preallocated segment.
 */
export function waldumpArguments(
  { timeline, fromLsn, endLsn }: TimelineRange,
  last: number,
  { walDirectory, segmentBytes, recordsMax }: WalDumpSource,
): readonly string[] {
  const endsInLast = endLsn !== null && segmentNumberBeforeLsn(endLsn, segmentBytes) === last;
  return [
    `--path=${walDirectory}`,
    `--start=${fromLsn}`,
    ...(endsInLast ? [`--end=${endLsn}`] : []),
    ...(recordsMax === undefined ? [] : [`--limit=${recordsMax}`]),
    formatSegmentName(
      { timeline, number: segmentNumberAtLsn(fromLsn, segmentBytes) },
      segmentBytes,
    ),
    formatSegmentName({ timeline, number: last }, segmentBytes),
  ];
}
