/**
 * Copies the files of a running server. Uses reflinks (see ioctl_ficlone(2)) if the source and
 * destination are on the same file system and it supports them, as XFS and Btrfs do. Otherwise,
 * makes a rate-limited copy.
 */
import { constants } from 'node:fs';
import { copyFile, mkdir, open, readdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isTablespaceVersionDirectory } from '../../adapters/postgres/tablespaces';
import { isExcludedFromSnapshot } from '../../core/backups/snapshot';
import { OperatingError } from '../../core/base/errors';
import { fallbackIfNotFound } from '../../adapters/files/missing';

/** Creates a reflink. On failure, throws and leaves no file at `to`. */
export type ReflinkFunction = (from: string, to: string) => Promise<void>;

export interface FileCopierOptions {
  readonly from: string;
  readonly to: string;
  /** Read rate limit, or null for unlimited. */
  readonly bytesPerSecondMax: number | null;
  readonly signal: AbortSignal;
  /** Called about once a second. An exception aborts the copy. */
  readonly onProgress?: (percent: number) => Promise<void>;
  readonly clone?: ReflinkFunction;
}

/**
 * The control file is copied last. It determines where replay can resume, so it must not be older
 * than any other file.
 */
const CONTROL = 'global/pg_control';
/** Symlinks in this directory are followed, and become real directories in the copy. */
const TABLESPACES = 'pg_tblspc';
const ATTEMPTS_MAX = 5;
const PART_BYTES = 256 * 1024;
const PROGRESS_EVERY_MS = 1000;
/** Errors that mean reflinks are unsupported for these files, so that a regular copy is needed. */
const CANNOT_CLONE = ['ENOTSUP', 'EXDEV', 'EINVAL', 'ENOSYS', 'ENOTTY'];

export const reflinkFile: ReflinkFunction = async (from, to) =>
  await copyFile(from, to, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE_FORCE);

/** Tests for reflink support by cloning `file` into `directory`. */
export async function supportsReflinks(file: string, directory: string): Promise<boolean> {
  const probe = join(directory, 'probe');
  try {
    await reflinkFile(file, probe);
    return true;
  } catch (error) {
    if (isReflinkUnsupported(error)) return false;
    throw error;
  } finally {
    await rm(probe, { force: true });
  }
}

export interface CopyDataDirectoryOptions extends FileCopierOptions {
  /** Checks that the copied control file was not torn by a concurrent write. */
  readonly isControlFileIntact: (directory: string) => Promise<boolean>;
}

/**
 * Copies a data directory into an empty directory, skipping paths that match `isExcludedFromSnapshot`.
 * Concurrent changes are safe, because WAL replay repairs them. The copy is not synced.
 */
export async function copyDataDirectory(options: CopyDataDirectoryOptions): Promise<void> {
  const { from, to, isControlFileIntact } = options;
  const tree: DirectoryTree = { directories: [], files: [] };
  await scanTree(from, '', tree);
  const { directories, files } = tree;
  for (const path of directories) await mkdir(join(to, path), { mode: 0o700 });
  const copier = new FileCopier(
    options,
    files.reduce((sum, { bytes }) => sum + bytes, 0),
  );
  for (const { path } of files) {
    if (path !== CONTROL) await copier.copy(join(from, path), join(to, path));
  }
  for (let attempt = 1; ; attempt += 1) {
    if (!(await copier.copy(join(from, CONTROL), join(to, CONTROL)))) {
      throw new Error(`${from} is not a data directory: ${CONTROL} is missing`);
    }
    if (await isControlFileIntact(to)) return;
    if (attempt === ATTEMPTS_MAX) {
      throw new Error(
        `could not get a consistent copy of ${CONTROL}: the file changed during every attempt`,
      );
    }
    await rm(join(to, CONTROL));
  }
}

/** Copies individual files and tracks the overall progress. */
export class FileCopier {
  readonly #options: Omit<FileCopierOptions, 'from' | 'to'>;
  readonly #total: number;
  readonly #startedMs = performance.now();
  #useReflinks = true;
  #done = 0;
  #read = 0;
  #reportedAtMs = -Infinity;

  constructor(options: Omit<FileCopierOptions, 'from' | 'to'>, totalBytes: number) {
    this.#options = options;
    this.#total = totalBytes;
  }

  /** Copies one file. Returns false if the source file no longer exists. */
  async copy(from: string, to: string): Promise<boolean> {
    this.#options.signal.throwIfAborted();
    try {
      if (this.#useReflinks) this.#useReflinks = await this.#clone(from, to);
      if (!this.#useReflinks) await this.#write(from, to);
      return true;
    } catch (error) {
      // Confirm that the source is missing, because ENOENT could also refer to the destination
      // directory.
      if (
        isMissingFileError(error) &&
        (await stat(from).catch(fallbackIfNotFound(null))) === null
      ) {
        return false;
      }
      throw error;
    }
  }

  async #clone(from: string, to: string): Promise<boolean> {
    const { clone = reflinkFile } = this.#options;
    try {
      await clone(from, to);
    } catch (error) {
      if (isReflinkUnsupported(error)) return false;
      throw error;
    }
    this.#done += (await stat(to)).size;
    await this.#reportProgressAndThrottle();
    return true;
  }

  async #write(from: string, to: string): Promise<void> {
    const source = await open(from, constants.O_RDONLY | constants.O_NOFOLLOW);
    try {
      // Copy only up to the current size, because the file may grow faster than it can be read. WAL
      // replay restores any data appended later.
      const { size, mode } = await source.stat();
      const copy = await open(to, 'wx', mode & 0o777);
      try {
        const part = Buffer.allocUnsafe(PART_BYTES);
        for (let at = 0; at < size;) {
          const wanted = Math.min(PART_BYTES, size - at);
          const { bytesRead } = await source.read(part, 0, wanted, at);
          if (bytesRead === 0) break;
          await copy.writeFile(part.subarray(0, bytesRead));
          at += bytesRead;
          this.#done += bytesRead;
          this.#read += bytesRead;
          await this.#reportProgressAndThrottle();
        }
      } finally {
        await copy.close();
      }
    } finally {
      await source.close();
    }
  }

  async #reportProgressAndThrottle(): Promise<void> {
    const { bytesPerSecondMax: rate, signal, onProgress } = this.#options;
    signal.throwIfAborted();
    const nowMs = performance.now();
    if (nowMs - this.#reportedAtMs >= PROGRESS_EVERY_MS) {
      this.#reportedAtMs = nowMs;
      // Cap at 100, because files can grow during the copy.
      const percent = Math.min(Math.floor((this.#done / Math.max(this.#total, 1)) * 100), 100);
      await onProgress?.(percent);
    }
    if (rate === null) return;
    const aheadMs = (this.#read / rate) * 1000 - (performance.now() - this.#startedMs);
    if (aheadMs > 0) await sleep(aheadMs, undefined, { signal });
  }
}

interface DirectoryTree {
  readonly directories: string[];
  readonly files: { readonly path: string; readonly bytes: number }[];
}

/**
 * Recursively lists directories and files, with each directory before its subdirectories. Skips
 * sockets.
 */
async function scanTree(root: string, subdirectory: string, tree: DirectoryTree): Promise<void> {
  const entries = await readdir(join(root, subdirectory), { withFileTypes: true }).catch(
    fallbackIfNotFound(null),
  );
  for (const entry of entries ?? []) {
    const path = join(subdirectory, entry.name);
    if (isExcludedFromSnapshot(path)) continue;
    if (dirname(subdirectory) === TABLESPACES && !isTablespaceVersionDirectory(entry.name)) {
      continue;
    }
    if (entry.isDirectory() || (entry.isSymbolicLink() && subdirectory === TABLESPACES)) {
      tree.directories.push(path);
      await scanTree(root, path, tree);
    } else if (entry.isFile()) {
      const found = await stat(join(root, path)).catch(fallbackIfNotFound(null));
      if (found !== null) tree.files.push({ path, bytes: found.size });
    } else if (entry.isSymbolicLink()) {
      await assertNotDirectoryLink(root, path);
    }
  }
}

/**
 * Rejects a symlink to a directory. Symlinks are not copied, which is acceptable for key and
 * configuration files but would lose the data in a linked directory.
 */
async function assertNotDirectoryLink(root: string, path: string): Promise<void> {
  const found = await stat(join(root, path)).catch(fallbackIfNotFound(null));
  if (found?.isDirectory() !== true) return;
  const message = `could not copy the data directory: ${path} is a symbolic link to a directory, whose contents would be omitted. Replace the link with the directory itself`;
  throw new OperatingError('refused', 'LinkFound', message);
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';
const isMissingFileError = (error: unknown): boolean => codeOf(error) === 'ENOENT';
const isReflinkUnsupported = (error: unknown): boolean => CANNOT_CLONE.includes(codeOf(error));
