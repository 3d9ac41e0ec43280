/** SQL statements that run on the upstream as the replication role. */

export const UPSTREAM_APPLICATION_NAME = 'pgswarm rejoin';

/**
 * Queries the size of the upstream's data and WAL. The query calls only the functions in
 * `REPLICATION_FUNCTIONS`, so the replication role needs no additional privileges. Other entries in a
 * tablespace location, such as `lost+found`, may not be readable directories.
 */
export const UPSTREAM_SIZE_SQL = `
select
  (select coalesce(sum(file.size), 0)
     from (select 'base' as folder
            union all
           select 'pg_tblspc/' || oid || '/' || version
             from pg_ls_dir('pg_tblspc', true, false) oid,
                  pg_ls_dir('pg_tblspc/' || oid, true, false) version
            where version ~ '^PG_[0-9]+_[0-9]+$') place,
          pg_ls_dir(folder, true, false) database,
          pg_ls_dir(folder || '/' || database, true, false) name,
          pg_stat_file(folder || '/' || database || '/' || name, true) file
    where database ~ '^[0-9]+$')::text as data_bytes,
  (select count(*) * pg_size_bytes(current_setting('wal_segment_size'))
     from pg_ls_dir('pg_wal', true, false) name where length(name) = 24)::text as wal_bytes`;

/**
 * Checks whether a WAL segment exists on the given timeline or a later one. A WAL sender can
 * substitute a segment from a later timeline, but never from an earlier one (walsender.c,
 * `WalSndSegmentOpen`). In a segment name, the first 8 digits are the timeline and the last 16 are
 * the position.
 */
export const HAS_WAL_SEGMENT_SQL = `
select exists (select from pg_ls_dir('pg_wal', true, false) name
                where length(name) = 24 and right(name, 16) = right($1, 16)
                  and name collate "C" >= $1) as found`;

/**
 * Reads part of a segment from the newest timeline that has it. Also returns the flush LSN taken
 * before the read; WAL before that LSN is final.
 */
export const READ_WAL_SQL = `
with here as materialized (select pg_current_wal_flush_lsn() as lsn)
select here.lsn as "endLsn", newest.name as segment,
       encode(pg_read_binary_file('pg_wal/' || newest.name, $2, $3, true), 'base64') as bytes
  from here,
       (select max(name collate "C") as name
          from pg_ls_dir('pg_wal', true, false) name
         where length(name) = 24 and right(name, 16) = right($1, 16)
           and name collate "C" >= $1) newest`;

export const CHECKPOINT_TIMELINE_SQL =
  'select timeline_id as timeline from pg_control_checkpoint()';

/**
 * Lists the tablespace locations that a clone will contain. It reads the symlinks rather than the
 * catalog, because recovery to a point during or just before CREATE TABLESPACE leaves an
 * uncataloged symlink that pg_basebackup still sends. In-place tablespaces have relative paths and
 * are excluded.
 */
export const TABLESPACE_LOCATIONS_SQL = `
select pg_tablespace_location(oid) as location
  from (select name::oid as oid from pg_ls_dir('pg_tblspc', true, false) name
         where name ~ '^[0-9]+$' offset 0) link
 where starts_with(pg_tablespace_location(oid), '/') order by 1`;
