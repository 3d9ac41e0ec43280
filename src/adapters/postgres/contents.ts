/** Inspects every database. This runs infrequently because it needs one connection per database. */
import { MAX_LISTED_NAMES } from '../../core/postgres/contents';
import {
  type CollationMismatch,
  type DatabaseWarningsReport,
  type LogicalSlot,
  type TruncatedNameList,
} from '../../core/postgres/types';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';

/** The queries visit every relation, and a database can have hundreds of thousands. */
const TIMEOUT_MS = 100_000;
const UNKNOWN_DATABASE = '3D000';

const OPEN_DATABASES = `
select datname as name from pg_database
 where datallowconn and datconnlimit <> -2 order by datname`;

/**
 * Lists logical replication slots. Slots synchronized from the primary (PostgreSQL 17 and later)
 * are excluded because PostgreSQL manages them.
 */
const LOGICAL_SLOTS = `
select slot_name as name, active,
  (pg_wal_lsn_diff(
    case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end,
    restart_lsn)::bigint / (64 * 1024 * 1024) * 64 * 1024 * 1024)::float8 as "keptBytes"
  from pg_replication_slots slot
 where slot_type = 'logical' and not temporary and wal_status <> 'lost'
   and coalesce(to_jsonb(slot) ->> 'synced', 'false') = 'false'
 order by slot_name`;

const UNLOGGED_TABLES = `
select oid::regclass::text as name from pg_class where relkind = 'r' and relpersistence = 'u'`;

/**
 * Finds libraries, unlogged tables, and collations whose version has changed. Only collations used by an index
 * are checked, because a version change does not matter for the others and checking all of them is
 * slow. The version of the default collation (OID 100) is stored in pg_database. For the C library, a
 * collation's version is that of the library. PostgreSQL has no function for the version of ICU.
 */
const DATABASE_CONTENTS = `
with used as materialized (
  select indexrelid, collid from pg_index, unnest(indcollation) collid
   where collid <> 0
), changed as materialized (
  select c.oid, quote_ident(nspname) || '.' || quote_ident(collname) as name, collprovider as provider,
         collversion as recorded, pg_collation_actual_version(c.oid) as actual
    from pg_collation c join pg_namespace n on n.oid = collnamespace
   where c.oid in (select collid from used) and collversion is not null
  union all
  select 100, null, datlocprovider, datcollversion, pg_database_collation_actual_version(oid)
    from pg_database where datname = current_database()
), differing as (
  select * from changed where recorded <> actual
), indexes as (
  select distinct indexrelid::regclass::text as name
    from used where collid in (select oid from differing)
), tables as (${UNLOGGED_TABLES}
), libraries as materialized (
  select distinct substring(probin from '^(?:\\$libdir/)?([^/]+?)(?:\\.so)?$') as name
    from pg_proc where oid >= 16384 and probin is not null
)
select
  to_json(array(
    select libraries.name from libraries, pg_config where pg_config.name = 'PKGLIBDIR'
       and (pg_stat_file(setting || '/' || libraries.name || '.so', true)).size is not null)) as libraries,
  to_json(array_remove(array(
    select distinct case provider
             when 'c' then 'glibc ' || actual
             when 'i' then substring(pg_read_file('/proc/self/maps') from 'libicui18n\\.so\\.\\d+') end
      from changed where recorded = actual and oid in (select collid from used)), null)) as collation_libraries,
  (select coalesce(json_agg(json_build_object(
     'collation', name, 'recorded', recorded, 'actual', actual) order by oid), '[]')
     from differing) as changed,
  json_build_object('count', (select count(*) from indexes),
    'names', array(select name from indexes order by name limit $1)) as indexes,
  json_build_object('count', (select count(*) from tables),
    'names', array(select name from tables order by name limit $1)) as tables`;

interface Row {
  readonly changed: CollationMismatch['changed'];
  readonly libraries: readonly string[];
  readonly collation_libraries: readonly string[];
  readonly indexes: TruncatedNameList;
  readonly tables: TruncatedNameList;
}

type InDatabase<T> = T & { readonly database: string };

/** Runs a query in every database that allows connections. */
export async function queryEachDatabase<T extends object>(
  address: LocalPostgresAddress,
  text: string,
  values: readonly unknown[],
  onDatabase?: () => void,
): Promise<readonly InDatabase<T>[]> {
  const found: InDatabase<T>[] = [];
  for (const { name: database } of await query<{ name: string }>(address, OPEN_DATABASES, [])) {
    const rows = await query<T>({ ...address, database }, text, values).catch((error: unknown) => {
      // Skip a database that was dropped concurrently.
      if ((error as { code?: string }).code !== UNKNOWN_DATABASE) throw error;
      return [];
    });
    for (const row of rows) found.push({ ...row, database });
    onDatabase?.();
  }
  return found;
}

export async function inspectDatabases(
  address: LocalPostgresAddress,
  onDatabase?: () => void,
): Promise<DatabaseWarningsReport> {
  const rows = await queryEachDatabase<Row>(
    address,
    DATABASE_CONTENTS,
    [MAX_LISTED_NAMES],
    onDatabase,
  );
  const libraries = [...new Set(rows.flatMap((row) => row.libraries))].toSorted();
  return {
    collations: rows
      .filter(({ changed }) => changed.length > 0)
      .map(({ database, changed, indexes }) => ({ database, changed, indexes })),
    ...(libraries.length === 0 ? {} : { libraries }),
    collationLibraries: [...new Set(rows.flatMap((row) => row.collation_libraries))].toSorted(),
    unlogged: collectUnloggedTables(rows),
    slots: await query<LogicalSlot>(address, LOGICAL_SLOTS, []),
  };
}

/** Much faster than a full inspection. */
export async function listUnloggedTables(
  address: LocalPostgresAddress,
  onDatabase?: () => void,
): Promise<TruncatedNameList> {
  const rows = await queryEachDatabase<{ name: string }>(address, UNLOGGED_TABLES, [], onDatabase);
  const names = rows.slice(0, MAX_LISTED_NAMES).map(({ database, name }) => `${database}: ${name}`);
  return { count: rows.length, names };
}

function collectUnloggedTables(rows: readonly InDatabase<Row>[]): TruncatedNameList {
  const names = rows.flatMap((row) => row.tables.names.map((name) => `${row.database}: ${name}`));
  const count = rows.reduce((sum, { tables }) => sum + tables.count, 0);
  return { count, names: names.slice(0, MAX_LISTED_NAMES) };
}

async function query<T extends object>(
  address: LocalPostgresAddress,
  text: string,
  values: readonly unknown[],
): Promise<readonly T[]> {
  return await withLocalConnection(address, (connection) =>
    connection.query<T>(text, { values, timeoutMs: TIMEOUT_MS }),
  );
}
