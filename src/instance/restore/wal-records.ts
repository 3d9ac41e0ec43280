/**
 * Reads WAL records with pg_waldump to predict where recovery will stop. Segments are fetched from
 * the archive a few at a time.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runPgWaldump } from '../../adapters/postgres/waldump';
import { type SegmentInventory, type SegmentRange } from '../../core/archive/types';
import {
  formatSegmentName,
  parseWalFileName,
  segmentNumberAtLsn,
  segmentEndLsn,
  segmentStartLsn,
  type WalFile,
} from '../../core/archive/wal-files';
import { compareLsn, formatLsn, lsnToBytes, type Lsn } from '../../core/postgres/lsn';
import {
  parseWalRecordLsn,
  parseWalEvent,
  type WalResourceManager,
  type WalEvent,
} from '../../core/restore/wal-events';

export interface WalRecordReaderOptions {
  /** Extracts an archived file to `path`. Returns false if no archive has it. */
  readonly fetchFile: (file: WalFile, path: string) => Promise<boolean>;
  /** A scratch directory, removed by `close`. */
  readonly directory: string;
  readonly binDirectory: string;
}

/** The segments on the recovery path. Each segment number appears on only one timeline. */
export interface WalRecoveryPath {
  readonly segments: SegmentInventory;
  readonly segmentBytes: number;
}

export type WalReader = Pick<WalRecordReader, 'readEvents' | 'firstFrom'>;

/** Size of the segment cache. A search reads the same segments repeatedly. */
const MAX_CACHED_SEGMENTS = 12;
/** How far to read into the next segment, because a record can span the boundary. */
const BEYOND_BYTES = 1024n ** 2n;
/**
 * pg_waldump reads only one timeline, so all fetched segments are renamed to use this timeline ID.
 */
const TIMELINE = 1;

/** Runs `work` with a WAL reader, and deletes the fetched segments afterwards. */
export async function withWalReader<T>(
  from: {
    readonly archive: { readonly fetchFile: WalRecordReaderOptions['fetchFile'] };
    /** The directory in which the reader creates its private subdirectory. */
    readonly scratch: string;
    readonly binDirectory: string;
  },
  work: (records: WalRecordReader) => Promise<T>,
): Promise<T> {
  const { archive, scratch, binDirectory } = from;
  const records = new WalRecordReader({
    fetchFile: async (file, path) => await archive.fetchFile(file, path),
    directory: join(scratch, `wal-${randomUUID()}`),
    binDirectory,
  });
  try {
    return await work(records);
  } finally {
    await records.close();
  }
}

export class WalRecordReader {
  readonly #options: WalRecordReaderOptions;
  /** Numbers of the cached segments, least recently used first. */
  #cachedSegments: readonly number[] = [];

  constructor(options: WalRecordReaderOptions) {
    this.#options = options;
  }

  /**
   * Returns the WAL events that the given resource managers logged in a segment range, in order. If
   * the range has gaps, reading starts after the last gap.
   */
  async readEvents(
    recoveryPath: WalRecoveryPath,
    { from, to }: { readonly from: number; readonly to: number },
    managers: readonly WalResourceManager[],
  ): Promise<readonly WalEvent[]> {
    const marks: WalEvent[] = [];
    const first = firstSegmentAfterGap(recoveryPath, { from, to });
    if (first > to) return marks;
    const endLsn = segmentEndLsn(to, recoveryPath.segmentBytes);
    const options = [
      `--end=${formatLsn(lsnToBytes(endLsn) + BEYOND_BYTES)}`,
      ...managers.map((name) => `--rmgr=${name}`),
    ];
    await this.#read(
      recoveryPath,
      { from: first, to, startLsn: segmentStartLsn(first, recoveryPath.segmentBytes) },
      options,
      (line) => {
        const mark = parseWalEvent(line);
        if (mark !== null && compareLsn(mark.lsn, endLsn) < 0) marks.push(mark);
      },
    );
    return marks;
  }

  /** The LSN of the first record at or after `lsn`, or null if there is none. */
  async firstFrom(recoveryPath: WalRecoveryPath, lsn: Lsn): Promise<Lsn | null> {
    let found: Lsn | null = null;
    const segment = segmentNumberAtLsn(lsn, recoveryPath.segmentBytes);
    const range = { from: segment, to: segment, startLsn: lsn };
    await this.#read(recoveryPath, range, ['--limit=1'], (line) => {
      found ??= parseWalRecordLsn(line);
    });
    return found;
  }

  async close(): Promise<void> {
    await rm(this.#options.directory, { recursive: true, force: true });
    this.#cachedSegments = [];
  }

  async #read(
    recoveryPath: WalRecoveryPath,
    { from, to, startLsn }: { readonly from: number; readonly to: number; readonly startLsn: Lsn },
    options: readonly string[],
    onLine: (line: string) => void,
  ): Promise<void> {
    const { directory, binDirectory } = this.#options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    for (let number = from; number <= to + 1; number += 1) {
      await this.#cacheSegment(recoveryPath, number);
    }
    const where = [`--path=${directory}`, `--timeline=${TIMELINE}`, `--start=${startLsn}`];
    await runPgWaldump([...where, ...options], { binDirectory }, onLine);
  }

  /**
   * Fetches a segment into the cache. A missing segment is treated as the end of WAL rather than as
   * an error.
   */
  async #cacheSegment(recoveryPath: WalRecoveryPath, number: number): Promise<void> {
    const { segmentBytes } = recoveryPath;
    const range = rangeOf(recoveryPath, number);
    if (range === undefined) return;
    const path = this.#pathOf(number, segmentBytes);
    if (!this.#cachedSegments.includes(number)) {
      const name = formatSegmentName({ timeline: range.timeline, number }, segmentBytes);
      const file = parseWalFileName(name);
      if (file === null || !(await this.#options.fetchFile(file, path))) return;
    }
    const held = [...this.#cachedSegments.filter((each) => each !== number), number];
    this.#cachedSegments = held.slice(-MAX_CACHED_SEGMENTS);
    for (const old of held.slice(0, -MAX_CACHED_SEGMENTS)) {
      await rm(this.#pathOf(old, segmentBytes), { force: true });
    }
  }

  #pathOf = (number: number, segmentBytes: number): string =>
    join(this.#options.directory, formatSegmentName({ timeline: TIMELINE, number }, segmentBytes));
}

const rangeOf = ({ segments }: WalRecoveryPath, number: number): SegmentRange | undefined =>
  segments.find(({ from, to }) => from <= number && number <= to);

/** The first segment number after the last gap in the range. */
function firstSegmentAfterGap(
  recoveryPath: WalRecoveryPath,
  { from, to }: { readonly from: number; readonly to: number },
): number {
  let first = to + 1;
  while (first > from && rangeOf(recoveryPath, first - 1) !== undefined) first -= 1;
  return first;
}
