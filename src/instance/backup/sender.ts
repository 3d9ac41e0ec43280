/** Reads a catalogue's backups for a peer or for the off-site store. */
import { constants } from 'node:fs';
import { open, realpath } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { type Readable } from 'node:stream';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { isSafeRelativePath } from '../../core/backups/names';
import { type FileListScope, type BackupFileList } from '../../core/backups/file-list';
import { BACKUP_FILE_LIST_FILENAME, type BackupCatalogue } from './catalogue';
import { verifyChecksumWhileStreaming } from './checksums';
import { hashFiles } from './list-files';
import { BACKUP_METADATA_FILE } from '../../adapters/stored/backup-metadata';

export interface BackupFileHandle {
  readonly bytes: number;
  readonly stream: Readable;
}

const READ_BYTES_MAX = 1024 * 1024;

export class BackupSender {
  readonly #catalogue: BackupCatalogue;
  readonly #onSuspect: (id: string) => void;

  /** `onSuspect` is called if a backup appears to be damaged while it is being sent. */
  constructor(catalogue: BackupCatalogue, onSuspect: (id: string) => void) {
    this.#catalogue = catalogue;
    this.#onSuspect = onSuspect;
  }

  /**
   * Lists a backup's files. Unless `scope` is `all`, only the two metadata files are listed, which
   * is enough for a peer to fetch and verify the rest.
   */
  async files(id: string, scope: FileListScope = 'all'): Promise<BackupFileList> {
    const lease = await this.#catalogue.lease(id);
    try {
      const directory = lease.chain[0]?.directory ?? '';
      const { directories, files } =
        scope === 'all' ? await this.#catalogue.readFileList(id) : { directories: [], files: [] };
      const signal = new AbortController().signal;
      const own = await hashFiles(
        directory,
        [BACKUP_FILE_LIST_FILENAME, BACKUP_METADATA_FILE],
        signal,
      );
      return { directories, files: [...files, ...own.values()] };
    } catch (error) {
      this.#onSuspect(id);
      throw error;
    } finally {
      lease.release();
    }
  }

  /**
   * Opens a file, or returns null if `files` does not list it. The stream starts at `offset`,
   * and leases the backup until it closes.
   */
  async open(id: string, path: string, offset = 0): Promise<BackupFileHandle | null> {
    if (!isSafeRelativePath(path)) return null;
    const lease = await this.#catalogue.lease(id);
    try {
      const directory = lease.chain[0]?.directory ?? '';
      const opened = [BACKUP_FILE_LIST_FILENAME, BACKUP_METADATA_FILE].includes(path)
        ? await openInside(directory, path, offset)
        : await this.#openListed(id, path, offset);
      if (opened === null) lease.release();
      else opened.stream.once('close', () => lease.release());
      return opened;
    } catch (error) {
      lease.release();
      throw error;
    }
  }

  async #openListed(id: string, path: string, offset: number): Promise<BackupFileHandle | null> {
    const file = await this.#catalogue.findFileEntry(id, path);
    if (file === null) return null;
    const opened = await openInside(this.#catalogue.folderOf(id), path, offset);
    const suspect = (): void => this.#onSuspect(id);
    if (opened?.bytes !== file.bytes - offset) suspect();
    // Only the receiver can verify a resumed transfer.
    if (opened === null || offset > 0) return opened;
    return { ...opened, stream: verifyChecksumWhileStreaming(opened.stream, file.sha256, suspect) };
  }
}

/** Opens a file below `directory`. Returns null if it is missing or its path contains a symlink. */
export async function openInside(
  directory: string,
  path: string,
  start: number,
): Promise<BackupFileHandle | null> {
  const real = await realpath(join(directory, path)).catch(fallbackIfNotFound(null));
  if (real !== join(await realpath(directory), path) || real.endsWith(sep)) return null;
  const file = await open(real, constants.O_RDONLY | constants.O_NOFOLLOW);
  const bytes = Math.max(0, (await file.stat()).size - start);
  // Limit the buffer to the file size, because every read allocates a buffer and most database
  // files are small.
  const highWaterMark = Math.min(Math.max(bytes, 1), READ_BYTES_MAX);
  return { bytes, stream: file.createReadStream({ start, highWaterMark }) };
}
