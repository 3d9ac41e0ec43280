/** Keeps pg_dump from silently omitting rows. See `core/backups/rewritten-tables.ts`. */
import {
  buildLockSql,
  decodeEscapes,
  findSelectedTables,
  listRewrittenTables,
  type TableFile,
} from '../../core/backups/rewritten-tables';
import { OperatingError } from '../../core/base/errors';
import { formatNameList, MAX_LISTED_NAMES } from '../../core/postgres/contents';
import { withEarlyLocks } from './early-locks';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';
import { type ProgramOptions } from './programs';
import { queryRows } from './statement-runner';

const FROM_TABLES = `
  from pg_class c join pg_namespace n on n.oid = relnamespace
 where relkind in ('r', 'p') and relpersistence <> 't' and c.oid >= 16384
   and c.oid not in (
     select objid from pg_depend join pg_extension e on e.oid = refobjid
      where classid = 'pg_class'::regclass and deptype = 'e' and objid <> all (coalesce(extconfig, '{}')))`;

/** The names are escaped, because those in a SQL_ASCII database may be invalid in any encoding. */
export const TABLE_FILES_SQL = `
select c.oid::text, relfilenode::text as file,
       encode(convert_to(format('%I.%I', nspname, relname), 'SQL_ASCII'), 'escape') as name ${FROM_TABLES}`;

const toHexName = ({ name }: TableFile): string =>
  Buffer.from(decodeEscapes(name), 'latin1').toString('hex');

/**
 * Locks the tables that were created while the dump waited for its early locks. The query reads the
 * dump's snapshot, whereas the cast and the function read the current catalog. A partial dump skips
 * the `known` tables, but could select any other.
 */
const buildLockNewTablesSql = (known: readonly TableFile[]): string => `
do $$ declare t record; begin
  for t in select c.oid, relfilenode, format('%I.%I', nspname, relname) as name ${FROM_TABLES}
    and c.oid not in (select relation from pg_locks where pid = pg_backend_pid() and locktype = 'relation')
    and encode(convert_to(format('%I.%I', nspname, relname), 'SQL_ASCII'), 'escape') not in (
      select encode(decode(name, 'hex'), 'escape') from unnest('{${known.map(toHexName).join()}}'::text[]) name)
    order by c.oid
  loop
    execute format('lock table %s in access share mode', t.name);
    if t.name::regclass <> t.oid or pg_relation_filenode(t.oid) <> t.relfilenode then
      raise 'the dump could lack the rows of the new table %, which was truncated or rewritten while it was starting. Try again after the job or migration that changes it', t.name;
    end if;
  end loop;
end $$;`;

/** pg_dump would use `client_encoding`, which may change or fail to represent some values. */
const ENCODING_SQL = "select '--encoding=' || current_setting('server_encoding') as argument";

export interface DumpGuard {
  /** Aborted if the check fails. */
  readonly signal: AbortSignal;
  /** Call this as soon as pg_dump holds its locks. It checks only once, and never rejects. */
  readonly check: () => Promise<void>;
}

class RewrittenTablesError extends OperatingError {
  constructor(names: readonly string[]) {
    const list = formatNameList({ count: names.length, names: names.slice(0, MAX_LISTED_NAMES) });
    const message = `the dump could lack the rows of tables that were truncated or rewritten while it was starting (${list}). Try again after the job or migration that changes them`;
    super('transient', 'ProgramFailed', message);
  }
}

export async function guardDump(
  signal: AbortSignal,
  findRewritten: () => Promise<readonly string[]>,
  run: (guard: DumpGuard) => Promise<unknown>,
): Promise<void> {
  const failed = new AbortController();
  let checked: Promise<void> | undefined;
  const check = async (): Promise<void> =>
    await (checked ??= findRewritten().then(
      (names) => (names.length > 0 ? failed.abort(new RewrittenTablesError(names)) : undefined),
      (error: unknown) => failed.abort(error),
    ));
  await run({ signal: AbortSignal.any([signal, failed.signal]), check })
    .then(check)
    .finally(() => failed.signal.throwIfAborted());
}

/** Options for `pg_dump --verbose`, which reads the functions after it has locked the tables. */
export const watchVerboseDump = (
  { signal, check }: DumpGuard,
  onLine?: (line: string) => void,
): Pick<ProgramOptions, 'signal' | 'omitted' | 'onLine'> => ({
  signal,
  omitted: /^pg_dump: (?!error|detail|hint)/,
  onLine: (line) => {
    if (line === 'pg_dump: reading user-defined functions') void check();
    onLine?.(line);
  },
});

export interface LocalDump {
  readonly address: LocalPostgresAddress;
  readonly signal: AbortSignal;
  /** The value of `--lock-wait-timeout`, if the dump has that option. */
  readonly lockTimeoutMs?: number;
  /** Lists the tables of a partial dump. This is slow, so only a repeated attempt uses it. */
  readonly listSelectedOids?: (() => Promise<readonly string[]>) | undefined;
}

/** If a table is rewritten while `run` starts, repeats it with locks that prevent this. */
export async function dumpLocalDatabase(
  { address, signal, lockTimeoutMs = 0, listSelectedOids }: LocalDump,
  run: (guard: DumpGuard, dumpArguments: readonly string[]) => Promise<unknown>,
): Promise<void> {
  const query = async <Row extends object>(sql: string): Promise<readonly Row[]> =>
    await withLocalConnection(address, async (connection) => await queryRows<Row>(connection, sql));
  const encoding = (await query<{ argument: string }>(ENCODING_SQL)).map((row) => row.argument);
  const listTables = async (): Promise<readonly TableFile[]> => await query(TABLE_FILES_SQL);
  let tables = await listTables();
  const attempt = async (extra: readonly string[], hasLocked = () => false): Promise<void> =>
    await guardDump(
      signal,
      async () => (hasLocked() ? [] : listRewrittenTables(tables, await listTables())),
      async (guard) => await run(guard, [...encoding, ...extra]),
    );
  try {
    // The relay passes all rows through this process, so it is used only when necessary.
    await attempt([]);
  } catch (error) {
    if (!(error instanceof RewrittenTablesError)) throw error;
    tables = await listTables();
    const locks =
      listSelectedOids === undefined
        ? buildLockSql(tables) + buildLockNewTablesSql([])
        : buildLockSql(findSelectedTables(tables, await listSelectedOids(), await listTables())) +
          buildLockNewTablesSql(tables);
    const sql = `set lock_timeout = ${lockTimeoutMs}; ${locks} set lock_timeout = 0`;
    await withEarlyLocks(address, sql, async ({ socketDirectory, hasLocked }) => {
      await attempt([`--host=${socketDirectory}`], hasLocked);
    });
  }
}
