/** An object store backed by a directory, usually on a network file system. */
import { randomUUID } from 'node:crypto';
import {
  link,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rmdir,
  stat,
  unlink,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { fallbackIfNotFound } from '../files/missing';
import { syncDirectory } from '../postgres/durable-files';
import { type ObjectListingEntry, type ObjectStore } from './object-store';
import { withOpenFile } from '../files/open-file';
import { parentDirectories } from '../files/parents';

export const TEMPORARY = /\.new-[0-9a-f-]+$/;
/** A temporary file older than this is assumed to have been left behind by a crash. */
export const ABANDONED_AFTER_MS = 24 * 3_600_000;
const ENTRIES_PER_PAGE = 1000;
/**
 * The maximum number of concurrent reads. Concurrency hides network latency, but the limit is low
 * so that a hung mount cannot block many I/O threads.
 */
const CONCURRENT_READS = 4;
const WRITE_ATTEMPTS = 5;

export class FileSystemStore implements ObjectStore {
  readonly #root: string;
  /**
   * Temporary files found while listing. They are cleaned up only by `remove`, so that read
   * operations never modify the store.
   */
  readonly #temporaryFiles = new Set<string>();

  constructor(directory: string) {
    this.#root = directory;
  }

  async *listPages(
    prefix: string,
    signal?: AbortSignal,
  ): AsyncGenerator<readonly ObjectListingEntry[]> {
    const pending = [prefix.slice(0, Math.max(0, prefix.lastIndexOf('/')))];
    while (pending.length > 0) {
      yield await this.#run(`list "${prefix}"`, signal, async () => {
        const page = await this.#nextPage(pending, prefix);
        await this.#requireRoot();
        return page;
      });
    }
  }

  async get(name: string, signal?: AbortSignal): Promise<Buffer> {
    const content = await this.#run(`read "${name}"`, signal, async () => {
      const bytes = await readFile(this.#path(name)).catch(fallbackIfNotFound(null));
      if (bytes === null) await this.#requireRoot();
      return bytes;
    });
    if (content !== null) return content;
    const message = `could not read "${name}" on the off-site volume: the file does not exist. Check that no other program is deleting files from the volume`;
    throw new OperatingError('transient', 'RemoteGone', message);
  }

  async put(name: string, content: Buffer, signal?: AbortSignal): Promise<void> {
    await this.#run(`write "${name}"`, signal, async () => {
      for (let attempt = 1; ; attempt += 1) {
        await this.#requireRoot();
        try {
          await createFile(this.#path(name), content);
          break;
        } catch (error) {
          // Retry on ENOENT, because a concurrent `remove` may have deleted the directory while it
          // was still empty.
          if (errorCode(error) !== 'ENOENT' || attempt === WRITE_ATTEMPTS) throw error;
        }
      }
      // Sync every parent directory. Each may have just been created, either by this call or by a
      // writer that crashed before syncing it.
      for (const parent of [...parentDirectories(name), '']) {
        await syncDirectory(this.#path(parent));
      }
    });
  }

  async remove(name: string, signal?: AbortSignal): Promise<void> {
    await this.#run(`delete "${name}"`, signal, async () => {
      await this.#requireRoot();
      await this.#delete(name);
      await this.#deleteAbandonedFiles();
    });
  }

  /**
   * Returns the next page of a listing. `pending` is the stack of paths still to be visited, and is
   * updated in place.
   */
  async #nextPage(pending: string[], prefix: string): Promise<ObjectListingEntry[]> {
    const page: ObjectListingEntry[] = [];
    const visit = async (name: string): Promise<void> => {
      const children = await listDirectory(this.#path(name));
      if (children === null) {
        if (TEMPORARY.test(name)) this.#temporaryFiles.add(name);
        else if (name.startsWith(prefix)) {
          const file = await stat(this.#path(name)).catch(fallbackIfNotFound(null));
          if (file !== null) page.push({ name, bytes: file.size });
        }
        return;
      }
      for (const child of children) {
        const path = name === '' ? child : `${name}/${child}`;
        if (name.startsWith(prefix) || path.startsWith(prefix)) pending.push(path);
      }
    };
    for (let count = 0; count < ENTRIES_PER_PAGE && pending.length > 0; count += CONCURRENT_READS) {
      const names = pending.splice(-CONCURRENT_READS).filter((name) => name !== 'lost+found');
      await Promise.all(names.map(visit));
    }
    return page;
  }

  /**
   * Deletes a file and any parent directories that become empty, since empty directories slow down
   * listings.
   */
  async #delete(name: string): Promise<void> {
    await unlink(this.#path(name)).catch(fallbackIfNotFound(undefined));
    // Make each deletion durable before returning, because callers rely on the order of deletions
    // even after a crash.
    await syncDirectory(dirname(this.#path(name))).catch(fallbackIfNotFound(undefined));
    for (const parent of parentDirectories(name)) {
      try {
        await rmdir(this.#path(parent)).catch(fallbackIfNotFound(undefined));
      } catch (error) {
        if (NOT_PRUNABLE.includes(errorCode(error))) return;
        throw error;
      }
    }
  }

  async #deleteAbandonedFiles(): Promise<void> {
    for (const name of this.#temporaryFiles) {
      this.#temporaryFiles.delete(name);
      const file = await stat(this.#path(name)).catch(fallbackIfNotFound(null));
      if (file !== null && Date.now() - file.mtimeMs > ABANDONED_AFTER_MS) await this.#delete(name);
    }
  }

  /**
   * Throws if the root directory is missing, so that a missing volume is not mistaken for an empty
   * store. The trailing slash makes `stat` fail unless the path is a directory.
   */
  async #requireRoot(): Promise<void> {
    await stat(`${this.#root}/`);
  }

  #path(name: string): string {
    return join(this.#root, name);
  }

  async #run<T>(
    action: string,
    signal: AbortSignal | undefined,
    work: () => Promise<T>,
  ): Promise<T> {
    signal?.throwIfAborted();
    try {
      return await work();
    } catch (error) {
      const [reason, hint] = diagnose(errorCode(error));
      const message = `could not ${action} on the off-site volume: ${errorMessage(error)}. ${hint}`;
      throw new OperatingError('transient', reason, message, error);
    }
  }
}

/**
 * Expected errors from `rmdir` when removing empty parent directories. They mean that the directory
 * is not empty, is a mount point or symbolic link, or is protected by its permissions.
 */
const NOT_PRUNABLE = ['ENOTEMPTY', 'EEXIST', 'EBUSY', 'ENOTDIR', 'EACCES', 'EPERM'];

const errorCode = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

function diagnose(code: string): readonly [reason: Reason, hint: string] {
  if (['ENOSPC', 'EDQUOT'].includes(code)) {
    return ['RemoteFull', 'Free up disk space on the volume'];
  }
  if (['EACCES', 'EPERM'].includes(code)) {
    return [
      'RemoteDenied',
      'Check with `docker volume inspect` that the volume is on remote storage, because Docker replaces a missing volume with a local one. Then check that UID 999 has read and write access to it',
    ];
  }
  return ['RemoteFailed', 'Check that the volume is mounted correctly'];
}

/**
 * Lists a directory's entries. Returns null for a file, and an empty list if the path no longer
 * exists. The `recursive` and `withFileTypes` options are avoided because they can make `readdir`
 * fail with ENOENT if an entry is deleted during the call, even though the directory still exists.
 */
async function listDirectory(path: string): Promise<readonly string[] | null> {
  try {
    return await readdir(path).catch(fallbackIfNotFound([]));
  } catch (error) {
    if (errorCode(error) === 'ENOTDIR') return null;
    throw error;
  }
}

async function createFile(path: string, content: Buffer): Promise<void> {
  const temporary = `${path}.new-${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  const file = await open(temporary, 'wx', 0o600);
  try {
    await withOpenFile(file, async () => {
      await file.writeFile(content);
      await file.sync();
    });
    await publish(temporary, path);
  } finally {
    await unlink(temporary).catch((error: unknown) => {
      // Ignore permission errors, because uploads must succeed even on a volume that forbids
      // deletion. Listings skip the leftover temporary file.
      if (!['ENOENT', 'EACCES', 'EPERM'].includes(errorCode(error))) throw error;
    });
  }
}

/**
 * Gives the temporary file its final name. A hard link is preferred because it never replaces an
 * existing file. Renaming is the fallback for network file systems that do not support hard links.
 */
async function publish(temporary: string, path: string): Promise<void> {
  try {
    await link(temporary, path);
  } catch (error) {
    if (errorCode(error) === 'EEXIST') return;
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(errorCode(error))) throw error;
    if ((await stat(path).catch(fallbackIfNotFound(null))) === null) {
      await rename(temporary, path);
    }
  }
}
