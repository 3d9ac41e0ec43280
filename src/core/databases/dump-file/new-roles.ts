/**
 * Marks the roles that a load has created until its swap, so that the primary can drop them if the
 * load is killed. The mark is a setting for template0, which has no effect and is never dumped.
 */
import { quoteSqlIdentifier, quoteSqlLiteral } from '../declared';

/** Its value is the time of the role's creation, in milliseconds since the epoch. */
const MARK = 'pgswarm.loading';
/** An older mark may have outlasted a server that ignored it, so people may rely on the role. */
const MAX_AGE_MS = 24 * 3_600_000;

export const MARKED_ROLES_SQL = `
select setrole as id, pg_get_userbyid(setrole)::text as name, mark[1]::int8 as marked_at
  from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) setting,
       regexp_match(setting, '^${MARK}=([0-9]{1,15})$') mark
 where datname = 'template0' and mark is not null`;

/** A script that has assumed an ordinary role cannot set the mark, and must still be loaded. */
export const buildMarkRoleSql = (name: string, nowMs: number): string =>
  `do ${quoteSqlLiteral(`begin
    alter role ${quoteSqlIdentifier(name)} in database template0 set ${MARK} = '${nowMs}';
  exception when insufficient_privilege or undefined_object then
    raise notice 'the new role will remain if the load is killed: %', sqlerrm;
  end`)};`;

/** PL/pgSQL. It includes the roles of an earlier, killed load, which this load has used as they are. */
export const UNMARK_ROLES_BLOCK = `declare marked record; begin
  for marked in ${MARKED_ROLES_SQL} loop
    execute format('alter role %I in database template0 reset ${MARK}', marked.name);
  end loop;
end;`;

/** Keeps, without its mark, a role that is declared or has sessions, objects or privileges. */
export const buildDropMarkedRolesSql = (declared: readonly string[], nowMs: number): string =>
  `do ${quoteSqlLiteral(`declare unused record; begin
    for unused in select name from (${MARKED_ROLES_SQL}) m
       where marked_at > ${nowMs - MAX_AGE_MS}
         and name <> all (array[${declared.map(quoteSqlLiteral).join()}]::text[])
         and not exists (select from pg_stat_activity where usesysid = m.id)
         and not exists (select from pg_shdepend where (refclassid, refobjid) = ('pg_authid'::regclass, m.id))
    loop
      execute format('drop role %I', unused.name);
    end loop;
    ${UNMARK_ROLES_BLOCK}
  end`)}`;
