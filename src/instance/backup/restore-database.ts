/**
 * Restores one database from a dump into a running server. The superuser creates the schema, but a
 * role with only the table owners' privileges loads the rows. Constraints can run application code
 * for each row, and that code must not run with superuser privileges.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runPostgresClient } from '../../adapters/postgres/clients';
import {
  LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { buildScramVerifier } from '../../adapters/postgres/scram';
import {
  CONNECTION_LIMIT_SQL,
  TABLE_OWNERS_SQL,
  quotePgIdentifier,
  SUPERUSER_OWNED_TOC_ENTRIES_SQL,
} from '../../adapters/postgres/sql';
import { type ProgramOptions } from '../../adapters/postgres/programs';
import {
  isEventTriggerTocEntry,
  parseTocEntry,
  buildPgRestoreArguments,
  partitionSuperuserTocEntries,
  type PgRestoreOptions,
  type PgRestoreSection,
} from '../../core/backup/dump';
import { DUMP_LOADER_ROLE } from '../../core/names';
import {
  BEGIN_TIMESCALEDB_RESTORE_SQL,
  END_TIMESCALEDB_RESTORE_SQL,
  HAS_TIMESCALEDB_SQL,
} from '../../core/postgres/timescaledb';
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
}

/** The timeout is long because a single statement may change the privileges of every table. */
const TIMEOUT_MS = 10 * 60_000;
const DEPENDENT_OBJECTS_STILL_EXIST = '2BP01';
const PASSWORD_BYTES = 24;

export async function restoreDatabase(
  directory: string,
  options: RestoreDatabaseOptions,
): Promise<void> {
  const { database, shouldCreate, withRows } = options;
  const begin = shouldCreate
    ? { create: true, database: 'template1' }
    : { create: false, database };
  await restore(directory, { section: 'pre-data', ...begin }, options);
  const hasTimescale = (await queryOnce(HAS_TIMESCALEDB_SQL, options)).length > 0;
  if (hasTimescale) await queryOnce(BEGIN_TIMESCALEDB_RESTORE_SQL, options);
  if (withRows) await restoreRows(directory, hasTimescale ? { ...options, jobs: 1 } : options);
  await restorePostData(directory, options);
  if (hasTimescale) await queryOnce(END_TIMESCALEDB_RESTORE_SQL, options);
}

/** Creates event triggers last, because refreshing the materialized views would fire them. */
async function restorePostData(directory: string, options: RestoreDatabaseOptions): Promise<void> {
  const part = { section: 'post-data', create: false, database: options.database } as const;
  const lines = (await listEntries(directory, part.section, options)).split('\n');
  const triggers = lines.filter(isEventTriggerTocEntry);
  if (triggers.length === 0) {
    await restore(directory, part, options);
    return;
  }
  const others = lines.filter((line) => !isEventTriggerTocEntry(line));
  await restoreEntries(directory, others, part, options);
  const omitsOwners = options.reassignsEventTriggers;
  await restoreEntries(directory, triggers, { ...part, omitsOwners }, { ...options, jobs: 1 });
}

const listEntries = async (
  directory: string,
  section: PgRestoreSection,
  { binDirectory, signal }: ProgramOptions,
): Promise<string> =>
  await runPostgresClient('pg_restore', ['--list', `--section=${section}`, directory], {
    binDirectory,
    ...(signal === undefined ? {} : { signal }),
  });

async function restoreEntries(
  directory: string,
  entries: readonly string[],
  part: Part,
  options: RestoreDatabaseOptions,
): Promise<void> {
  if (entries.length === 0) return;
  const folder = await mkdtemp(join(options.address.socketDirectory, 'entries-'));
  try {
    const list = join(folder, 'list');
    await writeFile(list, `${entries.join('\n')}\n`);
    await restore(directory, { ...part, list }, options);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function queryOnce(
  text: string,
  { address, database }: RestoreDatabaseOptions,
): Promise<readonly object[]> {
  const connection = new LocalConnection({ ...address, database });
  try {
    return await connection.query(text, { timeoutMs: TIMEOUT_MS });
  } finally {
    connection.close();
  }
}

interface Part extends Pick<PgRestoreOptions, 'omitsOwners'> {
  readonly section: PgRestoreSection;
  readonly create: boolean;
  readonly database: string;
  /** A file that lists the entries to restore (manual: pg_restore, `--use-list`). */
  readonly list?: string;
  /** Password of the role that loads rows. If absent, pg_restore connects as the superuser. */
  readonly password?: string;
}

async function restore(
  directory: string,
  { password, ...part }: Part,
  { address, binDirectory, signal, isLowPriority, jobs, omitsTablespaces }: RestoreDatabaseOptions,
): Promise<void> {
  const user = password === undefined ? 'postgres' : DUMP_LOADER_ROLE;
  const connectionArguments = [`--host=${address.socketDirectory}`, `--port=${address.port}`];
  await runPostgresClient(
    'pg_restore',
    [
      ...buildPgRestoreArguments(directory, { ...part, jobs, omitsTablespaces }),
      ...connectionArguments,
      `--username=${user}`,
      '--no-password',
    ],
    {
      binDirectory,
      ...(signal === undefined ? {} : { signal }),
      ...(isLowPriority === undefined ? {} : { isLowPriority }),
      ...(password === undefined ? {} : { kind: 'user' as const, password }),
    },
  );
}

async function restoreRows(directory: string, options: RestoreDatabaseOptions): Promise<void> {
  const { address, database } = options;
  const connection = new LocalConnection({ ...address, database });
  try {
    const [list, superusers] = await Promise.all([
      listEntries(directory, 'data', options),
      connection.query<{ entry: string }>(SUPERUSER_OWNED_TOC_ENTRIES_SQL, {
        timeoutMs: TIMEOUT_MS,
      }),
    ]);
    const parts = partitionSuperuserTocEntries(
      list,
      superusers.map(({ entry }) => entry),
    );
    const part = { section: 'data', create: false, database } as const;
    await restoreEntries(directory, parts.superusers, part, options);
    await withLoaderRole(connection, database, (password) =>
      writeAsOwners(connection, parts.others, (lines) =>
        restoreEntries(directory, lines, { ...part, password }, options),
      ),
    );
  } finally {
    connection.close();
  }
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
  const run = async (text: string): Promise<void> => {
    await connection.query(text, { timeoutMs: TIMEOUT_MS });
  };
  const query = async <Row extends object>(text: string): Promise<readonly Row[]> =>
    await connection.query<Row>(text, { timeoutMs: TIMEOUT_MS });
  const password = randomBytes(PASSWORD_BYTES).toString('hex');
  const end = async (): Promise<void> => {
    await run(`drop owned by ${DUMP_LOADER_ROLE}`);
    try {
      await run(`drop role ${DUMP_LOADER_ROLE}`);
    } catch (error) {
      // An interrupted restore may have left the role with dependencies in another database.
      await run(`alter role ${DUMP_LOADER_ROLE} nologin password null`);
      if ((error as { code?: unknown }).code !== DEPENDENT_OBJECTS_STILL_EXIST) throw error;
    }
  };
  const roleExists = async (): Promise<boolean> =>
    (await query(`select from pg_roles where rolname = '${DUMP_LOADER_ROLE}'`)).length > 0;
  if (await roleExists()) await end();
  const [limit] = await query<{ limit: number }>(CONNECTION_LIMIT_SQL);
  const verb = (await roleExists()) ? 'alter' : 'create';
  await run(
    `${verb} role ${DUMP_LOADER_ROLE} login bypassrls password '${buildScramVerifier(password)}'`,
  );
  try {
    for (const { owner } of await query<{ owner: string }>(TABLE_OWNERS_SQL)) {
      await run(`grant ${quotePgIdentifier(owner)} to ${DUMP_LOADER_ROLE}`);
    }
    const connectPrivilegeSql = `select from pg_database where datname = current_database()
      and has_database_privilege('${DUMP_LOADER_ROLE}', oid, 'connect')`;
    if ((await query(connectPrivilegeSql)).length === 0) {
      await run(`grant connect on database ${quotePgIdentifier(database)} to ${DUMP_LOADER_ROLE}`);
    }
    const isLimited = limit !== undefined && limit.limit !== -1;
    if (isLimited) await run(`alter database ${quotePgIdentifier(database)} connection limit -1`);
    await use(password);
    if (isLimited) {
      await run(`alter database ${quotePgIdentifier(database)} connection limit ${limit.limit}`);
    }
  } finally {
    await end();
  }
}
