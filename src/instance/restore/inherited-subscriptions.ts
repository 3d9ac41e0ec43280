/**
 * Disables the subscriptions that a new cluster inherits from its source, and records them.
 */
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { queryRows } from '../../adapters/postgres/statement-runner';
import { type InheritedSubscription } from '../../core/backups/restore/inherited-subscriptions';
import { INHERITED_SUBSCRIPTIONS } from '../../adapters/stored/inherited-subscriptions';

/**
 * Makes the same change as `ALTER SUBSCRIPTION … DISABLE`. That command would have to run in each
 * subscription's database, which may not allow connections.
 */
const DISABLE = `
update pg_subscription s set subenabled = false from pg_subscription old_row where old_row.oid = s.oid
returning s.oid, old_row.subenabled as "wasEnabled", s.xmin::text as "rowVersion"`;

/**
 * Must be called on the promoted temporary server, which has no logical replication workers. The
 * data directory is used only after this has succeeded, so no server starts them unasked.
 */
export async function disableInheritedSubscriptions(
  connection: LocalConnection,
  directory: string,
): Promise<void> {
  const subscriptions = await queryRows<InheritedSubscription>(connection, DISABLE);
  // Always write the file, because the source's own file may have been restored.
  await INHERITED_SUBSCRIPTIONS.write(directory, { subscriptions });
}
