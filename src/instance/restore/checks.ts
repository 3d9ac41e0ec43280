/** Validates a restored backup by reading every table and running the user's queries. */
import {
  withLocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import {
  runPostgresClient,
  type ClientProgramOptions,
  localConnectionArguments,
} from '../../adapters/postgres/clients';
import { runProgram } from '../../adapters/postgres/programs';
import { errorMessage } from '../../core/base/errors';
import { quotePgIdentifier } from '../../adapters/postgres/sql';
import {
  LIST_DATABASES_SQL,
  HAS_AMCHECK_SQL,
  LIST_TABLES_SQL,
  HAS_VISIBILITY_CHECK_SQL,
  WRONG_VISIBILITY_MAPS_SQL,
} from './recovery-sql';
import { quoteConninfoValue } from '../../core/backups/dump';

/** A user-defined query and its expected output. */
export interface ValidationQueryCheck {
  readonly name: string;
  readonly database: string;
  /**
   * The role that runs the query. The superuser is not used, because the query may call functions
   * written by any user.
   */
  readonly role: string;
  readonly query: string;
  /** The expected output, in the format of `psql --no-align --tuples-only`. */
  readonly expect: string;
}

export interface RestoreCheckResult {
  readonly name: string;
  readonly passed: boolean;
  /** A summary of what was checked, or the error. */
  readonly detail: string;
}

export interface ServerUnderTest {
  readonly address: LocalPostgresAddress;
  readonly binDirectory: string;
}

const STATEMENT_MAX_MS = 6 * 3_600_000;
const QUERY_MAX_MS = 10 * 60_000;
const MAX_PROBLEMS_SHOWN = 5;

/**
 * Checks all tables and indexes with pg_amcheck. Installing the amcheck extension is safe, because
 * the copy is disposable. If pg_amcheck is unavailable, every table is read in full instead.
 */
export async function checkTableIntegrity(
  server: ServerUnderTest,
  signal: AbortSignal,
): Promise<readonly RestoreCheckResult[]> {
  const databases = await queryDatabase<{ database: string }>(
    server,
    'postgres',
    LIST_DATABASES_SQL,
  );
  const [amcheck] = await queryDatabase<{ is_available: boolean }>(
    server,
    'postgres',
    HAS_AMCHECK_SQL,
  );
  if (amcheck?.is_available === true && (await hasProgram(server, 'pg_amcheck', signal))) {
    const result = await runAmcheck(server, databases.length, signal);
    return result.passed
      ? [result, ...(await checkVisibilityMaps(server, databases, signal))]
      : [result];
  }
  const results: RestoreCheckResult[] = [];
  for (const { database } of databases) {
    signal.throwIfAborted();
    results.push(await readTables(server, database, signal));
  }
  return results;
}

/**
 * Runs the query in psql as the given role, with read access to all data. A space is prepended to
 * the query, because psql treats a leading backslash as the start of a meta-command, which could
 * run arbitrary programs.
 */
export async function runValidationQuery(
  server: ServerUnderTest,
  { name, database, role, query, expect }: ValidationQueryCheck,
  signal: AbortSignal,
): Promise<RestoreCheckResult> {
  const connection = `dbname=${quoteConninfoValue(database)} user=${quoteConninfoValue(role)}`;
  const text = ` ${query}`;
  const options = ['-X', '-A', '-t', '-q', '-v', 'ON_ERROR_STOP=1', '-d', connection, '-c', text];
  const settings = { statement_timeout: String(QUERY_MAX_MS) };
  try {
    await grantReadAccess(server, role);
    const printed = (await run(server, 'psql', options, { signal, settings, kind: 'user' })).trim();
    const passed = printed === expect.trim();
    const detail = passed
      ? printed
      : `the query returned ${short(printed)}, expected ${short(expect)}`;
    return { name, passed, detail };
  } catch (error) {
    signal.throwIfAborted();
    return { name, passed: false, detail: errorMessage(error) };
  }
}

/** Grants the role read access to all data. Only the temporary copy is affected. */
async function grantReadAccess(server: ServerUnderTest, role: string): Promise<void> {
  const name = quotePgIdentifier(role);
  await queryDatabase(server, 'postgres', `grant pg_read_all_data to ${name}`);
  // Disable event triggers, because a login trigger could reject the connection. This setting does
  // not exist before PostgreSQL 17.
  await queryDatabase(server, 'postgres', `alter role ${name} set event_triggers = off`).catch(
    () => undefined,
  );
}

async function runAmcheck(
  server: ServerUnderTest,
  databases: number,
  signal: AbortSignal,
): Promise<RestoreCheckResult> {
  const name = 'table and index integrity check (pg_amcheck)';
  try {
    await run(server, 'pg_amcheck', ['--all', '--install-missing'], { signal });
    return { name, passed: true, detail: `${databases} databases` };
  } catch (error) {
    signal.throwIfAborted();
    return { name, passed: false, detail: errorMessage(error) };
  }
}

/** pg_amcheck does not notice a map that makes index-only scans return deleted rows. */
async function checkVisibilityMaps(
  server: ServerUnderTest,
  databases: readonly { readonly database: string }[],
  signal: AbortSignal,
): Promise<readonly RestoreCheckResult[]> {
  if ((await queryDatabase(server, 'postgres', HAS_VISIBILITY_CHECK_SQL)).length === 0) return [];
  const problems: string[] = [];
  for (const { database } of databases) {
    const options = [
      '-XAtq',
      '-v',
      'ON_ERROR_STOP=1',
      '-d',
      `dbname=${quoteConninfoValue(database)}`,
    ];
    const statements = WRONG_VISIBILITY_MAPS_SQL.flatMap((text) => ['-c', text]);
    const tables = (
      await run(server, 'psql', [...options, ...statements], {
        signal,
        settings: { search_path: 'pg_catalog' },
      })
    ).trim();
    if (tables !== '') {
      problems.push(...tables.split('\n').map((table) => `${table} in database ${database}`));
    }
  }
  const passed = problems.length === 0;
  const detail = passed
    ? `${databases.length} databases`
    : `wrong bits for ${summary(problems)}. Run VACUUM (DISABLE_PAGE_SKIPPING) on these tables, and take a full backup`;
  return [{ name: 'visibility map check (pg_visibility)', passed, detail }];
}

/**
 * Reads every table in full. An unreadable table does not stop the check, so that all failures are
 * reported.
 */
async function readTables(
  server: ServerUnderTest,
  database: string,
  signal: AbortSignal,
): Promise<RestoreCheckResult> {
  const name = `full scan of all tables in database ${database}`;
  const problems: string[] = [];
  try {
    const count = await withLocalConnection({ ...server.address, database }, async (connection) => {
      const tables = await connection.query<{ name: string }>(LIST_TABLES_SQL, {
        timeoutMs: QUERY_MAX_MS,
      });
      for (const { name: table } of tables) {
        signal.throwIfAborted();
        const copy = `copy (select * from only ${table}) to '/dev/null'`;
        await connection.query(copy, { timeoutMs: STATEMENT_MAX_MS }).catch((error: unknown) => {
          problems.push(`${table}: ${errorMessage(error)}`);
        });
      }
      return tables.length;
    });
    if (problems.length === 0) return { name, passed: true, detail: `${count} tables` };
  } catch (error) {
    problems.push(errorMessage(error));
  }
  signal.throwIfAborted();
  return { name, passed: false, detail: summary(problems) };
}

async function queryDatabase<Row extends object>(
  { address }: ServerUnderTest,
  database: string,
  text: string,
): Promise<readonly Row[]> {
  return await withLocalConnection({ ...address, database }, (connection) =>
    connection.query<Row>(text, { timeoutMs: QUERY_MAX_MS }),
  );
}

async function hasProgram(
  { binDirectory }: ServerUnderTest,
  name: string,
  signal: AbortSignal,
): Promise<boolean> {
  return await runProgram(name, ['--version'], { binDirectory, signal }).then(
    () => true,
    () => false,
  );
}

async function run(
  { address, binDirectory }: ServerUnderTest,
  name: string,
  programArguments: readonly string[],
  options: Pick<ClientProgramOptions, 'signal' | 'settings' | 'kind'>,
): Promise<string> {
  return await runPostgresClient(
    name,
    [...localConnectionArguments(address), ...programArguments],
    {
      binDirectory,
      ...options,
    },
  );
}

const short = (text: string): string =>
  JSON.stringify(text.length > 200 ? `${text.slice(0, 200)}…` : text);

const summary = (problems: readonly string[]): string =>
  problems.slice(0, MAX_PROBLEMS_SHOWN).join('; ') +
  (problems.length > MAX_PROBLEMS_SHOWN
    ? `; and ${problems.length - MAX_PROBLEMS_SHOWN} more`
    : '');
