/**
 * Reads WAL records with pg_waldump to predict where recovery will stop. Segments are fetched from
 * the archive a few at a time.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { dumpWal } from '../../adapters/postgres/waldump';
import { type Inventory, type SegmentRange } from '../../core/archive/inventory';
import {
  nameOfSegment,
  parseWalFile,
  segmentAt,
  segmentEnd,
  segmentStart,
  type WalFile,
} from '../../core/archive/wal-files';
import { compareLsn, formatLsn, lsnBytes, type Lsn } from '../../core/postgres/lsn';
import { lsnOfRecord, parseMark, type Marking, type WalMark } from '../../core/restore/wal-marks';

export interface WalRecordsOptions {
  /** Extracts an archived file to `path`. Returns false if no archive has it. */
  readonly bring: (file: WalFile, path: string) => Promise<boolean>;
  /** A scratch directory, removed by `close`. */
  readonly directory: string;
  readonly binDirectory: string;
}

/** The segments on the recovery path. Each segment number appears on only one timeline. */
export interface WalWay {
  readonly segments: Inventory;
  readonly segmentBytes: number;
}

export type WalReader = Pick<WalRecords, 'marks' | 'firstFrom'>;

/** Size of the segment cache. A search reads the same segments repeatedly. */
const HELD_MAX = 12;
/** How far to read into the next segment, because a record can span the boundary. */
const BEYOND_BYTES = 1024n ** 2n;
/** pg_waldump reads a single timeline, so all segments are named as if they were on this one. */
const TIMELINE = 1;

/** Runs `work` with a WAL reader, and deletes the fetched segments afterwards. */
export async function lookingIntoWal<T>(
  from: {
    readonly archive: { readonly bring: WalRecordsOptions['bring'] };
    /** The directory in which a private folder is created. */
    readonly scratch: string;
    readonly binDirectory: string;
  },
  work: (records: WalRecords) => Promise<T>,
): Promise<T> {
  const { archive, scratch, binDirectory } = from;
  const records = new WalRecords({
    bring: async (file, path) => await archive.bring(file, path),
    directory: join(scratch, `wal-${randomUUID()}`),
    binDirectory,
  });
  try {
    return await work(records);
  } finally {
    await records.close();
  }
}

export class WalRecords {
  readonly #options: WalRecordsOptions;
  /** Numbers of the cached segments, least recently used first. */
  #held: readonly number[] = [];

  constructor(options: WalRecordsOptions) {
    this.#options = options;
  }

  /**
   * Returns the relevant WAL records in a segment range, in order. If the range has gaps, reading
   * starts after the last gap.
   */
  async marks(
    way: WalWay,
    { from, to }: { readonly from: number; readonly to: number },
    managers: readonly Marking[],
  ): Promise<readonly WalMark[]> {
    const marks: WalMark[] = [];
    const first = behindHole(way, { from, to });
    if (first > to) return marks;
    const endLsn = segmentEnd(to, way.segmentBytes);
    const options = [
      `--end=${formatLsn(lsnBytes(endLsn) + BEYOND_BYTES)}`,
      ...managers.map((name) => `--rmgr=${name}`),
    ];
    await this.#read(
      way,
      { from: first, to, startLsn: segmentStart(first, way.segmentBytes) },
      options,
      (line) => {
        const mark = parseMark(line);
        if (mark !== null && compareLsn(mark.lsn, endLsn) < 0) marks.push(mark);
      },
    );
    return marks;
  }

  /** The LSN of the first record at or after `lsn`, or null if there is none. */
  async firstFrom(way: WalWay, lsn: Lsn): Promise<Lsn | null> {
    let found: Lsn | null = null;
    const segment = segmentAt(lsn, way.segmentBytes);
    const range = { from: segment, to: segment, startLsn: lsn };
    await this.#read(way, range, ['--limit=1'], (line) => {
      found ??= lsnOfRecord(line);
    });
    return found;
  }

  async close(): Promise<void> {
    await rm(this.#options.directory, { recursive: true, force: true });
    this.#held = [];
  }

  async #read(
    way: WalWay,
    { from, to, startLsn }: { readonly from: number; readonly to: number; readonly startLsn: Lsn },
    options: readonly string[],
    onLine: (line: string) => void,
  ): Promise<void> {
    const { directory, binDirectory } = this.#options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    for (let number = from; number <= to + 1; number += 1) await this.#hold(way, number);
    const where = [`--path=${directory}`, `--timeline=${TIMELINE}`, `--start=${startLsn}`];
    await dumpWal([...where, ...options], { binDirectory }, onLine);
  }

  /**
   * Fetches a segment into the cache. A missing one is not an error, and reads as the end of WAL.
   */
  async #hold(way: WalWay, number: number): Promise<void> {
    const { segmentBytes } = way;
    const range = rangeOf(way, number);
    if (range === undefined) return;
    const path = this.#pathOf(number, segmentBytes);
    if (!this.#held.includes(number)) {
      const name = nameOfSegment({ timeline: range.timeline, number }, segmentBytes);
      const file = parseWalFile(name);
      if (file === null || !(await this.#options.bring(file, path))) return;
    }
    const held = [...this.#held.filter((each) => each !== number), number];
    this.#held = held.slice(-HELD_MAX);
    for (const old of held.slice(0, -HELD_MAX)) {
      await rm(this.#pathOf(old, segmentBytes), { force: true });
    }
  }

  #pathOf = (number: number, segmentBytes: number): string =>
    join(this.#options.directory, nameOfSegment({ timeline: TIMELINE, number }, segmentBytes));
}

const rangeOf = ({ segments }: WalWay, number: number): SegmentRange | undefined =>
  segments.find(({ from, to }) => from <= number && number <= to);

/** The first segment number after the last gap in the range. */
function behindHole(
  way: WalWay,
  { from, to }: { readonly from: number; readonly to: number },
): number {
  let first = to + 1;
  while (first > from && rangeOf(way, first - 1) !== undefined) first -= 1;
  return first;
}
