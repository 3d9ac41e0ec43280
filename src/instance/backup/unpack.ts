/** Builds a data directory from a full backup and any incremental backups. */
import { lstat, mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { runProgram } from '../../adapters/postgres/programs';
import { convertTablespaceMap } from '../../adapters/postgres/tablespaces';
import { isPhysicalBackup } from '../../core/backup/backup';
import { OperatingError } from '../../core/errors';
import { BACKUP_DATA_DIRECTORY, BACKUP_MANIFEST_FILE, type StoredBackup } from './catalogue';
import { requireDiskSpace } from './disk-space';
import { createTarExtractor } from './extract-tar';

export interface UnpackBackupOptions {
  /** The directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  readonly signal: AbortSignal;
  /** An empty temporary directory for extracting the tar backups of an incremental chain. */
  readonly scratch: string;
  readonly onProgress?: (what: string) => void;
  /**
   * Whether the unpacked data directory is temporary. If so, unpacking skips fsync and runs at low
   * priority.
   */
  readonly isTemporary?: boolean;
  /** Whether the caller syncs the unpacked files itself. */
  readonly skipsSync?: boolean;
}

/** A full backup followed by its incremental backups, oldest first. */
export type BackupChain = readonly StoredBackup[];

const UNFINISHED = '.part';
const BASE = /^base\.tar(\.zst|\.lz4|\.gz)?$/;
const WAL = /^pg_wal\.tar(\.zst|\.lz4|\.gz)?$/;
/** Matches a tablespace archive and captures its OID. */
const TABLESPACE = /^(\d+)\.tar(\.zst|\.lz4|\.gz)?$/;
/**
 * Signal files to remove after unpacking. A backup of a standby contains `standby.signal`, but the
 * caller must choose the recovery mode.
 */
const SIGNALS = ['standby.signal', 'recovery.signal'];

/**
 * Creates the data directory `destination`, which must not exist. It is built as
 * `<destination>.part` and renamed once durable. The next attempt deletes a leftover `.part`.
 */
export async function createDataDirectoryFromBackup(
  chain: BackupChain,
  destination: string,
  options: UnpackBackupOptions,
): Promise<void> {
  if (await exists(destination)) {
    const message = `could not unpack the backup: destination ${destination} already exists`;
    throw new OperatingError('refused', 'DestinationExists', message);
  }
  const unfinished = `${destination}${UNFINISHED}`;
  try {
    await removeLargeTree(unfinished);
    await mkdir(unfinished, { mode: 0o700 });
    await unpackBackupChain(chain, unfinished, options);
    await rename(unfinished, destination);
    await syncDirectory(dirname(destination));
  } catch (error) {
    await removeLargeTree(unfinished);
    throw error;
  }
}

/**
 * Unpacks a backup chain into an empty directory, and syncs it by default. Signal files are
 * removed, because the caller configures recovery.
 */
export async function unpackBackupChain(
  chain: BackupChain,
  directory: string,
  options: UnpackBackupOptions,
): Promise<void> {
  const [full, ...increments] = chain;
  const last = chain.at(-1);
  if (full === undefined || last === undefined) throw new Error('there is no backup to unpack');
  const ancestors = last === full ? '' : ` (based on full backup ${full.backup.id})`;
  const attempted = `could not unpack backup ${last.backup.id}${ancestors} into ${directory}`;
  try {
    requireChain(chain);
    options.signal.throwIfAborted();
    await requireDiskSpace(directory, {
      errorPrefix: attempted,
      volumeLabel: 'the destination volume',
      bytes: await estimateBackupChainBytes(chain),
      hint: 'Nothing was written. Free up disk space on that volume',
    });
    if (increments.length === 0) await unpackSingleBackup(full, directory, options);
    else await combine(chain, directory, options);
    for (const name of SIGNALS) await rm(join(directory, name), { force: true });
    if (options.isTemporary === true || options.skipsSync === true) return;
    options.onProgress?.('syncing');
    await runProgram('initdb', ['--sync-only', '-D', directory], options);
  } catch (error) {
    options.signal.throwIfAborted();
    throw explainPostgresFailure(error, { attempted, fallbackReason: 'UnpackFailed' });
  }
}

/** Extracts the files of one backup into an empty directory, without syncing them. */
export async function unpackSingleBackup(
  { backup, directory }: StoredBackup,
  into: string,
  {
    signal,
    onProgress,
    isTemporary: isLowPriority = false,
  }: Omit<UnpackBackupOptions, 'binDirectory' | 'scratch'>,
): Promise<void> {
  onProgress?.(`unpacking ${backup.id}`);
  const data = join(directory, BACKUP_DATA_DIRECTORY);
  const run = async (program: string, ...rest: readonly string[]): Promise<void> => {
    await runProgram(program, rest, { binDirectory: '', signal, isLowPriority });
  };
  if (backup.format === 'plain') {
    await run('cp', '--archive', '--reflink=auto', `${data}/.`, into);
    return;
  }
  const names = (await readdir(data)).toSorted();
  const [base, wal] = [BASE, WAL].map((form) => names.find((name) => form.test(name)));
  if (base === undefined || wal === undefined) {
    const message = `${base === undefined ? 'base.tar' : 'pg_wal.tar'} is missing from ${data}`;
    throw new OperatingError('refused', 'BackupBroken', message);
  }
  const extract = createTarExtractor({
    signal,
    isLowPriority,
    totalBytes: await sumManifestBytes(directory),
    onProgress: (text) => onProgress?.(`unpacking ${backup.id}: ${text}`),
  });
  await extract(join(data, base), into);
  await mkdir(join(into, 'pg_wal'), { recursive: true, mode: 0o700 });
  await extract(join(data, wal), join(into, 'pg_wal'));
  for (const name of names) {
    const [, oid] = TABLESPACE.exec(name) ?? [];
    if (oid === undefined) continue;
    const own = join(into, 'pg_tblspc', oid);
    await mkdir(own, { recursive: true, mode: 0o700 });
    await extract(join(data, name), own);
  }
  await convertTablespaceMap(into);
  await run('cp', '--archive', join(data, BACKUP_MANIFEST_FILE), into);
}

/** Estimates the unpacked size. The WAL is never compressed and is not listed in the manifest. */
export async function estimateUnpackedBytes({ backup, directory }: StoredBackup): Promise<number> {
  return backup.bytes + (backup.format === 'plain' ? 0 : await sumManifestBytes(directory));
}

async function sumManifestBytes(directory: string): Promise<number> {
  // Read the manifest line by line, because parsing it all at once would block the event loop.
  // PostgreSQL writes one line per file.
  const manifest = await open(join(directory, BACKUP_DATA_DIRECTORY, BACKUP_MANIFEST_FILE));
  let bytes = 0;
  for await (const line of manifest.readLines()) {
    for (const [, size] of line.matchAll(/"Size": *(\d+)/g)) bytes += Number(size);
  }
  return bytes;
}

/** Disk space needed while a chain is being combined. */
export async function estimateBackupChainBytes(chain: BackupChain): Promise<number> {
  const each = await Promise.all(chain.map(estimateUnpackedBytes));
  return each.reduce((sum, bytes) => sum + bytes, 0);
}

/**
 * Combines a backup chain with pg_combinebackup, which accepts only plain-format backups and syncs
 * its own output (see its manual page).
 */
async function combine(
  chain: BackupChain,
  directory: string,
  options: UnpackBackupOptions,
): Promise<void> {
  const inputs: string[] = [];
  for (const stored of chain) {
    inputs.push(await directoryOf(stored, join(options.scratch, stored.backup.id), options));
  }
  options.onProgress?.(`combining ${chain.length} backups`);
  await runProgram('pg_combinebackup', buildCombineBackupArguments(inputs, directory), {
    ...options,
    isLowPriority: options.isTemporary === true,
  });
}

/** Builds the arguments for pg_combinebackup. `inputs` must be ordered oldest first. */
export const buildCombineBackupArguments = (
  inputs: readonly string[],
  output: string,
): readonly string[] => [`--output=${output}`, '--manifest-checksums=SHA256', ...inputs];

async function directoryOf(
  stored: StoredBackup,
  scratch: string,
  options: UnpackBackupOptions,
): Promise<string> {
  if (stored.backup.format === 'plain') return join(stored.directory, BACKUP_DATA_DIRECTORY);
  await mkdir(scratch, { mode: 0o700 });
  await unpackSingleBackup(stored, scratch, options);
  return scratch;
}

function requireChain(chain: BackupChain): void {
  for (const [index, { backup }] of chain.entries()) {
    const before = chain[index - 1]?.backup.id ?? null;
    if (isPhysicalBackup(backup.method) && backup.parent === before) continue;
    const message = isPhysicalBackup(backup.method)
      ? `invalid backup chain: the parent of backup ${backup.id} is ${backup.parent ?? 'none'}, expected ${before ?? 'none'}`
      : `backup ${backup.id} is a ${backup.method}, not a physical backup`;
    throw new OperatingError('refused', 'ChainBroken', message);
  }
}

async function exists(path: string): Promise<boolean> {
  return await lstat(path).then(
    () => true,
    () => false,
  );
}
