/** Reads PostgreSQL's statistics views. The queries take no lock on a user's table and write no WAL. */
import {
  MAX_SAMPLED_OBJECTS,
  type ActivitySample,
  type Writer,
} from '../../core/databases/activity/sample';
import { LOGIN_DISABLED_MARKER, ROTATION_NUMBER_SETTING } from '../../core/databases/logins';
import { type LocalConnection } from './local-connection';

const SAMPLE_TIMEOUT_MS = 10_000;
/** Measuring a database reads the size of each of its files. */
const SIZE_TIMEOUT_MS = 20_000;
const FIRST_VERSION_WITH_CHECKPOINTER_VIEW = 17;

const CLIENTS = `select * from pg_stat_activity
  where backend_type = 'client backend' and pid <> pg_backend_pid()`;
/** An interrupted DROP DATABASE leaves a row whose age PostgreSQL ignores. */
const DATABASES = 'select * from pg_database where datconnlimit <> -2';

/**
 * Waiting for an advisory lock or, in CREATE INDEX CONCURRENTLY, for a transaction can be intended.
 * A session that waits for a catalog during its login appears only in `pg_locks`.
 */
const LOCK_QUEUE = `
(
  with waiting as (
    select pid, waitstart from pg_locks
     where not granted and locktype not in ('advisory', 'virtualxid') and waitstart is not null)
  select json_build_object(
    'sessions', (select count(*) from waiting),
    'longestSeconds', extract(epoch from now() - first.waitstart),
    'blocker', (select json_build_object('pid', pid, 'role', usename, 'state', state)
                  from pg_stat_activity where pid = any (first.blockers)
                 order by wait_event_type is not distinct from 'Lock', xact_start limit 1))
    from (select waitstart, pg_blocking_pids(pid) as blockers
            from (select * from waiting order by waitstart limit 1) longest) first)`;

const HORIZON = `
select to_json(holder) from (
  select 'slot' as kind, slot_name::text as name, greatest(age(xmin), age(catalog_xmin)) as age
    from pg_replication_slots where xmin is not null or catalog_xmin is not null
  union all
  select 'prepared', gid, age(transaction) from pg_prepared_xacts
  union all
  select case backend_type when 'walsender' then 'standby' else 'session' end,
         case backend_type when 'walsender' then application_name else pid::text end,
         greatest(age(backend_xid), age(backend_xmin))
    from pg_stat_activity
   where (backend_xid is not null or backend_xmin is not null) and pid <> pg_backend_pid()
     and backend_type <> 'autovacuum worker'
  order by age desc limit 1) holder`;

const counterAge = (age: string, setting: string): string => `
select json_build_object('database', datname, 'age', ${age}, 'freezeAge', current_setting('${setting}')::int)
  from databases order by ${age} desc, datallowconn desc limit 1`;

const DATABASE_STATISTICS = `
select coalesce(json_agg(json_build_object(
         'name', d.datname, 'transactionAge', age(datfrozenxid), 'multixactAge', mxid_age(datminmxid),
         'counters', to_jsonb(s) - 'datname' - 'stats_reset' - 'checksum_last_failure')), '[]')
  from (select * from databases order by oid limit ${MAX_SAMPLED_OBJECTS}) d
  join pg_stat_database s on s.datid = d.oid`;

const SLOTS = `
select coalesce(json_agg(slot), '[]') from (
  select slot_name as name, active as "isActive",
         case when restart_lsn is not null then greatest(0, case when pg_is_in_recovery()
           then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - restart_lsn) end as "retainedBytes"
    from pg_replication_slots where not temporary
   order by restart_lsn limit ${MAX_SAMPLED_OBJECTS}) slot`;

const LOGINS = `
select coalesce(json_agg(json_build_object(
         'name', rolname, 'canLogin', rolcanlogin, 'isExpired', coalesce(rolvaliduntil < now(), false),
         'isAtLimit', rolconnlimit >= 0 and rolconnlimit <= (select count(*) from clients where usesysid = r.oid),
         'hasPassword', (select a.rolpassword is not null from pg_authid a where a.oid = r.oid)
                        or coalesce('${ROTATION_NUMBER_SETTING}=${LOGIN_DISABLED_MARKER}' = any (rolconfig), false),
         'canConnect', coalesce((select has_database_privilege(r.oid, d.oid, 'connect')
                                   from databases d where datname = $3), true)) order by rolname), '[]')
  from pg_roles r where rolname = any ($1::name[])`;

/** The most specific setting applies (manual: "ALTER ROLE"). */
const READ_ONLY_DEFAULT = `
select json_build_object('writer', writer, 'role', rolname, 'database', datname)
  from json_array_elements($2) writer, lateral (
    select rolname, datname, split_part(setting, '=', 2)::boolean as is_on
      from pg_db_role_setting cross join unnest(setconfig) setting
      left join pg_roles r on r.oid = setrole
      left join databases d on d.oid = setdatabase
     where starts_with(setting, 'default_transaction_read_only=')
       and (setrole = 0 or rolname = writer ->> 'role') and (setdatabase = 0 or datname = writer ->> 'database')
     order by setrole = 0, setdatabase = 0 limit 1) applied
 where is_on limit 1`;

const COMMIT_DEFAULTS = `
select coalesce(json_agg(distinct lower(split_part(setting, '=', 2))), '[]')
  from pg_db_role_setting, unnest(setconfig) setting where starts_with(setting, 'synchronous_commit=')`;

const checkpoints = (majorVersion: number): string =>
  majorVersion >= FIRST_VERSION_WITH_CHECKPOINTER_VIEW
    ? "select json_build_object('timed', num_timed, 'requested', num_requested) from pg_stat_checkpointer"
    : "select json_build_object('timed', checkpoints_timed, 'requested', checkpoints_req) from pg_stat_bgwriter";

const buildSampleQuery = (majorVersion: number): string => `
with clients as (${CLIENTS}), databases as (${DATABASES})
select json_build_object(
  'startedAtSeconds', extract(epoch from pg_postmaster_start_time()),
  'sessions', (select coalesce(json_object_agg(state, count), '{}')
                 from (select state, count(*) from clients where state is not null group by state) states),
  'waitingSessions', (select count(*) from clients where wait_event_type = 'Lock'),
  'longestTransactionSeconds', (select greatest(0, extract(epoch from now() - min(xact_start))) from clients),
  'lockQueue', ${LOCK_QUEUE},
  'waitingCommit', (select pid || ' ' || query_start from clients
                     where wait_event = 'SyncRep' order by query_start limit 1),
  'helpers', (select coalesce(json_agg(json_build_object('pid', pid, 'type', backend_type)), '[]')
                from pg_stat_activity where backend_type in
                  ('startup', 'checkpointer', 'walwriter', 'background writer', 'archiver', 'autovacuum launcher')),
  'oldestPrepared', (select json_build_object('id', gid, 'database', database,
                              'seconds', extract(epoch from now() - prepared))
                       from pg_prepared_xacts order by prepared limit 1),
  'horizon', (${HORIZON}),
  'transactionAge', (${counterAge('age(datfrozenxid)', 'autovacuum_freeze_max_age')}),
  'multixactAge', (${counterAge('mxid_age(datminmxid)', 'autovacuum_multixact_freeze_max_age')}),
  'checksumFailures', (select coalesce(sum(checksum_failures), 0) from pg_stat_database),
  'checkpoints', (${checkpoints(majorVersion)}),
  'databases', (${DATABASE_STATISTICS}),
  'slots', (${SLOTS}),
  'logins', (${LOGINS}),
  'commitDefaults', (${COMMIT_DEFAULTS}),
  'readOnlyDefault', (${READ_ONLY_DEFAULT})) as sample`;

export interface SampleRequest {
  readonly majorVersion: number;
  readonly logins: readonly string[];
  readonly writers: readonly Writer[];
  readonly database: string;
}

export async function sampleActivity(
  connection: LocalConnection,
  { majorVersion, logins, writers, database }: SampleRequest,
): Promise<ActivitySample> {
  const row = await queryOne<{ sample: ActivitySample }>(
    connection,
    buildSampleQuery(majorVersion),
    {
      values: [logins, JSON.stringify(writers), database],
      timeoutMs: SAMPLE_TIMEOUT_MS,
    },
  );
  if (row === undefined) throw new Error('the activity query returned no rows');
  return row.sample;
}

/** Returns null if the database no longer exists. */
export async function measureDatabase(
  connection: LocalConnection,
  name: string,
): Promise<number | null> {
  const text = 'select pg_database_size(oid) as bytes from pg_database where datname = $1';
  const options = { values: [name], timeoutMs: SIZE_TIMEOUT_MS };
  return (await queryOne<{ bytes: number | null }>(connection, text, options))?.bytes ?? null;
}

/** The server must give up too, or abandoned sessions would fill the reserved connections. */
export async function queryOne<Row extends object>(
  connection: LocalConnection,
  text: string,
  options: { readonly values: readonly unknown[]; readonly timeoutMs: number },
): Promise<Row | undefined> {
  const { timeoutMs } = options;
  await connection.query(`set statement_timeout = ${timeoutMs}`, { timeoutMs });
  return (await connection.query<Row>(text, options))[0];
}
