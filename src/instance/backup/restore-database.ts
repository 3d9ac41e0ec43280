/**
 * Restores one database from a dump into a running server. The superuser creates the schema, but a
 * role with only the table owners' privileges loads the rows. Constraints can run application code
 * for each row, and that code must not run with superuser privileges.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runPostgresClient, localConnectionArguments } from '../../adapters/postgres/clients';
import {
  BEGIN_FUNCTION_PATHS_SQL,
  END_FUNCTION_PATHS_SQL,
  LIST_FUNCTION_PATHS_SQL,
  SET_FUNCTION_PATHS_SQL,
  type FunctionPath,
} from '../../adapters/postgres/function-paths';
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import {
  DROP_GUARD_SQL,
  GUARD_OWNER_FUNCTIONS_SQL,
  RELEASE_STATEMENTS_SQL,
  STOP_GUARDING_SQL,
} from '../../adapters/postgres/owner-functions';
import { buildScramVerifier } from '../../adapters/postgres/scram';
import {
  CONNECTION_LIMIT_SQL,
  TABLE_OWNERS_SQL,
  quotePgIdentifier,
  SUPERUSER_OWNED_TOC_ENTRIES_SQL,
} from '../../adapters/postgres/sql';
import { type ProgramOptions } from '../../adapters/postgres/programs';
import {
  isDatabaseTocEntry,
  isEventTriggerTocEntry,
  parseTocEntry,
  buildPgRestoreArguments,
  type PgRestoreOptions,
  type PgRestoreSection,
  isLargeObjectTocEntry,
} from '../../core/backups/dump';
import { errorMessage } from '../../core/base/errors';
import { DUMP_LOADER_ROLE } from '../../core/base/names';
import {
  BEGIN_TIMESCALEDB_RESTORE_SQL,
  END_TIMESCALEDB_RESTORE_SQL,
  HAS_TIMESCALEDB_SQL,
} from '../../core/databases/timescaledb';
import { INACCESSIBLE_RELATIONS_SQL, GRANT_OWNER_PRIVILEGES_SQL } from './row-privileges';

export interface RestoreDatabaseOptions
  extends ProgramOptions, Pick<PgRestoreOptions, 'jobs' | 'omitsTablespaces'> {
  readonly address: LocalPostgresAddress;
  readonly database: string;
  /** Whether to create the database. False if it already exists, like `template1`. */
  readonly shouldCreate: boolean;
  /** Whether to restore table data. If false, only the schema is restored. */
  readonly withRows: boolean;
  /** Gives event triggers to `postgres`, because only a superuser can own one. */
  readonly reassignsEventTriggers?: boolean;
  readonly omitsEntry?: (entry: string) => boolean;
  /** If set, privileges on objects that do not exist are skipped. They belong to extensions. */
  readonly onSkippedGrant?: (reason: string) => void;
  readonly onFunctionPaths?: (paths: readonly FunctionPath[]) => void;
}

/** The timeout is long because a single statement may change the privileges of every table. */
const TIMEOUT_MS = 10 * 60_000;
const DEPENDENT_OBJECTS_STILL_EXIST = '2BP01';
const PASSWORD_BYTES = 24;
const MISSING_OBJECT = /ERROR: +((?!role ).* does not exist)$/;

interface Restore
  extends RestoreDatabaseOptions, Pick<PgRestoreOptions, 'omitsOwners' | 'continuesOnError'> {
  /** The dump of the database. */
  readonly directory: string;
  readonly create?: boolean;
  /** Password of the role that loads rows. If absent, pg_restore connects as the superuser. */
  readonly password?: string;
}

export async function restoreDatabase(
  directory: string,
  options: RestoreDatabaseOptions,
): Promise<void> {
  const restore = { ...options, directory };
  await restorePreData(restore);
  const hasTimescale = (await queryOnce(HAS_TIMESCALEDB_SQL, restore)).length > 0;
  if (hasTimescale) await queryOnce(BEGIN_TIMESCALEDB_RESTORE_SQL, restore);
  if (restore.withRows) await restoreRows(hasTimescale ? { ...restore, jobs: 1 } : restore);
  await restorePostData(restore);
  if (hasTimescale) await queryOnce(END_TIMESCALEDB_RESTORE_SQL, restore);
}

const hasType = (type: string) => (line: string) =>
  parseTocEntry(line)?.startsWith(`${type} `) === true;

async function restorePreData(restore: Restore): Promise<void> {
  const lines = await listEntries('pre-data', restore);
  const creation = { ...restore, create: true, database: 'template1' };
  await restoreEntries(lines.filter(isDatabaseTocEntry), creation);
  const contents = lines.filter((line) => !isDatabaseTocEntry(line));
  const objects = contents.filter((line) => !hasType('ACL')(line));
  await queryOnce(BEGIN_FUNCTION_PATHS_SQL, restore);
  await restoreGuarded(objects, restore);
  await queryOnce(SET_FUNCTION_PATHS_SQL, restore);
  await restoreGrants(contents.filter(hasType('ACL')), restore);
}

/** Creates event triggers last, because refreshing the materialized views would fire them. */
async function restorePostData(restore: Restore): Promise<void> {
  const lines = (await listEntries('post-data', restore)).filter(
    (line) => !isDatabaseTocEntry(line),
  );
  // Unlike indexes and foreign keys, these are validated as the current role.
  const isCheck = hasType('CHECK CONSTRAINT');
  await restoreGuarded(lines.filter(isCheck), restore);
  const others = lines.filter((line) => !isEventTriggerTocEntry(line) && !isCheck(line));
  await restoreEntries(others, restore);
  const paths = await queryOnce<FunctionPath>(LIST_FUNCTION_PATHS_SQL, restore);
  restore.onFunctionPaths?.(paths);
  await queryOnce(END_FUNCTION_PATHS_SQL, restore);
  const triggers = lines.filter(isEventTriggerTocEntry);
  const omitsOwners = restore.reassignsEventTriggers;
  await restoreEntries(triggers, { ...restore, omitsOwners, jobs: 1 });
}

/** A failure leaves the guard in the database, which the caller then discards. */
async function restoreGuarded(entries: readonly string[], restore: Restore): Promise<void> {
  if (entries.length === 0) return;
  await queryOnce(GUARD_OWNER_FUNCTIONS_SQL, restore);
  await restoreEntries(entries, restore);
  const { address, database } = restore;
  await withLocalConnection({ ...address, database }, async (connection) => {
    const limit = { timeoutMs: TIMEOUT_MS };
    await connection.query(STOP_GUARDING_SQL, limit);
    const releases = await connection.query<{ text: string }>(RELEASE_STATEMENTS_SQL, limit);
    for (const { text } of [...releases, { text: DROP_GUARD_SQL }]) {
      await connection.query(text, limit);
    }
  });
}

async function restoreGrants(entries: readonly string[], restore: Restore): Promise<void> {
  const { onSkippedGrant } = restore;
  const reasons: string[] = [];
  const onLine = (line: string): void =>
    void reasons.push(...(MISSING_OBJECT.exec(line)?.slice(1) ?? []));
  const continuesOnError = onSkippedGrant !== undefined;
  try {
    await restoreEntries(entries, { ...restore, continuesOnError, jobs: 1, onLine });
  } catch (error) {
    if (!errorMessage(error).endsWith(`errors ignored on restore: ${reasons.length}`)) throw error;
    for (const reason of reasons) onSkippedGrant?.(reason);
  }
}

async function listEntries(
  section: PgRestoreSection,
  { directory, binDirectory, signal, shouldCreate, omitsEntry }: Restore,
): Promise<readonly string[]> {
  const list = await runPostgresClient(
    'pg_restore',
    ['--list', ...(shouldCreate ? ['--create'] : []), `--section=${section}`, directory],
    { binDirectory, ...(signal === undefined ? {} : { signal }) },
  );
  return list.split('\n').filter((line) => {
    const entry = parseTocEntry(line);
    return entry !== undefined && omitsEntry?.(entry) !== true;
  });
}

async function restoreEntries(entries: readonly string[], restore: Restore): Promise<void> {
  if (entries.length === 0) return;
  const { address, binDirectory, signal, isLowPriority, onLine, password } = restore;
  const folder = await mkdtemp(join(address.socketDirectory, 'entries-'));
  try {
    const list = join(folder, 'list');
    await writeFile(list, `${entries.join('\n')}\n`);
    const commandLine = [
      ...buildPgRestoreArguments(restore.directory, { create: false, ...restore, list }),
      ...localConnectionArguments(address, password === undefined ? 'postgres' : DUMP_LOADER_ROLE),
    ];
    await runPostgresClient('pg_restore', commandLine, {
      binDirectory,
      ...(signal === undefined ? {} : { signal }),
      ...(isLowPriority === undefined ? {} : { isLowPriority }),
      ...(onLine === undefined ? {} : { onLine }),
      ...(password === undefined ? {} : { kind: 'user' as const, password }),
    });
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function queryOnce<Row extends object>(
  text: string,
  { address, database }: Restore,
): Promise<readonly Row[]> {
  return await withLocalConnection({ ...address, database }, (connection) =>
    connection.query<Row>(text, { timeoutMs: TIMEOUT_MS }),
  );
}

async function restoreRows(restore: Restore): Promise<void> {
  const { address, database } = restore;
  await withLocalConnection({ ...address, database }, async (connection) => {
    const [list, superusers] = await Promise.all([
      listEntries('data', restore),
      connection.query<{ entry: string }>(SUPERUSER_OWNED_TOC_ENTRIES_SQL, {
        timeoutMs: TIMEOUT_MS,
      }),
    ]);
    const owned = new Set(superusers.map(({ entry }) => entry));
    const needsSuperuser = (line: string): boolean =>
      owned.has(parseTocEntry(line) ?? '') || isLargeObjectTocEntry(line);
    const contents = list.filter((line) => !isDatabaseTocEntry(line));
    await restoreEntries(contents.filter(needsSuperuser), restore);
    const others = contents.filter((line) => !needsSuperuser(line));
    await withLoaderRole(connection, database, (password) =>
      writeAsOwners(connection, others, (lines) => restoreEntries(lines, { ...restore, password })),
    );
  });
}

/**
 * Loads table data with the table owners' privileges. If no owner can access a schema, the loader
 * role is granted access and that schema's tables are loaded last. This keeps constraints on other
 * tables from running with the extra privileges.
 */
async function writeAsOwners(
  connection: LocalConnection,
  lines: readonly string[],
  write: (lines: readonly string[]) => Promise<void>,
): Promise<void> {
  const limit = { timeoutMs: TIMEOUT_MS };
  await connection.query(GRANT_OWNER_PRIVILEGES_SQL, limit);
  const closed = await connection.query<{ schema: string; entry: string }>(
    INACCESSIBLE_RELATIONS_SQL,
    limit,
  );
  const entries = new Set(closed.map(({ entry }) => entry));
  const isClosed = (line: string): boolean => entries.has(parseTocEntry(line) ?? '');
  await write(lines.filter((line) => !isClosed(line)));
  for (const name of new Set(closed.map(({ schema }) => schema))) {
    await connection.query(
      `grant usage on schema ${quotePgIdentifier(name)} to ${DUMP_LOADER_ROLE}`,
      limit,
    );
  }
  await write(lines.filter(isClosed));
}

/**
 * Runs `use` with a temporary role. If an interrupted restore left the role behind and it cannot be
 * dropped, the role is reused.
 */
async function withLoaderRole(
  connection: LocalConnection,
  database: string,
  use: (password: string) => Promise<void>,
): Promise<void> {
  const query = async <Row extends object>(text: string): Promise<readonly Row[]> =>
    await connection.query<Row>(text, { timeoutMs: TIMEOUT_MS });
  const password = randomBytes(PASSWORD_BYTES).toString('hex');
  const end = async (): Promise<void> => {
    await query(`drop owned by ${DUMP_LOADER_ROLE}`);
    try {
      await query(`drop role ${DUMP_LOADER_ROLE}`);
    } catch (error) {
      // An interrupted restore may have left the role with dependencies in another database.
      await query(`alter role ${DUMP_LOADER_ROLE} nologin password null`);
      if ((error as { code?: unknown }).code !== DEPENDENT_OBJECTS_STILL_EXIST) throw error;
    }
  };
  const roleExists = async (): Promise<boolean> =>
    (await query(`select from pg_roles where rolname = '${DUMP_LOADER_ROLE}'`)).length > 0;
  if (await roleExists()) await end();
  const [limit] = await query<{ limit: number }>(CONNECTION_LIMIT_SQL);
  const verb = (await roleExists()) ? 'alter' : 'create';
  await query(
    `${verb} role ${DUMP_LOADER_ROLE} login bypassrls password '${buildScramVerifier(password)}'`,
  );
  try {
    for (const { owner } of await query<{ owner: string }>(TABLE_OWNERS_SQL)) {
      await query(`grant ${quotePgIdentifier(owner)} to ${DUMP_LOADER_ROLE}`);
    }
    const connectPrivilegeSql = `select from pg_database where datname = current_database()
      and has_database_privilege('${DUMP_LOADER_ROLE}', oid, 'connect')`;
    if ((await query(connectPrivilegeSql)).length === 0) {
      await query(
        `grant connect on database ${quotePgIdentifier(database)} to ${DUMP_LOADER_ROLE}`,
      );
    }
    const isLimited = limit !== undefined && limit.limit !== -1;
    if (isLimited) await query(`alter database ${quotePgIdentifier(database)} connection limit -1`);
    await use(password);
    if (isLimited) {
      await query(`alter database ${quotePgIdentifier(database)} connection limit ${limit.limit}`);
    }
  } finally {
    await end();
  }
}
