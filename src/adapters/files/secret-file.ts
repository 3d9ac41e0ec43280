/** Reads a mounted Docker secret that a user has supplied. */
import { readFile } from 'node:fs/promises';
import { requireText } from '../../core/base/text';
import { fallbackIfNotFound } from './missing';

/** Returns null if the secret is not mounted. `name` identifies it in an error message. */
export async function readSecretIfMounted(path: string, name: string): Promise<string | null> {
  const bytes = await readFile(path).catch(fallbackIfNotFound(null));
  return bytes === null ? null : requireText(bytes, name);
}
