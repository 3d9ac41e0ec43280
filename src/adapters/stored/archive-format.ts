/** `archive.json` records the format version of an archive. If it is absent, the version is 1. */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../postgres/durable-files';
import { stripFormatVersion, withFormatVersion } from './format-version';

const FILE = 'archive.json';

/** Throws if a newer pgswarm wrote the archive in a format that this version would misread. */
export async function assertSupportedArchiveFormat(archive: string): Promise<void> {
  const text = await readTextFileIfExists(join(archive, FILE));
  if (text !== null) {
    stripFormatVersion(JSON.parse(text) as object, `could not open archive ${archive}`);
  }
}

/**
 * Creates `archive.json` if it is missing. Errors are ignored so that an archive on a full or
 * read-only volume can still be opened.
 */
export async function ensureArchiveFormatFile(archive: string): Promise<void> {
  const path = join(archive, FILE);
  try {
    if ((await readTextFileIfExists(path)) !== null) return;
    await writeFileDurably(path, `${JSON.stringify(withFormatVersion({}))}\n`);
  } catch {
    return;
  }
}
