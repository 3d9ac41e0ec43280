/** Queries for monitoring a recovery and inspecting the restored data. */
import { IMPORT_OBJECT_PREFIX } from '../../adapters/postgres/import/sql';

/** Queries the time of the last replayed transaction, and the current timeline. */
export const RECOVERY_STATUS_SQL = `
with role as materialized (select pg_is_in_recovery() as is_recovering)
select
  to_char(pg_last_xact_replay_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.USZ') as at,
  case when is_recovering then
    greatest(
      (select timeline_id from pg_control_checkpoint()),
      (select min_recovery_end_timeline from pg_control_recovery()))
  else
    ('x' || substr(pg_walfile_name(pg_current_wal_flush_lsn()), 1, 8))::bit(32)::int
  end as timeline
from role`;

export interface RecoveryStatusRow {
  readonly at: string | null;
  readonly timeline: number | null;
}

export const LIST_DATABASES_SQL = `
select datname as database, pg_database_size(oid)::text as bytes
  from pg_database where datallowconn and datconnlimit <> -2 order by datname`;

/**
 * Databases left by an interrupted `DROP DATABASE` (catalog/pg_database.h,
 * `DATCONNLIMIT_INVALID_DB`).
 */
export const INVALID_DATABASES_SQL = `
select datname as database from pg_database where datconnlimit = -2 order by 1`;

/** The subscriptions that still follow the source of an import. A cutover disables them. */
export const IMPORT_SUBSCRIPTIONS_SQL = `
select subname from pg_subscription
 where subenabled and starts_with(subname, '${IMPORT_OBJECT_PREFIX}')`;

export const HAS_AMCHECK_SQL = `
select exists (select from pg_available_extensions where name = 'amcheck') as is_available`;

/**
 * All relations that store rows, including partitions and system catalogs. Excludes unlogged
 * tables, which are empty after recovery, and foreign tables.
 */
export const LIST_TABLES_SQL = `
select c.oid::regclass::text as name
  from pg_class c
 where c.relkind in ('r', 'm') and c.relpersistence = 'p' and c.relispopulated
 order by 1`;

/** Before PostgreSQL 17, the check can report correct bits, and there are no incremental backups. */
export const HAS_VISIBILITY_CHECK_SQL = `
select from pg_available_extensions
 where name = 'pg_visibility' and current_setting('server_version_num')::int >= 170000`;

/** A temporary function works wherever the extension is installed. A prepared transaction can lock a table. */
export const WRONG_VISIBILITY_MAPS_SQL = [
  `create function pg_temp.check_visible(regclass, t_ctid out tid) returns setof tid
     as '$libdir/pg_visibility', 'pg_check_visible' language c strict`,
  `with tables as materialized (
     select c.oid from pg_class c join pg_am a on a.oid = relam
      where relkind in ('r', 'm', 't') and amname = 'heap' and relpersistence = 'p'
        and c.oid not in (select relation from pg_locks
                           where relation is not null and mode = 'AccessExclusiveLock'))
   select oid::regclass from tables where exists (select from pg_temp.check_visible(oid))`,
];
