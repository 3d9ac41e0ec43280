/** How pg_dump and pg_restore are asked (manual: same titles). */
import { assignments, LOG_LINE_PREFIX } from '../postgres/settings';
import { type Compression } from '../spec/spec';

export interface DumpPlan {
  readonly directory: string;
  readonly database: string;
  readonly jobs: number;
  readonly compression: Compression;
  readonly majorVersion: number;
}

/** Before version 16 pg_dump knew gzip only. */
const METHODS_SINCE = 16;
const METHODS: Readonly<Record<Compression, string>> = {
  zstd: 'zstd:1',
  lz4: 'lz4',
  gzip: 'gzip:1',
  none: 'none',
};

/** Of the database itself (ALTER DATABASE … SET), it must neither be in the way nor count as a person. */
const SESSION = [
  'default_transaction_read_only=off',
  'default_transaction_isolation=repeatable\\ read',
  'idle_session_timeout=0',
  'role=none',
];

/** As a connection string, so that no character in a name means anything else. */
const sessionIn = (database: string): string =>
  `--dbname=dbname=${quote(database)} options=${quote(SESSION.map((each) => `-c ${each}`).join(' '))}`;

/** What a dump is really compressed with. */
export const dumpCompression = (wanted: Compression, majorVersion: number): Compression =>
  majorVersion >= METHODS_SINCE || wanted === 'none' ? wanted : 'gzip';

export const dumpArguments = (plan: DumpPlan): readonly string[] => [
  '--format=directory',
  `--file=${plan.directory}`,
  `--jobs=${plan.jobs}`,
  `--compress=${compressionOf(plan)}`,
  sessionIn(plan.database),
];

/** Definitions, then rows, then indexes, constraints and triggers (manual: pg_restore, `--section`). */
export type RestoreSection = 'pre-data' | 'data' | 'post-data';

export interface RestorePart {
  readonly section: RestoreSection;
  /** Makes the database, which must not exist; `database` is then another one to begin in. */
  readonly create: boolean;
  readonly database: string;
  /** A file that lists what of it. */
  readonly list?: string;
}

/** As many tables at once: there is other work to be done as well. */
export const JOBS = 2;

export const restoreArguments = (
  directory: string,
  { section, create, database, list }: RestorePart,
): readonly string[] => [
  sessionIn(database),
  `--section=${section}`,
  ...(create ? ['--create'] : []),
  ...(list === undefined ? [] : [`--use-list=${list}`]),
  '--exit-on-error',
  `--jobs=${JOBS}`,
  directory,
];

/** A line of `pg_restore --list`: its number, two object ids, and what it is. */
const ENTRY = /^\d+; \d+ \d+ (.*)$/;

/** The type, schema, name and owner in a line of `pg_restore --list`. */
export const entryOf = (line: string): string | undefined => ENTRY.exec(line)?.[1];

/**
 * Which entries of a dump's data only a superuser may write: large objects, and the `superusers`, tables and
 * sequences that belong to one.
 */
export function rowsOfSuperusers(
  list: string,
  superusers: readonly string[],
): { readonly superusers: readonly string[]; readonly others: readonly string[] } {
  const theirs = new Set(superusers);
  const entries = list.split('\n').flatMap((line) => {
    const entry = entryOf(line);
    return entry === undefined
      ? []
      : [{ line, isTheirs: theirs.has(entry) || /^BLOB/.test(entry) }];
  });
  const linesOf = (isWanted: boolean): readonly string[] =>
    entries.flatMap(({ line, isTheirs }) => (isTheirs === isWanted ? [line] : []));
  return { superusers: linesOf(true), others: linesOf(false) };
}

/**
 * `globals.sql` for another server on the same machine: tablespaces lie in its own data directory
 * (`allow_in_place_tablespaces`), never where those of the first one are.
 */
export const withOwnTablespaces = (globals: string): string =>
  globals.replaceAll(/^(CREATE TABLESPACE .*) LOCATION .*$/gm, "$1 LOCATION '';");

/** `postgresql.conf` of a server on which a dump is tried: nobody reaches it, nothing of it is kept. */
export const renderTrialSettings = (
  socketDirectory: string,
  parameters: Readonly<Record<string, string>>,
): string =>
  `${assignments({
    ...parameters,
    allow_in_place_tablespaces: 'on',
    archive_mode: 'off',
    autovacuum: 'off',
    fsync: 'off',
    full_page_writes: 'off',
    listen_addresses: '',
    log_line_prefix: LOG_LINE_PREFIX,
    max_connections: '20',
    // Jobs that are in the dump (pg_cron, subscriptions) are not begun.
    max_logical_replication_workers: '0',
    max_worker_processes: '0',
    max_wal_senders: '0',
    max_wal_size: '256MB',
    shared_buffers: '64MB',
    unix_socket_directories: socketDirectory,
    wal_level: 'minimal',
  }).join('\n')}\n`;

function compressionOf({ compression, majorVersion }: DumpPlan): string {
  if (majorVersion >= METHODS_SINCE) return METHODS[compression];
  return compression === 'none' ? '0' : '1';
}

/** Manual: "Keyword/Value Connection Strings". */
const quote = (name: string): string => `'${name.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
