/**
 * Verifies a backup against its manifest and parses its WAL (manual: "pg_verifybackup"). Tar
 * backups are extracted first, because PostgreSQL 17 verifies only directories. A dump is verified
 * by restoring it.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../../adapters/postgres/programs';
import { MAP_FILE, PLACES_FILE } from '../../adapters/postgres/tablespaces';
import { isOfDataDirectory, type BackupWal, type Verification } from '../../core/backup/backup';
import { walRangesOf } from '../../core/backup/manifest';
import { messageOf, OperatingError } from '../../core/errors';
import { compareLsn } from '../../core/postgres/lsn';
import { type Machine } from '../../core/postgres/settings';
import { endBeforeHeader } from '../../core/postgres/wal-page';
import { DATA, type BackupCatalogue, type StoredBackup } from './catalogue';
import { complaintsOf, explainBackupFailure } from './failures';
import { hashFiles, NAMES_AT_ONCE } from './list-files';
import { tryDump } from './try-dump';
import { requireRoom } from './disk-space';
import { unpackedBytes, unpackFiles } from './unpack';

/** Ignored because unpacking replaces the tablespace map with pgswarm's own list of locations. */
const OURS = [MAP_FILE, PLACES_FILE].map((name) => `--ignore=${name}`);

export interface VerifyOptions {
  readonly catalogue: BackupCatalogue;
  /** If empty, PostgreSQL's programs are looked up in PATH. */
  readonly binDirectory: string;
  /** The server that was backed up. */
  readonly machine: Machine;
  readonly signal: AbortSignal;
}

/**
 * Verifies a backup and stores the result with it. Throws if verification could not be completed,
 * which does not imply that the backup is damaged.
 */
export async function verifyBackup(id: string, options: VerifyOptions): Promise<Verification> {
  const { catalogue, signal } = options;
  const lease = await catalogue.lease(id);
  try {
    const [stored] = lease.chain;
    if (stored === undefined) throw new Error('the backup chain to verify is empty');
    const damage = await findDamage(stored, options);
    const found = damage === null ? await findProblem(stored, options) : { problem: damage };
    const verification = { at: new Date().toISOString(), ...found };
    await catalogue.noteVerification(id, verification);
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
  { catalogue, signal }: VerifyOptions,
): Promise<string | null> {
  if (isOfDataDirectory(backup.method) && backup.format === 'plain') return null;
  const { files } = await catalogue.listOf(backup.id);
  for (let at = 0; at < files.length; at += NAMES_AT_ONCE) {
    const batch = files.slice(at, at + NAMES_AT_ONCE);
    try {
      const found = await hashFiles(
        directory,
        batch.map(({ path }) => path),
        signal,
      );
      const changed = batch.find(({ path, sha256 }) => found.get(path)?.sha256 !== sha256);
      if (changed !== undefined) return `${changed.path} does not match its checksum`;
    } catch (error) {
      // If sha256sum could not start or was killed, the backup may be intact.
      if (!(error instanceof OperatingError) || !error.message.includes(directory)) throw error;
      return `could not read a file: ${complaintsOf(error.message)}`;
    }
  }
  return null;
}

async function findProblem(
  stored: StoredBackup,
  options: VerifyOptions,
): Promise<Omit<Verification, 'at'>> {
  const { backup, directory } = stored;
  if (!isOfDataDirectory(backup.method)) return await tryDump(stored, options);
  if (backup.format === 'plain') {
    return { problem: await compareWithManifest(join(directory, DATA), options) };
  }
  const { catalogue } = options;
  await requireRoom(catalogue.directory, {
    what: `could not unpack backup ${backup.id} for verification`,
    where: 'the archive volume',
    bytes: await unpackedBytes(stored),
    advice: 'Enlarge the volume, or retain fewer backups',
  });
  return await catalogue.within('verify', backup.id, async (into) => {
    await unpackFiles(stored, into, options);
    return { problem: await compareWithManifest(into, options) };
  });
}

/** Returns the errors from pg_verifybackup or pg_waldump, or null if the backup is intact. */
export async function compareWithManifest(
  directory: string,
  { binDirectory, signal }: Pick<VerifyOptions, 'binDirectory' | 'signal'>,
): Promise<string | null> {
  const options = { binDirectory, signal };
  try {
    const files = ['--quiet', '--no-parse-wal', ...OURS, directory];
    await runProgram('pg_verifybackup', files, options);
    const manifest = await readFile(join(directory, 'backup_manifest'), 'utf8');
    for (const range of walRangesOf(manifest)) await readWal(directory, range, options);
    return null;
  } catch (error) {
    const isAnswer = error instanceof OperatingError && /^pg_\w+: /.test(error.message);
    if (!isAnswer || signal.aborted) throw error;
    return complaintsOf(error.message);
  }
}

/** Parses WAL as pg_verifybackup does, but adjusts an end LSN that pg_waldump would reject. */
async function readWal(
  directory: string,
  { timeline, startLsn, stopLsn }: BackupWal,
  options: Pick<VerifyOptions, 'binDirectory' | 'signal'>,
): Promise<void> {
  const end = endBeforeHeader(stopLsn);
  if (compareLsn(startLsn, end) >= 0) return;
  const range = [`--timeline=${timeline}`, `--start=${startLsn}`, `--end=${end}`];
  const path = `--path=${join(directory, 'pg_wal')}`;
  try {
    await runProgram('pg_waldump', ['--quiet', path, ...range], options);
  } catch (error) {
    options.signal.throwIfAborted();
    const where = `could not read WAL from ${startLsn} to ${end} on timeline ${timeline}`;
    throw new OperatingError('transient', 'ProgramFailed', `${messageOf(error)}\n${where}`, error);
  }
}
