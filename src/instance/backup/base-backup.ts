/**
 * Takes a physical backup of a primary or standby with pg_basebackup. It connects over loopback
 * TCP, because the replication role may log in only over TCP.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { runProgram } from '../../adapters/postgres/programs';
import { CLONE_APPLICATION_NAME } from '../../adapters/postgres/sql';
import {
  listLinkedTablespaces,
  buildTablespaceMappings,
} from '../../adapters/postgres/tablespaces';
import {
  buildPgBasebackupArguments,
  parseBaseBackupProgress,
  getEffectiveBackupCompression,
} from '../../core/backups/base-backup';
import { mergeWalRanges } from '../../core/backups/manifest';
import { type BackupFileEntry } from '../../core/backups/file-list';
import {
  MAIN_CONFIG_FILE,
  HBA_FILE,
  renderClientToolConninfo,
  SETTINGS_FILE,
  SYNC_REPLICATION_CONFIG_FILE,
  UPSTREAM_CONFIG_FILE,
} from '../../core/databases/settings';
import { BACKUP_CONFIG_DIRECTORY, BACKUP_DATA_DIRECTORY, BACKUP_MANIFEST_FILE } from './catalogue';
import { readManifestFiles, readManifestWalRanges } from './manifest-file';
import { type BackupOutput, type BackupContext } from './backup-context';
import { inspectTarBackup } from './verify-contents';
import { sumManifestBytes } from './unpack';

const LOOPBACK = '127.0.0.1';
const AUTO_FILE = 'postgresql.auto.conf';
/**
 * These files are saved separately, because the backup's copy of the data directory may be a tar
 * archive.
 */
const CONFIGURATION_FILES = [
  MAIN_CONFIG_FILE,
  SETTINGS_FILE,
  UPSTREAM_CONFIG_FILE,
  SYNC_REPLICATION_CONFIG_FILE,
  HBA_FILE,
  AUTO_FILE,
];

/**
 * Writes a base backup to `directory`. pg_basebackup also streams the WAL and timeline history that
 * are needed for recovery.
 */
export async function writeBaseBackup(
  directory: string,
  context: BackupContext,
): Promise<BackupOutput> {
  const { order, source } = context;
  const data = join(directory, BACKUP_DATA_DIRECTORY);
  const written = await (order.format === 'tar' ? writeAndVerifyTar : writePlain)(data, context);
  await saveConfigurationFiles(source.dataDirectory, directory);
  return {
    wal: mergeWalRanges(await readManifestWalRanges(data)),
    format: order.format,
    compression: getEffectiveBackupCompression(order),
    ...(order.format === 'tar' ? { unpackedBytes: await sumManifestBytes(directory) } : {}),
    ...written,
  };
}

type WrittenFiles = Pick<BackupOutput, 'known' | 'problem'>;

async function writePlain(data: string, context: BackupContext): Promise<WrittenFiles> {
  await runBaseBackup(data, context);
  return { known: await checksumsFromManifest(data) };
}

const writeAndVerifyTar = (data: string, context: BackupContext): Promise<WrittenFiles> =>
  context.catalogue.withWorkDirectory('verify', context.order.id, async (work) => {
    const failure = new AbortController();
    const signal = AbortSignal.any([context.signal, failure.signal]);
    const [inspected] = await Promise.allSettled([
      inspectTarBackup(data, work, { binDirectory: context.source.binDirectory, signal }),
      runBaseBackup(data, context).catch((error: unknown) => failure.abort(error)),
    ]);
    signal.throwIfAborted();
    // The backup is then stored as unverified. `verifyBackup` tries again, and reports the error.
    if (inspected.status === 'rejected') return { known: new Map() };
    const files = inspected.value.archives.map((file) => ({
      ...file,
      path: join(BACKUP_DATA_DIRECTORY, file.path),
    }));
    return {
      known: new Map(files.map((file) => [file.path, file])),
      problem: inspected.value.problem,
    };
  });

/** Runs pg_basebackup, which syncs its own output to disk. */
async function runBaseBackup(directory: string, context: BackupContext): Promise<void> {
  const { order, source, catalogue, signal, onProgress, parent } = context;
  const { machine, binDirectory } = source;
  const upstream = {
    server: machine.server,
    host: LOOPBACK,
    port: machine.port,
    slot: null,
    systemIdentifier: catalogue.systemIdentifier,
  };
  const onLine = (line: string): void => {
    const percent = parseBaseBackupProgress(line);
    if (percent !== null) onProgress(percent);
  };
  const commandLine = buildPgBasebackupArguments({
    order,
    directory,
    // Use the same application name as a clone operation, so that this connection is not mistaken
    // for a standby.
    connection: renderClientToolConninfo(upstream, machine, {
      applicationName: CLONE_APPLICATION_NAME,
    }),
    parentManifest:
      parent === null ? null : join(parent.directory, BACKUP_DATA_DIRECTORY, BACKUP_MANIFEST_FILE),
  });
  // In tar format, each tablespace gets its own archive and needs no mapping.
  const tablespaces =
    order.format === 'tar' ? [] : await listLinkedTablespaces(source.dataDirectory);
  const mapping = buildTablespaceMappings(
    directory,
    tablespaces.map(({ location }) => location),
  );
  await runProgram('pg_basebackup', [...commandLine, ...mapping.options], {
    binDirectory,
    signal,
    onLine,
  });
  await mapping.moveIntoPlace();
}

/**
 * Saves the configuration next to the data, so that it can be read without unpacking the backup.
 */
export async function saveConfigurationFiles(
  dataDirectory: string,
  directory: string,
): Promise<void> {
  const folder = join(directory, BACKUP_CONFIG_DIRECTORY);
  await mkdir(folder, { mode: 0o700 });
  for (const name of CONFIGURATION_FILES) {
    const text = await readTextFileIfExists(join(dataDirectory, name));
    if (text !== null) await writeFileDurably(join(folder, name), text);
  }
}

/**
 * Reuses the checksums from the backup manifest. This works for plain-format backups, which store
 * the files unmodified.
 */
async function checksumsFromManifest(data: string): Promise<ReadonlyMap<string, BackupFileEntry>> {
  const known = new Map<string, BackupFileEntry>();
  for await (const file of readManifestFiles(data)) {
    const path = join(BACKUP_DATA_DIRECTORY, file.path);
    known.set(path, { ...file, path });
  }
  return known;
}
