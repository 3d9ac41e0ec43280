/**
 * Packs a backup into a deterministic tar stream, so that every server produces identical bytes.
 */
import { once } from 'node:events';
import { mkdir, open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract, pack, type Headers, type Pack } from 'tar-stream';
import { isSafeRelativePath } from '../../core/backups/names';
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';
import { OperatingError } from '../../core/base/errors';
import { type BackupFileHandle } from '../backup/sender';
import { parseTarArchivePath } from '../../core/backups/tar-archives';
import { computeDigest } from '../../adapters/thread-hash';

/**
 * The main archive of a base backup comes first, after three header blocks. All but the first part of
 * the stream can therefore be uploaded before the archive's size is known.
 */
export const MAIN_ARCHIVE_OFFSET = 3 * 512;

type Open = (path: string) => Promise<BackupFileHandle | null>;

/** Yields the tar stream. Throws if a file no longer matches its recorded size or checksum. */
export async function* packBackupStream(list: BackupFileList, open: Open): AsyncGenerator<Buffer> {
  const tar = pack();
  // Do not iterate over `tar` itself. With tar-stream 2, leaving such a loop early never returns.
  const output = tar.pipe(new PassThrough());
  tar.on('error', (error) => output.destroy(error));
  fill(tar, sortedList(list), open).then(
    () => tar.finalize(),
    (error: unknown) => output.destroy(error as Error),
  );
  try {
    for await (const chunk of output) yield chunk as Buffer;
  } finally {
    tar.destroy();
  }
}

/**
 * Extracts a tar stream into `directory`, creating the directory if necessary. `divert` can consume a
 * file instead, by returning a promise.
 */
export async function unpackBackupStream(
  chunks: AsyncIterable<Buffer>,
  directory: string,
  divert?: (path: string, content: Readable) => Promise<void> | null,
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const tar = extract();
  tar.on('entry', (header: Headers, entry: Readable, next: (error?: unknown) => void) => {
    (divert?.(header.name, entry) ?? write(header, entry, directory)).then(() => next(), next);
  });
  await pipeline(Readable.from(chunks, { highWaterMark: 1 }), tar);
}

async function write({ name, type }: Headers, entry: Readable, directory: string): Promise<void> {
  const path = name.replace(/\/$/, '');
  if (!isSafeRelativePath(path)) {
    const message = `could not unpack the backup: path ${JSON.stringify(path)} is outside the backup directory`;
    throw new OperatingError('refused', 'RemoteDamaged', message);
  }
  const target = join(directory, path);
  if (type === 'directory') {
    await mkdir(target, { recursive: true, mode: 0o700 });
    entry.resume();
    return;
  }
  await mkdir(dirname(target), { recursive: true, mode: 0o700 });
  const file = await open(target, 'w', 0o600);
  await pipeline(entry, file.createWriteStream());
}

const byName = (a: string, b: string): number => (a < b ? -1 : 1);

const sortedList = ({ directories, files }: BackupFileList): BackupFileList => ({
  directories: directories.toSorted(byName),
  files: files.toSorted((a, b) => byName(a.path, b.path)),
});

/** Timestamps and ownership are fixed, because they differ between copies of the same backup. */
const FIXED_HEADER_FIELDS = { mtime: new Date(0), uid: 0, gid: 0 };

async function fill(tar: Pack, { directories, files }: BackupFileList, open: Open): Promise<void> {
  const main = files.find(({ path }) => parseTarArchivePath(path)?.directory === '');
  if (main !== undefined) await add(tar, main, await open(main.path));
  for (const path of directories) {
    const header = {
      ...FIXED_HEADER_FIELDS,
      name: `${path}/`,
      type: 'directory' as const,
      mode: 0o700,
    };
    await new Promise<void>((resolve, reject) => {
      tar.entry(header, (error) => (error == null ? resolve() : reject(error)));
    });
  }
  for (const file of files) if (file !== main) await add(tar, file, await open(file.path));
}

async function add(
  tar: Pack,
  file: BackupFileEntry,
  opened: BackupFileHandle | null,
): Promise<void> {
  if (opened?.bytes !== file.bytes) {
    opened?.stream.destroy();
    throw damagedFileError(file);
  }
  // A PAX header is required, because the standard tar header limits the file size to 8 GB.
  const pax = { size: String(file.bytes) };
  const header = { ...FIXED_HEADER_FIELDS, name: file.path, size: file.bytes, mode: 0o600, pax };
  const { stream } = opened;
  const ended = new AbortController();
  const digest = await new Promise<Buffer>((resolve, reject) => {
    const entry = tar.entry(header, (error) => (error == null ? resolve(hashing) : reject(error)));
    async function* write(): AsyncGenerator<Buffer> {
      for await (const chunk of stream as AsyncIterable<Buffer>) {
        yield chunk;
        if (!entry.write(chunk)) await once(entry, 'drain', { signal: ended.signal });
      }
      entry.end();
    }
    const hashing = computeDigest('sha256', write(), file.bytes);
    hashing.catch(reject);
    // Always close the file, so that the backup's lease is released even if the consumer aborts.
  }).finally(() => {
    stream.destroy();
    ended.abort();
  });
  if (digest.toString('hex') !== file.sha256) throw damagedFileError(file);
}

const damagedFileError = ({ path }: BackupFileEntry): OperatingError =>
  new OperatingError(
    'refused',
    'BackupDamaged',
    `${path} is missing or does not match its checksum. Check the archive volume and take another backup`,
  );
