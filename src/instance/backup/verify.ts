/**
 * Verifies a backup against its manifest and parses its WAL (manual: "pg_verifybackup"). Tar
 * backups are extracted first, because PostgreSQL 17 verifies only directories. A dump is verified
 * by restoring it.
 */
import { join } from 'node:path';
import { runProgram } from '../../adapters/postgres/programs';
import {
  TABLESPACE_MAP_FILE,
  TABLESPACE_LOCATIONS_FILE,
} from '../../adapters/postgres/tablespaces';
import {
  isPhysicalBackup,
  type BackupWalRange,
  type BackupVerification,
} from '../../core/backup/backup';
import { errorMessage, OperatingError } from '../../core/errors';
import { compareLsn } from '../../core/postgres/lsn';
import { type ServerEnvironment } from '../../core/postgres/settings';
import { trimTrailingPageHeader } from '../../core/postgres/wal-page';
import { BACKUP_DATA_DIRECTORY, type BackupCatalogue, type StoredBackup } from './catalogue';
import { summarizeProgramErrors, explainBackupFailure } from './failures';
import { hashFiles, HASH_BATCH_SIZE } from './list-files';
import { readManifestWalRanges } from './manifest-file';
import { verifyDump } from './verify-dump';
import { requireDiskSpace } from './disk-space';
import { estimateUnpackedBytes, unpackSingleBackup } from './unpack';

/**
 * pg_verifybackup must ignore these files, because unpacking replaces the tablespace map with
 * pgswarm's own list of tablespace locations.
 */
const IGNORE_ARGUMENTS = [TABLESPACE_MAP_FILE, TABLESPACE_LOCATIONS_FILE].map(
  (name) => `--ignore=${name}`,
);

export interface VerifyBackupOptions {
  readonly catalogue: BackupCatalogue;
  /** The directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  /** The server that was backed up. */
  readonly machine: ServerEnvironment;
  readonly signal: AbortSignal;
}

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
  const { catalogue } = options;
  await requireDiskSpace(catalogue.directory, {
    errorPrefix: `could not unpack backup ${backup.id} for verification`,
    volumeLabel: 'the archive volume',
    bytes: await estimateUnpackedBytes(stored),
    hint: 'Enlarge the volume, or retain fewer backups',
  });
  return await catalogue.withWorkDirectory('verify', backup.id, async (into) => {
    await unpackSingleBackup(stored, into, options);
    return { problem: await compareWithManifest(into, options) };
  });
}

/** Returns the errors from pg_verifybackup or pg_waldump, or null if the backup is intact. */
export async function compareWithManifest(
  directory: string,
  { binDirectory, signal }: Pick<VerifyBackupOptions, 'binDirectory' | 'signal'>,
): Promise<string | null> {
  const options = { binDirectory, signal };
  try {
    const files = ['--quiet', '--no-parse-wal', ...IGNORE_ARGUMENTS, directory];
    await runProgram('pg_verifybackup', files, options);
    for (const range of await readManifestWalRanges(directory)) {
      await readWal(directory, range, options);
    }
    return null;
  } catch (error) {
    const isProgramError = error instanceof OperatingError && /^pg_\w+: /.test(error.message);
    if (!isProgramError || signal.aborted) throw error;
    return summarizeProgramErrors(error.message);
  }
}

/** Parses WAL as pg_verifybackup does, but adjusts an end LSN that pg_waldump would reject. */
async function readWal(
  directory: string,
  { timeline, startLsn, stopLsn }: BackupWalRange,
  options: Pick<VerifyBackupOptions, 'binDirectory' | 'signal'>,
): Promise<void> {
  const end = trimTrailingPageHeader(stopLsn);
  if (compareLsn(startLsn, end) >= 0) return;
  const range = [`--timeline=${timeline}`, `--start=${startLsn}`, `--end=${end}`];
  const path = `--path=${join(directory, 'pg_wal')}`;
  try {
    await runProgram('pg_waldump', ['--quiet', path, ...range], options);
  } catch (error) {
    options.signal.throwIfAborted();
    const where = `could not read WAL from ${startLsn} to ${end} on timeline ${timeline}`;
    throw new OperatingError(
      'transient',
      'ProgramFailed',
      `${errorMessage(error)}\n${where}`,
      error,
    );
  }
}
