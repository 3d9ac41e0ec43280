/** Builds the command-line arguments for pg_dump and pg_restore. */
import { renderParameterLines, LOG_LINE_PREFIX } from '../databases/settings';
import { WITHOUT_WORKERS } from '../databases/temporary-settings';
import { type Compression } from '../model/spec/spec';

export interface DumpPlan {
  readonly directory: string;
  readonly database: string;
  readonly jobs: number;
  readonly compression: Compression;
  readonly majorVersion: number;
}

/**
 * The first PostgreSQL major version whose pg_dump supports compression methods other than gzip.
 */
const MIN_VERSION_WITH_COMPRESSION_METHODS = 16;
const METHODS: Readonly<Record<Compression, string>> = {
  zstd: 'zstd:1',
  lz4: 'lz4',
  gzip: 'gzip:1',
  none: 'none',
};

/**
 * Overrides per-database settings (ALTER DATABASE … SET) that would interfere with the session or
 * change its role.
 */
const SESSION = [
  'default_transaction_read_only=off',
  'default_transaction_isolation=repeatable\\ read',
  'idle_session_timeout=0',
  'role=none',
];

/**
 * Builds the argument that selects the database. It uses a connection string so that special
 * characters in the database name are treated literally.
 */
const connectionArgument = (database: string): string =>
  `--dbname=dbname=${quoteConninfoValue(database)} options=${quoteConninfoValue(SESSION.map((each) => `-c ${each}`).join(' '))}`;

/** Returns the requested compression method, or gzip if pg_dump is too old to support it. */
export const chooseDumpCompression = (wanted: Compression, majorVersion: number): Compression =>
  majorVersion >= MIN_VERSION_WITH_COMPRESSION_METHODS || wanted === 'none' ? wanted : 'gzip';

/**
 * How long pg_dump may wait for a lock. The wait is limited because pg_dump keeps the locks that it
 * has already acquired, and no other backup can run in the meantime.
 */
export const LOCK_WAIT_TIMEOUT_MS = 5 * 60_000;

export const buildPgDumpArguments = (plan: DumpPlan): readonly string[] => [
  '--format=directory',
  `--file=${plan.directory}`,
  `--jobs=${plan.jobs}`,
  `--lock-wait-timeout=${LOCK_WAIT_TIMEOUT_MS}`,
  `--compress=${compressionOf(plan)}`,
  // Options in this string would replace those in PGOPTIONS.
  `--dbname=dbname=${quoteConninfoValue(plan.database)}`,
];

/**
 * The sections of a dump in restore order: object definitions, table data, and finally indexes,
 * constraints and triggers (manual: pg_restore, `--section`).
 */
export type PgRestoreSection = 'pre-data' | 'data' | 'post-data';

export interface PgRestoreOptions {
  /**
   * If true, pg_restore creates the database, which must not already exist. `database` is then used
   * only for the initial connection.
   */
  readonly create: boolean;
  readonly database: string;
  /**
   * The file that lists the table-of-contents entries to restore. `--section` must not be added,
   * because a listed grant or comment would get the section of whichever entry precedes it.
   */
  readonly list: string;
  readonly jobs?: number | undefined;
  /** Whether to put all objects into the default tablespace. */
  readonly omitsTablespaces?: boolean | undefined;
  readonly omitsOwners?: boolean | undefined;
  readonly continuesOnError?: boolean;
}

/** The number of parallel jobs, kept low to leave capacity for other work. */
export const DUMP_PARALLEL_JOBS = 2;

export const buildPgRestoreArguments = (
  directory: string,
  {
    create,
    database,
    list,
    jobs,
    omitsTablespaces,
    omitsOwners,
    continuesOnError,
  }: PgRestoreOptions,
): readonly string[] => [
  connectionArgument(database),
  ...(create ? ['--create'] : []),
  `--use-list=${list}`,
  ...(continuesOnError === true ? [] : ['--exit-on-error']),
  // A materialized view is refreshed as its owner, to whom policies may apply.
  '--enable-row-security',
  ...(omitsTablespaces === true ? ['--no-tablespaces'] : []),
  ...(omitsOwners === true ? ['--no-owner'] : []),
  `--jobs=${jobs ?? DUMP_PARALLEL_JOBS}`,
  directory,
];

/** A line of `pg_restore --list`: the entry number, two OIDs and a description. */
const ENTRY = /^\d+; \d+ \d+ (.*)$/;

/** Extracts the type, schema, name and owner from a line of `pg_restore --list` output. */
export const parseTocEntry = (line: string): string | undefined => ENTRY.exec(line)?.[1];

/** Whether the entry describes the database itself, and not an object in it. */
export const isDatabaseTocEntry = (line: string): boolean =>
  /^((ACL|COMMENT|SECURITY LABEL) - )?DATABASE /.test(parseTocEntry(line) ?? '');

export const isEventTriggerTocEntry = (line: string): boolean =>
  /^((COMMENT|SECURITY LABEL) - )?EVENT TRIGGER /.test(parseTocEntry(line) ?? '');

/** Only a superuser can restore large objects. */
export const isLargeObjectTocEntry = (line: string): boolean =>
  /^(BLOB|(ACL|COMMENT|SECURITY LABEL) - LARGE OBJECT)/.test(parseTocEntry(line) ?? '');

/**
 * Rewrites `globals.sql` for the temporary server that verifies a dump. That server shares a
 * machine with the live server, so it must create tablespaces inside its own data directory
 * (`allow_in_place_tablespaces`), never at their original locations.
 */
export const withInPlaceTablespaces = (globals: string): string =>
  globals.replaceAll(/^(CREATE TABLESPACE .*) LOCATION .*$/gm, "$1 LOCATION '';");

/**
 * Renders `postgresql.conf` for the temporary server that verifies a dump. The server does not
 * listen on TCP, and its data does not have to survive a crash.
 */
export const renderDumpVerificationSettings = (
  socketDirectory: string,
  parameters: Readonly<Record<string, string>>,
): string =>
  `${renderParameterLines({
    ...parameters,
    allow_in_place_tablespaces: 'on',
    archive_mode: 'off',
    autovacuum: 'off',
    fsync: 'off',
    full_page_writes: 'off',
    listen_addresses: '',
    log_line_prefix: LOG_LINE_PREFIX,
    max_connections: '20',
    ...WITHOUT_WORKERS,
    max_wal_senders: '0',
    max_wal_size: '256MB',
    shared_buffers: '64MB',
    unix_socket_directories: socketDirectory,
    wal_level: 'minimal',
  }).join('\n')}\n`;

function compressionOf({ compression, majorVersion }: DumpPlan): string {
  if (majorVersion >= MIN_VERSION_WITH_COMPRESSION_METHODS) return METHODS[compression];
  return compression === 'none' ? '0' : '1';
}

/** Quotes a value for libpq (manual: "Keyword/Value Connection Strings"). */
export const quoteConninfoValue = (name: string): string =>
  `'${name.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
