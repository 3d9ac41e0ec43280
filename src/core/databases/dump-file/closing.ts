/**
 * A load that adds rows to a copy of a database closes the original until the copy replaces it.
 * Otherwise, the commits in between would be lost. A setting names the copy, so that the database can be
 * opened again if the load ends without a result.
 */
import { quoteSqlIdentifier, quoteSqlLiteral } from '../declared';

const SETTING = 'pgswarm.closed_for';

/** Lists the closed databases. `name` is that of the copy. */
export const CLOSED_DATABASES_SQL = `
select datname::text as database, substr(setting, length('${SETTING}=') + 1) as name
  from pg_database d join pg_db_role_setting on setdatabase = d.oid and setrole = 0, unnest(setconfig) setting
 where starts_with(setting, '${SETTING}=')`;

export const buildCloseSql = (database: string, copy: string): string => `begin;
alter database ${quoteSqlIdentifier(database)} allow_connections false;
alter database ${quoteSqlIdentifier(database)} set ${SETTING} = ${quoteSqlLiteral(copy)};
commit`;

/** Finds the database by its setting, because the swap may have renamed it. */
export const buildReopenSql = (copy: string): string =>
  `do ${quoteSqlLiteral(`declare closed text; begin
    for closed in select database from (${CLOSED_DATABASES_SQL}) c where name = ${quoteSqlLiteral(copy)} loop
      execute format('alter database %I allow_connections true', closed);
      execute format('alter database %I reset ${SETTING}', closed);
    end loop;
  end`)};`;

/** A PL/pgSQL statement for the swap. */
export const buildStillClosedCheck = (database: string): string =>
  `if (select datallowconn from pg_database where datname = ${quoteSqlLiteral(database)}) then
      raise 'the database was opened during the load, so its copy may lack commits';
    end if`;
