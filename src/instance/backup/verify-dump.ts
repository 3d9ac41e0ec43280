/**
 * Verifies a dump by restoring it into a temporary server, in the same way that it would be loaded
 * into the primary. No other check is conclusive, because pg_dump can produce output that
 * PostgreSQL rejects, e.g. if an index calls a function that depends on `search_path`. If disk
 * space is low, only the schema is restored.
 */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { runPostgresClient, localConnectionArguments } from '../../adapters/postgres/clients';
import { runProgram } from '../../adapters/postgres/programs';
import { TOTAL_DATABASE_SIZE_SQL, DUMP_REQUIRED_SETTINGS_SQL } from '../../adapters/postgres/sql';
import { type BackupVerification } from '../../core/model/types/backup';
import { renderDumpVerificationSettings, withInPlaceTablespaces } from '../../core/backups/dump';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { MAIN_CONFIG_FILE, HBA_FILE, type ServerEnvironment } from '../../core/databases/settings';
import { renderScratchServerHba } from '../../core/backups/restore/scratch-settings';
import { BACKUP_DATA_DIRECTORY, type BackupCatalogue, type StoredBackup } from './catalogue';
import { DUMP_GLOBALS_FILE } from './dump';
import { MAX_ERROR_SUMMARY_LENGTH, summarizeProgramErrors } from './failures';
import { requireDiskSpace } from './disk-space';
import { restoreDatabase } from './restore-database';
import { TemporaryServer } from '../postgres/temporary-server';
import { DUMPED_DATABASES, type DumpedDatabase } from '../../adapters/stored/dumped-databases';

export interface VerifyBackupOptions {
  readonly catalogue: BackupCatalogue;
  /** The directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  /** The server that was backed up. */
  readonly machine: ServerEnvironment;
  readonly signal: AbortSignal;
}

/**
 * The temporary server's port. It cannot conflict with another server, because the socket directory
 * is private.
 */
const PORT = 5432;
const TIMEOUT_MS = 60_000;
/** Space for the temporary server's WAL and template databases. */
const SERVER_OVERHEAD_BYTES = 512 * 1024 ** 2;
/** Errors that are caused by the environment and do not imply that the dump is invalid. */
const ENVIRONMENT_FAILURE =
  /no space left|disk quota|connection to server|closed the connection|terminat/i;
/** This error is harmless, because initdb creates the role. */
const EXPECTED = /role "postgres" already exists/;

const INITDB_ARGUMENTS = [
  '--username=postgres',
  '--encoding=UTF8',
  '--locale=C.UTF-8',
  '--auth=peer',
  '--no-instructions',
  '--no-sync',
];

interface ScratchRestore extends VerifyBackupOptions {
  readonly address: LocalPostgresAddress;
  /** The directory that contains the dump. */
  readonly data: string;
  readonly restoresRows: boolean;
}

export async function verifyDump(
  { backup, directory }: StoredBackup,
  options: VerifyBackupOptions,
): Promise<Omit<BackupVerification, 'at'>> {
  const { catalogue, machine } = options;
  return await withLocalConnection(machine, async (source) => {
    const rows = await source.query<{ name: string; value: string }>(DUMP_REQUIRED_SETTINGS_SQL, {
      timeoutMs: TIMEOUT_MS,
    });
    const parameters = Object.fromEntries(rows.map(({ name, value }) => [name, value]));
    const spaceShortage = await findSpaceShortage(source, options);
    const socketDirectory = join(machine.socketDirectory, 'trial');
    const address = { socketDirectory, port: PORT, database: 'template1' };
    const scratchRestore = {
      ...options,
      address,
      data: join(directory, BACKUP_DATA_DIRECTORY),
      restoresRows: spaceShortage === null,
    };
    const problem = await catalogue.withWorkDirectory(
      'verify',
      backup.id,
      async (into) => await withServer(join(into, 'pgdata'), scratchRestore, parameters),
    );
    return spaceShortage === null ? { problem } : { problem, partly: spaceShortage };
  });
}

async function findSpaceShortage(
  source: LocalConnection,
  { catalogue }: VerifyBackupOptions,
): Promise<string | null> {
  const [row] = await source.query<{ bytes: string }>(TOTAL_DATABASE_SIZE_SQL, {
    timeoutMs: TIMEOUT_MS,
  });
  try {
    await requireDiskSpace(catalogue.directory, {
      errorPrefix: 'only the schema was restored during verification',
      volumeLabel: 'the archive volume',
      bytes: Number(row?.bytes) + SERVER_OVERHEAD_BYTES,
      hint: '',
    });
    return null;
  } catch (error) {
    if (error instanceof OperatingError && error.code === 'NoRoom') return error.message.trim();
    throw error;
  }
}

async function withServer(
  directory: string,
  scratchRestore: ScratchRestore,
  parameters: Readonly<Record<string, string>>,
): Promise<string | null> {
  const { binDirectory, signal, address } = scratchRestore;
  const { socketDirectory } = address;
  const program = { binDirectory, isLowPriority: true };
  await runProgram('initdb', ['-D', directory, ...INITDB_ARGUMENTS], { ...program, signal });
  await writeFileDurably(
    join(directory, MAIN_CONFIG_FILE),
    renderDumpVerificationSettings(socketDirectory, parameters),
  );
  await writeFileDurably(join(directory, HBA_FILE), renderScratchServerHba([]));
  const options = {
    ...program,
    directory,
    socketDirectory,
    description: 'a temporary server to verify the dump',
    errorCode: 'TrialFailed' as const,
  };
  return await TemporaryServer.use(options, signal, async () => await restoreAll(scratchRestore));
}

async function restoreAll(scratchRestore: ScratchRestore): Promise<string | null> {
  const { data, address } = scratchRestore;
  const dumped = (await DUMPED_DATABASES.read(data)) ?? [];
  const refused = await restoreGlobals(scratchRestore);
  if (refused !== null) return `${DUMP_GLOBALS_FILE}: ${refused}`;
  await withLocalConnection(address, (connection) =>
    connection.query('drop database postgres', { timeoutMs: TIMEOUT_MS }),
  );
  // Restore template1 last, so that the other databases do not inherit its contents.
  const databases = dumped.toSorted(
    (a, b) => Number(a.name === 'template1') - Number(b.name === 'template1'),
  );
  for (const database of databases) {
    const problem = await restoreOne(database, scratchRestore);
    if (problem !== null) return `could not restore database ${database.name}: ${problem}`;
  }
  return null;
}

/**
 * Restores the roles and other global objects. As in a manual restore, psql runs without
 * ON_ERROR_STOP, because the `postgres` role already exists.
 */
async function restoreGlobals(scratchRestore: ScratchRestore): Promise<string | null> {
  const { data, binDirectory, signal, address } = scratchRestore;
  const file = join(address.socketDirectory, DUMP_GLOBALS_FILE);
  await writeFileDurably(
    file,
    withInPlaceTablespaces((await readTextFileIfExists(join(data, DUMP_GLOBALS_FILE))) ?? ''),
  );
  const errors: string[] = [];
  const onLine = (line: string): void => {
    if (/ERROR:/.test(line) && !EXPECTED.test(line)) {
      errors.push(line.replace(/^.*ERROR: */, ''));
    }
  };
  await runPostgresClient(
    'psql',
    [
      '--no-psqlrc',
      '--quiet',
      '--dbname=template1',
      `--file=${file}`,
      ...localConnectionArguments(address),
    ],
    { binDirectory, signal, onLine },
  );
  return errors.length === 0 ? null : errors.join('; ').slice(0, MAX_ERROR_SUMMARY_LENGTH);
}

async function restoreOne(
  { folder, name }: DumpedDatabase,
  scratchRestore: ScratchRestore,
): Promise<string | null> {
  const { data, binDirectory, signal, restoresRows } = scratchRestore;
  const directory = join(data, folder);
  try {
    const programOptions = { binDirectory, signal, isLowPriority: true };
    const { socketDirectory, port } = scratchRestore.address;
    await restoreDatabase(directory, {
      address: { socketDirectory, port },
      database: name,
      shouldCreate: name !== 'template1',
      withRows: restoresRows,
      ...programOptions,
    });
    // If only the schema was restored, at least check that the table data is readable.
    if (!restoresRows) {
      await runProgram('pg_restore', ['--file=/dev/null', directory], programOptions);
    }
    return null;
  } catch (error) {
    signal.throwIfAborted();
    const output = errorMessage(error);
    const isProgramError = error instanceof OperatingError && error.code === 'ProgramFailed';
    if (!isProgramError || ENVIRONMENT_FAILURE.test(output)) throw error;
    return summarizeProgramErrors(output);
  }
}
