/**
 * PostgreSQL calls immutable functions and domain constraints while it parses DDL or plans a query. As
 * SECURITY DEFINER, the functions of ordinary roles then have only their owners' privileges.
 */

const GUARD = 'pgswarm_restore_guard';

const UNGUARDED_FUNCTIONS = `select p.oid::regprocedure as name from pg_proc p join pg_roles r on r.oid = proowner
  where prokind = 'f' and not prosecdef and not rolsuper`;

/** Guards the functions that exist, and those that are created or change their owner later. */
export const GUARD_OWNER_FUNCTIONS_SQL = `
create schema ${GUARD};
create table ${GUARD}.changed (id oid);
create function ${GUARD}.guard(ids oid[]) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare name regprocedure;
begin
  for name in ${UNGUARDED_FUNCTIONS} and p.oid = any (ids) loop
    insert into ${GUARD}.changed values (name);
    execute format('alter function %s security definer', name);
  end loop;
end $$;
create function ${GUARD}.on_change() returns event_trigger language plpgsql security definer
  set search_path = pg_catalog, pg_temp as $$
begin
  perform ${GUARD}.guard(array(select objid from pg_event_trigger_ddl_commands() where classid = 'pg_proc'::regclass));
end $$;
select ${GUARD}.guard(array(select oid from pg_catalog.pg_proc));
create event trigger ${GUARD} on ddl_command_end when tag in ('CREATE FUNCTION', 'ALTER FUNCTION', 'ALTER ROUTINE')
  execute function ${GUARD}.on_change();
alter event trigger ${GUARD} enable always`;

/** Returns one statement for each function, because a single transaction could run out of locks. */
export const RELEASE_STATEMENTS_SQL = `
select pg_catalog.format('alter function %s security invoker', oid::pg_catalog.regprocedure) as text
  from pg_catalog.pg_proc where oid in (select id from ${GUARD}.changed)`;

export const STOP_GUARDING_SQL = `drop event trigger ${GUARD}`;
export const DROP_GUARD_SQL = `drop schema ${GUARD} cascade`;
