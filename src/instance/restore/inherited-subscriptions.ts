/**
 * Disables the subscriptions that a new cluster inherits from its source, and records them in a
 * file. The file is in the data directory, so standbys and backups have it too.
 */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { queryRows } from '../../adapters/postgres/statement-runner';
import { type InheritedSubscription } from '../../core/backups/restore/inherited-subscriptions';

const INHERITED_SUBSCRIPTIONS_FILE = 'pgswarm-subscriptions.json';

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
  const text = JSON.stringify({ subscriptions });
  await writeFileDurably(join(directory, INHERITED_SUBSCRIPTIONS_FILE), text);
}

export async function readInheritedSubscriptions(
  directory: string,
): Promise<readonly InheritedSubscription[]> {
  const text = await readTextFileIfExists(join(directory, INHERITED_SUBSCRIPTIONS_FILE));
  if (text === null) return [];
  return (JSON.parse(text) as { subscriptions: InheritedSubscription[] }).subscriptions;
}
