/** The SQL with which a dump is loaded into temporary databases and then put in place. */
import { quoteSqlIdentifier, quoteSqlLiteral } from '../declared';
import { UNMARK_ROLES_BLOCK } from './new-roles';

export const STAGING_DATABASE_PREFIX = 'pgswarm_load_';

const IS_EXTENSION_MEMBER = (catalog: string, oid: string): string =>
  `exists (select from pg_depend e where e.classid = ${catalog} and e.objid = ${oid} and e.deptype = 'e')`;

/** Counts the tables, functions and other objects that users have created. */
export const USER_OBJECTS_SQL = `
select (select count(*) from pg_class c where oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'S', 'f')
           and relpersistence <> 't' and not ${IS_EXTENSION_MEMBER("'pg_class'::regclass", 'c.oid')})
     + (select count(*) from pg_proc p where oid >= 16384 and not ${IS_EXTENSION_MEMBER("'pg_proc'::regclass", 'p.oid')})
     + (select count(*) from pg_largeobject_metadata) as count`;

/** The number of rows is PostgreSQL's estimate. */
export const CONTENTS_SUMMARY_SQL = `
select count(*) as tables, coalesce(sum(case when reltuples > 0 then reltuples else pg_stat_get_live_tuples(c.oid) end::float8), 0) as rows
  from pg_class c where oid >= 16384 and relkind = 'r' and relpersistence <> 't'`;

/** Lists the tables of the superuser that the database's owner cannot read. */
export const UNREADABLE_TABLES_SQL = `
select c.oid::regclass::text as name, pg_get_userbyid(datdba)::text as owner from pg_class c, pg_database
 where datname = current_database() and c.oid >= 16384 and relkind in ('r', 'p')
   and pg_get_userbyid(relowner) = 'postgres' and not has_table_privilege(datdba, c.oid, 'select')
   and not ${IS_EXTENSION_MEMBER("'pg_class'::regclass", 'c.oid')} order by 1`;

/**
 * Gives the objects for which the file names no owner to the database's owner, so that they do not
 * belong to the temporary superuser. A table's sequences change their owner together with the table.
 */
export const ASSIGN_OWNER_SQL = `
do $$ declare each record; begin
  for each in
    select replace(o.type, 'statistics object', 'statistics') as type, o.identity
      from pg_shdepend s, pg_identify_object(s.classid, s.objid, 0) o
     where s.deptype = 'o' and s.refobjid = current_user::regrole
       and s.dbid = (select oid from pg_database where datname = current_database())
       and o.type not in ('extension', 'event trigger', 'foreign-data wrapper', 'language', 'user mapping', 'default acl')
       and not ${IS_EXTENSION_MEMBER('s.classid', 's.objid')}
     order by o.type = 'sequence'
  loop
    execute format('alter %s %s owner to %s', each.type, each.identity,
      (select datdba::regrole from pg_database where datname = current_database()));
  end loop;
end $$`;

export interface DatabaseSwap {
  readonly staging: string;
  readonly name: string;
  /** The name that the existing database gets; null if there is none. */
  readonly replaced: string | null;
  /** Whether the existing database was empty when the swap was planned. */
  readonly wasEmpty?: boolean;
  /** Run after the renaming, in the same transaction. */
  readonly statements: readonly string[];
}

/**
 * Unlike the postmaster, the checkpointer is also restarted after the crash of a single backend, which
 * empties unlogged tables and can lose asynchronous commits.
 */
export const SERVER_START_SQL = `(select extract(epoch from backend_start)::text from pg_stat_activity
  where backend_type = 'checkpointer')`;

/**
 * Renames all databases in one transaction, so that a crash leaves either the old or the new ones.
 * A restart or failover during the load may have lost some of it, and therefore aborts the swap.
 */
export function buildSwapSql(swaps: readonly DatabaseSwap[], startedAt: string): string {
  // A client or a background worker can reconnect just before the rename takes its lock.
  const rename = (from: string, to: string): string => `for attempt in 1..5 loop
      perform pg_stat_clear_snapshot();
      perform pg_terminate_backend(pid) from pg_stat_activity where datname = ${quoteSqlLiteral(from)};
      begin alter database ${quoteSqlIdentifier(from)} rename to ${quoteSqlIdentifier(to)}; exit;
      exception when object_in_use then if attempt = 5 then raise; end if; end;
    end loop;`;
  const steps = swaps.flatMap(({ staging, name, replaced, statements }) => [
    ...(replaced === null ? [] : [rename(name, replaced)]),
    rename(staging, name),
    ...statements.map((statement) => `${statement};`),
  ]);
  return `do ${quoteSqlLiteral(`begin
    if ${SERVER_START_SQL} is distinct from ${quoteSqlLiteral(startedAt)} then
      raise 'the primary was restarted or replaced during the load';
    end if;
    ${steps.join('\n')}
    ${UNMARK_ROLES_BLOCK}
  end`)}`;
}

export const buildDropDatabaseSql = (name: string): string => `
update pg_database set datistemplate = false where datname = ${quoteSqlLiteral(name)} and datistemplate;
drop database if exists ${quoteSqlIdentifier(name)} with (force);`;
