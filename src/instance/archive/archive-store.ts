/**
 * The WAL archive of one database system on one volume:
 *
 *     <system identifier>/
 *       archive.json  format version; 1 if absent
 *       wal/<subdirectory>/<file>-<hash>[.zst|.lz4|.gz]
 *       incoming/     incomplete files, deleted whenever the archive is opened
 *       corrupt/      files that failed verification, kept for inspection
 *       invalid/      segments that match their hash, but have invalid pages or records
 *
 * A file is written to `incoming`, synced and renamed, and its directory is synced, before it is
 * acknowledged. After a crash, it is therefore either complete or absent.
 */
import {
  mkdir,
  open,
  readdir,
  rename,
  rm,
  statfs,
  writeFile,
  type FileHandle,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { pathExists } from '../../adapters/files/missing';
import { syncDirectory, syncFile } from '../../adapters/postgres/durable-files';
import { type SegmentInventory } from '../../core/model/types/archive';
import {
  walSubdirectory,
  truncateFileHash,
  formatStoredWalFileName,
  type Compression,
  type StoredWalFile,
} from '../../core/backups/archive/stored-files';
import { formatWalFileName, type WalFile } from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import {
  RESERVED_HISTORY_HASH,
  areVersionsInConflict,
} from '../../core/postgres/reserved-timeline';
import { ARCHIVE_FORMAT } from '../../adapters/stored/archive-format';
import { WalCatalogue } from './catalogue';
import { detectWalFileCorruption } from './checksum';
import { copyAndHashInput, computeFileDigest } from './copy';
import { extractWalFile } from './extract';
import { COMPRESS_COMMANDS } from './filters';
import { LostWalFileTracker } from './lost-files';
import {
  ARCHIVE_MISSING_CODE,
  createArchiveMissingError,
  getErrno,
  explainVolumeError,
  isReadError,
} from './volume-errors';
import { damageNoteFile } from '../../core/backups/archive/damaged-wal';
import { ensureSubdirectory, moveDurably, salvageSegment, openCopyPath } from './salvage';
import { hashWithoutPadding } from './segment-padding';
import { SegmentChecker, type SegmentCheckerOptions, type WalSource } from './segment-checker';
import { isManualTimeline } from '../manual-runs/manual-timeline';
import { type Permitted } from '../../core/backups/retention/permit';

export interface ArchiveStoreOptions {
  /** Mount point of the archive volume. */
  readonly volume: string;
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
  /** Compression for new files; must be one of `listAvailableCompressionMethods()`. */
  readonly compression: Compression;
  /** Set when opening another server's archive. Files are then never created, deleted or moved. */
  readonly isReadOnly?: boolean;
  /**
   * Whether this file may legitimately have different contents on different servers. This applies
   * to the last segment of an abandoned timeline. One server can end up with both versions, because
   * `pg_rewind` can copy the segment from another server.
   */
  readonly mayDiffer: (file: WalFile) => boolean;
  /** If absent, only hashes are verified. This suffices for an archive that receives no new WAL. */
  readonly recordCheck?: Pick<SegmentCheckerOptions, 'mayBeUnfinished'>;
  /** Called after a corrupt file has been quarantined. */
  readonly onCorrupt: (stored: StoredWalFile, because: string) => void;
}

export interface ArchiveDiskSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

export interface WalFileLocation {
  readonly stored: StoredWalFile;
  readonly path: string;
}

export interface PutOptions {
  /** Keeps the padding of a segment from a different archive, so that its hash stays the same. */
  readonly isArchived?: boolean;
}

type PutResult = 'stored' | 'present' | 'damaged' | 'declined';

const DISAPPEARED = 'the file is missing';
const WAL = 'wal';
const INCOMING = 'incoming';
const CORRUPT = 'corrupt';
const INVALID = 'invalid';
const DAMAGE_NOTE =
  'This is not a backup. WAL was written up to this position, but a copy of it was damaged.\n';

export class ArchiveStore {
  readonly directory: string;
  readonly losses: LostWalFileTracker;
  readonly checker: SegmentChecker | null;
  compression: Compression;
  #invalid: readonly StoredWalFile[] = [];
  readonly #options: ArchiveStoreOptions;
  #catalogue: WalCatalogue;
  /** The current or completed directory scan. Null forces a rescan before the next operation. */
  #opening: Promise<void> | null = null;
  #wasOpened = false;
  /** WAL subdirectories whose creation has already been synced to disk. */
  readonly #folders = new Set<string>();
  /** Serializes access to each file. */
  readonly #fileOperations = new KeyedQueue();
  /** Writes in progress in `incoming`. */
  readonly #writing = new Set<Promise<unknown>>();
  #puts = 0;
  #scanCount = 0;

  constructor(options: ArchiveStoreOptions) {
    this.#options = options;
    this.#catalogue = new WalCatalogue(options.segmentBytes);
    this.losses = new LostWalFileTracker(options.segmentBytes);
    this.directory = join(options.volume, options.systemIdentifier);
    this.compression = options.compression;
    const { recordCheck } = options;
    this.checker =
      recordCheck === undefined
        ? null
        : new SegmentChecker({ ...options, ...recordCheck, locate: (file) => this.locate(file) });
  }

  /** Scans the archive. `put`, `get` and `remove` do this implicitly. */
  async open(): Promise<void> {
    await this.#withVolumeErrors('could not scan the WAL files', () => this.#ensureOpen());
  }

  /**
   * Archives the file at `path`. Returns `present` if it is already archived with identical
   * content, apart from the padding after a switch record, and throws `ArchiveConflict` if the content
   * differs. A `damaged` segment is kept outside the inventory. This is not an error, because it must
   * not hold up later WAL. A file from the timeline of a manual promotion is `declined`, and not stored.
   */
  async put(file: WalFile, path: string, options: PutOptions = {}): Promise<PutResult> {
    const name = formatWalFileName(file);
    return await this.#fileOperations.run(name, async () => {
      if (await isManualTimeline(dirname(path), file.timeline)) return 'declined';
      const source = await open(path, 'r').catch((error: unknown) => {
        throw unreadableSourceError(path, error);
      });
      try {
        return await this.#withVolumeErrors(`could not store ${name}`, async () => {
          await this.#ensureOpen();
          return await this.#putOpened({ file, path }, source, options);
        });
      } finally {
        await source.close();
      }
    });
  }

  /**
   * Extracts and verifies a file, creating `destination` atomically. Returns false if the file is
   * not archived. A corrupt file is quarantined and treated as missing.
   */
  async get(file: WalFile, destination: string): Promise<boolean> {
    return await this.#withVolumeErrors(`could not read ${formatWalFileName(file)}`, async () => {
      await this.#ensureOpen();
      for (const stored of this.#catalogue.find(file)) {
        if (await this.#extract(stored, destination)) return true;
      }
      return false;
    });
  }

  /**
   * Returns whether a file exists and is intact. A damaged file is quarantined, and an
   * intact file that the user has copied into the archive is added to the catalogue.
   */
  async verify(stored: StoredWalFile): Promise<boolean> {
    const name = formatWalFileName(stored.file);
    return await this.#fileOperations.run(name, async () => {
      await this.open();
      return await this.#withVolumeErrors(`could not read ${name}`, () => this.#verify(stored));
    });
  }

  /** Removes a segment from the inventory, because a different version has proved to be the intact one. */
  async invalidate(stored: StoredWalFile, because: string): Promise<void> {
    await this.#fileOperations.run(formatWalFileName(stored.file), async () => {
      if (this.#catalogue.includes(stored)) await this.#setAside(this.locationOf(stored), because);
    });
  }

  /** Records that a damaged segment had `bytes` of WAL, so that no restore silently ends earlier. */
  async noteDamage(file: WalFile, bytes: number): Promise<void> {
    const note = file.kind === 'segment' ? damageNoteFile(file, bytes) : null;
    if (note === null || this.has(note)) return;
    await this.#withTemporaryFile(note, async (path) => {
      await writeFile(path, DAMAGE_NOTE, { mode: 0o600 });
      await this.put(note, path);
    });
  }

  /** The versions of segments that have invalid pages or records, even if they have been replaced. */
  get invalidVersions(): readonly StoredWalFile[] {
    return this.#invalid.filter(
      ({ file, hash }) => !this.#catalogue.find(file).some((each) => each.hash === hash),
    );
  }

  /** Whether the archive has only invalid versions of a complete segment. */
  isInvalid(file: WalFile): boolean {
    const name = formatWalFileName(file);
    return !this.has(file) && this.#invalid.some((each) => formatWalFileName(each.file) === name);
  }

  async folders(): Promise<string[]> {
    await this.open();
    return await this.#catalogue.folders(join(this.directory, WAL));
  }

  /**
   * Lists the files in a WAL subdirectory, including those that exist only in the catalogue or only
   * on disk.
   */
  async filesIn(folder: string): Promise<WalFileLocation[]> {
    const files = await this.#catalogue.filesIn(join(this.directory, WAL), folder);
    return files.map((stored) => this.locationOf(stored));
  }

  has(file: WalFile): boolean {
    return this.#catalogue.find(file).length > 0;
  }

  /**
   * Locates an archived file without decompressing it, for example to send it to a peer. Returns
   * null if the file is not archived.
   */
  locate(file: WalFile): WalFileLocation | null {
    const [stored] = this.#catalogue.find(file);
    return stored === undefined ? null : this.locationOf(stored);
  }

  /** A token that changes whenever the set of archived files changes. */
  get revision(): string {
    return `${this.#scanCount}.${this.#catalogue.changes}`;
  }

  /** The complete segments in the archive. Empty until the archive has been opened. */
  get inventory(): SegmentInventory {
    return this.#catalogue.inventory;
  }

  /** Yields all files in name order. This takes seconds for a large archive. */
  files(): Generator<StoredWalFile> {
    return this.#catalogue.files();
  }

  /** The files that `inventory` does not describe. Returns the same array until they change. */
  get otherFiles(): readonly StoredWalFile[] {
    return this.#catalogue.otherFiles;
  }

  /** The location of a particular version of a file, whether or not it exists. */
  locationOf(stored: StoredWalFile): WalFileLocation {
    return { stored, path: this.#pathOf(stored) };
  }

  historyFiles(): readonly StoredWalFile[] {
    return this.#catalogue.historyFiles();
  }

  /**
   * Deletes an archived file. The deletion is not synced, because a file that reappears after a
   * crash is harmless.
   */
  async remove(file: Permitted<WalFile>): Promise<void> {
    const name = formatWalFileName(file);
    await this.#fileOperations.run(name, async () => {
      await this.#withVolumeErrors(`could not delete ${name}`, async () => {
        await this.#ensureOpen();
        for (const stored of this.#catalogue.find(file)) {
          await rm(this.#pathOf(stored), { force: true });
          this.#catalogue.remove(stored);
        }
        for (const stored of this.#invalid.filter(
          (each) => formatWalFileName(each.file) === name,
        )) {
          await rm(openCopyPath(this.directory, file), { force: true });
          await rm(this.#invalidPathOf(stored), { force: true });
          this.#invalid = this.#invalid.filter((each) => each !== stored);
        }
      });
    });
  }

  async space(): Promise<ArchiveDiskSpace> {
    return await this.#withVolumeErrors('could not determine the free disk space', async () => {
      const { blocks, bavail, bsize } = await statfs(this.directory);
      return { totalBytes: blocks * bsize, freeBytes: bavail * bsize };
    });
  }

  async #ensureOpen(): Promise<void> {
    this.#opening ??= this.#read().catch((error: unknown) => {
      this.#opening = null;
      throw error;
    });
    await this.#opening;
  }

  async #read(): Promise<void> {
    // Do not recreate a directory that has disappeared: a different file system may be mounted now.
    if (this.#wasOpened && !(await pathExists(this.directory))) {
      throw createArchiveMissingError(this.directory);
    }
    await Promise.allSettled(this.#writing);
    // This throws if the format is too new.
    const format = await ARCHIVE_FORMAT.read(this.directory);
    if (this.#options.isReadOnly !== true) await this.#prepare(format !== null);
    this.#folders.clear();
    const { segmentBytes, isReadOnly } = this.#options;
    this.#catalogue = await WalCatalogue.read(join(this.directory, WAL), segmentBytes, isReadOnly);
    this.#scanCount += 1;
    await this.losses.read(join(this.directory, CORRUPT), (file) => this.has(file));
    this.#invalid = await this.losses.read(join(this.directory, INVALID), (file) => this.has(file));
    this.#wasOpened = true;
  }

  async #prepare(hasFormat: boolean): Promise<void> {
    for (const name of [WAL, INCOMING, CORRUPT]) {
      await mkdir(join(this.directory, name), { recursive: true, mode: 0o700 });
    }
    // Errors are ignored, so that an archive on a full or read-only volume can still be opened.
    if (!hasFormat) await ARCHIVE_FORMAT.write(this.directory, {}).catch(() => undefined);
    await syncDirectory(this.directory);
    await syncDirectory(dirname(this.directory));
    // Errors are ignored, because leftover files are harmless and an archive on a read-only volume
    // must remain readable.
    const incoming = join(this.directory, INCOMING);
    for (const name of await readdir(incoming)) {
      await rm(join(incoming, name), { force: true }).catch(() => undefined);
    }
  }

  async #putOpened(
    { file, path }: WalSource,
    source: FileHandle,
    options: PutOptions,
  ): Promise<PutResult> {
    try {
      if (await this.#isAlreadyArchived(file, source, path)) return 'present';
      const stored = await this.#store(file, source, options);
      if (!this.has(file)) await this.#salvage(stored);
      return this.has(file) ? 'stored' : 'damaged';
    } catch (error) {
      throw isReadError(error) ? unreadableSourceError(path, error) : error;
    }
  }

  async #store(file: WalFile, from: FileHandle, options: PutOptions = {}): Promise<StoredWalFile> {
    const writing = this.#write(file, from, options);
    this.#writing.add(writing);
    try {
      return await writing;
    } finally {
      this.#writing.delete(writing);
    }
  }

  async #write(
    file: WalFile,
    from: FileHandle,
    { isArchived }: PutOptions,
  ): Promise<StoredWalFile> {
    const { compression, checker } = this;
    return await this.#withTemporaryFile(file, async (path) => {
      const scanner = checker?.createScanner(file) ?? null;
      const sha256 = await writeSynced(path, from, compression, (chunk) =>
        isArchived === true ? scanner?.push(chunk) : scanner?.pushAndClearPadding(chunk),
      );
      const stored = { file, hash: truncateFileHash(sha256), compression };
      const add = async (): Promise<void> => {
        await this.#ensureSubdirectory(walSubdirectory(file));
        await rename(path, this.#pathOf(stored));
        await syncDirectory(dirname(this.#pathOf(stored)));
        this.#catalogue.add(stored);
        this.losses.forget(file);
      };
      if (checker === null || scanner === null) await add();
      else {
        const damage = await checker.admit(stored, scanner.finish(), add);
        if (damage !== null) await this.#setAside({ stored, path }, damage.because);
      }
      return stored;
    });
  }

  async #withTemporaryFile<T>(file: WalFile, work: (path: string) => Promise<T>): Promise<T> {
    this.#puts += 1;
    const path = join(this.directory, INCOMING, `${formatWalFileName(file)}.${this.#puts}`);
    try {
      return await work(path);
    } finally {
      // A leftover file is deleted when the archive is next opened.
      await rm(path, { force: true }).catch(() => undefined);
    }
  }

  async #setAside({ stored, path }: WalFileLocation, because: string): Promise<void> {
    const destination = this.#invalidPathOf(stored);
    await moveDurably(path, destination);
    this.#catalogue.remove(stored);
    this.#invalid = [
      ...this.#invalid.filter((each) => this.#invalidPathOf(each) !== destination),
      stored,
    ];
    if (!this.has(stored.file)) this.losses.add(stored.file, 'damaged');
    this.#options.onCorrupt(stored, because);
  }

  /** Repairs a segment that has been set aside, or else keeps its valid part and notes the damage. */
  async #salvage(stored: StoredWalFile): Promise<void> {
    const { checker } = this;
    const { file } = stored;
    const { segmentBytes } = this.#options;
    await this.#withTemporaryFile(file, async (path) => {
      const extraction = {
        path: this.#invalidPathOf(stored),
        stored,
        destination: path,
        segmentBytes,
      };
      if (checker === null || (await extractWalFile(extraction)) !== null) return;
      if (!(await salvageSegment(this.directory, checker, { file, path }))) return;
      const repaired = await open(path, 'r');
      await this.#store(file, repaired).finally(async () => await repaired.close());
    });
    if (!this.has(file)) await this.noteDamage(file, segmentBytes);
  }

  /** Whether a different version of a file is explained by damage rather than by a second writer. */
  async #isDamagedVersion(file: WalFile, path: string, hash: string): Promise<boolean> {
    const cleared =
      this.checker && (await hashWithoutPadding(this.checker, { file, path }, 'none'));
    const hashes = [hash, truncateFileHash(cleared ?? hash)];
    if (this.#invalid.some((each) => hashes.includes(each.hash))) return true;
    const damage = await this.checker?.checkFiles([{ file, path }]);
    if (damage?.suspects.length !== 0) return false;
    this.#options.onCorrupt({ file, hash, compression: 'none' }, damage.because);
    return true;
  }

  /**
   * Returns true if an identical file is already archived. This is not an error, because PostgreSQL
   * submits a file again if it missed the response.
   */
  async #isAlreadyArchived(file: WalFile, source: FileHandle, path: string): Promise<boolean> {
    const known = this.#catalogue.find(file);
    if (known.length === 0) return false;
    const hash = truncateFileHash((await computeFileDigest(source)).sha256);
    const same =
      known.find((stored) => stored.hash === hash) ??
      (await this.#findWithOtherPadding({ file, path }));
    if (same === undefined) {
      const others = await this.#filterExisting(known);
      if (others.length === 0 || this.#options.mayDiffer(file)) return false;
      if (!areVersionsInConflict([hash, ...others.map((other) => other.hash)])) {
        return hash === RESERVED_HISTORY_HASH;
      }
      // The archived version can be the damaged one. Its repair can produce this version.
      if (this.checker !== null) for (const other of others) await this.#verify(other);
      if (!others.some((other) => this.#catalogue.includes(other))) {
        return await this.#isAlreadyArchived(file, source, path);
      }
      if (await this.#isDamagedVersion(file, path, hash)) return true;
      throw archiveConflictError(others, path, hash, this.directory);
    }
    if (!(await pathExists(this.#pathOf(same)))) {
      this.#catalogue.remove(same);
      return false;
    }
    if (!(await this.#verify(same))) return await this.#isAlreadyArchived(file, source, path);
    // Sync the file and its directory, because they may not be durable yet. A user may have copied
    // the file here, or the process that stored it may have been killed before it synced the
    // directory.
    await syncFile(this.#pathOf(same));
    await syncDirectory(dirname(this.#pathOf(same)));
    return true;
  }

  async #findWithOtherPadding(source: WalSource): Promise<StoredWalFile | undefined> {
    const { checker } = this;
    const hash = checker && (await hashWithoutPadding(checker, source, 'none'));
    if (checker === null || hash === null) return undefined;
    for (const stored of await this.#filterExisting(this.#catalogue.find(source.file))) {
      const archived = { file: source.file, path: this.#pathOf(stored) };
      if ((await hashWithoutPadding(checker, archived, stored.compression)) === hash) return stored;
    }
    return undefined;
  }

  /**
   * Drops catalogue entries whose files no longer exist. The user may have moved a file to resolve
   * an `ArchiveConflict`.
   */
  async #filterExisting(known: readonly StoredWalFile[]): Promise<readonly StoredWalFile[]> {
    const found: StoredWalFile[] = [];
    for (const stored of known) {
      if (await pathExists(this.#pathOf(stored))) found.push(stored);
      else this.#catalogue.remove(stored);
    }
    return found;
  }

  async #extract(stored: StoredWalFile, destination: string): Promise<boolean> {
    const { segmentBytes } = this.#options;
    const path = this.#pathOf(stored);
    const because = await extractWalFile({ path, stored, destination, segmentBytes }).catch(
      async (error: unknown) => await this.#describeMissingFile(error, path),
    );
    if (because === null) return true;
    await this.#reject(stored, because);
    return false;
  }

  async #verify(stored: StoredWalFile): Promise<boolean> {
    const path = this.#pathOf(stored);
    const because = await detectWalFileCorruption(path, stored).catch(
      async (error: unknown) => await this.#describeMissingFile(error, path),
    );
    if (because !== null) {
      // A file that is not in the catalogue was either deleted by retention or is still being
      // copied in by the user, so it is not quarantined.
      if (this.#catalogue.includes(stored)) await this.#reject(stored, because);
      return false;
    }
    const damage = (await this.checker?.checkStored({ stored, path })) ?? null;
    if (damage !== null) {
      // The note comes first, because nothing would repeat it after a crash.
      await this.noteDamage(stored.file, this.#options.segmentBytes);
      await this.#setAside({ stored, path }, damage.because);
      if (!this.has(stored.file)) await this.#salvage(stored);
    } else if (!this.has(stored.file)) {
      this.#catalogue.add(stored);
      this.losses.forget(stored.file);
    }
    return damage === null;
  }

  async #describeMissingFile(error: unknown, path: string): Promise<string> {
    const isMissing = getErrno(error) === 'ENOENT' && !(await pathExists(path));
    if (isMissing && (await pathExists(this.directory))) return DISAPPEARED;
    throw error;
  }

  /** Quarantines a corrupt file. It is removed from the catalogue even if it cannot be moved. */
  async #reject(stored: StoredWalFile, because: string): Promise<void> {
    const { file } = stored;
    this.#catalogue.remove(stored);
    if (because === DISAPPEARED) this.#folders.delete(walSubdirectory(file));
    else if (this.#options.isReadOnly !== true) {
      // Ignore a failed rename. The corruption is reported anyway, and a read-only volume must still
      // serve its other files.
      const quarantinePath = join(this.directory, CORRUPT, formatStoredWalFileName(stored));
      await rename(this.#pathOf(stored), quarantinePath).catch(() => undefined);
    }
    if (!this.has(file)) this.losses.add(file, because === DISAPPEARED ? 'deleted' : 'damaged');
    this.#options.onCorrupt(stored, because);
  }

  async #ensureSubdirectory(folder: string): Promise<void> {
    if (this.#folders.has(folder)) return;
    const wal = join(this.directory, WAL);
    await ensureSubdirectory(join(wal, folder));
    await syncDirectory(wal);
    this.#folders.add(folder);
  }

  /**
   * Runs `work` and adds an explanation to known volume errors. If a directory has disappeared, the
   * archive is rescanned before its next use.
   */
  async #withVolumeErrors<T>(attempted: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const explained = explainVolumeError(error, { attempted, archive: this.directory });
      if (explained instanceof OperatingError && explained.code === ARCHIVE_MISSING_CODE) {
        this.#opening = null;
      }
      throw explained;
    }
  }

  #invalidPathOf(stored: StoredWalFile): string {
    return join(this.directory, INVALID, formatStoredWalFileName(stored));
  }

  #pathOf(stored: StoredWalFile): string {
    return join(this.directory, WAL, walSubdirectory(stored.file), formatStoredWalFileName(stored));
  }
}

/** Creates a file and syncs its content. Returns the SHA-256 of the uncompressed input. */
async function writeSynced(
  path: string,
  from: FileHandle,
  compression: Compression,
  prepare: (chunk: Buffer) => void,
): Promise<string> {
  const to = await open(path, 'wx', 0o600);
  try {
    const filter = COMPRESS_COMMANDS[compression];
    const { sha256 } = await copyAndHashInput({ from, to, filter }, prepare);
    await to.sync();
    return sha256;
  } finally {
    await to.close();
  }
}

const unreadableSourceError = (path: string, error: unknown): OperatingError =>
  new OperatingError(
    'transient',
    'WalFileUnreadable',
    `could not archive ${path}: the file is unreadable (${getErrno(error) ?? 'unknown error'}). Check the data volume and the kernel log.`,
    error,
  );

function archiveConflictError(
  known: readonly StoredWalFile[],
  path: string,
  hash: string,
  archive: string,
): OperatingError {
  const names = known.map(formatStoredWalFileName).join(', ');
  return new OperatingError(
    'refused',
    'ArchiveConflict',
    `could not archive ${path} (SHA-256 prefix ${hash}): archive ${archive} already contains a file with this name but different contents ` +
      `(${names}). Two servers have written conflicting WAL. Determine which server belongs to this cluster, ` +
      'and move the archived file out of the archive if it came from the wrong server. PostgreSQL retains its copy until the conflict is resolved.',
  );
}
