/**
 * Verifies the checksums of local backups that are suspected of being damaged, and records the
 * result.
 */
import { rm, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type Log } from '../../adapters/log';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  describeCorruptBackup,
  isBackupCorrupt,
  selectBackupsToVerify,
} from '../../core/backups/damage';
import { summarizeBackup } from '../../core/backups/backup';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type WorkerRunContext } from '../workers/worker';
import { type BackupCatalogue } from './catalogue';
import { findChecksumMismatch } from './checksums';
import { BACKUP_METADATA_FILE } from '../../adapters/stored/backup-metadata';

/** A marker file in the backup's directory that lets a pending check survive a restart. */
const SUSPECT = 'suspect';
/**
 * An empty marker file. Its modification time is the start of the last successful check, so that the
 * scrub notices a file that changed during the check.
 */
const CHECKED = 'checked';
/**
 * The interval between checks of a damaged backup. It is rechecked because an I/O error may have
 * been temporary or the damaged file may have been restored.
 */
const RECHECK_AFTER_MS = 24 * 3_600_000;

export class BackupIntegrityChecker {
  readonly #catalogue: BackupCatalogue;
  readonly #log: Log;
  readonly #onChange: () => Promise<unknown>;
  readonly #suspects = new Set<string>();
  /** The times of successful checks that could not be recorded on the volume, by backup ID. */
  readonly #unsavedChecks = new Map<string, number>();
  readonly #damagedAtMs = new Map<string, number>();
  /**
   * When each backup was first seen as expired. An expired backup is deleted only if the newer
   * backup that supersedes it was verified after this time.
   */
  #expiredAtMs = new Map<string, number>();

  constructor(catalogue: BackupCatalogue, log: Log, onChange: () => Promise<unknown>) {
    this.#catalogue = catalogue;
    this.#log = log;
    this.#onChange = onChange;
  }

  /** Schedules a check of the backup for the next `run`. The backup remains usable until then. */
  async suspect(id: string): Promise<void> {
    if (this.#suspects.has(id)) return;
    this.#suspects.add(id);
    await writeFileDurably(this.#marker(id), '').catch((error: unknown) => this.#warn(id, error));
  }

  /**
   * Returns the wall-clock time at which the local copy of a backup was created or last matched its
   * checksums.
   */
  async lastVerifiedAtMs(id: string): Promise<number> {
    const folder = this.#catalogue.folderOf(id);
    const checked = await stat(join(folder, CHECKED)).catch(fallbackIfNotFound(null));
    const { mtimeMs } = checked ?? (await stat(join(folder, BACKUP_METADATA_FILE)));
    return this.#unsavedChecks.get(id) ?? mtimeMs;
  }

  /**
   * Verifies the backups that are suspected of being damaged. Every run throws until all damage has
   * been repaired.
   */
  async run(run: WorkerRunContext): Promise<void> {
    const errors: unknown[] = [];
    for (const backup of (await this.#catalogue.list()).backups) {
      const { id } = backup;
      const isDue = isBackupCorrupt(backup)
        ? performance.now() - (this.#damagedAtMs.get(id) ?? -Infinity) > RECHECK_AFTER_MS
        : this.#suspects.has(id) || (await readTextFileIfExists(this.#marker(id))) !== null;
      if (isDue) await this.check(id, run).catch((error: unknown) => errors.push(error));
    }
    const damage = describeCorruptBackup((await this.#catalogue.list()).backups);
    if (damage !== null) {
      const message = `${damage}. The backup will be repaired automatically if a running server has an intact copy. Otherwise, take a new backup and remove the damaged backup's directory`;
      throw new OperatingError('refused', 'BackupDamaged', message);
    }
    if (errors.length > 0) throw errors[0];
  }

  /**
   * Verifies the next backup that supersedes an expired backup, or returns false if none remain.
   * Expired backups can be deleted only after their successors have been verified.
   */
  async checkNextSuccessor(expired: readonly string[], run: WorkerRunContext): Promise<boolean> {
    const nowMs = performance.now();
    this.#expiredAtMs = new Map(expired.map((id) => [id, this.#expiredAtMs.get(id) ?? nowMs]));
    if (expired.length === 0) return false;
    const backups = (await this.#catalogue.list()).backups.map((backup) => summarizeBackup(backup));
    const remaining = backups.filter(({ id }) => !this.#expiredAtMs.has(id));
    for (const backup of backups) {
      const atMs = this.#expiredAtMs.get(backup.id);
      if (atMs === undefined) continue;
      const due = selectBackupsToVerify(backup, remaining).find(
        (id) => !this.#catalogue.wasIntactAfter(id, atMs),
      );
      if (due === undefined) continue;
      await this.check(due, run);
      return true;
    }
    return false;
  }

  /** Checks a backup and its ancestors. Returns false if any is still damaged after `repair`. */
  async checkChain(id: string, signal: AbortSignal, repair: () => Promise<void>): Promise<boolean> {
    const { chain, release } = await this.#catalogue.leaseChain(id);
    try {
      for (const { backup } of chain) {
        if (await this.check(backup.id, { signal, progress: () => undefined })) continue;
        await repair();
        signal.throwIfAborted();
        if (isBackupCorrupt(await this.#catalogue.get(backup.id))) return false;
      }
      return true;
    } finally {
      release();
    }
  }

  /**
   * Reads every file in the local copy of a backup and returns whether the copy is intact. An
   * interrupted check records no result.
   */
  async check(id: string, run: WorkerRunContext): Promise<boolean> {
    const catalogue = this.#catalogue;
    const { release } = await catalogue.lease(id);
    try {
      const startedAtMs = performance.now();
      const startedAt = new Date();
      const mismatch = await this.#findMismatch(id, run);
      // The result of this check is obsolete if a repair finished in the meantime.
      if (catalogue.wasIntactAfter(id, startedAtMs)) return true;
      // This throws if the backup's entire directory is missing, for example because the volume was
      // unmounted.
      await catalogue.get(id);
      await this.#record(id, mismatch, startedAt).catch((error: unknown) => this.#warn(id, error));
      this.#suspects.delete(id);
      await this.#onChange();
      return mismatch === null;
    } finally {
      release();
    }
  }

  async #findMismatch(id: string, run: WorkerRunContext): Promise<string | null> {
    try {
      const list = await this.#catalogue.readFileList(id);
      return await findChecksumMismatch(this.#catalogue.folderOf(id), list, run);
    } catch (error) {
      if (error instanceof OperatingError && error.code === 'BackupBroken') return error.message;
      throw error;
    }
  }

  async #record(id: string, mismatch: string | null, startedAt: Date): Promise<void> {
    if (mismatch === null) {
      this.#unsavedChecks.set(id, startedAt.getTime());
      await this.#catalogue.markIntact(id);
    } else {
      this.#log.error('The local copy of a backup is damaged', { id, cause: mismatch });
      this.#damagedAtMs.set(id, performance.now());
      await this.#catalogue.markDamaged(id, mismatch);
    }
    await rm(this.#marker(id), { force: true });
    if (mismatch !== null) return;
    const checked = join(this.#catalogue.folderOf(id), CHECKED);
    await writeFileDurably(checked, '');
    await utimes(checked, startedAt, startedAt);
    this.#unsavedChecks.delete(id);
  }

  /**
   * Logs a failure to save a backup's status. The failure is not fatal, because the volume may be
   * full or read-only and the status is also kept in memory.
   */
  #warn(id: string, error: unknown): void {
    this.#log.warn('Could not save the verification status of a backup', {
      id,
      error: errorMessage(error),
    });
  }

  #marker(id: string): string {
    return join(this.#catalogue.folderOf(id), SUSPECT);
  }
}
