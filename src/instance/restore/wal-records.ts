/**
 * Reads WAL records with pg_waldump to predict where recovery will stop. Segments are fetched from
 * the archive a few at a time.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, rm, truncate, writeFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseCheckpointTime } from '../../adapters/postgres/wal-record';
import { runPgWaldump } from '../../adapters/postgres/waldump';
import { findSegmentEnd } from '../../core/backups/archive/segment-end';
import {
  formatSegmentName,
  segmentNumberAtLsn,
  segmentEndLsn,
  segmentStartLsn,
  type WalFile,
  segmentNumberBeforeLsn,
} from '../../core/backups/archive/wal-files';
import { advanceLsn, offsetInSegment, type Lsn } from '../../core/postgres/lsn';
import { WAL_LONG_PAGE_HEADER } from '../../core/postgres/wal-layout';
import {
  type ReplayRange,
  bytesInReplayRange,
  findSegmentTimeline,
} from '../../core/backups/restore/replay-range';
import {
  parseWalRecordLsn,
  parseWalEvent,
  type WalResourceManager,
  type WalEvent,
} from '../../core/backups/restore/wal-events';
import { eraseLaterWal } from '../archive/recovery-source';

interface WalReaderOptions {
  readonly archive: {
    /** Extracts an archived file to `path`. Returns false if no archive has it. */
    fetchForRestore(file: WalFile, path: string): Promise<boolean>;
  };
  /** The directory in which the reader creates its private subdirectory. */
  readonly scratch: string;
  readonly binDirectory: string;
}

export interface EndOfRecords {
  readonly lsn: Lsn;
  /** Why the WAL after `lsn` is unreadable, if there is any. */
  readonly damage: string | null;
  /** Whether the range ends with bytes that are not WAL. */
  readonly isPadded?: boolean;
}

export type WalReader = Pick<
  WalRecordReader,
  'readEvents' | 'firstFrom' | 'findEnd' | 'readCheckpointTime'
>;

/** Size of the segment cache. A search reads the same segments repeatedly. */
const MAX_CACHED_SEGMENTS = 12;
/** How far to read into the next segment, because a record can span the boundary. */
const BEYOND_BYTES = 1024 ** 2;
/**
 * pg_waldump reads only one timeline, so all fetched segments are renamed to use this timeline ID.
 */
const TIMELINE = 1;
const ABSENT = 'absent';

/** Runs `work` with a WAL reader, and deletes the fetched segments afterwards. */
export async function withWalReader<T>(
  options: WalReaderOptions,
  work: (records: WalRecordReader) => Promise<T>,
): Promise<T> {
  const records = new WalRecordReader(options);
  try {
    return await work(records);
  } finally {
    await records.close();
  }
}

class WalRecordReader {
  readonly #options: WalReaderOptions;
  readonly #directory: string;
  /** The timeline and length of each cached segment number, least recently used first. */
  readonly #cached = new Map<number, string>();

  constructor(options: WalReaderOptions) {
    this.#options = options;
    this.#directory = join(options.scratch, `wal-${randomUUID()}`);
  }

  /**
   * Returns the WAL events that the given resource managers logged in a segment range, in order. If
   * the range has gaps, reading starts after the last gap.
   */
  async readEvents(
    recoveryPath: ReplayRange,
    { from, to }: { readonly from: number; readonly to: number },
    managers: readonly WalResourceManager[],
  ): Promise<readonly WalEvent[]> {
    const marks: WalEvent[] = [];
    let first = to + 1;
    while (first > from && findSegmentTimeline(recoveryPath, first - 1) !== undefined) first -= 1;
    if (first > to) return marks;
    const endLsn = segmentEndLsn(to, recoveryPath.segmentBytes);
    const options = [
      `--end=${advanceLsn(endLsn, BEYOND_BYTES)}`,
      ...managers.map((name) => `--rmgr=${name}`),
    ];
    await this.#read(
      recoveryPath,
      { from: first, to, startLsn: segmentStartLsn(first, recoveryPath.segmentBytes) },
      options,
      (line) => {
        const mark = parseWalEvent(line);
        if (mark !== null && segmentNumberAtLsn(mark.lsn, recoveryPath.segmentBytes) <= to) {
          marks.push(mark);
        }
      },
    );
    return marks;
  }

  /** Returns null if the range lacks the segment, or if it is damaged. */
  async readSegment(wal: ReplayRange, number: number): Promise<Buffer | null> {
    await this.#cacheSegment(wal, number);
    if (this.#cached.get(number) === ABSENT) return null;
    return await readFile(this.#pathOf(number, wal.segmentBytes));
  }

  /** The LSN of the first record at or after `lsn`, or null if there is none. */
  async firstFrom(recoveryPath: ReplayRange, lsn: Lsn): Promise<Lsn | null> {
    let found: Lsn | null = null;
    const segment = segmentNumberAtLsn(lsn, recoveryPath.segmentBytes);
    const range = { from: segment, to: segment, startLsn: lsn };
    await this.#read(recoveryPath, range, ['--limit=1'], (line) => {
      found ??= parseWalRecordLsn(line);
    });
    return found;
  }

  /**
   * Finds the first checkpoint record from `lsn` to the end of its segment, and returns the time at which
   * that checkpoint began, which pg_waldump does not print. Returns null if there is no such record.
   */
  async readCheckpointTime(wal: ReplayRange, lsn: Lsn): Promise<number | null> {
    const { segmentBytes } = wal;
    const number = segmentNumberAtLsn(lsn, segmentBytes);
    const end = `--end=${advanceLsn(segmentEndLsn(number, segmentBytes), BEYOND_BYTES)}`;
    let offset = segmentBytes;
    const range = { from: number, to: number, startLsn: lsn };
    await this.#read(wal, range, [end, '--rmgr=XLOG'], (line) => {
      const found = /desc: CHECKPOINT_(ONLINE|SHUTDOWN)/.test(line) && parseWalRecordLsn(line);
      if (found) offset = Math.min(offset, offsetInSegment(found, number, segmentBytes));
    });
    if (offset === segmentBytes) return null;
    const files = [number, number + 1].map((each) => readFile(this.#pathOf(each, segmentBytes)));
    return parseCheckpointTime(Buffer.concat(await Promise.all(files)), offset, segmentBytes);
  }

  /** Finds the end of the last complete record in the range, or returns null if there is none. */
  async findEnd(wal: ReplayRange): Promise<EndOfRecords | null> {
    const { segmentBytes } = wal;
    let isPadded = false;
    for (let number = segmentNumberBeforeLsn(wal.endLsn, segmentBytes); ; number -= 1) {
      const timeline = findSegmentTimeline(wal, number);
      if (timeline === undefined) return null;
      const file = await this.readSegment(wal, number);
      const start = segmentStartLsn(number, segmentBytes);
      if (file === null) return { lsn: start, damage: 'a segment could not be read' };
      const data = file.subarray(0, bytesInReplayRange(wal, number));
      // PostgreSQL compares the system identifier with the backup's.
      const systemIdentifier = String(
        file.readBigUInt64LE(WAL_LONG_PAGE_HEADER.systemIdentifierAt),
      );
      const { replayBytes, writtenBytes, damage } = findSegmentEnd(
        data,
        { timeline, number },
        { systemIdentifier, segmentBytes },
      );
      isPadded ||= writtenBytes < data.length;
      if (replayBytes > 0 || damage !== null) {
        return { lsn: advanceLsn(start, replayBytes), damage, isPadded };
      }
    }
  }

  async close(): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
    this.#cached.clear();
  }

  async #read(
    recoveryPath: ReplayRange,
    { from, to, startLsn }: { readonly from: number; readonly to: number; readonly startLsn: Lsn },
    options: readonly string[],
    onLine: (line: string) => void,
  ): Promise<void> {
    const { binDirectory } = this.#options;
    for (let number = from; number <= to + 1; number += 1) {
      await this.#cacheSegment(recoveryPath, number);
    }
    const where = [`--path=${this.#directory}`, `--timeline=${TIMELINE}`, `--start=${startLsn}`];
    await runPgWaldump([...where, ...options], { binDirectory }, onLine);
  }

  /**
   * Fetches a segment into the cache. A missing segment is treated as the end of WAL rather than as
   * an error.
   */
  async #cacheSegment(wal: ReplayRange, number: number): Promise<void> {
    const { segmentBytes } = wal;
    const timeline = findSegmentTimeline(wal, number) ?? 0;
    let key = `${timeline} ${bytesInReplayRange(wal, number)}`;
    const isCached = this.#cached.get(number) === key;
    this.#cached.delete(number);
    if (!isCached) {
      const path = this.#pathOf(number, segmentBytes);
      const segment = formatSegmentName({ timeline, number }, segmentBytes);
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const isFetched =
        timeline > 0 &&
        bytesInReplayRange(wal, number) > 0 &&
        (await this.#options.archive.fetchForRestore({ kind: 'segment', timeline, segment }, path));
      await (isFetched ? eraseLaterWal(path, wal, number) : writeEmptySegment(path, segmentBytes));
      if (!isFetched) key = ABSENT;
    }
    this.#cached.set(number, key);
    for (const old of [...this.#cached.keys()].slice(0, -MAX_CACHED_SEGMENTS)) {
      this.#cached.delete(old);
      await rm(this.#pathOf(old, segmentBytes), { force: true });
    }
  }

  #pathOf = (number: number, segmentBytes: number): string =>
    join(this.#directory, formatSegmentName({ timeline: TIMELINE, number }, segmentBytes));
}

/** pg_waldump waits five seconds for a missing file, and takes the segment size from any file. */
async function writeEmptySegment(path: string, segmentBytes: number): Promise<void> {
  const header = Buffer.alloc(WAL_LONG_PAGE_HEADER.bytes);
  header.writeUInt32LE(segmentBytes, WAL_LONG_PAGE_HEADER.segmentBytesAt);
  await writeFile(path, header, { mode: 0o600 });
  await truncate(path, segmentBytes);
}
