/**
 * Archives the WAL that PostgreSQL has not marked for archiving. After a crash or a promotion, this
 * WAL has the last commits of a timeline.
 */
import { readFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  createDirectoryDurably,
  writeLargeFileDurably,
} from '../../adapters/postgres/durable-files';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { createSegmentInventory, iterateSegments } from '../../core/backups/archive/inventory';
import { isSegmentInTimelineHistory } from '../../core/backups/archive/lineage-segments';
import { findSegmentEnd } from '../../core/backups/archive/segment-end';
import {
  type WalFile,
  type WalSegment,
  formatSegmentName,
  type SegmentFile,
  parseWalSegmentName,
  segmentFile,
  segmentNumberAtLsn,
  segmentStartLsn,
  parseWalFileName,
} from '../../core/backups/archive/wal-files';
import { offsetInSegment, advanceLsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { parseTimelineHistory, timelineHistoryFileName } from '../../core/postgres/timelines';
import { type ArchiveStore } from './archive-store';
import { listPartialSegments } from './open-segment';
import { type DatabaseSystemIdentity } from './peer-archives';
import { getOpenSegmentDirectory, openCopyPath } from './salvage';
import { readOpenCopy } from './stored-wal';
import { isManualTimeline, readManualTimeline } from '../manual-runs/manual-timeline';

interface RemainingWalContext {
  readonly store: ArchiveStore;
  readonly database: DatabaseSystemIdentity;
  /** Null if `pg_wal` is unusable, so that only the copies of the open segment count. */
  readonly walDirectory: string | null;
  /** The next segment after all complete ones. `pg_wal` may have lost it. */
  readonly next: WalSegment | null;
  /** The last checkpoint according to the control file, which proves that the WAL reached it. */
  readonly checkpoint: WalEndPosition | null;
  readonly readPeerCopies: (file: SegmentFile) => Promise<readonly Buffer[]>;
}

interface WalAndArchive<Used extends keyof ArchiveStore> {
  readonly store: Pick<ArchiveStore, Used>;
  readonly segmentBytes: number;
  readonly walDirectory: string;
}

const list = (path: string): Promise<string[]> => readdir(path).catch(fallbackIfNotFound([]));

/** Lists the files that are `.ready` or `.done`. */
const listMarkedNames = async (walDirectory: string): Promise<readonly string[]> =>
  (await list(join(walDirectory, 'archive_status'))).map((name) => name.split('.')[0] ?? '');

/** Lists the segments in `pg_wal` that are neither `.ready` nor `.done`, oldest first. */
async function listUnmarkedSegments(
  walDirectory: string,
  segmentBytes: number,
): Promise<readonly WalSegment[]> {
  const statuses = new Set(await listMarkedNames(walDirectory));
  return (await list(walDirectory))
    .toSorted()
    .flatMap((name) => (statuses.has(name) ? [] : (parseWalSegmentName(name, segmentBytes) ?? [])));
}

/**
 * Archives the unmarked segments that precede `current` in its history. Each would otherwise be missing
 * until a checkpoint tries to remove it. PostgreSQL leaves a complete segment unmarked in these cases:
 *
 * - It crashes after writing the segment's end, or cannot create the `.ready` file (xlog.c, `XLogWrite`).
 *   Crash recovery does not create the file.
 * - A standby replays a switch record and is promoted before it has received the padding. A promotion at
 *   that boundary archives no `.partial` file either (xlog.c, `CleanupAfterArchiveRecovery`).
 */
export async function archiveUnmarkedSegments(
  current: WalSegment,
  { store, segmentBytes, walDirectory }: WalAndArchive<'checker' | 'has' | 'put'>,
): Promise<void> {
  const { timeline } = current;
  const historyPath = join(walDirectory, timelineHistoryFileName(timeline));
  const text = await readFile(historyPath, 'utf8').catch(fallbackIfNotFound(''));
  const lineage = { timeline, history: parseTimelineHistory(text) };
  for (const segment of await listUnmarkedSegments(walDirectory, segmentBytes)) {
    const file = segmentFile(segment, segmentBytes);
    const isEarlier =
      segment.timeline === timeline ? segment.number < current.number : segment.timeline < timeline;
    if (!isEarlier || store.has(file)) continue;
    if (!isSegmentInTimelineHistory(segment, lineage, segmentBytes)) continue;
    const path = join(walDirectory, formatSegmentName(segment, segmentBytes));
    // An incomplete file is not damaged. Another server has the rest of that segment.
    const damage = (await store.checker?.checkFiles([{ file, path }])) ?? null;
    if (damage === null) await store.put(file, path);
  }
}

/** The timeline of the newest segment. The control file lags behind it after a promotion. */
export async function findNewestWalTimeline(walDirectory: string): Promise<number> {
  const names = await list(walDirectory);
  const newest = names.toSorted().findLast((name) => parseWalFileName(name)?.kind === 'segment');
  return parseWalFileName(newest ?? '')?.timeline ?? 1;
}

/** Returns the last segment of the newest timeline that has a status file, or else its segment 0. */
export async function findLastMarkedSegment(
  walDirectory: string,
  segmentBytes: number,
): Promise<WalSegment> {
  const timeline = await findNewestWalTimeline(walDirectory);
  const last = (await listMarkedNames(walDirectory))
    .toSorted()
    .map((name) => parseWalSegmentName(name, segmentBytes))
    .findLast((segment) => segment?.timeline === timeline);
  return last ?? { timeline, number: 0 };
}

/** PostgreSQL must be stopped. */
export async function archiveUnfinishedSegments(context: RemainingWalContext): Promise<void> {
  const { walDirectory, database, next } = context;
  const manual =
    (walDirectory === null ? null : await readManualTimeline(walDirectory)) ?? Infinity;
  const unmarked =
    walDirectory === null ? [] : await listUnmarkedSegments(walDirectory, database.segmentBytes);
  const segments = unmarked.filter((each) => each.timeline < manual);
  const timeline = Math.max(segments.at(-1)?.timeline ?? 0, next?.timeline ?? 0);
  const candidates = createSegmentInventory(
    [...segments, ...(next === null ? [] : [next])].filter((each) => each.timeline === timeline),
  );
  for (const segment of iterateSegments(candidates)) {
    const hasWal = await archiveSegment(segment, context);
    // The files after the last one with WAL are recycled segments.
    if (!hasWal && segment.number > (next?.number ?? 0)) break;
  }
  if ((context.checkpoint?.timeline ?? 0) < manual) await noteLostCheckpoint(context);
}

async function noteLostCheckpoint({
  checkpoint,
  store,
  database: { segmentBytes },
}: RemainingWalContext): Promise<void> {
  if (checkpoint === null) return;
  const number = segmentNumberAtLsn(checkpoint.lsn, segmentBytes);
  const file = segmentFile({ timeline: checkpoint.timeline, number }, segmentBytes);
  const bytes = offsetInSegment(checkpoint.lsn, number, segmentBytes);
  if (!store.has(file) && (await readOpenCopy(store, file)).length < bytes) {
    await store.noteDamage(file, bytes);
  }
}

/** Stores the longest readable version of a segment. Returns false if no version has any WAL. */
async function archiveSegment(
  segment: WalSegment,
  { store, database, walDirectory, readPeerCopies }: RemainingWalContext,
): Promise<boolean> {
  const file = segmentFile(segment, database.segmentBytes);
  if (store.has(file)) return true;
  const own =
    walDirectory === null || (await isManualTimeline(walDirectory, segment.timeline))
      ? Buffer.alloc(0)
      : await readFile(join(walDirectory, file.segment)).catch(fallbackIfNotFound(Buffer.alloc(0)));
  const copy = await readOpenCopy(store, file);
  const versions = [
    copy,
    own,
    Buffer.concat([copy, own.subarray(copy.length)]),
    ...(await readPeerCopies(file)),
  ];
  let best: Buffer = Buffer.alloc(0);
  let damagedBytes = 0;
  for (const data of versions) {
    const { replayBytes, writtenBytes, damage } = findSegmentEnd(data, segment, database);
    if (damage !== null) damagedBytes = Math.max(damagedBytes, writtenBytes);
    const bytes =
      damage === null && writtenBytes === database.segmentBytes ? writtenBytes : replayBytes;
    // A version that differs from an earlier one belongs to a server that has diverged.
    if (bytes > best.length && best.equals(data.subarray(0, best.length))) {
      best = data.subarray(0, bytes);
    }
    await yieldToEventLoop();
  }
  if (damagedBytes > best.length) await store.noteDamage(file, damagedBytes);
  if (best.length > 0 && !best.equals(copy.subarray(0, best.length))) {
    await createDirectoryDurably(getOpenSegmentDirectory(store.directory));
    await writeLargeFileDurably(openCopyPath(store.directory, file), [best]);
  }
  if (best.length === database.segmentBytes) {
    await store.put(file, openCopyPath(store.directory, file));
  }
  return best.length + damagedBytes > 0;
}

/** Whether `pg_wal` extends to `end`. Otherwise, it cannot show that nothing was committed later. */
export async function reachesPosition(
  walDirectory: string,
  end: WalEndPosition,
  database: DatabaseSystemIdentity,
): Promise<boolean> {
  const { segmentBytes } = database;
  const segment = { timeline: end.timeline, number: segmentNumberAtLsn(end.lsn, segmentBytes) };
  const data = await readFile(join(walDirectory, formatSegmentName(segment, segmentBytes))).catch(
    fallbackIfNotFound(null),
  );
  if (data?.length !== segmentBytes) return false;
  const { writtenBytes } = findSegmentEnd(data, segment, database);
  const writtenLsn = advanceLsn(segmentStartLsn(segment.number, segmentBytes), writtenBytes);
  return along(end).compare(writtenLsn, end.lsn) >= 0;
}

export const isWalEmptied = async (walDirectory: string): Promise<boolean> =>
  !(await readdir(walDirectory)).some((name) => parseWalFileName(name)?.kind === 'segment');

/**
 * Copies the open segment into a `pg_wal` that has been emptied, and returns its path. `restore_command`
 * supplies only complete segments, so a standby could otherwise be promoted without its last commits.
 */
export async function refillEmptiedWal(
  { store, segmentBytes, walDirectory }: WalAndArchive<'directory' | 'has'>,
  isWanted: (file: WalFile) => boolean,
): Promise<string | null> {
  if (!(await isWalEmptied(walDirectory))) return null;
  const last = (await listPartialSegments(store)).at(-1);
  if (last === undefined || !isWanted(last.file)) return null;
  const path = join(walDirectory, last.file.segment);
  await writeLargeFileDurably(path, [Buffer.concat([await readFile(last.path)], segmentBytes)]);
  return path;
}
