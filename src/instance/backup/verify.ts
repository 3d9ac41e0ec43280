/** Verifies a stored backup: a physical one against its manifest, and a dump by restoring it. */
import { join } from 'node:path';
import { isPhysicalBackup } from '../../core/backups/backup';
import { type BackupVerification } from '../../core/model/types/backup';
import { OperatingError } from '../../core/base/errors';
import { BACKUP_DATA_DIRECTORY, type StoredBackup } from './catalogue';
import { summarizeProgramErrors, explainBackupFailure } from './failures';
import { hashFiles, HASH_BATCH_SIZE } from './list-files';
import { verifyDump, type VerifyBackupOptions } from './verify-dump';
import { compareWithManifest, inspectTarBackup } from './verify-contents';

/**
 * Verifies a backup and stores the result with it. Throws if verification could not be completed,
 * which does not imply that the backup is damaged.
 */
export async function verifyBackup(
  id: string,
  options: VerifyBackupOptions,
): Promise<BackupVerification> {
  const { catalogue, signal } = options;
  const lease = await catalogue.lease(id);
  try {
    const [stored] = lease.chain;
    if (stored === undefined) {
      throw new Error('could not verify the backup: the backup chain is empty');
    }
    const damage = await findDamage(stored, options);
    const found = damage === null ? await findProblem(stored, options) : { problem: damage };
    const verification = { at: new Date().toISOString(), ...found };
    await catalogue.recordVerification(id, verification);
    return verification;
  } catch (error) {
    signal.throwIfAborted();
    throw explainBackupFailure(error, `could not verify backup ${id}`);
  } finally {
    lease.release();
  }
}

/**
 * Checks tar and dump files against the file list. The manifest covers only the extracted contents.
 */
async function findDamage(
  { backup, directory }: StoredBackup,
  { catalogue, signal }: VerifyBackupOptions,
): Promise<string | null> {
  if (isPhysicalBackup(backup.method) && backup.format === 'plain') return null;
  const { files } = await catalogue.readFileList(backup.id);
  for (let at = 0; at < files.length; at += HASH_BATCH_SIZE) {
    const batch = files.slice(at, at + HASH_BATCH_SIZE);
    try {
      const found = await hashFiles(
        directory,
        batch.map(({ path }) => path),
        signal,
      );
      const changed = batch.find(({ path, sha256 }) => found.get(path)?.sha256 !== sha256);
      if (changed !== undefined) return `${changed.path} does not match its checksum`;
    } catch (error) {
      // Do not report damage if openssl could not start or was killed, because the backup may be
      // intact.
      if (!(error instanceof OperatingError) || !error.message.includes(directory)) throw error;
      return `could not read a file: ${summarizeProgramErrors(error.message)}`;
    }
  }
  return null;
}

async function findProblem(
  stored: StoredBackup,
  options: VerifyBackupOptions,
): Promise<Omit<BackupVerification, 'at'>> {
  const { backup, directory } = stored;
  if (!isPhysicalBackup(backup.method)) return await verifyDump(stored, options);
  if (backup.format === 'plain') {
    return { problem: await compareWithManifest(join(directory, BACKUP_DATA_DIRECTORY), options) };
  }
  const { problem } = await options.catalogue.withWorkDirectory('verify', backup.id, (work) =>
    inspectTarBackup(join(directory, BACKUP_DATA_DIRECTORY), work, options),
  );
  return { problem };
}
