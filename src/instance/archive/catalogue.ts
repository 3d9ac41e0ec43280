/**
 * In-memory index of an archive's directories. An archive may hold a million files, so the index
 * keeps only their names, and updates the segment inventory as files are added and removed.
 */
import { readdir, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  createSegmentInventory,
  mergeSegmentInventories,
  subtractSegmentInventory,
  type SegmentInventory,
} from '../../core/archive/inventory';
import {
  HISTORY_SUBDIRECTORY,
  walSubdirectory,
  parseStoredWalFileName,
  formatStoredWalFileName,
  type StoredWalFile,
} from '../../core/archive/stored-files';
import { formatWalFileName, parseWalSegmentName, type WalFile } from '../../core/archive/wal-files';

/** The number of directories to read in parallel. A higher value does not improve throughput. */
const READ_CONCURRENCY = 16;

export class WalCatalogue {
  readonly #folders = new Map<string, string[]>();
  readonly #segmentBytes: number;
  #inventory: SegmentInventory = [];
  #changes = 0;

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
  }

  /** Scans the directory. Removes empty subdirectories unless the archive is read-only. */
  static async read(
    directory: string,
    segmentBytes: number,
    isReadOnly = false,
  ): Promise<WalCatalogue> {
    const catalogue = new WalCatalogue(segmentBytes);
    const folders = await readdir(directory);
    for (let at = 0; at < folders.length; at += READ_CONCURRENCY) {
      const batch = folders.slice(at, at + READ_CONCURRENCY);
      const found = await Promise.all(
        batch.map(async (each) => await catalogue.#readFolder(directory, each, isReadOnly)),
      );
      catalogue.#inventory = mergeSegmentInventories(catalogue.#inventory, ...found);
    }
    return catalogue;
  }

  /** A counter that is incremented whenever the index changes. */
  get changes(): number {
    return this.#changes;
  }

  /** The complete segments in the index. */
  get inventory(): SegmentInventory {
    return this.#inventory;
  }

  /**
   * Yields the segments in name order, then the timeline history files. Subdirectories that
   * `includesFolder` rejects are skipped without parsing their files.
   */
  *files(includesFolder: (folder: string) => boolean = () => true): Generator<StoredWalFile> {
    for (const folder of [...this.#folders.keys()].filter(includesFolder).toSorted()) {
      yield* this.#indexedIn(folder);
    }
  }

  historyFiles(): readonly StoredWalFile[] {
    return this.#indexedIn(HISTORY_SUBDIRECTORY);
  }

  /**
   * The stored versions of a file. Usually at most one, but a manually merged archive may have
   * more.
   */
  find(file: WalFile): readonly StoredWalFile[] {
    const prefix = `${formatWalFileName(file)}-`;
    return (this.#folders.get(walSubdirectory(file)) ?? [])
      .filter((name) => name.startsWith(prefix))
      .flatMap((name) => parseStoredWalFileName(name) ?? []);
  }

  /** Lists the subdirectories that are in the index or on disk, in name order. */
  async folders(directory: string): Promise<string[]> {
    const entries = await readdir(directory, { withFileTypes: true }).catch(fallbackIfNotFound([]));
    const found = entries.filter((each) => each.isDirectory()).map(({ name }) => name);
    return [...new Set([...this.#folders.keys(), ...found])].toSorted();
  }

  /**
   * Lists a subdirectory's files in name order, including those that exist only in the index or
   * only on disk.
   */
  async filesIn(directory: string, folder: string): Promise<StoredWalFile[]> {
    const found = await readdir(join(directory, folder)).catch(fallbackIfNotFound([]));
    return [...new Set([...(this.#folders.get(folder) ?? []), ...found])]
      .toSorted()
      .flatMap((name) => parseStoredWalFileName(name) ?? [])
      .filter(({ file }) => walSubdirectory(file) === folder);
  }

  includes(stored: StoredWalFile): boolean {
    return (
      this.#folders.get(walSubdirectory(stored.file))?.includes(formatStoredWalFileName(stored)) ===
      true
    );
  }

  add(stored: StoredWalFile): void {
    this.#changes += 1;
    const folder = walSubdirectory(stored.file);
    const names = this.#folders.get(folder);
    if (names === undefined) this.#folders.set(folder, [formatStoredWalFileName(stored)]);
    else names.push(formatStoredWalFileName(stored));
    this.#inventory = mergeSegmentInventories(this.#inventory, this.#segmentsOf([stored]));
  }

  remove(stored: StoredWalFile): void {
    this.#changes += 1;
    const names = this.#folders.get(walSubdirectory(stored.file)) ?? [];
    const at = names.indexOf(formatStoredWalFileName(stored));
    if (at >= 0) names.splice(at, 1);
    if (names.length === 0) this.#folders.delete(walSubdirectory(stored.file));
    // Another version of the file may remain.
    if (this.find(stored.file).length > 0) return;
    this.#inventory = subtractSegmentInventory(this.#inventory, this.#segmentsOf([stored]));
  }

  #indexedIn(folder: string): readonly StoredWalFile[] {
    const names = this.#folders.get(folder)?.toSorted() ?? [];
    return names.flatMap((name) => parseStoredWalFileName(name) ?? []);
  }

  #segmentsOf(files: readonly StoredWalFile[]): SegmentInventory {
    return createSegmentInventory(
      files.flatMap(
        ({ file }) => parseWalSegmentName(formatWalFileName(file), this.#segmentBytes) ?? [],
      ),
    );
  }

  /** Adds a subdirectory's files to the index and returns the segments among them. */
  async #readFolder(
    directory: string,
    folder: string,
    isReadOnly: boolean,
  ): Promise<SegmentInventory> {
    const names = await readdir(join(directory, folder));
    // Ignore errors, because an empty directory is harmless and a read-only volume must stay
    // readable.
    if (names.length === 0 && !isReadOnly) {
      await rmdir(join(directory, folder)).catch(() => undefined);
    }
    const known = new Map<string, StoredWalFile>();
    for (const name of names) {
      const stored = parseStoredWalFileName(name);
      if (stored !== null && walSubdirectory(stored.file) === folder) known.set(name, stored);
    }
    if (known.size > 0) this.#folders.set(folder, [...known.keys()]);
    return this.#segmentsOf([...known.values()]);
  }
}
