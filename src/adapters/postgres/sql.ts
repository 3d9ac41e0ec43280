/** SQL statements that pgswarm runs on the local server. */
import { KEPT_DATABASE_PREFIX } from '../../core/backups/load';
import { ENDPOINT_ROLE, PASSWORD_LOOKUP_DATABASE, REPLICATION_ROLE } from '../../core/base/names';
import { STAGING_DATABASE_PREFIX } from '../../core/databases/dump-file/sql';
import { DATA_PARAMETERS } from '../../core/databases/temporary-settings';

/**
 * The `application_name` used while cloning. It differs from the server name so that the connection
 * is not counted as a standby.
 */
export const CLONE_APPLICATION_NAME = 'pgswarm clone';

/** Finds the session that blocks replay: a lock holder, or else the oldest transaction with a snapshot. */
const REPLAY_BLOCKER_SQL = `
select s.pid, s.usename, s.query
  from pg_stat_activity startup, pg_stat_activity s,
       lateral (select exists (
         select from pg_locks wanted join pg_locks held using (locktype, database, relation)
          where wanted.pid = startup.pid and not wanted.granted
            and held.pid = s.pid and held.granted)) as lock(is_held)
 where startup.backend_type = 'startup'
   and (startup.wait_event_type in ('Lock', 'BufferPin')
        or startup.wait_event like 'RecoveryConflict%')
   and s.backend_type = 'client backend' and s.pid <> pg_backend_pid()
   and (is_held or s.backend_xmin is not null)
 order by is_held desc, s.xact_start limit 1`;

export const TERMINATE_REPLAY_BLOCKER_SQL = `
select pid, usename, pg_terminate_backend(pid) from (${REPLAY_BLOCKER_SQL}) blocker`;

/**
 * Queries the server's role and replication status. Primary-only and standby-only functions are
 * guarded by CASE expressions to avoid errors.
 */
export const SERVER_STATUS_SQL = `
with role as materialized (
  select
    pg_is_in_recovery() as is_standby,
    -- A restarted standby starts streaming, or waits for WAL, only after replaying all local WAL
    -- (xlogrecovery.c, WaitForWALToBecomeAvailable). Check this before reading the LSNs.
    pg_last_wal_receive_lsn() is not null or exists (
      select from pg_stat_activity
       where backend_type = 'startup'
         and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')) as has_read_all)
select
  is_standby,
  (select system_identifier::text from pg_control_system()) as system_identifier,
  case when is_standby then
    greatest(
      (select timeline_id from pg_control_checkpoint()),
      (select min_recovery_end_timeline from pg_control_recovery()),
      (select received_tli from pg_stat_get_wal_receiver()))
  else
    -- Right after a promotion, the last checkpoint is still on the old timeline.
    ('x' || substr(pg_walfile_name(pg_current_wal_flush_lsn()), 1, 8))::bit(32)::int
  end as timeline,
  case when not is_standby then pg_current_wal_flush_lsn() end as lsn,
  (select redo_lsn from pg_control_checkpoint()) as redo_lsn,
  -- A restarted WAL receiver begins at the start of a segment, so it can be behind the replay LSN.
  case when is_standby and has_read_all then
    greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
  end as received_lsn,
  case when is_standby then pg_last_wal_replay_lsn() end as replayed_lsn,
  (select latest_end_lsn from pg_stat_get_wal_receiver()) as upstream_lsn,
  case when is_standby then pg_get_wal_replay_pause_state() <> 'not paused' end as is_paused,
  case when is_standby then (
    select json_build_object('pid', pid, 'user', usename, 'query', query)
      from (${REPLAY_BLOCKER_SQL}) blocker) end as blocker,
  -- Processes reload the configuration independently, so do not report the value right after a
  -- reload. WAL senders reload before they process the next message from their standby.
  case when
    clock_timestamp() not between pg_conf_load_time() and pg_conf_load_time() + interval '1 s'
  then current_setting('synchronous_standby_names') end as sync_names,
  -- The checkpointer sets the flag that makes commits wait for standbys. Writing and syncing files
  -- can delay its reload for a long time, but these two wait events show that it has reloaded.
  exists (
    select from pg_stat_activity
     where backend_type = 'checkpointer'
       and wait_event in ('CheckpointerMain', 'CheckpointWriteDelay')) as sync_in_force,
  (select json_build_object('status', status, 'host', sender_host,
       'writtenLsn', written_lsn, 'flushedLsn', flushed_lsn)
     from pg_stat_get_wal_receiver() where status is not null) as receiver,
  (select coalesce(json_agg(json_build_object(
       'server', application_name, 'state', state, 'sentLsn', sent_lsn,
       'writtenLsn', write_lsn, 'flushedLsn', flush_lsn, 'replayedLsn', replay_lsn,
       'writeDelayMs', extract(epoch from write_lag) * 1000,
       'flushDelayMs', extract(epoch from flush_lag) * 1000,
       'replayDelayMs', extract(epoch from replay_lag) * 1000,
       'syncState', sync_state) order by application_name), '[]')
     from pg_stat_replication
    where usename = '${REPLICATION_ROLE}' and application_name <> '${CLONE_APPLICATION_NAME}') as standbys
from role`;

/**
 * How long an inactive slot may hold back VACUUM. If a standby is disconnected for longer, its
 * queries may be cancelled when it reconnects.
 */
const SLOT_XMIN_RETENTION = '5 min';

export const SERVER_DETAILS_SQL = `
select
  -- Recovery target settings have no effect once the server is a primary.
  (select coalesce(json_agg(name order by name), '[]') from pg_settings
    where pending_restart and name !~ '^recovery_target') as "pendingRestart",
  exists (select from pg_database where datname = $1)
    and exists (select from pg_authid where rolname = $2) as "isProvided",
  to_json(array(select datname::text from pg_database where not datallowconn and not datistemplate
    order by oid limit 100)) as "closedDatabases",
  exists (select from pg_database, pg_roles
    where datname = '${PASSWORD_LOOKUP_DATABASE}' and rolname = '${ENDPOINT_ROLE}'
      and datallowconn and datconnlimit = -1
      and has_database_privilege(pg_roles.oid, pg_database.oid, 'connect')) as "hasLookupDatabase",
  split_part(current_setting('server_version'), ' ', 1) as version,
  json_build_object(
    'used', (select count(*) from pg_stat_activity where backend_type = 'client backend'),
    'allowed', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      - coalesce(current_setting('reserved_connections', true)::int, 0)) as connections,
  (select coalesce(json_agg(json_build_object(
       'name', slot_name, 'active', active, 'lost', coalesce(wal_status = 'lost', false),
       'restartLsn', restart_lsn,
       'hasRows', not active and xmin is not null and catalog_xmin is null,
       -- On a standby, the xmin of an unused slot is left over from when this server was the
       -- primary, and would be sent upstream with all feedback. On a primary, the standby may
       -- reconnect soon, and its logical slots (catalog_xmin) would be invalidated if the rows were
       -- removed.
       'keepsRows', coalesce(not active and wal_status <> 'lost' and case when pg_is_in_recovery()
         then xmin is not null or catalog_xmin is not null
         else xmin is not null and catalog_xmin is null and
           (to_jsonb(slot) ->> 'inactive_since')::timestamptz < now() - interval '${SLOT_XMIN_RETENTION}'
         end, false)) order by slot_name), '[]')
     from pg_replication_slots slot
    where slot_type = 'physical' and not temporary and starts_with(slot_name, 'pgswarm_')) as slots,
  (select coalesce(json_agg(json_build_object(
       'name', slot_name,
       'failover', coalesce((columns ->> 'failover')::boolean, false),
       'synced', coalesce((columns ->> 'synced')::boolean, false),
       -- A synchronized slot is temporary until its initial synchronization is complete.
       'usable', not temporary and wal_status is distinct from 'lost'
         and columns ->> 'invalidation_reason' is null
         and (columns ->> 'conflicting')::boolean is distinct from true,
       'active', active,
       'confirmedLsn', confirmed_flush_lsn) order by slot_name), '[]')
     from pg_replication_slots slot, to_jsonb(slot) as columns
    where slot_type = 'logical' and (not temporary or (columns ->> 'synced')::boolean)) as "logicalSlots",
  (select pid from pg_stat_activity
    where backend_type = 'slotsync worker' and exists (
      select from pg_replication_slots slot
       where slot_type = 'logical' and temporary and (to_jsonb(slot) ->> 'synced')::boolean)
    limit 1) as "slotCopier",
  pg_is_in_recovery() and coalesce(current_setting('sync_replication_slots', true) = 'on', false)
    and not exists (select from pg_stat_activity where backend_type = 'slotsync worker') as "lacksSlotCopier"`;

/**
 * Logs the snapshot that a standby needs to finish synchronizing logical slots (PostgreSQL 16+).
 */
export const LOG_STANDBY_SNAPSHOT_SQL = 'select pg_log_standby_snapshot()';

export const IS_STANDBY_SQL =
  'select pg_is_in_recovery() as is_standby, pg_last_wal_replay_lsn() as replayed_lsn';
/** Starts a promotion without waiting for it, because pg_promote polls only every 100 ms. */
export const PROMOTE_SQL = 'select pg_promote(false)';
export const CHECKPOINT_SQL = 'checkpoint';
/**
 * Fills most of the current WAL segment with dummy messages before a shutdown. Otherwise PostgreSQL
 * pads the segment with zeros and sends them to every standby while clients cannot write. The
 * statement does nothing if logical slots exist, because subscribers would receive the messages. It
 * is throttled to about 40 MB/s so that commits and synchronous replication are not stalled.
 */
export const FILL_WAL_SEGMENT_SQL = `
select count(pg_logical_emit_message(false, 'pgswarm', repeat(' ', 262144))), count(pg_sleep(0.006))
  from generate_series(1, (
    select (bytes - pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0') % bytes - 2097152)::int / 262144
      from (select setting::int as bytes from pg_settings where name = 'wal_segment_size') as segment))
 where not exists (select from pg_replication_slots where slot_type = 'logical')`;
/**
 * Switches to a new WAL segment and returns the name of the last completed segment. If the open
 * segment is empty, no switch occurs. Every transaction committed by `atMs` is in the returned
 * segment or an earlier segment.
 */
export const SWITCH_WAL_SQL = `
select
  (extract(epoch from clock_timestamp()) * 1000)::float8 as "atMs",
  pg_walfile_name(pg_switch_wal() - 1) as file`;

export interface WalSwitchRow {
  readonly atMs: number;
  readonly file: string;
}
export const CURRENT_SETTING_SQL = 'select current_setting($1) as value';
export const HAS_SETTING_SQL = 'select from pg_settings where name = $1';

/** Queries the WAL summarizer's progress (PostgreSQL 17+). */
export const WAL_SUMMARIZER_STATE_SQL = `
select
  current_setting('summarize_wal') = 'on' as "isOn",
  summarizer_pid as pid,
  exists (select from pg_stat_activity
           where pid = summarizer_pid and wait_event = 'WalSummarizerError') as "hasFailed",
  pending_lsn as "readLsn",
  case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
       else pg_current_wal_flush_lsn() end as "walLsn",
  (select count(distinct substr(name, 1, 8)) from pg_ls_waldir()
    where name ~ '^[0-9A-F]{24}$')::int as timelines
from pg_get_wal_summarizer_state()`;

/**
 * Lists errors in `pg_hba.conf`. `pg_hba_file_rules` reads the file from disk, so it includes
 * changes that have not been loaded yet.
 */
export const HBA_ERRORS_SQL = `
select 'line ' || line_number as line, error from pg_hba_file_rules
 where error is not null order by line_number`;

/** Creates a slot that reserves WAL immediately, so that a clone can start from it. */
export const CREATE_SLOT_SQL = `
select pg_create_physical_replication_slot($1, true)
 where not exists (select from pg_replication_slots where slot_name = $1)`;
export const DROP_SLOT_SQL = `
select pg_drop_replication_slot(slot_name)
  from pg_replication_slots where slot_name = $1 and not active`;

/**
 * Drops an inactive logical slot, but only if the server is a standby. Synchronized slots are
 * skipped because PostgreSQL does not allow dropping them.
 */
export const DROP_STALE_LOGICAL_SLOT_SQL = `
select pg_drop_replication_slot(slot_name)
  from pg_replication_slots slot
 where slot_name = $1 and slot_type = 'logical' and not active and pg_is_in_recovery()
   and (to_jsonb(slot) ->> 'synced')::boolean is not true`;

/** Disconnects logical subscribers, which reconnect automatically. */
export const DISCONNECT_WAL_CONSUMERS_SQL = `
select pg_terminate_backend(active_pid)
  from pg_replication_slots where slot_type = 'logical' and active and not pg_is_in_recovery()
union all
select pg_terminate_backend(pid)
  from pg_stat_activity
 where backend_type = 'walsender' and application_name = '${CLONE_APPLICATION_NAME}'`;

export const ADVANCE_SLOT_SQL = `
select pg_replication_slot_advance(slot_name, $2::pg_lsn)
  from pg_replication_slots where slot_name = $1 and not active`;

/** Selects a fallback database that accepts connections and is not a template. */
export const FALLBACK_DATABASE_SQL = `
select datname as name from pg_database
 where datallowconn and not datistemplate and datconnlimit <> -2 order by oid limit 1`;

export const FIND_ROLE_SQL = `
select rolpassword, rolcanlogin, rolreplication,
       rolconnlimit = -1 and coalesce(rolvaliduntil = 'infinity', true) as is_unlimited,
       (select coalesce(json_agg(each), '[]') from pg_db_role_setting, unnest(setconfig) as each
         where setrole = r.oid and setdatabase = 0) as settings
  from pg_authid r where rolname = $1`;
/** Lists all roles with the attributes that are compared with the spec. */
export const LIST_ROLES_SQL = `
select rolname as name, rolcanlogin as "canLogin", rolconnlimit as "connectionLimit",
       rolpassword as verifier, rolreplication as "canReplicate", rolbypassrls as "canBypassRls",
       rolcreatedb as "canCreateDatabases", rolcreaterole as "canCreateRoles",
       (select coalesce(json_object_agg(datname, setconfig), '{}')
          from pg_db_role_setting join pg_database d on d.oid = setdatabase
         where setrole = r.oid) as "databaseSettings",
       (select coalesce(json_agg(pg_get_userbyid(m.roleid)), '[]')
          from pg_auth_members m where m.member = r.oid) as "memberOf",
       (select coalesce(json_agg(each), '[]') from pg_db_role_setting, unnest(setconfig) as each
         where setrole = r.oid and setdatabase = 0) as settings
  from pg_authid r`;
export const LIST_DATABASES_SQL = `
select oid, datname as name, pg_get_userbyid(datdba) as owner, datconnlimit as "connectionLimit",
       -- PostgreSQL 17 renamed daticulocale to datlocale.
       coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', datcollate) as locale,
       (select coalesce(json_agg(each), '[]') from pg_db_role_setting, unnest(setconfig) as each
         where setrole = 0 and setdatabase = d.oid) as settings
  from pg_database d`;
export const LIST_EXTENSIONS_SQL =
  'select extname as name, extversion as version from pg_extension';

export const DATABASE_OWNER_SQL = `
select pg_get_userbyid(datdba) as owner from pg_database where datname = $1`;
/**
 * The functions that the replication role needs for pg_rewind (manual: "pg_rewind", Notes), for
 * previews of the current data, and for upstream checks. Most are executable by PUBLIC by default,
 * but are listed because users may revoke that privilege.
 */
const REPLICATION_FUNCTIONS = [
  'pg_switch_wal()',
  'pg_ls_dir(text, boolean, boolean)',
  'pg_stat_file(text, boolean)',
  'pg_read_binary_file(text)',
  'pg_read_binary_file(text, bigint, bigint, boolean)',
  'pg_control_checkpoint()',
  'pg_current_wal_flush_lsn()',
  'pg_current_wal_insert_lsn()',
  'pg_is_in_recovery()',
  'pg_size_bytes(text)',
  'pg_tablespace_location(oid)',
  'current_setting(text)',
  'set_config(text, text, boolean)',
];
/** Generates GRANT statements for the privileges that the replication role lacks. */
export const MISSING_REPLICATION_GRANTS_SQL = `
select format('grant %s to ${REPLICATION_ROLE}', lacking) as statement from (
  select 'execute on function pg_catalog.' || name
    from unnest('{"${REPLICATION_FUNCTIONS.join('","')}"}'::text[]) as name
   where not has_function_privilege('${REPLICATION_ROLE}', name, 'execute')
  union all
  select format('connect on database %I', datname) from pg_database
   where datname in (current_database(), 'template1')
     and not has_database_privilege('${REPLICATION_ROLE}', oid, 'connect')
  union all
  select 'pg_checkpoint' where not pg_has_role('${REPLICATION_ROLE}', 'pg_checkpoint', 'member')
  union all
  select 'usage on schema pg_catalog'
   where not has_schema_privilege('${REPLICATION_ROLE}', 'pg_catalog', 'usage')
  union all
  select 'select on pg_catalog.pg_tablespace'
   where not has_table_privilege('${REPLICATION_ROLE}', 'pg_tablespace', 'select')
) as rights(lacking)`;

/**
 * Generates GRANT statements for the privileges that the endpoint role lacks. $1 is the fallback
 * database for password lookups.
 */
export const MISSING_ENDPOINT_GRANTS_SQL = `
select format('grant pg_read_all_data to ${ENDPOINT_ROLE}') as statement
 where not pg_has_role('${ENDPOINT_ROLE}', 'pg_read_all_data', 'usage')
union all
select format('grant connect on database %I to ${ENDPOINT_ROLE}', datname)
  from pg_database where datname in ($1, '${PASSWORD_LOOKUP_DATABASE}') and datconnlimit <> -2
   and not has_database_privilege('${ENDPOINT_ROLE}', oid, 'connect')`;

/**
 * Lists endpoint login roles that are obsolete after a key rotation. $1 contains the roles that are
 * still in use.
 */
export const OBSOLETE_ENDPOINT_LOGINS_SQL = `
select rolname::text as name from pg_roles
 where starts_with(rolname, '${ENDPOINT_ROLE}_') and rolname <> all ($1::text[])`;

/**
 * Returns the system identifier, version and size of the server from which a base backup is taken.
 */
export const BACKUP_SOURCE_INFO_SQL = `
select
  (select system_identifier::text from pg_control_system()) as system_identifier,
  split_part(current_setting('server_version'), ' ', 1) as version,
  (select sum(pg_database_size(oid))::text from pg_database) as database_bytes`;

export const CLOSED_DATABASE = 'does not allow connections';
/**
 * Lists all databases except `template0`, which is identical in every installation, and the temporary
 * ones of a load. If a database does not accept connections, the `lacking` column explains why.
 */
export const DATABASES_TO_DUMP_SQL = `
select oid::text as folder, datname as name,
  case when datconnlimit = -2 then 'left invalid by an interrupted DROP DATABASE'
       when datallowconn then null
       when starts_with(datname, '${KEPT_DATABASE_PREFIX}') then 'kept by an interrupted load'
       else '${CLOSED_DATABASE}' end as lacking
  from pg_database
 where datname <> 'template0' and not starts_with(datname, '${STAGING_DATABASE_PREFIX}') order by oid`;
export const CONNECTION_LIMIT_SQL = `
select datconnlimit as "limit" from pg_database where datname = current_database()`;
/** Lists the non-superusers that own tables or sequences in this database. */
export const TABLE_OWNERS_SQL = `
select distinct rolname as owner
  from pg_class join pg_roles on pg_roles.oid = relowner
 where relkind in ('r', 'S') and not rolsuper`;
/**
 * Lists the table-of-contents entries for the data in superuser-owned tables and sequences, in the
 * format used by `pg_restore --list`.
 */
export const SUPERUSER_OWNED_TOC_ENTRIES_SQL = `
select translate(
         concat_ws(' ', case relkind when 'S' then 'SEQUENCE SET' else 'TABLE DATA' end, nspname, relname, rolname),
         e'\\r\\n', '  ') as entry
  from pg_class
  join pg_roles on pg_roles.oid = relowner
  join pg_namespace on pg_namespace.oid = relnamespace
 where relkind in ('r', 'S') and rolsuper and nspname not in ('pg_catalog', 'information_schema', 'pg_toast')`;
/**
 * Checks whether the server was made read-only because it ran out of disk space for WAL. The query
 * reads the configuration files, because pgswarm's own sessions override the setting.
 */
export const IS_READ_ONLY_SQL = `
select from pg_file_settings
 where name = 'default_transaction_read_only' and setting = 'on' and applied`;
/**
 * Queries the settings that another server needs in order to restore a dump from this one, mainly
 * preloaded libraries and their parameters.
 */
export const DUMP_REQUIRED_SETTINGS_SQL = `
select name, current_setting(name) as value from pg_settings
 where name = any('{${DATA_PARAMETERS.join()}}')
    or name like '%.%' and source = 'configuration file'`;
export const TOTAL_DATABASE_SIZE_SQL = `
select coalesce(sum(pg_database_size(oid)), 0)::text as bytes from pg_database`;

/** Quotes an arbitrary identifier (manual: "Identifiers and Key Words"). */
export const quotePgIdentifier = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** Creates a temporary slot that retains WAL until the session ends. */
export const CREATE_BACKUP_SLOT_SQL = `
select pg_create_physical_replication_slot('pgswarm_backup_' || pg_backend_pid(), true, true)`;
export const START_BACKUP_SQL = 'select pg_backup_start($1, true)';
/** Checks that this session still holds its slot, and whether the server is now a standby. */
export const BACKUP_SESSION_STATE_SQL = `
select
  exists (
    select from pg_replication_slots where temporary and active_pid = pg_backend_pid()) as "isHeld",
  pg_is_in_recovery() as "isStandby"`;
/**
 * Ends the backup without waiting for WAL archiving, because the WAL is copied directly from this
 * server.
 */
export const STOP_BACKUP_SQL = `
select lsn, labelfile as label, spcmapfile as tablespaces from pg_backup_stop(false)`;
/**
 * Queries the server's timeline after a backup. The result is the timeline on which the backup
 * ended, or one of its descendants.
 */
export const BACKUP_END_TIMELINE_SQL = `
select case when pg_is_in_recovery() then
    (select min_recovery_end_timeline from pg_control_recovery())
  else ('x' || substr(pg_walfile_name(pg_current_wal_flush_lsn()), 1, 8))::bit(32)::int
  end as timeline`;
