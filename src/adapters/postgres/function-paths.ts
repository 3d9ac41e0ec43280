/**
 * A dump is restored with an empty search path, and PostgreSQL 17 always builds indexes and refreshes
 * materialized views that way. A function that they call then fails if its body has unqualified names.
 * Such a function gets its own search path, provided that each of those names is in only one schema.
 */
import { listSome } from '../../core/migration/import/obstacles';

const SCHEMA = 'pgswarm_restore_paths';
/** The helper schema ends a search path that has been set here and may be removed again. */
const MARK = `, ${SCHEMA}`;
const LOCK = `hashtext('${SCHEMA}')`;

const FUNCTIONS = `select p.* from pg_proc p join pg_language l on l.oid = prolang
  where p.oid >= 16384 and prokind = 'f' and lanname in ('sql', 'plpgsql') and pronamespace <> '${SCHEMA}'::regnamespace
    and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_proc'::regclass, p.oid, 'e'))`;

/** The functions that indexes, constraints, generated columns and materialized views can call. */
const CALLED = `
with recursive called (class, id) as (
  select refclassid, refobjid from pg_depend
   where refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass)
     and (classid in ('pg_class'::regclass, 'pg_constraint'::regclass, 'pg_statistic_ext'::regclass)
       or classid = 'pg_attrdef'::regclass and objid in (
            select d.oid from pg_attrdef d join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
             where attgenerated <> ''))
  union select 'pg_class'::regclass, oid from pg_class where relkind = 'm'
  union
  select next.* from called, lateral (
    select 'pg_rewrite'::regclass::oid, oid from pg_rewrite where class = 'pg_class'::regclass and ev_class = id
    union all select refclassid, refobjid from pg_depend where (classid, objid) = (class, id)
    union all select class, callee.oid
      from pg_proc caller, regexp_matches(caller.prosrc, '(\\w+)"?\\s*\\(', 'g') word, pg_proc callee
     where class = 'pg_proc'::regclass and caller.oid = id and callee.proname = lower(word[1])::name
       and callee.oid >= 16384) next)
select id from called where class = 'pg_proc'::regclass`;

/** For each unqualified name in `f.prosrc` that is not built in, lists the schemas that have it. */
const SCHEMAS_OF_NAMES = `
select array_agg(distinct namespace) as schemas from (
  select proname as name, 'function' as kind, pronamespace as namespace
    from regexp_matches(f.prosrc, '(?<![.\\w])(\\w+)\\s*\\(', 'g') word
    join pg_proc on proname = lower(word[1])::name
  union all
  select typname, 'type', typnamespace
    from regexp_matches(f.prosrc, '(?:\\mfrom\\s|\\mjoin\\s|::)\\s*(\\w+)(?![.\\w])', 'gi') word
    join pg_type on typname = lower(word[1])::name) names
 where namespace <> 'information_schema'::regnamespace
 group by name, kind having every(namespace <> 'pg_catalog'::regnamespace)`;

const MISSING_PATHS = `
select f.oid::regprocedure as name, wanted.path from (${FUNCTIONS}) f, lateral (
  select array_agg(schemas[1]) as schemas from (${SCHEMAS_OF_NAMES}) names
  having every(cardinality(schemas) = 1)) used, lateral (
  select string_agg(quote_ident(nspname), ', ' order by nspname) || '${MARK}' as path from pg_namespace
   where oid = any (used.schemas) or nspname = 'public') wanted
 where (provolatile = 'i' or f.oid in (${CALLED}))
   and not exists (select from unnest(proconfig) setting where setting like 'search_path=%'
                      and (setting not like '%${MARK}' or setting = 'search_path=' || wanted.path))`;

/** The restored database's own event triggers must not see these steps. */
const unnoticed = (sql: string): string =>
  `set session_replication_role = replica; ${sql}; reset session_replication_role`;

/**
 * Sets the paths whenever a restore turns to tables, indexes or materialized views, or adds a constraint.
 * The indexes do not
 * exist yet, so every immutable function is a candidate. Other scripts keep their own search path.
 */
export const BEGIN_FUNCTION_PATHS_SQL = unnoticed(`
create schema ${SCHEMA};
grant usage on schema ${SCHEMA} to public;
create function ${SCHEMA}.set_paths(step text) returns void language plpgsql security definer
  set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  constraints constant bigint := (select count(*) from pg_depend
    where refclassid = 'pg_proc'::regclass and classid = 'pg_constraint'::regclass);
  -- The function of a constraint can read a table that is created later.
  examined constant text := concat_ws(' ', step, (select max(oid) from pg_proc), constraints,
    (select max(c.oid) from pg_class c where constraints > 0 and c.oid >= 16384 and relkind in ('r', 'p')
        and exists (select from pg_proc p join pg_depend on (refclassid, refobjid) = ('pg_proc'::regclass, p.oid)
                     where classid = 'pg_constraint'::regclass and strpos(lower(prosrc), relname) > 0)));
  missing record;
begin
  if examined = current_setting('pgswarm.examined_functions', true) then return; end if;
  perform set_config('pgswarm.examined_functions', examined, false);
  if not exists (${MISSING_PATHS}) then return; end if;
  perform pg_advisory_xact_lock(${LOCK});
  for missing in ${MISSING_PATHS} loop
    execute format('alter function %s set search_path = %s', missing.name, missing.path);
  end loop;
end $$;
create function ${SCHEMA}.on_step() returns event_trigger language plpgsql as $$ begin
  if pg_catalog.current_setting('search_path') operator(pg_catalog.=) '' then
    perform ${SCHEMA}.set_paths(tg_tag);
  end if;
end $$;
create event trigger ${SCHEMA} on ddl_command_start
  when tag in ('CREATE TABLE', 'CREATE INDEX', 'REFRESH MATERIALIZED VIEW') execute function ${SCHEMA}.on_step();
create event trigger ${SCHEMA}_end on ddl_command_end
  when tag in ('CREATE TABLE') execute function ${SCHEMA}.on_step()`);

/** COPY fires no event trigger, so the constraints need this before the rows are loaded. */
export const SET_FUNCTION_PATHS_SQL = unnoticed(`select ${SCHEMA}.set_paths('COPY')`);

const MARKED = `
select f.oid::regprocedure as name, f.oid in (${CALLED}) as is_called,
       replace(substr(setting, length('search_path=') + 1), '${MARK}', '') as path
  from pg_proc f, unnest(proconfig) setting where setting like 'search_path=%${MARK}'`;

/** Lists the paths that will remain. */
export const LIST_FUNCTION_PATHS_SQL = `select name::text, path from (${MARKED}) marked where is_called order by 1`;

export interface FunctionPath {
  readonly name: string;
  readonly path: string;
}

export const describeFunctionPaths = (paths: readonly FunctionPath[]): readonly string[] =>
  paths.length === 0
    ? []
    : [
        `These functions have unqualified names, and got the search_path that indexes, constraints and materialized views need: ${listSome(paths.map(({ name, path }) => `${name} (${path})`))}.`,
      ];

/** Keeps only the paths that are needed, so that all other functions are unchanged. */
export const END_FUNCTION_PATHS_SQL = unnoticed(`
do $$ declare marked record; begin
  for marked in ${MARKED} loop
    execute format('alter function %s ', marked.name)
      || case when marked.is_called then 'set search_path = ' || marked.path else 'reset search_path' end;
  end loop;
end $$;
set client_min_messages = warning;
drop schema ${SCHEMA} cascade`);
