/**
 * Downloads the backups and segments in a plan, reusing files from earlier attempts. The parts of a
 * backup are collected in `parts/<id>/` and deleted one by one as they are unpacked, so that the
 * backup is never stored twice.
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
import { type DownloadPlan } from '../../core/remote/choose';
import { UPLOAD_PART_SIZE_BYTES, type UploadPart } from '../../core/remote/parts';
import { requireDiskSpace } from '../backup/disk-space';
import { unpackBackupStream } from '../remote/packed-backup';
import { forEachConcurrently } from '../../adapters/concurrently';
import { listUploadParts, writeAtomically, type OffSiteStoreReader } from './store-reader';

export interface RestoreDownloadOptions {
  readonly signal: AbortSignal;
  /**
   * Called after each download with the number of completed and total parts, including parts from
   * earlier attempts.
   */
  readonly onProgress: (done: number, total: number) => void;
}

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
  plan: DownloadPlan,
  { signal, onProgress }: RestoreDownloadOptions,
): Promise<void> {
  const { folder, items } = reader;
  const count = (ids: readonly string[], segments: readonly string[]): number =>
    [...ids.map((id) => `backups/${id}`), ...segments].reduce(
      (sum, item) => sum + (items.get(item)?.completeUpload?.parts ?? 0),
      0,
    );
  await removeLargeTree(join(folder, 'unpacking'));
  const complete = await pruneDirectory(join(folder, 'backups'), (id) => plan.backups.includes(id));
  const backups = plan.backups.filter((id) => !complete.includes(id));
  await pruneDirectory(join(folder, 'parts'), (id) => backups.includes(id));
  const segments = await missingSegments(folder, plan.segments);
  const total = count(plan.backups, plan.segments);
  let done = total - count(backups, segments);
  for (const id of backups) done += (await listDirectory(join(folder, 'parts', id))).length;
  await requireDiskSpace(folder, {
    errorPrefix: 'could not download the backup and WAL',
    volumeLabel: 'the archive volume',
    bytes: (total - done) * UPLOAD_PART_SIZE_BYTES,
    hint: 'Enlarge the volume, or specify a different `backup`',
  });
  const advance = (parts: number): void => {
    done = Math.min(done + parts, total);
    onProgress(done, total);
  };
  for (const id of backups) await downloadBackup(reader, id, signal, () => advance(1));
  await forEachConcurrently(segments, async (item) => {
    await reader.withRun(item, async (run) => {
      await reader.readSegment(item, run);
      advance(run.parts);
    });
  });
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
  signal: AbortSignal,
  onPart: () => void,
): Promise<void> {
  const item = `backups/${id}`;
  const spool = join(reader.folder, 'parts', id);
  const pathOf = ({ run, index }: UploadPart): string => join(spool, `${run}-${index}`);
  await reader.withRun(item, async (run) => {
    const parts = listUploadParts(item, run);
    const present = new Set(await listDirectory(spool));
    await forEachConcurrently(parts, async (part) => {
      if (present.has(basename(pathOf(part)))) return;
      await writeAtomically(pathOf(part), await reader.readPart(part));
      onPart();
    });
    const [unpacking, target] = [join(reader.folder, 'unpacking'), join(reader.folder, item)];
    await removeLargeTree(unpacking);
    await unpackBackupStream(consume(parts.map(pathOf), signal), unpacking);
    const names = ['.', ...(await readdir(unpacking, { recursive: true }))];
    await forEachConcurrently(names, async (name) => await syncFile(join(unpacking, name)));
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
