/**
 * Downloads the backups and segments in a plan, reusing files from earlier attempts. The parts of a
 * backup are collected in `parts/<id>/` and deleted one by one as they are unpacked, so that the
 * backup is never stored twice. A single tar backup can instead be extracted as it arrives.
 */
import { randomUUID } from 'node:crypto';
import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  createDirectoryDurably,
  syncDirectory,
  syncFile,
} from '../../adapters/postgres/durable-files';
import { type DownloadPlan } from '../../core/backups/off-site/choose';
import { UPLOAD_PART_SIZE_BYTES, type UploadPart } from '../../core/backups/off-site/parts';
import { requireDiskSpace, usableBytes } from '../backup/disk-space';
import { unpackBackupStream } from '../off-site/packed-backup';
import { forEachConcurrently } from '../../adapters/concurrently';
import { listUploadParts, writeAtomically, type OffSiteStoreReader } from './store-reader';
import { extractBackupStream, readPartsAhead } from './stream-backup';
import { findExtractedFiles } from '../backup/unpack';

export interface RestoreDownloadOptions {
  readonly signal: AbortSignal;
  /** A path that no earlier process has used, on the file system of the future data directory. */
  readonly extractTo?: string | undefined;
  /**
   * Called after each download with the number of completed and total parts, including parts from
   * earlier attempts.
   */
  readonly onProgress: (done: number, total: number) => void;
}

/** Marks a download directory in which an extraction has been started. */
const ATTEMPTED = 'extraction-attempted';

const listDirectory = async (folder: string): Promise<readonly string[]> =>
  await readdir(folder).catch(fallbackIfNotFound([]));

export const listPartialBackupDownloads = async ({
  folder,
}: OffSiteStoreReader): Promise<readonly string[]> => [
  ...(await listDirectory(join(folder, 'backups'))),
  ...(await listDirectory(join(folder, 'parts'))),
];

/**
 * Removes the entries for which `isWanted` returns false, and returns the remaining names. Entries
 * are renamed first, so that a partly deleted backup is never mistaken for a complete download.
 */
export async function pruneDirectory(
  folder: string,
  isWanted: (name: string) => boolean,
): Promise<readonly string[]> {
  const names = await listDirectory(folder);
  const unwanted = names.filter((name) => !isWanted(name));
  if (unwanted.length === 0) return names;
  const removed = join(folder, `removed-${randomUUID()}`);
  const pathOf = (index: number): string => `${removed}-${index}`;
  for (const [index, name] of unwanted.entries()) await rename(join(folder, name), pathOf(index));
  await syncDirectory(folder);
  for (const index of unwanted.keys()) await removeLargeTree(pathOf(index));
  return names.filter(isWanted);
}

/** Deletes a downloaded archive. The next download removes anything that a crash leaves behind. */
export async function removeDownload(directory: string): Promise<void> {
  await pruneDirectory(directory, () => false);
  await removeLargeTree(directory);
}

/**
 * Downloads the backups and WAL segments in the plan. Those that cannot be read are added to
 * `reader.unreadable`.
 */
export async function downloadPlannedFiles(
  reader: OffSiteStoreReader,
  plan: Pick<DownloadPlan, 'backups' | 'segments'>,
  { signal, onProgress, extractTo: offered }: RestoreDownloadOptions,
): Promise<void> {
  const { folder, items } = reader;
  const count = (ids: readonly string[], segments: readonly string[]): number =>
    [...ids.map((id) => `backups/${id}`), ...segments].reduce(
      (sum, item) => sum + (items.get(item)?.completeUpload?.parts ?? 0),
      0,
    );
  await removeLargeTree(join(folder, 'unpacking'));
  const complete = await keepCompleteBackups(folder, plan.backups, offered);
  const backups = plan.backups.filter((id) => !complete.includes(id));
  await pruneDirectory(join(folder, 'parts'), (id) => backups.includes(id));
  const segments = await missingSegments(folder, plan.segments);
  const total = count(plan.backups, plan.segments);
  let done = total - count(backups, segments);
  for (const id of backups) done += (await listDirectory(join(folder, 'parts', id))).length;
  const isSingleTar = reader.backups.some(
    ({ id, format }) => format === 'tar' && plan.backups.join() === id,
  );
  const extractTo =
    isSingleTar && (await prefersExtraction(folder, total - done)) ? offered : undefined;
  await requireDiskSpace(folder, {
    errorPrefix: 'could not download the backup and WAL',
    volumeLabel: 'the archive volume',
    bytes: (extractTo === undefined ? total - done : count([], segments)) * UPLOAD_PART_SIZE_BYTES,
    hint: 'Enlarge the volume, or specify a different `backup`',
  });
  const advance = (parts: number): void => {
    done = Math.min(done + parts, total);
    onProgress(done, total);
  };
  for (const id of backups) {
    await downloadBackup(reader, id, { signal, extractTo, onPart: () => advance(1) });
  }
  await forEachConcurrently(segments, async (item) => {
    await reader.withRun(item, async (run) => {
      await reader.readSegment(item, run);
      advance(run.parts);
    });
  });
}

/** Extracted files are not synced, so only the caller that asked for them may use them. */
async function keepCompleteBackups(
  folder: string,
  wanted: readonly string[],
  extractTo: string | undefined,
): Promise<readonly string[]> {
  const links = await Promise.all(
    wanted.map((id) => findExtractedFiles(join(folder, 'backups', id))),
  );
  const isExtracted = links.length === 1 && links[0] === extractTo;
  const usable = wanted.filter((_, at) => links[at] === null || isExtracted);
  const kept = await pruneDirectory(join(folder, 'backups'), (id) => usable.includes(id));
  if (extractTo !== undefined && !isExtracted) await removeLargeTree(extractTo);
  return kept;
}

/** A second attempt stores the backup if it fits, so that further attempts need not download it again. */
async function prefersExtraction(folder: string, missingParts: number): Promise<boolean> {
  if ((await listDirectory(join(folder, 'parts'))).length > 0) return false;
  const isFirst = !(await listDirectory(folder)).includes(ATTEMPTED);
  return isFirst || (await usableBytes(folder)) < missingParts * UPLOAD_PART_SIZE_BYTES;
}

/**
 * Returns the segments that still need downloading, and removes those downloaded for a different
 * recovery target.
 */
async function missingSegments(folder: string, wanted: readonly string[]): Promise<string[]> {
  const missing = new Set(wanted);
  for (const group of await listDirectory(join(folder, 'wal'))) {
    if (group === 'histories') continue;
    const itemOf = (name: string): string => `wal/${group}/${name}`;
    const kept = await pruneDirectory(join(folder, 'wal', group), (name) =>
      missing.has(itemOf(name)),
    );
    for (const name of kept) missing.delete(itemOf(name));
  }
  return [...missing];
}

async function downloadBackup(
  reader: OffSiteStoreReader,
  id: string,
  {
    signal,
    extractTo,
    onPart,
  }: Omit<RestoreDownloadOptions, 'onProgress'> & { readonly onPart: () => void },
): Promise<void> {
  const item = `backups/${id}`;
  const spool = join(reader.folder, 'parts', id);
  const pathOf = ({ run, index }: UploadPart): string => join(spool, `${run}-${index}`);
  await reader.withRun(item, async (run) => {
    const parts = listUploadParts(item, run);
    const [unpacking, target] = [join(reader.folder, 'unpacking'), join(reader.folder, item)];
    await removeLargeTree(unpacking);
    if (extractTo === undefined) {
      const present = new Set(await listDirectory(spool));
      await forEachConcurrently(parts, async (part) => {
        if (present.has(basename(pathOf(part)))) return;
        await writeAtomically(pathOf(part), await reader.readPart(part));
        onPart();
      });
      await unpackBackupStream(consume(parts.map(pathOf), signal), unpacking);
      const names = await readdir(unpacking, { recursive: true });
      await forEachConcurrently(names, async (name) => await syncFile(join(unpacking, name)));
    } else {
      const { bytes = 0, unpackedBytes = bytes } =
        reader.backups.find((each) => each.id === id) ?? {};
      await createDirectoryDurably(dirname(extractTo));
      await requireDiskSpace(dirname(extractTo), {
        errorPrefix: `could not unpack backup ${id}`,
        volumeLabel: 'the destination volume',
        bytes: unpackedBytes,
        hint: 'Free up disk space on that volume',
      });
      await writeAtomically(join(reader.folder, ATTEMPTED), Buffer.alloc(0));
      const chunks = readPartsAhead(reader, parts, { signal, onPart });
      await extractBackupStream(chunks, { id, directory: unpacking, extractTo }, signal);
    }
    await syncDirectory(unpacking);
    await createDirectoryDurably(dirname(target));
    await rename(unpacking, target);
    await syncDirectory(dirname(target));
  });
  await removeLargeTree(spool);
}

async function* consume(paths: readonly string[], signal: AbortSignal): AsyncGenerator<Buffer> {
  for (const path of paths) {
    yield await readFile(path, { signal });
    await rm(path);
  }
}
