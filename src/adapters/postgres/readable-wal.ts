/** Determines whether crash recovery can read a stopped server's WAL as far as it was written. */
import { segmentNumberAtLsn, segmentStartLsn } from '../../core/backups/archive/wal-files';
import { advanceLsn, locateLsn, type Lsn } from '../../core/postgres/lsn';
import { along, hasReached, latestPosition, type Position } from '../../core/postgres/position';
import {
  WAL_LONG_PAGE_HEADER,
  WAL_PAGE_BYTES,
  WAL_PAGE_HEADER,
} from '../../core/postgres/wal-layout';
import { waldumpArguments, type WalDumpSource, writtenSegments } from './diverged-wal';
import { readRecordEndLsn } from './wal-record';
import { runPgWaldump } from './waldump';

export interface UnreadableWal {
  readonly fromLsn: Lsn;
  readonly toLsn: Lsn;
}

const STATISTICS = /^WAL statistics between \S+ and ([0-9A-F]+\/[0-9A-F]+):/;

/** Replay begins at `start`. The WAL is known to have been flushed up to each of `reached`. */
export async function findUnreadableWal(
  start: Position,
  reached: readonly Position[],
  source: WalDumpSource,
): Promise<UnreadableWal | null> {
  const { timeline } = start;
  const { segmentBytes, walDirectory } = source;
  const numbers = await writtenSegments({ timeline, fromLsn: start.lsn, endLsn: null }, source);
  const known = latestPosition(
    start,
    // PostgreSQL flushes a segment before it writes the next one.
    { timeline, lsn: segmentStartLsn(numbers.at(-1) ?? 0, segmentBytes) },
    ...reached.filter((each) => each.timeline === timeline),
  );
  const isReachedAt = (lsn: Lsn): boolean =>
    hasReached({ timeline, lsn }, known, { diverged: false, unknown: false });
  if (isReachedAt(start.lsn)) return null;
  const next = skipPageHeader(await findEndOfRecords(start, numbers, source), segmentBytes);
  if (isReachedAt(next)) return null;
  // A flush that ends at a page boundary can include the beginning of a record that was never completed.
  if (
    locateLsn(known.lsn, segmentBytes).offset % WAL_PAGE_BYTES === 0 &&
    numbers.includes(segmentNumberAtLsn(next, segmentBytes))
  ) {
    const end = await readRecordEndLsn(walDirectory, { timeline, segmentBytes }, next);
    if (end !== null && along(known).compare(end, known.lsn) > 0) return null;
  }
  return { fromLsn: next, toLsn: known.lsn };
}

/** pg_waldump prints no statistics if it meets a missing file, so it must stop before one. */
async function findEndOfRecords(
  { timeline, lsn }: Position,
  numbers: readonly number[],
  source: WalDumpSource,
): Promise<Lsn> {
  const first = segmentNumberAtLsn(lsn, source.segmentBytes);
  const last = numbers.findLast((number, index) => number === first + index);
  let end = lsn;
  if (last === undefined) return end;
  const range = waldumpArguments({ timeline, fromLsn: lsn, endLsn: null }, last, source);
  await runPgWaldump(['--stats', ...range], source, (line) => {
    end = STATISTICS.exec(line)?.[1] ?? end;
  });
  return end;
}

function skipPageHeader(lsn: Lsn, segmentBytes: number): Lsn {
  const { offset } = locateLsn(lsn, segmentBytes);
  const header = offset === 0 ? WAL_LONG_PAGE_HEADER : WAL_PAGE_HEADER;
  return advanceLsn(lsn, offset % WAL_PAGE_BYTES === 0 ? header.bytes : 0);
}
