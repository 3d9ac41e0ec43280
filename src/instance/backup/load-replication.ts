/** Handles subscriptions when a database is loaded from a dump. */
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { quotePgIdentifier } from '../../adapters/postgres/sql';

interface Subscription {
  readonly name: string;
  readonly slot: string | null;
}

const timeoutMs = 60_000;
const SUBSCRIPTIONS = `
select subname as name, subslotname as slot
  from pg_subscription join pg_database d on d.oid = subdbid where datname = $1 order by 1`;

/** Drops the disabled subscriptions that pg_restore created, without contacting their publishers. */
export async function dropRestoredSubscriptions(
  connection: LocalConnection,
  address: LocalPostgresAddress & { readonly database: string },
  isSelected: (subscription: Subscription) => boolean = () => true,
): Promise<void> {
  const values = [address.database];
  const found = await connection.query<Subscription>(SUBSCRIPTIONS, { values, timeoutMs });
  await withLocalConnection(address, async (inDatabase) => {
    for (const subscription of found.filter(isSelected)) {
      const name = quotePgIdentifier(subscription.name);
      await inDatabase.query(`alter subscription ${name} set (slot_name = none)`, { timeoutMs });
      await inDatabase.query(`drop subscription ${name}`, { timeoutMs });
    }
  });
}
