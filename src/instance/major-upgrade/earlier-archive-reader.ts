/** Reads the archive of a retired system, for this server and its peers. */
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type EarlierArchivePort } from '../../adapters/control/earlier-archive-api';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type Log } from '../../adapters/log';
import { type BackupFileEntry } from '../../core/backups/file-list';
import { errorMessage } from '../../core/base/errors';
import {
  isCopiedFileName,
  isCopiedFolder,
  selectOfferedBackups,
  type EarlierArchiveContents,
  type EarlierArchiveFile,
} from '../../core/backups/earlier-systems/archive-files';
import { ARCHIVE_FORMAT } from '../../adapters/stored/archive-format';
import { BackupCatalogue, type BackupCatalogueOptions } from '../backup/catalogue';
import { BackupSender, openInside, type BackupFileHandle } from '../backup/sender';
import { BackupIntegrityChecker } from '../backup/integrity';
import { hashFiles } from '../backup/list-files';

const listNames = async (path: string): Promise<readonly string[]> =>
  (await readdir(path).catch(fallbackIfNotFound([]))).toSorted();

const isCopiedFile = (path: string): boolean =>
  isCopiedFolder(dirname(path)) && isCopiedFileName(basename(path));

export class EarlierArchiveReader implements EarlierArchivePort {
  readonly backups: BackupSender;
  readonly #catalogue: BackupCatalogue;
  readonly #log: Log;
  readonly #checking = new Set<string>();

  constructor(options: BackupCatalogueOptions, log: Log) {
    this.#catalogue = BackupCatalogue.view(options);
    this.#log = log;
    this.backups = new BackupSender(this.#catalogue, (id) => void this.#check(id));
  }

  async contents(): Promise<EarlierArchiveContents> {
    const { directory } = this.#catalogue;
    // This throws if the format is too new.
    await ARCHIVE_FORMAT.read(directory);
    const wal = (await listNames(join(directory, 'wal'))).map((name) => `wal/${name}`);
    const folders: Record<string, number> = {};
    for (const folder of [...wal, ...(await listNames(directory))].filter(isCopiedFolder)) {
      folders[folder] = (await stat(join(directory, folder))).mtimeMs;
    }
    return { folders, backups: selectOfferedBackups((await this.#catalogue.list()).backups) };
  }

  async list(folder: string): Promise<readonly EarlierArchiveFile[]> {
    if (!isCopiedFolder(folder)) return [];
    const path = join(this.#catalogue.directory, folder);
    const files: EarlierArchiveFile[] = [];
    for (const name of (await listNames(path)).filter(isCopiedFileName)) {
      const { size: bytes, mtimeMs } = await stat(join(path, name));
      files.push({ name, bytes, mtimeMs });
    }
    return files;
  }

  async checksum(path: string, signal: AbortSignal): Promise<BackupFileEntry | null> {
    if (!isCopiedFile(path)) return null;
    return (await hashFiles(this.#catalogue.directory, [path], signal)).get(path) ?? null;
  }

  async open(path: string, offset: number): Promise<BackupFileHandle | null> {
    return isCopiedFile(path) ? await openInside(this.#catalogue.directory, path, offset) : null;
  }

  /** A backup that proves to be damaged is no longer offered. */
  async #check(id: string): Promise<void> {
    if (this.#checking.has(id)) return;
    this.#checking.add(id);
    const checker = new BackupIntegrityChecker(this.#catalogue, this.#log, () => Promise.resolve());
    try {
      await checker.check(id, { signal: new AbortController().signal, progress: () => undefined });
    } catch (error) {
      this.#log.warn('Could not check a backup', { id, error: errorMessage(error) });
    } finally {
      this.#checking.delete(id);
    }
  }
}

/** The result returns null for the current system, and for any system until the archive is open. */
export function createEarlierArchiveFinder(
  volume: string,
  current: () => string | undefined,
  log: Log,
): (systemIdentifier: string) => EarlierArchiveReader | null {
  const readers = new Map<string, EarlierArchiveReader>();
  return (systemIdentifier) => {
    const isEarlier = current() !== undefined && current() !== systemIdentifier;
    if (!isEarlier || !/^\d+$/.test(systemIdentifier)) return null;
    const reader =
      readers.get(systemIdentifier) ?? new EarlierArchiveReader({ volume, systemIdentifier }, log);
    readers.set(systemIdentifier, reader);
    return reader;
  };
}
