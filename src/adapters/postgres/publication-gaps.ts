/** Maintains the record from which `core/databases/publication-gaps.ts` detects skipped changes. */
import {
  checkPublicationGaps,
  isPublisherRolledBack,
  type SubscribedTables,
} from '../../core/databases/publication-gaps';
import {
  type ObservedPublisher,
  type ObservedSubscription,
} from '../../core/databases/subscriptions';
import { type LocalConnection } from './local-connection';
import { queryRows } from './statement-runner';

const SUBSCRIBED_TABLES = `
select subname as name, datname as database, array_to_json(subpublications) as publications,
       obj_description(s.oid, 'pg_subscription') as comment,
       (select coalesce(json_agg(json_build_object('schema', nspname, 'table', relname, 'oid', c.oid) order by c.oid), '[]')
          from pg_subscription_rel join pg_class c on c.oid = srrelid
          join pg_namespace n on n.oid = relnamespace where srsubid = s.oid) as tables
  from pg_subscription s join pg_database d on d.oid = subdbid
 where subname = $1 and datname = current_database()`;

/** Describes the tables that may be missing changes; null if there are none. */
export async function findPublicationGaps(
  connection: LocalConnection,
  name: string,
  publisher: ObservedPublisher,
  observed: ObservedSubscription | undefined,
): Promise<string | null> {
  const [subscription] = await queryRows<SubscribedTables>(connection, SUBSCRIBED_TABLES, [name]);
  if (subscription === undefined) return null;
  const { statements, problem } = checkPublicationGaps(
    subscription,
    publisher.memberships ?? [],
    isPublisherRolledBack(observed, publisher),
  );
  for (const statement of statements) await queryRows(connection, statement);
  return problem;
}
