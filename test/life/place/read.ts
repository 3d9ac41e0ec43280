/** Reads the complete contents of a server. */
import { PREVIOUS_DATABASE_PREFIX } from '../../../src/core/databases/dump-file/previous';
import { type Contents, type DatabaseContents, type TableContents } from '../model/contents';
import { FEED } from '../model/model';
import { pad } from '../model/writes';
import { type Sessions } from './sessions';

const DATABASES = `select datname as name from pg_database where not datistemplate
  and not starts_with(datname, '${PREVIOUS_DATABASE_PREFIX}') order by 1`;

const TABLES = `select c.relname as name, t.spcname as tablespace, c.relpersistence = 'u' as unlogged,
    pg_is_in_recovery() as standby, to_regproc('pg_check_visible') is not null as inspectable,
    array(select i.indexrelid::regclass::text from pg_index i where i.indrelid = c.oid
          and i.indisvalid order by 1) as indexes
  from pg_class c left join pg_tablespace t on t.oid = c.reltablespace
  where c.relkind = 'r' and c.relnamespace = 'public'::regnamespace`;

const SEQUENCES = `select sequencename as name, last_value::int as value from pg_sequences`;

const OBJECTS = `select oid::text as name, convert_from(lo_get(oid), 'UTF8') as value
  from pg_largeobject_metadata`;

interface TableRow {
  readonly name: string;
  readonly tablespace: string | null;
  readonly unlogged: boolean;
  readonly standby: boolean;
  /** Whether the database has the extension pg_visibility. */
  readonly inspectable: boolean;
  readonly indexes: readonly string[];
}

interface Named<T> {
  readonly name: string;
  readonly value: T;
}

export async function readContents(sessions: Sessions, server: string): Promise<Contents> {
  const databases = await sessions.query(server, 'postgres', DATABASES);
  const names = databases.map(({ name }) => String(name));
  const found = names.map(async (name) => [name, await readDatabase(sessions, server, name)]);
  return Object.fromEntries(await Promise.all(found)) as Contents;
}

async function readDatabase(
  sessions: Sessions,
  server: string,
  database: string,
): Promise<DatabaseContents> {
  const ask = async <T>(text: string): Promise<readonly T[]> =>
    (await sessions.query(server, database, text)) as readonly T[];
  const tables: [string, TableContents][] = [];
  for (const table of await ask<TableRow>(TABLES)) {
    const { name, tablespace, unlogged, standby, inspectable, indexes } = table;
    const isHidden = unlogged && standby;
    const rows = isHidden ? [] : await ask<Named<string>>(rowsOf(name));
    // A subscription can add rows between the two scans.
    const indexed =
      isHidden || name === FEED ? rows.map((row) => row.name) : await readIndexedKeys(ask, name);
    const pages = inspectable && !isHidden ? await ask<Named<string>>(wrongPagesOf(name)) : [];
    const found = { ...withIndexErrors(byName(rows), indexed), ...byName(pages) };
    tables.push([name, { rows: found, tablespace, indexes, isUnlogged: unlogged }]);
  }
  return {
    tables: Object.fromEntries(tables),
    sequences: byName(await ask<Named<number>>(SEQUENCES)),
    largeObjects: byName(await ask<Named<string>>(OBJECTS)),
  };
}

/** An index-only scan trusts the visibility map, so it shows damage that a sequential scan hides. */
async function readIndexedKeys(
  ask: <T>(text: string) => Promise<readonly T[]>,
  table: string,
): Promise<readonly string[]> {
  await ask('set enable_seqscan = off; set enable_bitmapscan = off');
  const rows = await ask<{ readonly n: number }>(`select n from ${table} order by n`);
  await ask('reset enable_seqscan; reset enable_bitmapscan');
  return rows.map(({ n }) => String(n));
}

/** Marks each row that the index does not return exactly once. */
function withIndexErrors(
  rows: TableContents['rows'],
  indexed: readonly string[],
): TableContents['rows'] {
  const counts = new Map(Object.keys(rows).map((key) => [key, 0]));
  for (const key of indexed) counts.set(key, (counts.get(key) ?? 0) + 1);
  const wrong = [...counts].filter(([key, count]) => count !== 1 || !(key in rows));
  return {
    ...rows,
    ...Object.fromEntries(wrong.map(([key, count]) => [key, `${count} times in the index`])),
  };
}

/** Builds a query that reads all rows from the heap and verifies their checksums. */
const rowsOf = (table: string): string =>
  `select n::text as name, case pad when ${pad('v')} then v else v || ', damaged' end as value from ${table}`;

/** Earlier scans mark the index entries of deleted rows as dead, which can hide a wrong visibility map. */
const wrongPagesOf = (table: string): string =>
  `select 'page ' || blkno as name, 'wrongly all-visible' as value from pg_visibility('${table}')
    where all_visible and not pd_all_visible`;

const byName = <T>(rows: readonly Named<T>[]): Readonly<Record<string, T>> =>
  Object.fromEntries(rows.map(({ name, value }) => [name, value]));
