import { stat } from 'node:fs/promises';

/**
 * Returns a value that changes when the file is modified or replaced. Returns null if the file is
 * missing, for example while an editor replaces it.
 */
export async function readFileFingerprint(path: string): Promise<string | null> {
  try {
    const { mtimeMs, size, ino } = await stat(path);
    return `${mtimeMs} ${size} ${ino}`;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
