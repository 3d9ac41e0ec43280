/**
 * Compares a backup with the manifest that was made of it, and reads the WAL in it (manual:
 * "pg_verifybackup"). PostgreSQL 17 verifies directories only: what is packed is unpacked first. A
 * dump is restored.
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

/** A note takes the place of the map when a backup is unpacked. */
const OURS = [MAP_FILE, PLACES_FILE].map((name) => `--ignore=${name}`);

export interface VerifyOptions {
  readonly catalogue: BackupCatalogue;
  /** Empty: PostgreSQL's programs are found in PATH. */
  readonly binDirectory: string;
  /** Whose PostgreSQL the backups are of. */
  readonly machine: Machine;
  readonly signal: AbortSignal;
}

/**
 * Says what is wrong with a backup, and keeps the result beside it. Throws when nothing could be
 * found out: that says nothing about the backup.
 */
export async function verifyBackup(id: string, options: VerifyOptions): Promise<Verification> {
  const { catalogue, signal } = options;
  const lease = await catalogue.lease(id);
  try {
    const [stored] = lease.chain;
    if (stored === undefined) throw new Error('a lease without a backup');
    const damage = await findDamage(stored, options);
    const found = damage === null ? await findProblem(stored, options) : { problem: damage };
    const verification = { at: new Date().toISOString(), ...found };
    await catalogue.noteVerification(id, verification);
    return verification;
  } catch (error) {
    signal.throwIfAborted();
    throw explainBackupFailure(error, `checking backup ${id}`);
  } finally {
    lease.release();
  }
}

/** The manifest speaks of what is in the packed files; whether those are as written, the list. */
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
      if (changed !== undefined) return `${changed.path} is not what was written`;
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
    what: `unpacking backup ${backup.id} to check it`,
    where: 'the archive volume',
    bytes: await unpackedBytes(stored),
    advice: 'Make the volume larger, or let go of old backups',
  });
  return await catalogue.within('verify', backup.id, async (into) => {
    await unpackFiles(stored, into, options);
    return { problem: await compareWithManifest(into, options) };
  });
}

/** In the words of PostgreSQL's programs; null when everything is as it was. */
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

/** As pg_verifybackup has it read, but for an end that pg_waldump does not understand. */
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
    const where = `WAL of timeline ${timeline} from ${startLsn} to ${end} cannot be read`;
    throw new OperatingError('transient', 'ProgramFailed', `${messageOf(error)}\n${where}`, error);
  }
}
