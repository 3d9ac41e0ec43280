/**
 * In-memory index of an archive's directories. An archive may hold a million files, so the index
 * packs the names of segments, and updates the segment inventory as files are added and removed.
 */
import { readdir, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  createSegmentInventory,
  mergeSegmentInventories,
  withSegment,
} from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import {
  isPackableSegmentName,
  PACKED_VERSION_BYTES,
  packStoredVersion,
  SegmentTable,
  unpackStoredSegment,
} from '../../core/backups/archive/segment-table';
import {
  HISTORY_SUBDIRECTORY,
  walSubdirectory,
  parseStoredWalFileName,
  formatStoredWalFileName,
  type StoredWalFile,
} from '../../core/backups/archive/stored-files';
import {
  formatWalFileName,
  parseWalSegmentName,
  type WalFile,
} from '../../core/backups/archive/wal-files';

/** The number of directories to read in parallel, which bounds the work per event loop turn. */
const READ_CONCURRENCY = 4;

export class WalCatalogue {
  readonly #segments = new SegmentTable(PACKED_VERSION_BYTES);
  /** All other files, including further versions of a segment, by subdirectory and WAL file name. */
  readonly #others = new Map<string, Map<string, readonly StoredWalFile[]>>();
  #otherFiles: readonly StoredWalFile[] | null = null;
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

  /** Yields the segments in name order, then the timeline history files. */
  *files(): Generator<StoredWalFile> {
    for (const folder of [...this.#indexedFolders()].toSorted()) {
      yield* this.#indexedIn(folder);
    }
  }

  historyFiles(): readonly StoredWalFile[] {
    return this.#indexedIn(HISTORY_SUBDIRECTORY);
  }

  /**
   * The files that `inventory` does not describe: history files, backup history files, partial
   * segments and further versions of a segment. Returns the same array until they change.
   */
  get otherFiles(): readonly StoredWalFile[] {
    this.#otherFiles ??= sortByName(
      [...this.#others.keys()].flatMap((folder) => this.#othersIn(folder)),
    );
    return this.#otherFiles;
  }

  /**
   * The stored versions of a file. Usually at most one, but a manually merged archive may have
   * more.
   */
  find(file: WalFile): readonly StoredWalFile[] {
    return [...this.#packed(formatWalFileName(file)), ...this.#otherVersions(file)];
  }

  /** Lists the subdirectories that are in the index or on disk, in name order. */
  async folders(directory: string): Promise<string[]> {
    const entries = await readdir(directory, { withFileTypes: true }).catch(fallbackIfNotFound([]));
    const found = entries.filter((each) => each.isDirectory()).map(({ name }) => name);
    return [...new Set([...this.#indexedFolders(), ...found])].toSorted();
  }

  /**
   * Lists a subdirectory's files in name order, including those that exist only in the index or
   * only on disk.
   */
  async filesIn(directory: string, folder: string): Promise<StoredWalFile[]> {
    const found = await readdir(join(directory, folder)).catch(fallbackIfNotFound([]));
    return [...new Set([...this.#indexedIn(folder).map(formatStoredWalFileName), ...found])]
      .toSorted()
      .flatMap((name) => parseStoredWalFileName(name) ?? [])
      .filter(({ file }) => walSubdirectory(file) === folder);
  }

  includes(stored: StoredWalFile): boolean {
    return this.find(stored.file).some((each) => isSameVersion(each, stored));
  }

  add(stored: StoredWalFile): void {
    this.#changes += 1;
    this.#insert(stored);
    this.#updateInventory(stored.file);
  }

  remove(stored: StoredWalFile): void {
    this.#changes += 1;
    const name = formatWalFileName(stored.file);
    const others = this.#otherVersions(stored.file);
    const at = others.findIndex((each) => isSameVersion(each, stored));
    if (at >= 0) {
      this.#setOtherVersions(stored.file, others.toSpliced(at, 1));
    } else if (this.#packed(name).some((each) => isSameVersion(each, stored))) {
      this.#segments.delete(name);
    }
    this.#updateInventory(stored.file);
  }

  #insert(stored: StoredWalFile): void {
    const name = formatWalFileName(stored.file);
    if (isPackableSegmentName(name) && !this.#has(stored.file)) {
      this.#segments.set(name, packStoredVersion(stored));
    } else this.#setOtherVersions(stored.file, [...this.#otherVersions(stored.file), stored]);
  }

  #otherVersions(file: WalFile): readonly StoredWalFile[] {
    return this.#others.get(walSubdirectory(file))?.get(formatWalFileName(file)) ?? [];
  }

  #setOtherVersions(file: WalFile, versions: readonly StoredWalFile[]): void {
    const folder = walSubdirectory(file);
    const files = this.#others.get(folder) ?? new Map<string, readonly StoredWalFile[]>();
    if (versions.length > 0) files.set(formatWalFileName(file), versions);
    else files.delete(formatWalFileName(file));
    if (files.size > 0) this.#others.set(folder, files);
    else this.#others.delete(folder);
    this.#otherFiles = null;
  }

  #othersIn(folder: string): readonly StoredWalFile[] {
    return [...(this.#others.get(folder)?.values() ?? [])].flat();
  }

  #has(file: WalFile): boolean {
    return this.find(file).length > 0;
  }

  #updateInventory(file: WalFile): void {
    const segment = parseWalSegmentName(formatWalFileName(file), this.#segmentBytes);
    if (segment !== null) this.#inventory = withSegment(this.#inventory, segment, this.#has(file));
  }

  #packed(name: string): readonly StoredWalFile[] {
    const record = this.#segments.get(name);
    return record === null ? [] : [unpackStoredSegment(name, record)];
  }

  #indexedFolders(): ReadonlySet<string> {
    return new Set([...this.#segments.groups(), ...this.#others.keys()]);
  }

  #indexedIn(folder: string): readonly StoredWalFile[] {
    const segments = this.#segments.names(folder).flatMap((name) => this.#packed(name));
    return this.#others.has(folder)
      ? sortByName([...segments, ...this.#othersIn(folder)])
      : segments;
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
    const files = names
      .flatMap((name) => parseStoredWalFileName(name) ?? [])
      .filter(({ file }) => walSubdirectory(file) === folder);
    for (const stored of files) this.#insert(stored);
    return createSegmentInventory(
      files.flatMap(
        ({ file }) => parseWalSegmentName(formatWalFileName(file), this.#segmentBytes) ?? [],
      ),
    );
  }
}

const sortByName = (files: readonly StoredWalFile[]): readonly StoredWalFile[] =>
  files
    .map((stored) => ({ stored, name: formatStoredWalFileName(stored) }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ stored }) => stored);

const isSameVersion = (one: StoredWalFile, other: StoredWalFile): boolean =>
  one.hash === other.hash && one.compression === other.compression;
