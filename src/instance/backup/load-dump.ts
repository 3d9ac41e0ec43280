/**
 * Loads one database from a dump into the running primary. An existing database is renamed, and
 * dropped only after the load succeeds, so it survives any failure. Roles are not restored, because
 * their old passwords would replace the current ones, including the replication password.
 */
import { join } from 'node:path';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { LocalConnection } from '../../adapters/postgres/local-connection';
import {
  DATABASE_OWNER_SQL,
  TERMINATE_SESSIONS_SQL,
  IS_INVALID_DATABASE_SQL,
  IS_READ_ONLY_SQL,
  IS_TEMPLATE_DATABASE_SQL,
  quotePgIdentifier,
} from '../../adapters/postgres/sql';
import { subscriptionSlotName } from '../../adapters/postgres/subscriptions';
import { type Backup } from '../../core/backup/backup';
import {
  describeDumpLoad,
  replacedDatabaseName,
  type DumpLoadInstruction,
} from '../../core/backup/load';
import { errorMessage, OperatingError } from '../../core/errors';
import { type ServerEnvironment } from '../../core/postgres/settings';
import { BACKUP_DATA_DIRECTORY, type BackupCatalogue } from './catalogue';
import { DUMP_DATABASE_LIST_FILE, type DumpedDatabase } from './dump';
import { summarizeProgramErrors, explainBackupFailure } from './failures';
import { dropRestoredSubscriptions, assertNoLogicalReplication } from './load-replication';
import { restoreDatabase } from './restore-database';

export interface DumpLoadOptions {
  readonly catalogue: BackupCatalogue;
  /** The local server, which must be the primary. */
  readonly machine: ServerEnvironment;
  readonly binDirectory: string;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

const TIMEOUT_MS = 60_000;
/** These databases cannot be replaced, because pgswarm and pg_restore connect to them. */
const RESERVED_DATABASES: readonly string[] = ['postgres', 'template1'];

const errorPrefix = (order: DumpLoadInstruction): string =>
  `could not load ${describeDumpLoad(order)}`;

export async function loadDump(
  order: DumpLoadInstruction,
  options: DumpLoadOptions,
): Promise<void> {
  const { catalogue, signal } = options;
  const attempted = errorPrefix(order);
  const refuse = (code: string, because: string): never => {
    throw new OperatingError('refused', code, `${attempted}: ${because}`);
  };
  if (RESERVED_DATABASES.includes(order.database)) {
    refuse(
      'DatabaseInUse',
      'this database is reserved for use by pgswarm. Use pg_restore to restore individual objects',
    );
  }
  const { socketDirectory, port } = options.machine;
  const connection = new LocalConnection({ socketDirectory, port });
  const lease = await catalogue.lease(order.backup);
  try {
    const folder = await findDatabaseFolder(
      join(lease.chain[0]?.directory ?? '', BACKUP_DATA_DIRECTORY),
      order,
      refuse,
    );
    const timeoutMs = TIMEOUT_MS;
    if ((await connection.query(IS_READ_ONLY_SQL, { timeoutMs })).length > 0) {
      refuse(
        'NoRoom',
        'PostgreSQL is currently read-only. Check the free space on the data volume with pgswarm status',
      );
    }
    // An interrupted DROP DATABASE leaves an invalid database that cannot be used or renamed.
    const halfDropped = await connection.query(IS_INVALID_DATABASE_SQL, {
      values: [order.database],
      timeoutMs,
    });
    if (order.replace && halfDropped.length > 0) await drop(connection, order.database);
    const databaseExists = await exists(connection, order.database);
    if (databaseExists && !order.replace) {
      refuse('DatabaseExists', 'the database already exists. Use --replace to overwrite it');
    }
    const context = { ...options, folder, backup: await catalogue.get(order.backup) };
    await (databaseExists ? replace : loadNewDatabase)(connection, order, context);
  } catch (error) {
    signal.throwIfAborted();
    throw explainBackupFailure(error, attempted);
  } finally {
    connection.close();
    lease.release();
  }
}

async function findDatabaseFolder(
  data: string,
  { database }: DumpLoadInstruction,
  refuse: (code: string, because: string) => never,
): Promise<string> {
  const text = await readTextFileIfExists(join(data, DUMP_DATABASE_LIST_FILE));
  const databases = text === null ? [] : (JSON.parse(text) as readonly DumpedDatabase[]);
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

interface DumpRestoreContext extends DumpLoadOptions {
  readonly folder: string;
  readonly backup: Backup;
}

async function restore(
  connection: LocalConnection,
  database: string,
  {
    folder,
    backup,
    machine: { socketDirectory, port },
    binDirectory,
    signal,
    onProgress,
  }: DumpRestoreContext,
): Promise<void> {
  onProgress('running pg_restore');
  await restoreDatabase(folder, {
    address: { socketDirectory, port },
    database,
    shouldCreate: true,
    withRows: true,
    binDirectory,
    signal,
  });
  // Drop the restored subscriptions, because a dump does not preserve their replication progress.
  // Subscriptions declared in the spec are then recreated.
  await dropRestoredSubscriptions(
    connection,
    { socketDirectory, port, database },
    ({ name, slot }) => slot === subscriptionSlotName(backup, { name, database }),
  );
}

/**
 * Loads a database that does not exist yet. The database is not dropped after a failure, because a
 * different session may have created it.
 */
async function loadNewDatabase(
  connection: LocalConnection,
  order: DumpLoadInstruction,
  context: DumpRestoreContext,
): Promise<void> {
  try {
    await restore(connection, order.database, context);
  } catch (error) {
    context.signal.throwIfAborted();
    const explained = explainBackupFailure(error, errorPrefix(order));
    const isPartiallyLoaded =
      explained instanceof OperatingError && (await exists(connection, order.database));
    if (!isPartiallyLoaded) throw explained;
    const message = `${explained.message}. The database was partially loaded. Retry with --replace`;
    throw new OperatingError(explained.kind, explained.code, message, error);
  }
}

/**
 * Replaces an existing database. Connections to the old database are disabled before it is renamed,
 * and enabled again only if the replacement is rolled back.
 */
async function replace(
  connection: LocalConnection,
  { id, database }: DumpLoadInstruction,
  context: DumpRestoreContext,
): Promise<void> {
  const renamedDatabase = replacedDatabaseName(id);
  const run = async (text: string): Promise<void> => {
    await connection.query(text, { timeoutMs: TIMEOUT_MS });
  };
  const open = async (): Promise<void> => {
    await run(`alter database ${quotePgIdentifier(database)} allow_connections true`);
  };
  await assertNoLogicalReplication(connection, database);
  context.onProgress('terminating sessions in the existing database');
  await run(`alter database ${quotePgIdentifier(database)} allow_connections false`);
  try {
    await connection.query(TERMINATE_SESSIONS_SQL, { values: [database], timeoutMs: TIMEOUT_MS });
    // A session may have created a subscription or slot since the first check.
    await assertNoLogicalReplication(connection, database);
    await run(
      `alter database ${quotePgIdentifier(database)} rename to ${quotePgIdentifier(renamedDatabase)}`,
    );
  } catch (error) {
    await open();
    throw error;
  }
  try {
    await restore(connection, database, context);
  } catch (error) {
    try {
      await dropRestoredSubscriptions(connection, { ...context.machine, database });
      await drop(connection, database);
      await run(
        `alter database ${quotePgIdentifier(renamedDatabase)} rename to ${quotePgIdentifier(database)}`,
      );
      await open();
    } catch (rollbackError) {
      const message = `could not load database ${database}: ${summarizeProgramErrors(errorMessage(error))}. The rollback also failed: ${errorMessage(rollbackError)}. The previous database was kept as ${renamedDatabase}, with ALLOW_CONNECTIONS false`;
      throw new OperatingError('refused', 'OldDatabaseKept', message, error);
    }
    throw error;
  }
  await drop(connection, renamedDatabase).catch((error: unknown) => {
    const message = `the dump was loaded, but the previous database could not be dropped: ${errorMessage(error)}. To remove it manually, run: drop database ${renamedDatabase}`;
    throw new OperatingError('refused', 'OldDatabaseKept', message);
  });
}

/**
 * Drops a database. Its template flag is cleared first, because PostgreSQL refuses to drop a
 * template.
 */
async function drop(connection: LocalConnection, database: string): Promise<void> {
  const timeoutMs = TIMEOUT_MS;
  const name = quotePgIdentifier(database);
  const templates = await connection.query(IS_TEMPLATE_DATABASE_SQL, {
    values: [database],
    timeoutMs,
  });
  if (templates.length > 0) {
    await connection.query(`alter database ${name} is_template false`, { timeoutMs });
  }
  await connection.query(`drop database if exists ${name} with (force)`, { timeoutMs });
}

async function exists(connection: LocalConnection, database: string): Promise<boolean> {
  const found = await connection.query(DATABASE_OWNER_SQL, {
    values: [database],
    timeoutMs: TIMEOUT_MS,
  });
  return found.length > 0;
}
