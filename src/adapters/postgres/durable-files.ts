/** Crash-safe file writes that never leave a partial file under the final name. */
import { open, readFile, rename } from 'node:fs/promises';
import { dirname } from 'node:path';

/**
 * Writes and syncs a temporary file, renames it atomically (rename(2)), and syncs the directory to
 * make the rename durable. Returns false without writing if the file already has this content.
 */
export async function writeFileDurably(path: string, text: string, mode = 0o600): Promise<boolean> {
  if ((await readTextFileIfExists(path)) === text) return false;
  const temporary = `${path}.new`;
  const file = await open(temporary, 'w', mode);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, path);
  await syncDirectory(dirname(path));
  return true;
}

/** Makes the creation, renaming or removal of directory entries durable (fsync(2)). */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** Returns the file's content, or null if it does not exist. */
export async function readTextFileIfExists(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
