/**
 * The backups of one database system on one archive volume:
 *
 *     <system identifier>/
 *       backups/<id>/
 *         backup.json      metadata
 *         files.json       file list with checksums
 *         data/            plain: the data directory; tar: base.tar, pg_wal.tar, backup_manifest
 *         configuration/   settings and pg_hba.conf, readable without unpacking the backup
 *         unverified       present until the server that took the backup has verified it
 *         verified.json    result of the last verification
 *         checked          empty file, touched after each successful checksum verification
 *         suspect          present while a checksum verification is pending
 *         damaged.json     present while the copy does not match its checksums
 *         recalled         present in a temporary copy of a backup from the off-site store
 *       incoming/          backups that are being written or deleted
 *
 * A backup is written in `incoming` and renamed once it is durable. It is moved back there before
 * deletion, so `backups` contains only complete backups at all times.
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { forEachInSlices } from '../../adapters/slices';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import {
  readTextFileIfExists,
  syncDirectory,
  writeFileDurably,
  writeLargeFileDurably,
} from '../../adapters/postgres/durable-files';
import {
  type Backup,
  type BackupVerification,
  type CataloguedBackup,
} from '../../core/model/types/backup';
import {
  BACKUP_DAMAGE,
  BACKUP_VERIFICATION,
  parseExpectedBackup,
  BACKUP_METADATA_FILE,
} from '../../adapters/stored/backup-metadata';
import { isBackupId } from '../../core/backups/names';
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { parseFileList, renderFileList } from '../../adapters/stored/backup-file-list';
import { type Permitted } from '../../core/backups/retention/permit';
import { formatDocument } from '../../adapters/stored/file';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';

export const BACKUP_DATA_DIRECTORY = 'data';
export const BACKUP_CONFIG_DIRECTORY = 'configuration';
export const BACKUP_FILE_LIST_FILENAME = 'files.json';
/** PostgreSQL's list of the backed-up files, stored in `data`. */
export const BACKUP_MANIFEST_FILE = 'backup_manifest';
export const UNVERIFIED_MARKER_FILE = 'unverified';
const RECALLED = 'recalled';
const BACKUPS = 'backups';
const INCOMING = 'incoming';
const REMOVED = 'removed';
/**
 * Matches the backup working directories in `incoming`. All other entries belong to the WAL
 * archive.
 */
const WORK_DIRECTORY_PATTERN = /^(backup|copy|verify|restore|removed)-/;

const FORGET_AFTER_MS = 30_000;

/** A directory that does not contain a valid backup. */
export interface BrokenBackup {
  readonly id: string;
  readonly problem: string;
}

export interface BackupListing {
  /** The valid backups, sorted by ID and therefore chronologically. */
  readonly backups: readonly CataloguedBackup[];
  readonly broken: readonly BrokenBackup[];
}

export interface StoredBackup {
  readonly backup: CataloguedBackup;
  readonly directory: string;
}

/**
 * A lease that prevents backups from being removed while they are in use. It is unrelated to the
 * primary's lease.
 */
export interface BackupPin {
  /** The leased backups, oldest first, starting with the full backup. */
  readonly chain: readonly StoredBackup[];
  readonly release: () => void;
}

export interface BackupCatalogueOptions {
  /** Mount point of the archive volume. */
  readonly volume: string;
  readonly systemIdentifier: string;
}

/** Prefix of a working directory in `incoming`, which is named `<purpose>-<id>`. */
export type WorkDirectoryPurpose = 'backup' | 'copy' | 'verify' | 'restore';

export class BackupCatalogue {
  readonly systemIdentifier: string;
  readonly #directory: string;
  /** Number of leases, by backup ID. */
  readonly #leases = new Map<string, number>();
  readonly #removing = new Set<string>();
  readonly #working = new Set<string>();
  /**
   * Caches the file list of each backup that is being sent to a peer, because a peer requests
   * thousands of files per backup.
   */
  readonly #fileListCache = new Map<
    string,
    { paths: Promise<ReadonlyMap<string, BackupFileEntry>>; expiry: NodeJS.Timeout }
  >();
  /** Damage records that could not be written to the volume, by backup ID. */
  readonly #unsavedDamage = new Map<string, BackupVerification>();
  readonly #intactAtMs = new Map<string, number>();
  readonly #recalled = new Set<string>();

  /**
   * Creates the catalogue's directories and removes files left by interrupted operations. Call
   * once, before any other operation.
   */
  static async open(options: BackupCatalogueOptions): Promise<BackupCatalogue> {
    const catalogue = new BackupCatalogue(options);
    await catalogue.#prepare();
    return catalogue;
  }

  /**
   * Opens another server's catalogue. The caller must not modify it, because that server may be
   * using it.
   */
  static view(options: BackupCatalogueOptions): BackupCatalogue {
    return new BackupCatalogue(options);
  }

  private constructor({ volume, systemIdentifier }: BackupCatalogueOptions) {
    this.systemIdentifier = systemIdentifier;
    this.#directory = join(volume, systemIdentifier);
  }

  /** The directory in which to check free disk space. */
  get directory(): string {
    return this.#directory;
  }

  /** IDs of the currently leased backups. */
  get inUse(): readonly string[] {
    return [...this.#leases.keys()];
  }

  /** Returns the sorted names of all backup directories, including unreadable ones. */
  async ids(): Promise<readonly string[]> {
    // The directory may not exist if the archive has never held a backup.
    return (await readdir(join(this.#directory, BACKUPS)).catch(fallbackIfNotFound([]))).toSorted();
  }

  async list(): Promise<BackupListing> {
    const all = await Promise.all((await this.ids()).map(async (id) => await this.#read(id)));
    // Do not report a backup as broken if retention removed it during the listing.
    const remaining = new Set(await this.ids());
    const read = all.filter(({ id }) => remaining.has(id));
    return {
      backups: read.filter((each) => 'method' in each),
      broken: read.filter((each) => 'problem' in each),
    };
  }

  /**
   * Looks up a backup by ID. Returns null if its directory does not exist, and throws
   * `BackupBroken` if the backup is invalid.
   */
  async find(id: string): Promise<CataloguedBackup | null> {
    if (!(await this.#has(id))) return null;
    const found = await this.#read(id);
    if ('method' in found) return found;
    const message = `backup ${id} is unusable: ${found.problem}. Remove it and take a new backup`;
    throw new OperatingError('refused', 'BackupBroken', message);
  }

  async get(id: string): Promise<CataloguedBackup> {
    const found = await this.find(id);
    if (found !== null) return found;
    throw unknownBackup(id, this.#directory);
  }

  /** Keeps a backup from being removed while it is read. */
  async lease(id: string): Promise<BackupPin> {
    return await this.#acquire(async (hold) => [await hold(id)]);
  }

  /** Protects a backup and all its ancestors from removal. */
  async leaseChain(id: string): Promise<BackupPin> {
    return await this.#acquire(async (hold) => {
      const chain: StoredBackup[] = [];
      for (let next: string | null = id; next !== null;) {
        const stored = await hold(next);
        if (chain.some(({ directory }) => directory === stored.directory)) {
          const message = `could not restore backup ${id}: its chain of parent backups contains a cycle`;
          throw new OperatingError('refused', 'BackupBroken', message);
        }
        chain.unshift(stored);
        next = stored.backup.parent;
      }
      return chain;
    });
  }

  /**
   * Removes a backup, even if it is invalid. Throws if the backup is leased or an incremental
   * backup depends on it.
   */
  async remove(id: Permitted<string>): Promise<void> {
    await this.#remove(id);
  }

  /** Removes a backup only if it is a temporary copy from the off-site store. */
  async removeRecalled(id: string): Promise<void> {
    if (this.#recalled.has(id)) await this.#remove(id);
  }

  async #remove(id: string, isReplaced = false): Promise<void> {
    if (!(await this.#has(id))) return;
    const children = (await this.list()).backups.filter(({ parent }) => parent === id);
    const refuse = (code: Reason, because: string): never => {
      throw new OperatingError('refused', code, `could not remove backup ${id}: ${because}`);
    };
    if (children.length > 0 && !isReplaced) {
      const names = children.map((each) => each.id).join(', ');
      refuse(
        'BackupNeeded',
        `incremental backups depend on it (${names}). Remove those backups first`,
      );
    }
    // `#removing` prevents new leases from being acquired between this check and the rename.
    if (this.#leases.has(id)) {
      refuse(
        'BackupInUse',
        'the backup is being restored, verified or copied. Try again when that operation has finished',
      );
    }
    if (this.#removing.has(id)) return;
    this.#removing.add(id);
    const removed = this.#incoming(`${REMOVED}-${id}`);
    try {
      await removeLargeTree(removed);
      await rename(this.folderOf(id), removed);
      this.#unsavedDamage.delete(id);
      this.#intactAtMs.delete(id);
      this.#recalled.delete(id);
      await this.#syncDirectories();
    } finally {
      this.#removing.delete(id);
    }
    await removeLargeTree(removed);
  }

  /** Runs `work` in an empty directory under `incoming`, which is deleted afterwards. */
  async withWorkDirectory<T>(
    purpose: WorkDirectoryPurpose,
    id: string,
    work: (directory: string) => Promise<T>,
  ): Promise<T> {
    assertValidId(id);
    const name = `${purpose}-${id}`;
    if (this.#working.has(name)) {
      const message = `a ${purpose} operation is already in progress for backup ${id}. Wait for it to finish`;
      throw new OperatingError('refused', 'BackupBusy', message);
    }
    this.#working.add(name);
    const directory = this.#incoming(name);
    try {
      await removeLargeTree(directory);
      await this.#createDirectories();
      await mkdir(directory, { mode: 0o700 });
      return await work(directory);
    } finally {
      // Ignore cleanup errors. Leftover files are removed at the next start and are never mistaken
      // for a complete backup.
      await removeLargeTree(directory).catch(() => undefined);
      this.#working.delete(name);
    }
  }

  /**
   * Publishes a directory from `withWorkDirectory` as a backup. Its contents must already be
   * synced, except for the top-level directory entries. `list` is null for a backup copied from a
   * peer, which already includes its file list.
   */
  async commit(
    directory: string,
    backup: Backup,
    list: BackupFileList | null,
  ): Promise<CataloguedBackup> {
    if (list !== null) {
      await writeLargeFileDurably(join(directory, BACKUP_FILE_LIST_FILENAME), renderFileList(list));
    }
    await writeFileDurably(join(directory, BACKUP_METADATA_FILE), formatDocument(backup));
    await rename(directory, this.folderOf(backup.id));
    await this.#syncDirectories();
    return { ...backup, verification: null };
  }

  /**
   * Adds a downloaded backup until it is removed or the catalogue is opened again. One that replaces a
   * damaged copy stays, and has no lease.
   */
  async addRecalled(directory: string, id: string): Promise<BackupPin | null> {
    if (await this.#has(id)) {
      await this.#remove(id, true);
      await rename(directory, this.folderOf(id));
      await this.#syncDirectories();
      return null;
    }
    await writeFileDurably(join(directory, RECALLED), '');
    await rename(directory, this.folderOf(id));
    this.#recalled.add(id);
    return await this.lease(id);
  }

  get recalledIds(): readonly string[] {
    return [...this.#recalled];
  }

  async recordVerification(id: string, verification: BackupVerification): Promise<void> {
    await BACKUP_VERIFICATION.write(this.folderOf(id), verification);
    await rm(join(this.folderOf(id), UNVERIFIED_MARKER_FILE), { force: true });
  }

  /**
   * Marks the local backup copy as damaged. If the marker cannot be written, the status is kept in
   * memory.
   */
  async markDamaged(id: string, cause: string): Promise<void> {
    const at = new Date().toISOString();
    const damage = { at, problem: `damaged: ${cause}`, isCorrupt: true } as const;
    this.#unsavedDamage.set(id, damage);
    this.#intactAtMs.delete(id);
    await BACKUP_DAMAGE.write(this.folderOf(id), damage);
    this.#unsavedDamage.delete(id);
  }

  /**
   * Records that every file matches its checksum. The removal of the damage marker is not synced,
   * because a marker that reappears after a crash is harmless.
   */
  async markIntact(id: string): Promise<void> {
    this.#intactAtMs.set(id, performance.now());
    this.#unsavedDamage.delete(id);
    this.#fileListCache.delete(id);
    await rm(join(this.folderOf(id), BACKUP_DAMAGE.name), { force: true });
  }

  /**
   * Whether the local copy of the backup passed a checksum verification or was repaired after
   * `atMs`, which is measured on the monotonic clock.
   */
  wasIntactAfter(id: string, atMs: number): boolean {
    return (this.#intactAtMs.get(id) ?? -Infinity) > atMs;
  }

  /** Reads the list of files that the backup must contain. */
  async readFileList(id: string): Promise<BackupFileList> {
    return await readBackupFileList(this.folderOf(id), id);
  }

  /** Looks up a path in the backup's file list. Returns null if the path is not listed. */
  async findFileEntry(id: string, path: string): Promise<BackupFileEntry | null> {
    let served = this.#fileListCache.get(id);
    if (served === undefined) {
      const expiry = setTimeout(() => this.#fileListCache.delete(id), FORGET_AFTER_MS).unref();
      served = { paths: this.#indexFileList(id), expiry };
      this.#fileListCache.set(id, served);
    }
    served.expiry.refresh();
    return (await served.paths).get(path) ?? null;
  }

  async #indexFileList(id: string): Promise<ReadonlyMap<string, BackupFileEntry>> {
    try {
      const paths = new Map<string, BackupFileEntry>();
      await forEachInSlices(
        (await this.readFileList(id)).files,
        (file) => void paths.set(file.path, file),
      );
      return paths;
    } catch (error) {
      clearTimeout(this.#fileListCache.get(id)?.expiry);
      this.#fileListCache.delete(id);
      throw error;
    }
  }

  /**
   * Creates any missing subdirectories. The archive directory itself is not recreated if it has
   * disappeared.
   */
  async #createDirectories(): Promise<void> {
    for (const name of [BACKUPS, INCOMING]) {
      await mkdir(join(this.#directory, name), { mode: 0o700 }).catch((error: unknown) => {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      });
    }
    await syncDirectory(this.#directory);
  }

  async #prepare(): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await this.#createDirectories();
    for (const name of await readdir(join(this.#directory, INCOMING))) {
      if (!WORK_DIRECTORY_PATTERN.test(name)) continue;
      // Rename first, so that an orphaned child process cannot create more files in the directory.
      const removed = name.startsWith(`${REMOVED}-`) ? name : `${REMOVED}-${name}`;
      await rename(this.#incoming(name), this.#incoming(removed));
      await removeLargeTree(this.#incoming(removed));
    }
    for (const { id } of (await this.list()).backups) {
      if ((await readTextFileIfExists(join(this.folderOf(id), RECALLED))) === null) continue;
      await rename(this.folderOf(id), this.#incoming(`${REMOVED}-${id}`));
      await removeLargeTree(this.#incoming(`${REMOVED}-${id}`));
    }
    await this.#syncDirectories();
  }

  async #has(id: string): Promise<boolean> {
    assertValidId(id);
    return (await this.ids()).includes(id);
  }

  async #read(id: string): Promise<CataloguedBackup | BrokenBackup> {
    try {
      const folder = this.folderOf(id);
      const text = await readTextFileIfExists(join(folder, BACKUP_METADATA_FILE));
      if (text === null) return { id, problem: `${BACKUP_METADATA_FILE} is missing` };
      const backup = parseExpectedBackup(text, { id, systemIdentifier: this.systemIdentifier });
      if (typeof backup === 'string') return { id, problem: backup };
      const damage = this.#unsavedDamage.get(id) ?? (await BACKUP_DAMAGE.read(folder));
      if (damage !== null) return { ...backup, verification: damage };
      // Read the `unverified` marker first, because `recordVerification` removes it only after
      // writing the result.
      const isUnverified = await pathExists(join(folder, UNVERIFIED_MARKER_FILE));
      const verification = await BACKUP_VERIFICATION.read(folder);
      if (verification !== null) return { ...backup, verification };
      return { ...backup, verification: null, ...(isUnverified ? { isUnverified } : {}) };
    } catch (error) {
      return { id, problem: errorMessage(error) };
    }
  }

  async #acquire(
    find: (hold: (id: string) => Promise<StoredBackup>) => Promise<readonly StoredBackup[]>,
  ): Promise<BackupPin> {
    const held: string[] = [];
    const release = (): void => held.splice(0).forEach((id) => this.#release(id));
    const hold = async (id: string): Promise<StoredBackup> => {
      if (this.#removing.has(id)) throw unknownBackup(id, this.#directory);
      // Acquire the lease before the lookup, so that the backup cannot be removed in between.
      this.#leases.set(id, (this.#leases.get(id) ?? 0) + 1);
      held.push(id);
      return { backup: await this.get(id), directory: this.folderOf(id) };
    };
    try {
      return { chain: await find(hold), release };
    } catch (error) {
      release();
      throw error;
    }
  }

  #release(id: string): void {
    const left = (this.#leases.get(id) ?? 0) - 1;
    if (left > 0) this.#leases.set(id, left);
    else this.#leases.delete(id);
  }

  async #syncDirectories(): Promise<void> {
    await syncDirectory(join(this.#directory, BACKUPS));
    await syncDirectory(join(this.#directory, INCOMING));
  }

  folderOf(id: string): string {
    assertValidId(id);
    return join(this.#directory, BACKUPS, id);
  }

  unfinishedDataOf(id: string): string {
    return join(this.#incoming(`backup-${id}`), BACKUP_DATA_DIRECTORY);
  }

  #incoming(name: string): string {
    return join(this.#directory, INCOMING, name);
  }
}

const unknownBackup = (id: string, directory: string): OperatingError =>
  new OperatingError('refused', 'BackupUnknown', `backup ${id} does not exist in ${directory}`);

function assertValidId(id: string): void {
  if (isBackupId(id)) return;
  const message = `invalid backup ID ${JSON.stringify(id)}`;
  throw new OperatingError('refused', 'BackupUnknown', message);
}

export async function readBackupFileList(directory: string, id: string): Promise<BackupFileList> {
  const text = await readTextFileIfExists(join(directory, BACKUP_FILE_LIST_FILENAME));
  const list = text === null ? 'the file is missing' : await parseFileList(text);
  if (typeof list !== 'string') return list;
  const message = `could not read ${BACKUP_FILE_LIST_FILENAME} for backup ${id}: ${list}`;
  throw new OperatingError('refused', 'BackupBroken', message);
}
