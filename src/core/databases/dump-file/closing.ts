/**
 * Until 0.5.0, a load of only data closed the database while it added the rows to a copy. A setting
 * names the copy, so that the database can be opened again if that load ended without a result.
 */
import { quoteSqlLiteral } from '../declared';

const SETTING = 'pgswarm.closed_for';

/** Lists the closed databases. `name` is that of the copy. */
export const CLOSED_DATABASES_SQL = `
select datname::text as database, substr(setting, length('${SETTING}=') + 1) as name
  from pg_database d join pg_db_role_setting on setdatabase = d.oid and setrole = 0, unnest(setconfig) setting
 where starts_with(setting, '${SETTING}=')`;

/** Finds the database by its setting, because the swap may have renamed it. */
export const buildReopenSql = (copy: string): string =>
  `do ${quoteSqlLiteral(`declare closed text; begin
    for closed in select database from (${CLOSED_DATABASES_SQL}) c where name = ${quoteSqlLiteral(copy)} loop
      execute format('alter database %I allow_connections true', closed);
      execute format('alter database %I reset ${SETTING}', closed);
    end loop;
  end`)};`;
