/**
 * Saves WAL that exists only on this server, with a summary of its contents, before a rewind or
 * reclone destroys it. Layout on the data volume:
 *
 *     diverged/<time>-tl<timeline>-<position>/
 *         <segments from the fork on>   readable by pg_waldump; the unused tail is sparse
 *         <timeline>.history
 *         loss.json
 */
import { createReadStream, createWriteStream } from 'node:fs';
import { copyFile, mkdir, readdir, rename, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  summarizeDivergedWal,
  type DivergedWalSummary,
  type WalDumpSource,
} from '../../adapters/postgres/diverged-wal';
import { syncFile, syncDirectory } from '../../adapters/postgres/durable-files';
import { listSegmentFiles, type SegmentFileUsage } from '../../core/backups/archive/wal-files';
import {
  timelineRangesAfterFork,
  timelineHistoryFileName,
  type ForkPoint,
} from '../../core/postgres/timelines';
import { along, latestPosition, positionAt } from '../../core/postgres/position';
import { type SyncOverride, type WalDivergence } from '../../core/model/protocol';
import { divergedWalDirectory } from '../volume/volume';
import { type LocalWalState } from './compare';
import { requireDataVolumeSpace } from './disk-space';
import { DIVERGENCE } from '../../adapters/stored/divergence';
import { OperatingError } from '../../core/base/errors';

const UNFINISHED = 'unfinished';
/** A user who examines the saved WAL may leave other files beside these folders. */
const FOLDER_NAME = /-tl\d+-[0-9A-F]+-[0-9A-F]+$/;

export interface SaveDivergedWalOptions {
  readonly volume: string;
  readonly own: LocalWalState;
  readonly fork: ForkPoint;
  readonly source: WalDumpSource;
  /** The term in which the diverged WAL was written, as far as this server knows. */
  readonly term: number;
  readonly syncOverride?: SyncOverride | undefined;
  /** The timeline that a manual promotion began after `term`. */
  readonly manualTimeline?: number | undefined;
  readonly now: Date;
}

/**
 * Durably saves the WAL written after the timeline fork and counts its transactions. Returns null
 * if it contains no committed or prepared transactions. WAL that has already been saved is not
 * copied again.
 */
export async function saveDivergedWal(
  options: SaveDivergedWalOptions,
): Promise<WalDivergence | null> {
  const { volume, own, fork, source, term, now } = options;
  const summary = await summarizeDivergedWal(timelineRangesAfterFork(own, fork), source);
  const isComplete = summary.isComplete && own.hasLostWal !== true;
  if (isComplete && summary.commits + summary.prepared === 0) return null;
  const known = await readLatestDivergence(volume);
  if (known !== null && isSame(known, fork, summary)) return known;
  const ends = [own.control, ...summary.ends].map(({ endLsn }) => positionAt(own, endLsn));
  const end = latestPosition(positionAt(own, fork.endLsn), ...ends);
  const range = { timeline: fork.timeline, fromLsn: fork.endLsn, toLsn: end.lsn };
  const name = `${stamp(now)}-tl${fork.timeline}-${fork.endLsn.replace('/', '-')}`;
  const divergence: WalDivergence = {
    term,
    ...range,
    bytes: along(range).bytesBetween(range.fromLsn, range.toLsn),
    transactions: summary.commits,
    ...(isComplete ? {} : { isIncomplete: true }),
    ...(options.syncOverride?.term === term ? { wasSyncOverridden: true } : {}),
    ...(fork.abandoned === undefined ? {} : { isRestorePoint: true }),
    ...(await attributeManualCommits(options, summary)),
    firstCommitAt: summary.firstCommitAt,
    lastCommitAt: summary.lastCommitAt,
    keptIn: join('diverged', name),
  };
  await writeFolder(options, summary, { name, divergence });
  return divergence;
}

/**
 * A manual promotion begins no term, so its commits are counted in the current one. If the server also has
 * replicated commits that the upstream lacks, they all count as a loss of the failover.
 */
async function attributeManualCommits(
  { own, fork, source, term, manualTimeline }: SaveDivergedWalOptions,
  { commits }: DivergedWalSummary,
): Promise<Partial<Pick<WalDivergence, 'term' | 'isManual' | 'wasSyncOverridden'>>> {
  if (manualTimeline === undefined) return {};
  const ranges = timelineRangesAfterFork(own, fork).filter(
    (each) => each.timeline < manualTimeline,
  );
  const replicated = await summarizeDivergedWal(ranges, source);
  if (replicated.isComplete && replicated.commits + replicated.prepared === 0) {
    return { term: term + 1, isManual: true };
  }
  return commits > replicated.commits ? { wasSyncOverridden: true } : {};
}

/** Reads the most recent `loss.json`, or returns null if there is none. */
export async function readLatestDivergence(volume: string): Promise<WalDivergence | null> {
  const folder = divergedWalDirectory(volume);
  const names = await readdir(folder).catch(fallbackIfNotFound([]));
  const newest = names
    .filter((name) => FOLDER_NAME.test(name))
    .toSorted()
    .at(-1);
  if (newest === undefined) return null;
  return await DIVERGENCE.read(join(folder, newest)).catch((error: unknown) => {
    // The record is only informational, so a newer format is ignored rather than treated as an error.
    if (error instanceof OperatingError && error.code === 'FormatTooNew') return null;
    throw error;
  });
}

async function writeFolder(
  { volume, own, source }: SaveDivergedWalOptions,
  { ends }: DivergedWalSummary,
  { name, divergence }: { readonly name: string; readonly divergence: WalDivergence },
): Promise<void> {
  const parts = ends.flatMap((end) => listSegmentFiles(end, source.segmentBytes));
  await requireDataVolumeSpace(volume, {
    reason: 'NoRoomToKeepWal',
    errorPrefix: `could not save the diverged WAL that exists only on this server (${divergence.transactions} transactions)`,
    bytes: parts.reduce((sum, { usedBytes }) => sum + usedBytes, 0),
    hint: 'Free up disk space on the data volume',
  });
  const folder = divergedWalDirectory(volume);
  const unfinished = join(folder, UNFINISHED);
  await rm(unfinished, { recursive: true, force: true });
  await mkdir(unfinished, { recursive: true, mode: 0o700 });
  await syncDirectory(volume);
  for (const part of parts) {
    source.signal?.throwIfAborted();
    await copySegment(part, own.walDirectory, unfinished, source.segmentBytes);
  }
  if (own.history.length > 0) {
    const history = timelineHistoryFileName(own.timeline);
    await copyFile(join(own.walDirectory, history), join(unfinished, history));
    await syncFile(join(unfinished, history));
  }
  await DIVERGENCE.write(unfinished, divergence);
  await rename(unfinished, join(folder, name));
  await syncDirectory(folder);
}

/** Copies only the used part of a segment. The rest of the file is sparse and reads as zeros. */
async function copySegment(
  { name, usedBytes }: SegmentFileUsage,
  from: string,
  to: string,
  segmentBytes: number,
): Promise<void> {
  const target = join(to, name);
  await pipeline(
    createReadStream(join(from, name), { end: usedBytes - 1 }),
    createWriteStream(target, { mode: 0o600 }),
  );
  await truncate(target, segmentBytes);
  await syncFile(target);
}

const isSame = (
  known: WalDivergence,
  { timeline, endLsn }: ForkPoint,
  { commits }: DivergedWalSummary,
): boolean =>
  known.timeline === timeline && known.fromLsn === endLsn && known.transactions === commits;

/** A sortable timestamp that is safe in file names, e.g. `20261121T143000.123Z`. */
const stamp = (now: Date): string => now.toISOString().replaceAll(/[-:]/g, '');
