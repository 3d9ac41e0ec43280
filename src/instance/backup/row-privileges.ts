/**
 * Extra privileges for the temporary role that loads a dump's rows, beyond those it inherits from
 * the table owners. They are granted directly to that role, so that `DROP OWNED` removes them
 * without changing the privileges restored from the dump. `pg_write_all_data` cannot be used,
 * because it also covers tables owned by superusers.
 */
import { DUMP_LOADER_ROLE } from '../../core/base/names';

/**
 * Grants the loading role any privileges that owners have revoked from themselves. This is safe
 * because an owner can always regain them. It is also safe to grant any function that an owner
 * could have written, which is one in a trusted language that runs with the caller's privileges.
 */
export const GRANT_OWNER_PRIVILEGES_SQL = `
do $$
declare
  loader constant name := '${DUMP_LOADER_ROLE}';
  owners constant oid[] := array(
    select oid from pg_roles where not rolsuper and pg_has_role(loader, oid, 'usage'));
  privilege text;
begin
  for privilege in
    select format('select, insert on table %s', oid::regclass) from pg_class
     where relkind in ('r', 'p') and relowner = any (owners)
       and not (has_table_privilege(loader, oid, 'insert') and has_table_privilege(loader, oid, 'select'))
    union all
    select format('update on sequence %s', oid::regclass) from pg_class
     where relkind = 'S' and relowner = any (owners) and not has_table_privilege(loader, oid, 'update')
    union all
    select format('execute on routine %s', oid::regprocedure) from pg_proc
     where not has_function_privilege(loader, oid, 'execute')
       and (proowner = any (owners) or oid >= 16384 and not prosecdef
            and prolang in (select oid from pg_language where lanpltrusted))
    union all
    select format('usage on schema %I', nspname) from pg_namespace
     where nspowner = any (owners) and not has_schema_privilege(loader, oid, 'usage')
  loop
    execute format('grant %s to %I', privilege, loader);
  end loop;
end $$`;

/**
 * Lists the tables and sequences in schemas on which no table owner has USAGE. Entries are
 * formatted as in `pg_restore --list`.
 */
export const INACCESSIBLE_RELATIONS_SQL = `
select nspname as schema, translate(
         concat_ws(' ', case relkind when 'S' then 'SEQUENCE SET' else 'TABLE DATA' end, nspname, relname, rolname),
         e'\\r\\n', '  ') as entry
  from pg_class
  join pg_roles on pg_roles.oid = relowner
  join pg_namespace on pg_namespace.oid = relnamespace
 where relkind in ('r', 'S') and relpersistence <> 't' and not rolsuper
   and not has_schema_privilege('${DUMP_LOADER_ROLE}', relnamespace, 'usage')`;
