/**
 * Finds archived files that were deleted or damaged. A stat pass detects missing and modified files,
 * and a slow checksum pass detects silent corruption. Every run advances both passes by a limited
 * amount. The store quarantines damaged files, and `ArchiveRepairer` then replaces them.
 */
import { stat } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ArchiveStore, type WalFileLocation } from './archive-store';
import { type ScrubPosition } from './scrub-position';

/**
 * The interval between scrub runs. The manual states how long it takes to detect damage, based on
 * this value and the limits below.
 */
export const SCRUB_INTERVAL_MS = 10_000;
const STAT_PASS_EVERY_MS = 30_000;
const CHECKSUM_PASS_EVERY_MS = 24 * 3_600_000;
/** A large archive is checked faster than one file per run, so that a pass takes at most this long. */
const CHECKSUM_PASS_MAX_MS = 30 * 24 * 3_600_000;
/** Soft limit on stat calls per run. A run always finishes its current directory. */
const STATS_PER_RUN = 1000;
const SUSPECTS_PER_RUN = 4;
const QUEUE_MAX = 1000;
const NEW_FILES_MAX = 16;

export const countChecksumsPerRun = (files: number): number =>
  Math.max(Math.ceil((files * SCRUB_INTERVAL_MS) / CHECKSUM_PASS_MAX_MS), 1);

export interface ArchiveScrubRun {
  /** The current time on a monotonic clock. */
  readonly nowMs: number;
  /** Called before each file is checked. Returning false ends the run. */
  readonly mayContinue: () => boolean;
}

/** Hashes of the path and attributes of each file in a directory. They use 8 bytes per file. */
interface Fingerprints {
  readonly paths: Uint32Array;
  readonly attributes: Uint32Array;
}

type Store = Pick<ArchiveStore, 'folders' | 'filesIn' | 'has' | 'verify'>;

export class ArchiveScrubber {
  readonly #store: Store;
  readonly #position: ScrubPosition;
  readonly #fingerprints = new Map<string, Fingerprints>();
  readonly #modified = new Map<string, WalFileLocation>();
  readonly #unreadable = new Map<string, { file: WalFileLocation; error: unknown }>();
  /**
   * Newly discovered files. They are verified because they may have been modified before their
   * attributes were first recorded.
   */
  readonly #new: WalFileLocation[] = [];
  #statPass = { dueAtMs: 0, folders: [] as string[] };
  readonly #checksumPass = { dueAtMs: 0, folders: [] as string[], files: [] as WalFileLocation[] };

  constructor(store: Store, position: ScrubPosition) {
    this.#position = position;
    this.#store = store;
  }

  /**
   * Checks the next batch of files. An unreadable file does not stop the scan, but every run throws
   * until the problem is resolved.
   */
  async run(run: ArchiveScrubRun): Promise<void> {
    const [retry] = this.#unreadable.values();
    if (retry !== undefined && run.mayContinue()) await this.#verify(retry.file);
    await this.#continueStatPass(run);
    await this.#verifySuspects(run);
    for (let left = this.#checksumsPerRun(); left > 0; left -= 1) {
      await this.#continueChecksumPass(run);
    }
    const [failure] = this.#unreadable.values();
    if (failure === undefined) return;
    const message = `could not verify ${failure.file.path}: ${errorMessage(failure.error)}`;
    throw new OperatingError('transient', 'WalFileUnreadable', message, failure.error);
  }

  #checksumsPerRun(): number {
    let files = 0;
    for (const { paths } of this.#fingerprints.values()) files += paths.length;
    return countChecksumsPerRun(files);
  }

  async #continueStatPass(run: ArchiveScrubRun): Promise<void> {
    if (!run.mayContinue()) return;
    if (this.#statPass.folders.length === 0 && run.nowMs >= this.#statPass.dueAtMs) {
      const folders = await this.#store.folders();
      this.#statPass = { dueAtMs: run.nowMs + STAT_PASS_EVERY_MS, folders };
    }
    for (let stats = 0; stats < STATS_PER_RUN;) {
      const [folder] = this.#statPass.folders;
      if (folder === undefined) return;
      const files = await this.#store.filesIn(folder);
      if (!(await this.#statFolder(folder, files, run))) return;
      this.#statPass.folders.shift();
      stats += files.length + 1;
    }
  }

  /**
   * Records the attributes of each file in a directory. Returns false if the run was interrupted.
   */
  async #statFolder(
    folder: string,
    files: WalFileLocation[],
    run: ArchiveScrubRun,
  ): Promise<boolean> {
    const before = this.#fingerprints.get(folder);
    const paths = Uint32Array.from(files, ({ path }) => crc32(path));
    const attributes = new Uint32Array(files.length);
    for (const [index, file] of files.entries()) {
      if (!run.mayContinue()) return false;
      const previous = before?.attributes[before.paths.indexOf(crc32(file.path))];
      attributes[index] = await this.#statFile(file, previous).catch((error: unknown) => {
        this.#recordUnreadable(file, error);
        return 0;
      });
    }
    if (files.length === 0) this.#fingerprints.delete(folder);
    else this.#fingerprints.set(folder, { paths, attributes });
    return true;
  }

  /** Returns the file's fingerprint, or 0 to make the next pass treat the file as modified. */
  async #statFile(file: WalFileLocation, previous: number | undefined): Promise<number> {
    const stats = await stat(file.path).catch(fallbackIfNotFound(null));
    if (stats === null || stats.size === 0) {
      await this.#verify(file);
      return 0;
    }
    const current = crc32(`${stats.ino} ${stats.size} ${stats.mtimeMs}`);
    const isListed = this.#store.has(file.stored.file);
    if (isListed && previous === undefined) {
      if (this.#new.push(file) > NEW_FILES_MAX) this.#new.shift();
    } else if (!isListed || current !== previous) {
      if (this.#modified.size >= QUEUE_MAX) return 0;
      this.#modified.set(file.path, file);
    }
    return current;
  }

  async #verifySuspects({ mayContinue }: ArchiveScrubRun): Promise<void> {
    for (let count = 0; count < SUSPECTS_PER_RUN && mayContinue(); count += 1) {
      const file = this.#modified.values().next().value ?? this.#new.pop();
      if (file === undefined) return;
      await this.#verify(file);
    }
  }

  async #continueChecksumPass({ nowMs, mayContinue }: ArchiveScrubRun): Promise<void> {
    if (!mayContinue()) return;
    const pass = this.#checksumPass;
    // A pass runs from the newest file to the oldest, so that new WAL cannot keep it from ending.
    const [lastFolder = '', lastPath = ''] = (await this.#position.read()).split('\n');
    if (pass.files.length + pass.folders.length === 0) {
      if (nowMs < pass.dueAtMs) return;
      const folders = [...this.#fingerprints.keys()].concat(this.#statPass.folders);
      pass.folders = [...new Set(folders)]
        .filter((each) => lastPath === '' || each <= lastFolder)
        .toSorted();
      pass.dueAtMs = nowMs + CHECKSUM_PASS_EVERY_MS;
    }
    const folder = pass.files.length === 0 ? pass.folders.pop() : lastFolder;
    if (pass.files.length === 0 && folder !== undefined) {
      const files = await this.#store.filesIn(folder);
      pass.files = files
        .filter(({ path }) => folder !== lastFolder || path < lastPath)
        .toSorted((a, b) => (a.path < b.path ? -1 : 1));
    }
    const file = pass.files.pop();
    if (file !== undefined) await this.#verify(file);
    if (pass.files.length + pass.folders.length > 0) {
      if (file !== undefined) await this.#position.write([folder, file.path].join('\n'));
    } else if (lastFolder !== '') await this.#position.write('');
  }

  async #verify(file: WalFileLocation): Promise<void> {
    this.#modified.delete(file.path);
    this.#unreadable.delete(file.path);
    await this.#store.verify(file.stored).catch((error: unknown) => {
      this.#recordUnreadable(file, error);
    });
  }

  /**
   * Adds an unreadable file to the retry list. The list is kept short, so that the reported failure
   * clears soon after the volume recovers.
   */
  #recordUnreadable(file: WalFileLocation, error: unknown): void {
    if (this.#unreadable.size < SUSPECTS_PER_RUN) this.#unreadable.set(file.path, { file, error });
  }
}
