/** Extracts a zip or tar file that contains one dump. */
import { createWriteStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { crc32 } from 'node:zlib';
import { extract } from 'tar-stream';
import { openPromise } from 'yauzl';
import { createLoadError } from '../../adapters/postgres/load/client';
import { errorMessage } from '../../core/base/errors';
import { type Bytes } from './streams';

type Save = (path: string, bytes: Bytes) => Promise<void>;

/** The metadata that macOS adds to archives. */
const CLUTTER = /(^|\/)(__MACOSX\/|\._|\.DS_Store$)/;
const LISTED_NAMES = 5;

/** Returns the path of the dump's file or directory, within the empty directory `into`. */
export async function unpack(format: 'tar' | 'zip', bytes: Bytes, into: string): Promise<string> {
  const files = new Map<string, string>();
  const folders = new Map<string, number>();
  // Only the last part of an entry's name is used, so no entry is written outside `into`.
  const save: Save = async (name, contents) => {
    const parts = name.split(/[/\\]/);
    const [file = '', folder] = [parts.pop(), parts.join('/')];
    if (!folders.has(folder)) folders.set(folder, folders.size);
    const path = join(into, String(folders.get(folder)), file);
    await mkdir(dirname(path), { recursive: true });
    await pipeline(contents, createWriteStream(path, { flags: 'wx' }));
    if (!CLUTTER.test(name)) files.set(name, path);
  };
  try {
    await (format === 'tar' ? readTar(bytes, save) : readZip(bytes, join(into, 'zip'), save));
  } catch (error) {
    throw createLoadError(`it could not be extracted to ${dirname(into)}: ${errorMessage(error)}`);
  }
  const paths = [...files.values()];
  const directories = paths
    .filter((path) => /[/\\]toc\.dat$/.test(path))
    .map((path) => dirname(path));
  const [only, ...others] = directories.length > 0 ? directories : paths;
  if (only !== undefined && others.length === 0) return only;
  const names = [...files.keys()].slice(0, LISTED_NAMES).join(', ') || 'no files';
  throw createLoadError(`it must contain exactly one dump, but has: ${names}`);
}

async function readTar(bytes: Bytes, save: Save): Promise<void> {
  const reader = extract();
  reader.on('entry', ({ name, type }, contents, next) => {
    if (type === 'file') save(name, contents).then(() => next(), next);
    else contents.on('end', () => next()).resume();
  });
  await pipeline(bytes, reader);
}

/** The list of a zip file's entries is at its end, so the file is stored first. */
async function readZip(bytes: Bytes, path: string, save: Save): Promise<void> {
  await pipeline(bytes, createWriteStream(path));
  const zip = await openPromise(path);
  for await (const entry of zip.eachEntry()) {
    if (entry.fileName.endsWith('/')) continue;
    await save(entry.fileName, verifyChecksum(await zip.openReadStreamPromise(entry), entry.crc32));
  }
}

async function* verifyChecksum(bytes: Bytes, expected: number): Bytes {
  let actual = 0;
  for await (const chunk of bytes) {
    actual = crc32(chunk, actual);
    yield chunk;
  }
  if (actual !== expected) throw new Error('it is damaged, because a checksum is wrong');
}
