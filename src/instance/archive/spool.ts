/** A directory of prefetched, verified segments. */
import { copyFile, mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessAborted } from '../../adapters/abort';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { getErrno } from './volume-errors';

export class WalSpool {
  readonly directory: string;
  /** Pending and completed fetches. Each promise resolves to true if the fetch succeeded. */
  readonly #files = new Map<string, Promise<boolean>>();
  /** A discarded fetch keeps running, so a later fetch of the same file must wait for it. */
  readonly #operations = new KeyedQueue();

  constructor(directory: string) {
    this.directory = directory;
  }

  /** Creates an empty directory, discarding files left by an earlier process. */
  async open(): Promise<void> {
    await rm(this.directory, { recursive: true, force: true });
    await mkdir(this.directory, { recursive: true, mode: 0o700 });
  }

  get names(): readonly string[] {
    return [...this.#files.keys()];
  }

  pathOf(name: string): string {
    return join(this.directory, name);
  }

  /** Fetches a file into the spool using the callback, and returns whether the fetch succeeded. */
  async fill(name: string, fetchFile: (path: string) => Promise<boolean>): Promise<boolean> {
    // A failed prefetch is retried when PostgreSQL requests the file, and any error is reported
    // then.
    const fetching: Promise<boolean> = this.#operations
      .run(
        name,
        async () => this.#files.get(name) === fetching && (await fetchFile(this.pathOf(name))),
      )
      .catch(() => false);
    this.#files.set(name, fetching);
    const wasFetched = await fetching;
    if (this.#files.get(name) === fetching && !wasFetched) this.#files.delete(name);
    return wasFetched;
  }

  /**
   * Waits until a file has been fetched and moves it to `destination`. Returns false if the file is
   * not in the spool, or if `signal` ends the wait.
   */
  async take(name: string, destination: string, signal: AbortSignal): Promise<boolean> {
    const fetching = this.#files.get(name);
    if (fetching === undefined || signal.aborted) return false;
    const wasFetched = await unlessAborted(signal, fetching).catch(() => false);
    if (!wasFetched || this.#files.get(name) !== fetching) return false;
    this.#files.delete(name);
    return await this.#operations.run(
      name,
      async () => await moveFileIfExists(this.pathOf(name), destination),
    );
  }

  async keepOnly(names: readonly string[]): Promise<void> {
    const unwanted = this.names.filter((name) => !names.includes(name));
    await Promise.all(unwanted.map(async (name) => await this.#discard(name)));
  }

  async #discard(name: string): Promise<void> {
    this.#files.delete(name);
    await this.#operations.run(name, async () => await rm(this.pathOf(name), { force: true }));
  }
}

/**
 * Moves a file, or returns false if it is missing. Falls back to copying, because `pg_wal` may be
 * on a different file system than the data directory.
 */
export async function moveFileIfExists(from: string, to: string): Promise<boolean> {
  try {
    await rename(from, to);
    return true;
  } catch (error) {
    if (getErrno(error) === 'ENOENT') return false;
    if (getErrno(error) !== 'EXDEV') throw error;
    await copyFile(from, `${to}.new`);
    await rename(`${to}.new`, to);
    await rm(from, { force: true });
    return true;
  }
}
