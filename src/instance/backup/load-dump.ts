/**
 * Loads one database from a dump into the running primary. An existing database is renamed, and
 * dropped only after the load succeeds, so it survives any failure. Roles are not restored, because
 * their old passwords would replace the current ones, including the replication password.
 */
import { join } from 'node:path';
import { readText } from '../../adapters/postgres/durable-files';
import { LocalConnection } from '../../adapters/postgres/local-connection';
import {
  DATABASE_OWNER,
  END_SESSIONS,
  IS_INVALID,
  IS_READ_ONLY,
  IS_TEMPLATE,
  quoteName,
} from '../../adapters/postgres/sql';
import { slotOf } from '../../adapters/postgres/subscriptions';
import { type Backup } from '../../core/backup/backup';
import { describeLoad, keptName, type LoadOrder } from '../../core/backup/load';
import { messageOf, OperatingError } from '../../core/errors';
import { type Machine } from '../../core/postgres/settings';
import { DATA, type BackupCatalogue } from './catalogue';
import { DATABASES_FILE, type DumpedDatabase } from './dump';
import { complaintsOf, explainBackupFailure } from './failures';
import { dropRestoredSubscriptions, refuseIfReplicated } from './load-replication';
import { restoreDatabase } from './restore-database';

export interface LoadOptions {
  readonly catalogue: BackupCatalogue;
  /** The primary, on this machine. */
  readonly machine: Machine;
  readonly binDirectory: string;
  readonly signal: AbortSignal;
  readonly onProgress: (words: string) => void;
}

const TIMEOUT_MS = 60_000;
/** These databases cannot be replaced, because pgswarm and pg_restore connect to them. */
const OURS: readonly string[] = ['postgres', 'template1'];

const attemptOf = (order: LoadOrder): string => `could not load ${describeLoad(order)}`;

export async function loadDump(order: LoadOrder, options: LoadOptions): Promise<void> {
  const { catalogue, signal } = options;
  const attempted = attemptOf(order);
  const refuse = (code: string, because: string): never => {
    throw new OperatingError('refused', code, `${attempted}: ${because}`);
  };
  if (OURS.includes(order.database)) {
    refuse(
      'DatabaseInUse',
      'pgswarm itself uses this database. Restore the objects that you need with pg_restore',
    );
  }
  const { socketDirectory, port } = options.machine;
  const connection = new LocalConnection({ socketDirectory, port });
  const lease = await catalogue.lease(order.backup);
  try {
    const folder = await folderOf(join(lease.chain[0]?.directory ?? '', DATA), order, refuse);
    const timeoutMs = TIMEOUT_MS;
    if ((await connection.query(IS_READ_ONLY, { timeoutMs })).length > 0) {
      refuse(
        'NoRoom',
        'PostgreSQL is currently read-only. Check the free space on the data volume with pgswarm status',
      );
    }
    // An interrupted DROP DATABASE leaves an invalid database that cannot be used or renamed.
    const halfDropped = await connection.query(IS_INVALID, { values: [order.database], timeoutMs });
    if (order.replace && halfDropped.length > 0) await drop(connection, order.database);
    const isThere = await exists(connection, order.database);
    if (isThere && !order.replace) {
      refuse('DatabaseExists', 'the database already exists. Use --replace to overwrite it');
    }
    const restoring = { ...options, folder, backup: await catalogue.get(order.backup) };
    await (isThere ? replace : make)(connection, order, restoring);
  } catch (error) {
    signal.throwIfAborted();
    throw explainBackupFailure(error, attempted);
  } finally {
    connection.close();
    lease.release();
  }
}

async function folderOf(
  data: string,
  { database }: LoadOrder,
  refuse: (code: string, because: string) => never,
): Promise<string> {
  const text = await readText(join(data, DATABASES_FILE));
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

interface Restoring extends LoadOptions {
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
  }: Restoring,
): Promise<void> {
  onProgress('running pg_restore');
  await restoreDatabase(folder, {
    address: { socketDirectory, port },
    database,
    isMade: true,
    withRows: true,
    binDirectory,
    signal,
  });
  // A dump has no replication position. Declared subscriptions are recreated from the spec instead.
  await dropRestoredSubscriptions(
    connection,
    { socketDirectory, port, database },
    ({ name, slot }) => slot === slotOf(backup, { name, database }),
  );
}

/** Does not drop the database after a failure, because this load may not have created it. */
async function make(
  connection: LocalConnection,
  order: LoadOrder,
  restoring: Restoring,
): Promise<void> {
  try {
    await restore(connection, order.database, restoring);
  } catch (error) {
    restoring.signal.throwIfAborted();
    const explained = explainBackupFailure(error, attemptOf(order));
    const isLeft =
      explained instanceof OperatingError && (await exists(connection, order.database));
    if (!isLeft) throw explained;
    const message = `${explained.message}. The database was partially loaded. Retry with --replace`;
    throw new OperatingError(explained.kind, explained.code, message, error);
  }
}

/** Clients cannot connect to the old database during or after the rename. */
async function replace(
  connection: LocalConnection,
  { id, database }: LoadOrder,
  restoring: Restoring,
): Promise<void> {
  const kept = keptName(id);
  const run = async (text: string): Promise<void> => {
    await connection.query(text, { timeoutMs: TIMEOUT_MS });
  };
  const open = async (): Promise<void> => {
    await run(`alter database ${quoteName(database)} allow_connections true`);
  };
  await refuseIfReplicated(connection, database);
  restoring.onProgress('terminating sessions in the existing database');
  await run(`alter database ${quoteName(database)} allow_connections false`);
  try {
    await connection.query(END_SESSIONS, { values: [database], timeoutMs: TIMEOUT_MS });
    // A session may have created a subscription or slot since the first check.
    await refuseIfReplicated(connection, database);
    await run(`alter database ${quoteName(database)} rename to ${quoteName(kept)}`);
  } catch (error) {
    await open();
    throw error;
  }
  try {
    await restore(connection, database, restoring);
  } catch (error) {
    try {
      await dropRestoredSubscriptions(connection, { ...restoring.machine, database });
      await drop(connection, database);
      await run(`alter database ${quoteName(kept)} rename to ${quoteName(database)}`);
      await open();
    } catch (rollbackError) {
      const message = `could not load database ${database}: ${complaintsOf(messageOf(error))}. The rollback also failed: ${messageOf(rollbackError)}. The previous database was kept as ${kept}, with ALLOW_CONNECTIONS false`;
      throw new OperatingError('refused', 'OldDatabaseKept', message, error);
    }
    throw error;
  }
  await drop(connection, kept).catch((error: unknown) => {
    const message = `the dump was loaded, but the previous database could not be dropped: ${messageOf(error)}. To remove it manually, run: drop database ${kept}`;
    throw new OperatingError('refused', 'OldDatabaseKept', message);
  });
}

/** Clears the template flag first, because PostgreSQL refuses to drop a template. */
async function drop(connection: LocalConnection, database: string): Promise<void> {
  const timeoutMs = TIMEOUT_MS;
  const name = quoteName(database);
  const templates = await connection.query(IS_TEMPLATE, { values: [database], timeoutMs });
  if (templates.length > 0) {
    await connection.query(`alter database ${name} is_template false`, { timeoutMs });
  }
  await connection.query(`drop database if exists ${name} with (force)`, { timeoutMs });
}

async function exists(connection: LocalConnection, database: string): Promise<boolean> {
  const found = await connection.query(DATABASE_OWNER, {
    values: [database],
    timeoutMs: TIMEOUT_MS,
  });
  return found.length > 0;
}
