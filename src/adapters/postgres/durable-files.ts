/** Crash-safe file writes that never leave a partial file under the final name. */
import { mkdir, open, readdir, readFile, rename, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fallbackIfNotFound } from '../files/missing';
import { KeyedQueue } from '../keyed-queue';
import { withOpenFile } from '../files/open-file';

/**
 * Files that may already have been renamed into place, but whose parent directory has not been
 * synced yet.
 */
const unsyncedPaths = new Set<string>();
/** Writes to the same path share a temporary file, so they must not overlap. */
const writes = new KeyedQueue();

/**
 * Writes and syncs a temporary file, renames it atomically (rename(2)), and syncs the directory to
 * make the rename durable. Returns false without writing if the file already has this content.
 */
export async function writeFileDurably(path: string, text: string): Promise<boolean> {
  return await writes.run(path, async () => {
    if ((await readTextFileIfExists(path)) === text && !unsyncedPaths.has(path)) return false;
    await replaceFile(path, [text]);
    return true;
  });
}

type Pieces = Iterable<string | Uint8Array> | AsyncIterable<string>;

/** Like `writeFileDurably`, for content that should not be held in memory in one piece. */
export async function writeLargeFileDurably(path: string, pieces: Pieces): Promise<void> {
  await writes.run(path, async () => await replaceFile(path, pieces));
}

async function replaceFile(path: string, pieces: Pieces): Promise<void> {
  const temporary = `${path}.new`;
  await withOpenFile(await open(temporary, 'w', 0o600), async (file) => {
    for await (const piece of pieces) await file.writeFile(piece);
    await file.sync();
  });
  unsyncedPaths.add(path);
  await rename(temporary, path);
  await syncDirectory(dirname(path));
  unsyncedPaths.delete(path);
}

/**
 * Deletes a file if it exists, and syncs its directory so that the file cannot reappear after a
 * power loss.
 */
export async function removeFileDurably(path: string): Promise<void> {
  const wasRemoved = await unlink(path).then(() => true, fallbackIfNotFound(false));
  if (wasRemoved) await syncDirectory(dirname(path));
}

/** Creates a directory and its missing parents, and syncs each new entry. `path` is absolute. */
export async function createDirectoryDurably(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let created = path; created.length >= first.length; created = dirname(created)) {
    await syncDirectory(dirname(created));
  }
}

/** Syncs a directory and everything in it. Symbolic links are not followed. */
export async function syncTree(path: string): Promise<void> {
  for (const entry of await readdir(path, { withFileTypes: true })) {
    if (entry.isDirectory()) await syncTree(join(path, entry.name));
    else if (entry.isFile()) await syncFile(join(path, entry.name));
  }
  await syncDirectory(path);
}

/** Makes the creation, renaming or removal of directory entries durable (fsync(2)). */
export async function syncDirectory(path: string): Promise<void> {
  await syncFile(path);
}

/** Makes a file's content durable, but not its directory entry. */
export async function syncFile(path: string): Promise<void> {
  await withOpenFile(await open(path, 'r'), (file) => file.sync());
}

/** Returns the file's content, or null if it does not exist. */
export async function readTextFileIfExists(path: string): Promise<string | null> {
  return await readFile(path, 'utf8').catch(fallbackIfNotFound(null));
}
