/**
 * Copies backups between servers, so that they survive the loss of a disk. The receiver requests
 * each file separately and keeps only verified data.
 */
import { mkdir, readFile, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import pLimit from 'p-limit';
import { forEachConcurrently } from '../../adapters/concurrently';
import { type PeerClient } from '../../adapters/control/peer-client';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { RetryWindow } from '../../adapters/retry-window';
import { type Backup, type CataloguedBackup } from '../../core/model/types/backup';
import {
  totalFileBytes,
  type BackupFileEntry,
  type BackupFileList,
} from '../../core/backups/file-list';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { BACKUP_FILE_LIST_FILENAME, type BackupCatalogue, type BackupPin } from './catalogue';
import { verifyFileChecksum } from './checksums';
import { downloadFile } from './download-file';
import { validateBackupFileList, parseFileList } from '../../adapters/stored/backup-file-list';
import { requireDiskSpace } from './disk-space';
import { parseExpectedBackup, BACKUP_METADATA_FILE } from '../../adapters/stored/backup-metadata';

export type BackupPeers = Pick<PeerClient, 'listBackupFiles' | 'openBackupFile'>;

export interface BackupPullOptions {
  readonly peer: string;
  readonly id: string;
  readonly signal: AbortSignal;
  /** Called for every chunk and every file. */
  readonly onProgress?: () => void;
}

interface Transfer extends BackupPullOptions {
  /** Receives the files. */
  readonly directory: string;
  /** The checksums of the two metadata files. */
  readonly signed: BackupFileList;
}

export class BackupCopier {
  readonly #catalogue: BackupCatalogue;
  readonly #peers: BackupPeers;
  /** Serializes the copy operations. */
  readonly #inTurn = pLimit(1);

  constructor(catalogue: BackupCatalogue, peers: BackupPeers) {
    this.#catalogue = catalogue;
    this.#peers = peers;
  }

  /**
   * Replaces the damaged files of a local copy with files from a peer. Each file is downloaded,
   * verified and synced before it replaces the damaged file, and the copy is marked intact only at
   * the end. A crash therefore causes no further damage and leaves the copy marked as damaged.
   */
  async repair(options: BackupPullOptions): Promise<void> {
    const { peer, id, signal, onProgress: progress = () => undefined } = options;
    const folder = this.#catalogue.folderOf(id);
    const { chain, release } = await this.#catalogue.lease(id);
    try {
      if ((await this.describe(peer, id, signal)).startedAt !== chain[0]?.backup.startedAt) {
        throw damagedCopyError('the peer has a different backup with the same ID');
      }
      const signed = await this.#signedList(options);
      await this.#catalogue.withWorkDirectory('copy', id, async (staging) => {
        const transfer = { ...options, directory: staging, signed };
        const list = await this.#downloadList(transfer);
        for (const path of list.directories) {
          const created = await mkdir(join(folder, path), { recursive: true, mode: 0o700 });
          if (created !== undefined) await syncDirectory(dirname(created));
        }
        const install = async (path: string): Promise<void> => {
          await rename(join(staging, path), join(folder, path));
          await syncDirectory(dirname(join(folder, path)));
        };
        for (const file of list.files) {
          if ((await verifyFileChecksum(folder, file, { signal, progress })) === null) continue;
          const single = { directories: [], files: [file] };
          await this.#requireSpace(single);
          await this.#copyAll(single, transfer);
          await install(file.path);
        }
        await install(BACKUP_FILE_LIST_FILENAME);
      });
      await this.#catalogue.markIntact(id);
    } finally {
      release();
    }
  }

  /** Fetches the metadata of a peer's backup. */
  async describe(peer: string, id: string, signal: AbortSignal): Promise<Backup> {
    return this.#parseMetadata(
      id,
      await text(
        await this.#peers.openBackupFile(peer, { id, path: BACKUP_METADATA_FILE }, signal),
      ),
    );
  }

  /**
   * Durably copies a peer's backup into the local archive, leaving nothing behind on failure.
   * Copies run one at a time. If the backup already exists locally, the peer is not contacted.
   */
  async pull(options: BackupPullOptions): Promise<CataloguedBackup> {
    return await this.#inTurn(() => this.#pull(options));
  }

  async #pull(options: BackupPullOptions): Promise<CataloguedBackup> {
    const { id, signal } = options;
    const existing = await this.#catalogue.find(id);
    if (existing !== null) return existing;
    try {
      signal.throwIfAborted();
      const signed = await this.#signedList(options);
      return await this.#catalogue.withWorkDirectory('copy', id, (directory) =>
        this.#downloadBackup({ ...options, directory, signed }),
      );
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof OperatingError) throw error;
      throw new OperatingError('transient', 'CopyFailed', errorMessage(error), error);
    }
  }

  /**
   * Downloads a backup into `directory` and commits it. The full file list is downloaded as a file,
   * so that it is not subject to the response size limit.
   */
  async #downloadBackup(transfer: Transfer): Promise<CataloguedBackup> {
    const { id, directory, signed } = transfer;
    await this.#requireSpace(signed);
    const backup = this.#parseMetadata(id, await this.#download(BACKUP_METADATA_FILE, transfer));
    const parent = await this.#leaseParent(backup);
    try {
      const list = await this.#downloadList(transfer);
      await this.#requireSpace(list);
      await this.#copyAll(list, transfer);
      return await this.#catalogue.commit(directory, backup, null);
    } finally {
      parent?.release();
    }
  }

  async #signedList({ peer, id, signal }: BackupPullOptions): Promise<BackupFileList> {
    const list = validateBackupFileList(await this.#peers.listBackupFiles(peer, id, signal));
    if (typeof list === 'string') {
      throw damagedCopyError(`the backup's file list is invalid: ${list}`);
    }
    return list;
  }

  async #download(name: string, transfer: Transfer): Promise<string> {
    const file = transfer.signed.files.find(({ path }) => path === name);
    if (file === undefined) {
      throw damagedCopyError(`${name} is missing from the backup's file list`);
    }
    await this.#copyFile(file, transfer);
    return await readFile(join(transfer.directory, name), 'utf8');
  }

  async #downloadList(transfer: Transfer): Promise<BackupFileList> {
    const list = await parseFileList(await this.#download(BACKUP_FILE_LIST_FILENAME, transfer));
    if (typeof list === 'string') {
      throw damagedCopyError(`${BACKUP_FILE_LIST_FILENAME} is invalid: ${list}`);
    }
    return list;
  }

  async #requireSpace({ files }: BackupFileList): Promise<void> {
    await requireDiskSpace(this.#catalogue.directory, {
      errorPrefix: 'could not store the backup copy',
      volumeLabel: 'the archive volume',
      bytes: totalFileBytes(files),
      hint: 'Enlarge the volume, or retain fewer backups',
    });
  }

  async #copyAll({ directories, files }: BackupFileList, transfer: Transfer): Promise<void> {
    const { directory } = transfer;
    const folders = new Map<string, Promise<unknown>>();
    const create = async (folder: string): Promise<void> => {
      const created =
        folders.get(folder) ?? mkdir(join(directory, folder), { recursive: true, mode: 0o700 });
      folders.set(folder, created);
      await created;
    };
    for (const folder of directories) await create(folder);
    const retries = new RetryWindow();
    await forEachConcurrently(files, async (file) => {
      await create(dirname(file.path));
      await this.#copyFile(file, transfer, retries);
      transfer.onProgress?.();
    });
    for (const folder of [...folders.keys(), '.']) await syncDirectory(join(directory, folder));
  }

  async #copyFile(
    file: BackupFileEntry,
    { peer, id, directory, signal, onProgress = () => undefined }: Transfer,
    retries = new RetryWindow(),
  ): Promise<void> {
    await downloadFile(join(directory, file.path), file, {
      openSource: async (offset, limit) =>
        await this.#peers.openBackupFile(peer, { id, path: file.path, offset }, limit),
      retries,
      signal,
      onProgress,
    });
  }

  /** Parses a backup's metadata file and checks its backup ID and system identifier. */
  #parseMetadata(id: string, description: string): Backup {
    const { systemIdentifier } = this.#catalogue;
    const backup = parseExpectedBackup(description, { id, systemIdentifier });
    if (typeof backup === 'string') throw damagedCopyError(backup);
    return backup;
  }

  /**
   * Leases the parent backup, so that retention cannot remove the parent while its child is being
   * copied.
   */
  async #leaseParent({ parent }: Backup): Promise<BackupPin | null> {
    if (parent === null) return null;
    if ((await this.#catalogue.find(parent)) !== null) return await this.#catalogue.lease(parent);
    const message = `parent backup ${parent} has not been copied to this server`;
    throw new OperatingError('refused', 'ParentMissing', message);
  }
}

const damagedCopyError = (because: string): OperatingError =>
  new OperatingError('refused', 'CopyDamaged', because);
