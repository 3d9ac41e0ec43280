/** An object store in a directory, usually on a network file system. */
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
import { errorMessage, OperatingError } from '../../core/errors';
import { fallbackIfMissing } from '../files/missing';
import { syncDirectory } from '../postgres/durable-files';
import { collectPages, type ListedObject, type ObjectStore } from './object-store';

const TEMPORARY = /\.new-[0-9a-f-]+$/;
/** A temporary file of this age was left by a crash. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;
const ENTRIES_PER_PAGE = 1000;
/** Hides network latency without occupying many I/O threads if the mount hangs. */
const CONCURRENT_READS = 4;
const WRITE_ATTEMPTS = 5;

export class FolderStore implements ObjectStore {
  readonly #root: string;
  /** Found by listings and cleaned up by `remove`, so that a reader never modifies the store. */
  readonly #temporaryFiles = new Set<string>();

  constructor(directory: string) {
    this.#root = directory;
  }

  async list(prefix: string, signal?: AbortSignal): Promise<readonly string[]> {
    return await collectPages(this.listPages(prefix, signal));
  }

  async *listPages(prefix: string, signal?: AbortSignal): AsyncGenerator<readonly ListedObject[]> {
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
      const bytes = await readFile(this.#path(name)).catch(fallbackIfMissing(null));
      if (bytes === null) await this.#requireRoot();
      return bytes;
    });
    if (content !== null) return content;
    const message = `could not read "${name}" on the off-site volume: the file does not exist. Check that only pgswarm deletes files there`;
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
          // A concurrent `remove` can prune the directory while it is still empty.
          if (codeOf(error) !== 'ENOENT' || attempt === WRITE_ATTEMPTS) throw error;
        }
      }
      // Any ancestor may be new, or may have been created by a writer that crashed before syncing.
      for (const parent of [...parentsOf(name), '']) await syncDirectory(this.#path(parent));
    });
  }

  async remove(name: string, signal?: AbortSignal): Promise<void> {
    await this.#run(`delete "${name}"`, signal, async () => {
      await this.#requireRoot();
      await this.#delete(name);
      await this.#deleteAbandonedFiles();
    });
  }

  /** Visits entries of the `pending` stack and pushes the children of each directory onto it. */
  async #nextPage(pending: string[], prefix: string): Promise<ListedObject[]> {
    const page: ListedObject[] = [];
    const visit = async (name: string): Promise<void> => {
      const children = await childrenOf(this.#path(name));
      if (children === null) {
        if (TEMPORARY.test(name)) this.#temporaryFiles.add(name);
        else if (name.startsWith(prefix)) {
          const file = await stat(this.#path(name)).catch(fallbackIfMissing(null));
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

  /** Also prunes empty directories, which would otherwise slow down every later listing. */
  async #delete(name: string): Promise<void> {
    await unlink(this.#path(name)).catch(fallbackIfMissing(undefined));
    // Callers rely on the order of deletions, even across a crash.
    await syncDirectory(dirname(this.#path(name))).catch(fallbackIfMissing(undefined));
    for (const parent of parentsOf(name)) {
      try {
        await rmdir(this.#path(parent)).catch(fallbackIfMissing(undefined));
      } catch (error) {
        if (NOT_PRUNABLE.includes(codeOf(error))) return;
        throw error;
      }
    }
  }

  async #deleteAbandonedFiles(): Promise<void> {
    for (const name of this.#temporaryFiles) {
      this.#temporaryFiles.delete(name);
      const file = await stat(this.#path(name)).catch(fallbackIfMissing(null));
      if (file !== null && Date.now() - file.mtimeMs > ABANDONED_AFTER_MS) await this.#delete(name);
    }
  }

  /** A missing volume must not look like an empty store. The slash requires a directory. */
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
      const [reason, hint] = diagnose(codeOf(error));
      const message = `could not ${action} on the off-site volume: ${errorMessage(error)}. ${hint}`;
      throw new OperatingError('transient', reason, message, error);
    }
  }
}

/** The directory is in use, is a mount point or symbolic link, or belongs to an administrator. */
const NOT_PRUNABLE = ['ENOTEMPTY', 'EEXIST', 'EBUSY', 'ENOTDIR', 'EACCES', 'EPERM'];

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

function diagnose(code: string): readonly [reason: string, hint: string] {
  if (['ENOSPC', 'EDQUOT'].includes(code)) return ['RemoteFull', 'Free disk space on the volume'];
  if (['EACCES', 'EPERM'].includes(code)) {
    return ['RemoteDenied', 'Check the permissions of user 999 on the volume'];
  }
  return ['RemoteFailed', 'Check that the volume is mounted correctly'];
}

/** The directories between an object and the root, innermost first. */
function parentsOf(name: string): readonly string[] {
  const parent = dirname(name);
  return ['.', '/'].includes(parent) ? [] : [parent, ...parentsOf(parent)];
}

/**
 * Returns null for a file, and no children for a deleted entry. Avoids the `recursive` and
 * `withFileTypes` options, with which ENOENT can also mean that a single descendant was deleted.
 */
async function childrenOf(path: string): Promise<readonly string[] | null> {
  try {
    return await readdir(path).catch(fallbackIfMissing([]));
  } catch (error) {
    if (codeOf(error) === 'ENOTDIR') return null;
    throw error;
  }
}

async function createFile(path: string, content: Buffer): Promise<void> {
  const temporary = `${path}.new-${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  const file = await open(temporary, 'wx', 0o600);
  try {
    try {
      await file.writeFile(content);
      await file.sync();
    } finally {
      await file.close();
    }
    await publish(temporary, path);
  } finally {
    await unlink(temporary).catch((error: unknown) => {
      // A volume that forbids deletion must still accept uploads. Listings skip the leftover name.
      if (!['ENOENT', 'EACCES', 'EPERM'].includes(codeOf(error))) throw error;
    });
  }
}

/** Unlike a rename, a hard link never replaces a file, but some network file systems lack links. */
async function publish(temporary: string, path: string): Promise<void> {
  try {
    await link(temporary, path);
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return;
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(codeOf(error))) throw error;
    if ((await stat(path).catch(fallbackIfMissing(null))) === null) await rename(temporary, path);
  }
}
