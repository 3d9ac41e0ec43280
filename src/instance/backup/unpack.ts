/** Builds a data directory from a full backup and any incremental backups. */
import { lstat, mkdir, open, rename, rm, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { runProgram } from '../../adapters/postgres/programs';
import { convertTablespaceMap } from '../../adapters/postgres/tablespaces';
import { isPhysicalBackup } from '../../core/backups/backup';
import { OperatingError } from '../../core/base/errors';
import {
  BACKUP_DATA_DIRECTORY,
  BACKUP_MANIFEST_FILE,
  type StoredBackup,
  readBackupFileList,
} from './catalogue';
import { requireDiskSpace } from './disk-space';
import { createTarExtractor } from './extract-tar';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';
import { withWriteBehind } from '../../adapters/postgres/write-behind';
import { type BackupFileEntry } from '../../core/backups/file-list';
import { mayHaveWrongVisibilityMaps } from '../../core/backups/incremental-defect';
import { parseTarArchivePath } from '../../core/backups/tar-archives';
import { verifyFileChecksum } from './checksums';
import { compareWithManifest } from './verify-contents';
import { STANDBY_RECORD } from '../../adapters/stored/manual-runs';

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
/** In a downloaded backup, a link to the checked contents of its archives, which were not stored. */
export const EXTRACTED_LINK = 'extracted';
/**
 * Signal files to remove after unpacking. A backup of a standby contains `standby.signal`, but the
 * caller must choose the recovery mode.
 */
const SIGNALS = ['standby.signal', 'recovery.signal', STANDBY_RECORD.name];

/**
 * Creates the data directory `destination`, which must not exist. It is built as
 * `<destination>.part` and renamed once durable. The next attempt deletes a leftover `.part`.
 */
export async function createDataDirectoryFromBackup(
  chain: BackupChain,
  destination: string,
  options: UnpackBackupOptions,
): Promise<void> {
  if (await pathExists(destination)) {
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
 * Unpacks a backup chain into an empty directory, and syncs it by default. Throws `BackupDamaged`
 * unless the files match their checksums. Signal files are removed, because the caller configures recovery.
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
    const fill = (): Promise<void> =>
      increments.length === 0
        ? unpackSingleBackup(full, directory, options)
        : combine(chain, directory, options);
    await (options.isTemporary === true ? fill() : withWriteBehind(dirname(directory), fill));
    for (const name of SIGNALS) await rm(join(directory, name), { force: true });
    if (options.isTemporary === true || options.skipsSync === true) return;
    options.onProgress?.('syncing');
    await runProgram('initdb', ['--sync-only', '-D', directory], options);
  } catch (error) {
    options.signal.throwIfAborted();
    if (error instanceof OperatingError && error.code === 'BackupDamaged') throw error;
    throw explainPostgresFailure(error, attempted, 'UnpackFailed');
  }
}

const damagedBackupError = ({ backup }: StoredBackup, damage: string): OperatingError =>
  new OperatingError('refused', 'BackupDamaged', `backup ${backup.id} is damaged: ${damage}`);

export const findExtractedFiles = (directory: string): Promise<string | null> =>
  readlink(join(directory, EXTRACTED_LINK)).catch(fallbackIfNotFound(null));

async function requireManifestMatch(
  stored: StoredBackup,
  directory: string,
  options: UnpackBackupOptions,
): Promise<void> {
  options.onProgress?.(`verifying backup ${stored.backup.id} against its manifest`);
  const damage = await compareWithManifest(directory, options);
  if (damage !== null) throw damagedBackupError(stored, damage);
}

/** Writes the files of one backup into an empty directory and checks them, without syncing them. */
async function unpackSingleBackup(
  stored: StoredBackup,
  into: string,
  options: UnpackBackupOptions,
): Promise<void> {
  const { backup, directory } = stored;
  const { signal, isTemporary: isLowPriority = false } = options;
  options.onProgress?.(`unpacking ${backup.id}`);
  const data = join(directory, BACKUP_DATA_DIRECTORY);
  const copy = (source: string): Promise<string> =>
    runProgram('cp', ['--archive', '--reflink=auto', source, into], {
      binDirectory: '',
      signal,
      isLowPriority,
    });
  if (backup.format === 'plain') await copy(`${data}/.`);
  else {
    const extracted = await findExtractedFiles(directory);
    await (extracted === null ? extractArchives(stored, into, options) : rename(extracted, into));
    await convertTablespaceMap(into);
    await copy(join(data, BACKUP_MANIFEST_FILE));
  }
  // The checksums of a verified backup's archives prove their contents.
  if (backup.format === 'plain' || backup.isUnverified === true) {
    await requireManifestMatch(stored, into, options);
  }
}

async function extractArchives(
  stored: StoredBackup,
  into: string,
  { signal, onProgress, isTemporary = false }: UnpackBackupOptions,
): Promise<void> {
  const { backup, directory } = stored;
  const extract = createTarExtractor({
    signal,
    isLowPriority: isTemporary,
    totalBytes: await sumManifestBytes(directory),
    onProgress: (text) => onProgress?.(`unpacking ${backup.id}: ${text}`),
  });
  const requireIntact = async (file: BackupFileEntry): Promise<void> => {
    const damage = await verifyFileChecksum(directory, file, { signal, progress: () => undefined });
    if (damage !== null) throw damagedBackupError(stored, damage);
  };
  for (const file of (await readBackupFileList(directory, backup.id)).files) {
    if (file.path.endsWith(BACKUP_MANIFEST_FILE)) await requireIntact(file);
    if (parseTarArchivePath(file.path) === null) continue;
    const sha256 = await extract(join(directory, file.path), into).catch(async (error: unknown) => {
      await requireIntact(file);
      throw error;
    });
    if (sha256 !== file.sha256) {
      throw damagedBackupError(stored, `${file.path} does not match its checksum`);
    }
  }
}

/** Estimates the unpacked size. The WAL is not listed in the manifest, and is rarely compressed. */
async function estimateUnpackedBytes({ backup, directory }: StoredBackup): Promise<number> {
  if ((await findExtractedFiles(directory)) !== null) return 0;
  if (backup.format === 'plain') return backup.bytes;
  const wal = await lstat(join(directory, BACKUP_DATA_DIRECTORY, 'pg_wal.tar')).catch(
    fallbackIfNotFound(null),
  );
  return (wal?.size ?? backup.bytes) + (await sumManifestBytes(directory));
}

export async function sumManifestBytes(directory: string): Promise<number> {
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

/** Throws `NoRoom` unless `scratch` can hold the tar backups of an incremental chain. */
export async function requireScratchSpace(chain: BackupChain, scratch: string): Promise<void> {
  if (chain.length < 2) return;
  await requireDiskSpace(scratch, {
    errorPrefix: `could not combine the ${chain.length} backups of an incremental chain`,
    volumeLabel: 'the volume on which they are extracted',
    bytes: await estimateBackupChainBytes(chain.filter(({ backup }) => backup.format !== 'plain')),
    hint: `Free up disk space for ${scratch}, or restore from a full backup`,
  });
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
  await requireScratchSpace(chain, options.scratch);
  const inputs: string[] = [];
  for (const stored of chain) {
    inputs.push(await directoryOf(stored, join(options.scratch, stored.backup.id), options));
  }
  options.onProgress?.(`combining ${chain.length} backups`);
  await runProgram('pg_combinebackup', buildCombineBackupArguments(inputs, directory), {
    ...options,
    isLowPriority: options.isTemporary === true,
  });
  if (!mayHaveWrongVisibilityMaps(chain.map(({ backup }) => backup))) return;
  // Without its map, no page of a table counts as visible to all. VACUUM builds the map again.
  const maps = ['-type', 'f', '-regex', '.*/[0-9]+_vm[.0-9]*', '-delete'];
  await runProgram('find', [directory, ...maps], { binDirectory: '', signal: options.signal });
}

/** Builds the arguments for pg_combinebackup. `inputs` must be ordered oldest first. */
export const buildCombineBackupArguments = (
  inputs: readonly string[],
  output: string,
): readonly string[] => [`--output=${output}`, '--manifest-checksums=CRC32C', ...inputs];

async function directoryOf(
  stored: StoredBackup,
  scratch: string,
  options: UnpackBackupOptions,
): Promise<string> {
  if (stored.backup.format === 'plain') {
    const data = join(stored.directory, BACKUP_DATA_DIRECTORY);
    await requireManifestMatch(stored, data, options);
    return data;
  }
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
