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
  type SegmentInventory,
} from '../../core/archive/inventory';
import {
  isPackableSegmentName,
  PACKED_VERSION_BYTES,
  packStoredVersion,
  SegmentTable,
  unpackStoredSegment,
} from '../../core/archive/segment-table';
import {
  HISTORY_SUBDIRECTORY,
  walSubdirectory,
  parseStoredWalFileName,
  formatStoredWalFileName,
  type StoredWalFile,
} from '../../core/archive/stored-files';
import { formatWalFileName, parseWalSegmentName, type WalFile } from '../../core/archive/wal-files';

/** The number of directories to read in parallel, which bounds the work per event loop turn. */
const READ_CONCURRENCY = 4;

export class WalCatalogue {
  readonly #segments = new SegmentTable(PACKED_VERSION_BYTES);
  /** The names of all other files, including further versions of a segment, by subdirectory. */
  readonly #others = new Map<string, string[]>();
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

  /**
   * Yields the segments in name order, then the timeline history files. Subdirectories that
   * `includesFolder` rejects are skipped without parsing their files.
   */
  *files(includesFolder: (folder: string) => boolean = () => true): Generator<StoredWalFile> {
    for (const folder of [...this.#indexedFolders()].filter(includesFolder).toSorted()) {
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
    this.#otherFiles ??= [...this.#others.values()]
      .flat()
      .toSorted()
      .flatMap((name) => parseStoredWalFileName(name) ?? []);
    return this.#otherFiles;
  }

  /**
   * The stored versions of a file. Usually at most one, but a manually merged archive may have
   * more.
   */
  find(file: WalFile): readonly StoredWalFile[] {
    const prefix = `${formatWalFileName(file)}-`;
    const others = (this.#others.get(walSubdirectory(file)) ?? [])
      .filter((name) => name.startsWith(prefix))
      .flatMap((name) => parseStoredWalFileName(name) ?? []);
    return [...this.#packed(formatWalFileName(file)), ...others];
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
    const folder = walSubdirectory(stored.file);
    const names = this.#others.get(folder) ?? [];
    const at = names.indexOf(formatStoredWalFileName(stored));
    if (at >= 0) {
      names.splice(at, 1);
      if (names.length === 0) this.#others.delete(folder);
      this.#otherFiles = null;
    } else if (this.#packed(name).some((each) => isSameVersion(each, stored))) {
      this.#segments.delete(name);
    }
    this.#updateInventory(stored.file);
  }

  #insert(stored: StoredWalFile): void {
    const name = formatWalFileName(stored.file);
    if (isPackableSegmentName(name) && !this.#has(stored.file)) {
      this.#segments.set(name, packStoredVersion(stored));
      return;
    }
    const folder = walSubdirectory(stored.file);
    const names = this.#others.get(folder) ?? [];
    names.push(formatStoredWalFileName(stored));
    this.#others.set(folder, names);
    this.#otherFiles = null;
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
    const others = this.#others.get(folder);
    if (others === undefined) return segments;
    return [...segments.map(formatStoredWalFileName), ...others]
      .toSorted()
      .flatMap((name) => parseStoredWalFileName(name) ?? []);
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
    const files = names
      .flatMap((name) => parseStoredWalFileName(name) ?? [])
      .filter(({ file }) => walSubdirectory(file) === folder);
    for (const stored of files) this.#insert(stored);
    return this.#segmentsOf(files);
  }
}

const isSameVersion = (one: StoredWalFile, other: StoredWalFile): boolean =>
  one.hash === other.hash && one.compression === other.compression;
