/**
 * TimescaleDB's restore procedure. Its hooks and jobs must be disabled while its catalog is loaded,
 * and the catalog cannot be loaded in parallel, because it already has foreign keys.
 */
import { quoteSqlIdentifier } from './declared';

export const HAS_TIMESCALEDB_SQL =
  "select from pg_catalog.pg_extension where extname = 'timescaledb'";

/** Does nothing unless the current database has the extension. */
const callIfInstalled = (name: string): string => `
do $$ declare schema regnamespace; begin
  select extnamespace into schema from pg_catalog.pg_extension where extname = 'timescaledb';
  if found then execute format('select %s.${name}()', schema); end if;
end $$`;

export const BEGIN_TIMESCALEDB_RESTORE_SQL = callIfInstalled('timescaledb_pre_restore');

/** Fails if the dump has a different version of the extension. Also restarts the job scheduler. */
export const END_TIMESCALEDB_RESTORE_SQL = callIfInstalled('timescaledb_post_restore');

/** Sets the restore mode of a database, which need not have the extension yet. */
export const buildRestoreModeSql = (database: string, isRestoring: boolean): string =>
  `alter database ${quoteSqlIdentifier(database)} ${isRestoring ? 'set timescaledb.restoring = on' : 'reset timescaledb.restoring'}`;

/**
 * Lets a session read the catalogs even if the image lacks the library of the installed version.
 * It must be the session's first statement.
 */
export const DISABLE_TIMESCALEDB_SQL = 'set timescaledb.disable_load = on';
