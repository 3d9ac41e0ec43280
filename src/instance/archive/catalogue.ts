/**
 * In-memory index of an archive's directories. It holds only file names, because there may be
 * 200,000 files.
 */
import { readdir, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfMissing } from '../../adapters/files/missing';
import {
  walSubdirectory,
  parseStoredFile,
  renderStoredFile,
  type StoredFile,
} from '../../core/archive/stored-files';
import { renderWalFile, type WalFile } from '../../core/archive/wal-files';

/** The number of directories to read in parallel. A higher value does not improve throughput. */
const READ_CONCURRENCY = 16;

export class WalCatalogue {
  readonly #folders = new Map<string, string[]>();
  #changes = 0;

  /** Scans the directory. Removes empty subdirectories unless the archive is read-only. */
  static async read(directory: string, isReadOnly = false): Promise<WalCatalogue> {
    const catalogue = new WalCatalogue();
    const folders = await readdir(directory);
    for (let at = 0; at < folders.length; at += READ_CONCURRENCY) {
      const batch = folders.slice(at, at + READ_CONCURRENCY);
      await Promise.all(
        batch.map(async (each) => await catalogue.#readFolder(directory, each, isReadOnly)),
      );
    }
    return catalogue;
  }

  /** A counter that is incremented whenever the index changes. */
  get changes(): number {
    return this.#changes;
  }

  /** Yields the segments in name order, then the timeline history files. */
  *files(): Generator<StoredFile> {
    for (const folder of [...this.#folders.keys()].toSorted()) {
      for (const name of this.#folders.get(folder)?.toSorted() ?? []) {
        const stored = parseStoredFile(name);
        if (stored !== null) yield stored;
      }
    }
  }

  /**
   * The stored versions of a file. Usually at most one, but a manually merged archive may have
   * more.
   */
  find(file: WalFile): readonly StoredFile[] {
    const prefix = `${renderWalFile(file)}-`;
    return (this.#folders.get(walSubdirectory(file)) ?? [])
      .filter((name) => name.startsWith(prefix))
      .flatMap((name) => parseStoredFile(name) ?? []);
  }

  /** Lists the subdirectories that are in the index or on disk, in name order. */
  async folders(directory: string): Promise<string[]> {
    const entries = await readdir(directory, { withFileTypes: true }).catch(fallbackIfMissing([]));
    const found = entries.filter((each) => each.isDirectory()).map(({ name }) => name);
    return [...new Set([...this.#folders.keys(), ...found])].toSorted();
  }

  /** Lists a subdirectory's files in name order, whether they are in the index or on disk. */
  async filesIn(directory: string, folder: string): Promise<StoredFile[]> {
    const found = await readdir(join(directory, folder)).catch(fallbackIfMissing([]));
    return [...new Set([...(this.#folders.get(folder) ?? []), ...found])]
      .toSorted()
      .flatMap((name) => parseStoredFile(name) ?? [])
      .filter(({ file }) => walSubdirectory(file) === folder);
  }

  includes(stored: StoredFile): boolean {
    return (
      this.#folders.get(walSubdirectory(stored.file))?.includes(renderStoredFile(stored)) === true
    );
  }

  add(stored: StoredFile): void {
    this.#changes += 1;
    const folder = walSubdirectory(stored.file);
    const names = this.#folders.get(folder);
    if (names === undefined) this.#folders.set(folder, [renderStoredFile(stored)]);
    else names.push(renderStoredFile(stored));
  }

  remove(stored: StoredFile): void {
    this.#changes += 1;
    const names = this.#folders.get(walSubdirectory(stored.file)) ?? [];
    const at = names.indexOf(renderStoredFile(stored));
    if (at >= 0) names.splice(at, 1);
  }

  async #readFolder(directory: string, folder: string, isReadOnly: boolean): Promise<void> {
    const names = await readdir(join(directory, folder));
    // Ignore errors, because an empty directory is harmless and a read-only volume must stay
    // readable.
    if (names.length === 0 && !isReadOnly) {
      await rmdir(join(directory, folder)).catch(() => undefined);
    }
    const known = names.filter((name) => {
      const stored = parseStoredFile(name);
      return stored !== null && walSubdirectory(stored.file) === folder;
    });
    if (known.length > 0) this.#folders.set(folder, known);
  }
}
