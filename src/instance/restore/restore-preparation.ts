/** Holds what an in-place restore has prepared while the cluster was still serving clients. */
import { mkdir, rename } from 'node:fs/promises';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { hasErrorCode } from '../../core/base/errors';
import { type BackupManager } from '../backup/backups';
import {
  checkDataVolumeReserve,
  spareDataVolumeBytes,
  whileSpaceLasts,
} from '../backup/disk-space';
import { estimateBackupChainBytes, unpackBackupChain } from '../backup/unpack';
import { unpackedBackupDirectory } from '../volume/volume';
import { type TaskRun } from '../task-runner';

export interface RestorePreparationOptions {
  /** The data volume. */
  readonly volume: string;
  readonly binDirectory: string;
  readonly backups: Pick<BackupManager, 'catalogue' | 'ensureIntact'>;
  /** Ends a drill or preview, which may be using the data volume. */
  readonly freeSpace: () => Promise<void>;
}

export type Work = Pick<TaskRun, 'signal' | 'onProgress'>;

export class RestorePreparation {
  readonly #options: RestorePreparationOptions;
  readonly #directory: string;
  #ready: { readonly backup: string; readonly isUnpacked: boolean } | null = null;

  constructor(options: RestorePreparationOptions) {
    this.#options = options;
    this.#directory = unpackedBackupDirectory(options.volume);
  }

  isUnpacked(backup: string): boolean {
    return this.#ready?.backup === backup && this.#ready.isUnpacked;
  }

  /**
   * Unpacks a backup, or only verifies it if the running server needs the space. Returns false if it is
   * damaged and cannot be repaired.
   */
  async prepare(backup: string, work: Work): Promise<boolean> {
    if (this.#ready?.backup === backup) return true;
    // A second attempt follows the repair, and reports an error that damage did not cause.
    let isUnpacked = await this.#unpack(backup, work).catch(() => null);
    if (isUnpacked !== true && !(await this.#options.backups.ensureIntact(backup, work.signal))) {
      return false;
    }
    isUnpacked ??= await this.#unpack(backup, work);
    this.#ready = { backup, isUnpacked };
    return true;
  }

  /** Replaces the empty `directory` with the unpacked backup. Returns false if there is none. */
  async moveTo(directory: string, backup: string): Promise<boolean> {
    const isUnpacked = this.isUnpacked(backup);
    this.#ready = null;
    if (isUnpacked) await rename(this.#directory, directory);
    await this.discard();
    return isUnpacked;
  }

  async discard(): Promise<void> {
    this.#ready = null;
    await removeLargeTree(this.#directory);
  }

  async #unpack(backup: string, { signal: caller, onProgress }: Work): Promise<boolean> {
    const { volume, binDirectory, backups, freeSpace } = this.#options;
    await this.discard();
    const catalogue = await backups.catalogue();
    const { chain, release } = await catalogue.leaseChain(backup);
    const check = () => checkDataVolumeReserve(volume, 'could not unpack the backup');
    try {
      const bytes = await estimateBackupChainBytes(chain);
      if ((await spareDataVolumeBytes(volume)) < bytes) await freeSpace();
      if ((await spareDataVolumeBytes(volume)) < bytes) return false;
      await mkdir(this.#directory, { mode: 0o700 });
      await catalogue.withWorkDirectory('restore', backup, (scratch) =>
        whileSpaceLasts(check, caller, (signal) =>
          unpackBackupChain(chain, this.#directory, { binDirectory, scratch, signal, onProgress }),
        ),
      );
      return true;
    } catch (error) {
      await this.discard();
      if (hasErrorCode(error, 'NoRoom')) return false;
      throw error;
    } finally {
      release();
    }
  }
}
