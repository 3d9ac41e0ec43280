import { CLONE_APPLICATION_NAME } from '../../../src/adapters/postgres/sql';

/**
 * A `from` item with the WAL senders of standbys, clones and backups. It omits the short
 * connections over which a standby checks its upstream. Those have a clone's application name, but
 * transfer no WAL, so they remain in the state `startup`.
 */
export const WAL_SENDERS = `(
  select * from pg_stat_replication
   where (application_name, state) <> ('${CLONE_APPLICATION_NAME}', 'startup')
) as senders`;
