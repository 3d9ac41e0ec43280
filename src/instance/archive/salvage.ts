/** Saves what can be saved of a WAL segment that has invalid pages or records. */
import { mkdir, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { syncDirectory, syncFile } from '../../adapters/postgres/durable-files';
import { formatWalFileName, type WalFile } from '../../core/backups/archive/wal-files';
import { readFileRange } from './copy';
import { type SegmentChecker, type WalSource } from './segment-checker';

export const getOpenSegmentDirectory = (archive: string): string => join(archive, 'open');

export const openCopyPath = (archive: string, file: WalFile): string =>
  join(getOpenSegmentDirectory(archive), formatWalFileName(file));

export const sizeOf = async (path: string): Promise<number> =>
  (await stat(path).catch(fallbackIfNotFound(null)))?.size ?? 0;

/**
 * Reads a segment, but takes its beginning from the archive's copy of the open segment, which may have
 * been made before the damage occurred.
 */
export async function* readWithOpenCopy(
  archive: string,
  { file, path }: WalSource,
  to = Infinity,
): AsyncGenerator<Buffer> {
  const copy = openCopyPath(archive, file);
  const copied = Math.min(await sizeOf(copy), to);
  if (copied > 0) yield* readFileRange(copy, 0, copied);
  yield* readFileRange(path, copied, to);
}

/**
 * Tries to repair a disposable copy of a damaged segment in place, and returns whether it is now
 * intact. Otherwise, its valid part becomes the copy of the open segment, unless that is longer.
 */
export async function salvageSegment(
  archive: string,
  checker: SegmentChecker,
  { file, path }: WalSource,
): Promise<boolean> {
  const combined = `${path}.combined`;
  const measure = async (each: string): Promise<number> =>
    (await checker.checkFiles([{ file, path: each }]))?.validBytes ?? Infinity;
  try {
    await writeFile(combined, readWithOpenCopy(archive, { file, path }), { mode: 0o600 });
    const [alone, together] = [await measure(path), await measure(combined)];
    if (together > alone) await rename(combined, path);
    const bytes = Math.max(alone, together);
    const copy = openCopyPath(archive, file);
    if (bytes === Infinity) return true;
    if (bytes <= (await sizeOf(copy))) return false;
    await truncate(path, bytes);
    await syncFile(path);
    await moveDurably(path, copy);
    return false;
  } finally {
    await rm(combined, { force: true });
  }
}

/**
 * Creates a directory unless it exists. Its parents are not created, because an archive that has
 * disappeared must not be recreated: a different file system may be mounted now.
 */
export async function ensureSubdirectory(path: string): Promise<void> {
  await mkdir(path, { mode: 0o700 }).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  });
}

/** Moves a file into a directory of the archive that may not exist yet. */
export async function moveDurably(from: string, to: string): Promise<void> {
  await ensureSubdirectory(dirname(to));
  await syncDirectory(dirname(dirname(to)));
  await rename(from, to);
  await syncDirectory(dirname(to));
}
