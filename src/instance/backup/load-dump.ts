/**
 * Loads one database from a dump backup into the running primary, through a temporary database.
 * Missing roles are created without a login, because they may have been dropped to revoke access.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import {
  listArchive,
  printArchiveEntries,
  TOC_FILE,
} from '../../adapters/postgres/load/archive-reader';
import { runSql, queryRows, type ClientRunner } from '../../adapters/postgres/load/client';
import { createLocalClient } from '../../adapters/postgres/load/local-client';
import { ScriptLoader } from '../../adapters/postgres/load/script';
import { loadWithStaging } from '../../adapters/postgres/load/staged-load';
import {
  ADMIN_DATABASE,
  RESERVED_DATABASES,
  type Staging,
} from '../../adapters/postgres/load/staging';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { IS_READ_ONLY_SQL } from '../../adapters/postgres/sql';
import { subscriptionSlotName } from '../../adapters/postgres/subscriptions';
import { isDatabaseTocEntry, parseTocEntry } from '../../core/backups/dump';
import { describeDumpLoad, describeUnloggedDataLoss } from '../../core/backups/load';
import { type DumpLoadInstruction } from '../../core/model/types/backup';
import { buildDropDatabaseSql, STAGING_DATABASE_PREFIX } from '../../core/databases/dump-file/sql';
import { listStatements } from '../../core/databases/dump-file/sql-scanner';
import { classifyStatement } from '../../core/databases/dump-file/statements';
import { OperatingError } from '../../core/base/errors';
import { type ServerEnvironment } from '../../core/databases/settings';
import { type Reason } from '../../core/base/reasons';
import { BACKUP_DATA_DIRECTORY, type BackupCatalogue } from './catalogue';
import { DUMP_GLOBALS_FILE } from './dump';
import { explainBackupFailure } from './failures';
import { dropRestoredSubscriptions } from './load-replication';
import { restoreDatabase } from './restore-database';
import { DUMPED_DATABASES } from '../../adapters/stored/dumped-databases';

export interface DumpLoadOptions {
  readonly cluster: string;
  readonly catalogue: BackupCatalogue;
  /** The local server, which must be the primary. */
  readonly machine: ServerEnvironment;
  readonly binDirectory: string;
  /** Aborting has no effect once the databases are being swapped. */
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
  readonly onNote: (message: string) => void;
  /** Receives the columns whose values an earlier major version computed, before the swap. */
  readonly onOutdatedColumns?: (names: readonly string[]) => void;
}

interface LoadContext extends DumpLoadOptions {
  readonly data: string;
  /** The folder of the database within `data`. */
  readonly folder: string;
  readonly runner: ClientRunner;
}

/** Starts the ID of every load of a backup. Only one of them runs at a time. */
const ID_PREFIX = 'backup_';
const LEFTOVERS_SQL = `select datname as database from pg_database where starts_with(datname, '${STAGING_DATABASE_PREFIX}${ID_PREFIX}')`;
const LEFTOVERS_TIMEOUT_MS = 30_000;

export async function loadDump(
  order: DumpLoadInstruction,
  options: DumpLoadOptions,
): Promise<void> {
  const { cluster, catalogue, machine, binDirectory, signal, onNote: note } = options;
  const attempted = `could not load ${describeDumpLoad(order)}`;
  const refuse = (code: Reason, because: string): never => {
    throw new OperatingError('refused', code, `${attempted}: ${because}`);
  };
  if (RESERVED_DATABASES.includes(order.database)) {
    refuse(
      'DatabaseInUse',
      'this database is reserved for use by pgswarm. Use pg_restore to restore individual objects',
    );
  }
  const runner = createLocalClient(machine, binDirectory);
  const lease = await catalogue.lease(order.backup);
  try {
    const data = join(lease.chain[0]?.directory ?? '', BACKUP_DATA_DIRECTORY);
    const folder = await findDatabaseFolder(data, order, refuse);
    const loss = describeUnloggedDataLoss(await catalogue.get(order.backup), order);
    if (loss !== null && order.requiresAllRows === true) {
      refuse('MethodUnsuitable', `${loss} To load it anyway, add --accept-data-loss`);
    }
    if ((await queryRows(runner, ADMIN_DATABASE, IS_READ_ONLY_SQL)).length > 0) {
      refuse(
        'NoRoom',
        'PostgreSQL is currently read-only. Check the free space on the data volume with pgswarm status',
      );
    }
    const id = ID_PREFIX + order.id.toLowerCase().replaceAll(/[^0-9a-z]/g, '');
    const beforeSwap = (): void => signal.throwIfAborted();
    await loadWithStaging(
      { runner, cluster, id, owner: 'postgres', replace: order.replace, note, beforeSwap },
      async (staging) => await fill(staging, order, { ...options, data, folder, runner }),
    );
  } catch (error) {
    if (error === signal.reason) throw error;
    const isFromPsql = error instanceof OperatingError && error.code === 'LoadFailed';
    throw explainBackupFailure(isFromPsql ? new Error(error.message) : error, attempted);
  } finally {
    lease.release();
  }
}

async function findDatabaseFolder(
  data: string,
  { database }: DumpLoadInstruction,
  refuse: (code: Reason, because: string) => never,
): Promise<string> {
  const databases = (await DUMPED_DATABASES.read(data)) ?? [];
  const found = databases.find(({ name }) => name === database);
  if (found !== undefined) return join(data, found.folder);
  const names = databases.map(({ name }) => name).join(', ');
  return refuse(
    'DatabaseUnknown',
    names === ''
      ? 'the backup is not a dump'
      : `the dump does not contain this database. Available databases: ${names}`,
  );
}

async function fill(
  staging: Staging,
  { backup: id, database: target, outdatedBefore = '' }: DumpLoadInstruction,
  context: LoadContext,
): Promise<ReadonlyMap<string, string>> {
  const { catalogue, folder, machine, binDirectory, signal, onProgress } = context;
  await staging.checkTarget(target);
  const { socketDirectory, port } = machine;
  const address = { socketDirectory, port };
  await dropInterruptedLoads(machine, binDirectory);
  await staging.createMissingRoles(await listDumpedRoles(context.data), 'the dump');
  const { definition, hasCronExtension } = await readDatabaseDefinition(target, context);
  const database = await createDatabase(staging, definition, context);
  if (hasCronExtension) await staging.createCronExtension(database);
  const backup = await catalogue.get(id);
  await withLocalConnection(address, async (connection) => {
    try {
      onProgress('running pg_restore');
      await restoreDatabase(folder, {
        address,
        database,
        shouldCreate: false,
        withRows: true,
        binDirectory,
        signal,
      });
      // Drop the restored subscriptions, because a dump does not preserve their replication progress.
      // Subscriptions declared in the spec are then recreated.
      await dropRestoredSubscriptions(
        connection,
        { ...address, database },
        ({ name, slot }) => slot === subscriptionSlotName(backup, { name, database: target }),
      );
    } catch (error) {
      // A database that has subscriptions cannot be dropped.
      await dropRestoredSubscriptions(connection, { ...address, database });
      throw error;
    }
  });
  await staging.dropUnusedRoles();
  // The version that computed the values in such a dump is unknown.
  const isOutdated = Date.parse(backup.startedAt) < Date.parse(outdatedBefore);
  const dumpedFrom = isOutdated ? 0 : parseInt(backup.postgresVersion, 10);
  const outdated = await staging.listOutdatedColumns(database, target, dumpedFrom);
  context.onOutdatedColumns?.(outdated);
  onProgress('analyzing the tables');
  return new Map([[database, target]]);
}

async function listDumpedRoles(data: string): Promise<readonly string[]> {
  const globals = (await readTextFileIfExists(join(data, DUMP_GLOBALS_FILE))) ?? '';
  return listStatements(globals)
    .map(classifyStatement)
    .flatMap((each) => (each.kind === 'role' && each.isCreation ? each.name : []));
}

/** Drops the temporary databases of earlier loads of backups. No such load may be filling one. */
export async function dropInterruptedLoads(
  machine: DumpLoadOptions['machine'],
  binDirectory: string,
): Promise<void> {
  const address = { socketDirectory: machine.socketDirectory, port: machine.port };
  await withLocalConnection(address, async (connection) => {
    const leftovers = await connection.query<{ database: string }>(LEFTOVERS_SQL, {
      timeoutMs: LEFTOVERS_TIMEOUT_MS,
    });
    for (const { database } of leftovers) {
      await dropRestoredSubscriptions(connection, { ...address, database });
      const runner = createLocalClient(machine, binDirectory);
      await runSql(runner, ADMIN_DATABASE, buildDropDatabaseSql(database));
    }
  });
}

/** Creates a temporary database with the locale, settings and privileges that the dump records. */
async function createDatabase(
  staging: Staging,
  definition: Buffer,
  context: LoadContext,
): Promise<string> {
  const { databases } = await new ScriptLoader({
    staging,
    runner: context.runner,
    initial: ADMIN_DATABASE,
    owner: 'postgres',
    keepsOwners: true,
    keepsTablespaces: true,
    allowsSuperusers: false,
  }).run(Readable.from([definition]));
  const [database] = databases.values();
  if (database === undefined) throw new Error('the dump does not define a database');
  return database;
}

/** `definition` is the SQL with which `pg_restore --create` would begin. */
async function readDatabaseDefinition(
  name: string,
  { folder, runner, signal }: LoadContext,
): Promise<{ readonly definition: Buffer; readonly hasCronExtension: boolean }> {
  const source = /[\r\n]/.test(name)
    ? {
        head: replaceLineBreaksInName(await readFile(join(folder, TOC_FILE)), name),
        isCustom: false,
      }
    : { folder };
  const lines = (await listArchive(runner, source)).split('\n');
  const entries = lines.filter(isDatabaseTocEntry);
  const definition = await printArchiveEntries(runner, source, entries, '--create');
  signal.throwIfAborted();
  const hasCronExtension = lines.some(
    (line) => parseTocEntry(line)?.trim() === 'EXTENSION - pg_cron',
  );
  return { definition, hasCronExtension };
}

/**
 * pg_restore refuses to write a script for a database whose name contains a line break. The name is
 * not needed, so it is replaced by one of the same length, which keeps the file valid.
 */
function replaceLineBreaksInName(contents: Buffer, name: string): Buffer {
  const bytes = Buffer.from(name).toString('latin1');
  const text = [bytes, bytes.replaceAll('"', '""')].reduce(
    (before, form) => before.replaceAll(form, () => form.replaceAll(/[\r\n]/g, '_')),
    contents.toString('latin1'),
  );
  return Buffer.from(text, 'latin1');
}
