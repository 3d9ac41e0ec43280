/**
 * Compares a backup with its file list. The comparison writes nothing, so a full disk cannot affect
 * the result.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline, Transform, type Readable } from 'node:stream';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';
import { getErrno } from '../archive/volume-errors';
import { type WorkerRunContext } from '../workers/worker';
import { computeDigest } from '../../adapters/thread-hash';

const READ_BYTES_MAX = 1024 * 1024;

/**
 * Describes the first mismatch, or returns null if all files match. Throws if the check could not
 * be completed. Reading a large backup takes hours, so files that change meanwhile are read again.
 */
export async function findChecksumMismatch(
  directory: string,
  { directories, files }: BackupFileList,
  run: WorkerRunContext,
): Promise<string | null> {
  for (const path of directories) {
    const found = await stat(join(directory, path)).catch(fallbackIfNotFound(null));
    if (found === null) return `${path} is missing`;
  }
  const verified = new Map<string, string>();
  // The second pass reads only the files whose attributes have changed.
  for (const file of [...files, ...files]) {
    run.signal.throwIfAborted();
    run.progress();
    const attributes = await readAttributes(join(directory, file.path));
    if (attributes !== null && verified.get(file.path) === attributes) continue;
    const mismatch = await verifyFileChecksum(directory, file, run);
    if (mismatch !== null) return mismatch;
    if (attributes !== null) verified.set(file.path, attributes);
  }
  return null;
}

/** Returns the attributes that change when a file is written or replaced, or null if they cannot be read. */
async function readAttributes(path: string): Promise<string | null> {
  // The caller then reads the file, which encounters the same error and reports it.
  const found = await stat(path).catch(() => null);
  return found && `${found.ino} ${found.size} ${found.mtimeMs}`;
}

export async function verifyFileChecksum(
  directory: string,
  { path, bytes, sha256 }: BackupFileEntry,
  { signal, progress }: WorkerRunContext,
): Promise<string | null> {
  signal.throwIfAborted();
  const highWaterMark = Math.min(Math.max(bytes, 1), READ_BYTES_MAX);
  async function* read(): AsyncGenerator<Buffer> {
    for await (const chunk of createReadStream(join(directory, path), { highWaterMark, signal })) {
      yield chunk as Buffer;
      progress();
    }
  }
  try {
    const { size } = await stat(join(directory, path));
    if (size !== bytes) return `${path} has ${size} bytes instead of ${bytes}`;
    const digest = await computeDigest('sha256', read(), bytes);
    progress();
    return digest.toString('hex') === sha256 ? null : `${path} does not match its checksum`;
  } catch (error) {
    if (getErrno(error) === 'ENOENT') return `${path} is missing`;
    // EIO indicates a bad sector or a checksum failure in the file system.
    if (getErrno(error) === 'EIO') return `${path} is unreadable (I/O error)`;
    throw error;
  }
}

/**
 * Passes a file through unchanged while verifying its checksum. `onMismatch` is not called if the
 * reader stops early.
 */
export function verifyChecksumWhileStreaming(
  source: Readable,
  sha256: string,
  onMismatch: () => void,
): Readable {
  const hash = createHash('sha256');
  const watched = new Transform({
    transform: (chunk: Buffer, _, next) => {
      hash.update(chunk);
      next(null, chunk);
    },
    flush: (next) => {
      if (hash.digest('hex') !== sha256) onMismatch();
      next();
    },
  });
  // Errors propagate to the reader through the returned stream.
  return pipeline(source, watched, (error) => {
    if (error?.code === 'EIO') onMismatch();
  });
}
