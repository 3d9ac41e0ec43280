/**
 * Marks the roles that a load has created until its swap, so that the primary can drop them if the
 * load is killed. The mark is a setting for template0, which has no effect and is never dumped.
 */
import { quoteSqlIdentifier } from '../postgres/declared';

const MARK = 'pgswarm.loading';

export const MARKED_ROLES_SQL = `
select setrole::regrole::text as identifier, pg_get_userbyid(setrole)::text as name
  from pg_db_role_setting join pg_database d on d.oid = setdatabase
 where datname = 'template0' and '${MARK}=on' = any (setconfig)`;

export const buildMarkRoleSql = (name: string): string =>
  `alter role ${quoteSqlIdentifier(name)} in database template0 set ${MARK} = 'on';`;

/** PL/pgSQL. It includes the roles of an earlier, killed load, which this load has used as they are. */
export const UNMARK_ROLES_BLOCK = `declare marked record; begin
  for marked in ${MARKED_ROLES_SQL} loop
    execute format('alter role %s in database template0 reset ${MARK}', marked.identifier);
  end loop;
end;`;
