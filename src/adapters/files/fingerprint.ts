import { stat } from 'node:fs/promises';
import { fallbackIfNotFound } from './missing';

/**
 * Returns a value that changes when the file is modified or replaced. Returns null if the file is
 * missing, for example while an editor replaces it.
 */
export async function readFileFingerprint(path: string): Promise<string | null> {
  const stats = await stat(path).catch(fallbackIfNotFound(null));
  return stats === null ? null : `${stats.mtimeMs} ${stats.size} ${stats.ino}`;
}
