/**
 * Selects the backups whose checksums must be verified: those with a missing or modified file, and
 * those that have not been verified for a long time. The selection itself reads no file contents.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { isBackupCorrupt } from '../../core/backups/damage';
import { type WorkerRunContext } from '../workers/worker';
import { type BackupCatalogue } from './catalogue';
import { type BackupIntegrityChecker } from './integrity';

/**
 * Each file checked adds this much to the delay before the next scrub pass. The times that
 * pgswarm's manual gives for detecting a damaged backup are derived from the intervals defined
 * here.
 */
const PAUSE_PER_FILE_MS = 10;
const VERIFY_EVERY_MS = 30 * 24 * 3_600_000;
/** The tolerated difference between the clocks of this server and of a file server. */
const CLOCK_SKEW_MS = 60_000;

export interface BackupScrubOptions {
  readonly catalogue: BackupCatalogue;
  readonly integrity: Pick<BackupIntegrityChecker, 'lastVerifiedAtMs'>;
  readonly onSuspect: (id: string) => void;
}

/**
 * Checks every backup once. Returns the delay until the next pass, which is chosen to limit the
 * average load.
 */
export async function scrubBackups(
  options: BackupScrubOptions,
  run: WorkerRunContext,
): Promise<number> {
  const { catalogue, onSuspect } = options;
  let files = 0;
  const progress = (): void => {
    files += 1;
    run.progress();
  };
  for (const backup of (await catalogue.list()).backups) {
    if (isBackupCorrupt(backup)) continue;
    // Treat any error as a reason to verify the backup. The verification will encounter the same
    // error and report it.
    const isSuspect = await needsVerification(backup.id, options, { ...run, progress }).catch(
      () => true,
    );
    run.signal.throwIfAborted();
    // Retention may have removed the backup in the meantime.
    if (isSuspect && (await catalogue.ids()).includes(backup.id)) onSuspect(backup.id);
  }
  return files * PAUSE_PER_FILE_MS;
}

async function needsVerification(
  id: string,
  { catalogue, integrity }: BackupScrubOptions,
  { signal, progress }: WorkerRunContext,
): Promise<boolean> {
  const verifiedAtMs = await integrity.lastVerifiedAtMs(id);
  const ageMs = Date.now() - verifiedAtMs;
  // A check that is dated in the future would hide all changes until then.
  if (ageMs > VERIFY_EVERY_MS || ageMs < -CLOCK_SKEW_MS) return true;
  const { directories, files } = await catalogue.readFileList(id);
  const attributes = async (path: string) => {
    signal.throwIfAborted();
    progress();
    return await stat(join(catalogue.folderOf(id), path)).catch(fallbackIfNotFound(null));
  };
  for (const path of directories) if ((await attributes(path)) === null) return true;
  for (const { path, bytes } of files) {
    const found = await attributes(path);
    if (found?.size !== bytes) return true;
    // Ignore modification times in the future, which would trigger a verification on every pass.
    if (found.mtimeMs > verifiedAtMs && found.mtimeMs <= Date.now()) return true;
  }
  return false;
}
