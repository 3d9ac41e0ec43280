/**
 * Helpers for loading one database from a dump into the running primary. A load runs at most once.
 * It must not be retried if its outcome is unknown, because clients may already have written to the
 * loaded database.
 */
import { formatNameList } from '../postgres/contents';
import { quoteSqlIdentifier } from '../databases/declared';
import {
  type DumpLoadInstruction,
  type DumpLoadRequest,
  type DumpLoadTask,
  type BackupSummary,
} from '../model/types/backup';

export const FILE_LOAD_RENEWAL_MS = 30_000;
export const FILE_LOAD_EXPIRY_MS = 2 * 60_000;

export const buildDumpLoadInstruction = ({
  request: { at, backup, database, replace, requiresAllRows },
  cancelledBy,
}: DumpLoadTask): DumpLoadInstruction => ({
  id: at,
  backup,
  database,
  replace,
  ...(requiresAllRows && { requiresAllRows }),
  ...(cancelledBy === null ? {} : { isCancelled: true }),
});

/** Formats a load as `database app from backup 20261121T050000Z`. */
export const describeDumpLoad = ({
  database,
  backup,
}: Pick<DumpLoadRequest, 'database' | 'backup'>): string =>
  `database ${database} from backup ${backup}`;

/**
 * Explains that unlogged table data may be missing from the dump. Returns null if the dump is
 * known to be complete.
 */
export function describeUnloggedDataLoss(
  { id, omittedUnlogged }: Pick<BackupSummary, 'id' | 'omittedUnlogged'>,
  { database, replace }: Pick<DumpLoadRequest, 'database' | 'replace'>,
): string | null {
  const effect = replace ? 'their current contents will be lost' : 'they will be empty';
  if (omittedUnlogged === undefined) {
    return `Could not determine whether dump ${id} contains unlogged data. If it was taken on a standby, it has no rows for unlogged tables, and ${effect}.`;
  }
  const omitted = omittedUnlogged.find((each) => each.database === database);
  return omitted === undefined
    ? null
    : `Dump ${id} was taken on a standby and has no data for unlogged relations (${formatNameList(omitted)}), so ${effect}. Materialized views that read them are also affected.`;
}

/**
 * Explains why logical replication prevents the database from being loaded, and how to resolve the
 * conflict. Returns null if there is no conflict.
 */
export function describeLogicalReplicationLoadBlocker(
  database: string,
  subscriptions: readonly string[],
  slots: readonly string[],
): string | null {
  const users = [
    ...subscriptions.map((name) => `subscription ${name}`),
    ...slots.map((name) => `replication slot ${name}`),
  ];
  if (users.length === 0) return null;
  const sentences = [
    `could not load database ${database}: it is used by ${users.join(', ')}, and logical replication cannot continue from a dump.`,
  ];
  if (subscriptions.length > 0) {
    const drop = subscriptions
      .map((name) => `DROP SUBSCRIPTION ${quoteSqlIdentifier(name)}`)
      .join('; ');
    sentences.push(
      `If a subscription is declared in spec.subscriptions, remove it and reapply the cluster file. Otherwise, drop it manually in that database (${drop}).`,
    );
  }
  if (slots.length > 0) {
    const drop = slots.map((name) => `pg_drop_replication_slot('${name}')`).join(', ');
    sentences.push(
      `For each replication slot, either remove the subscription that uses it, or stop its consumer and drop the slot (SELECT ${drop}).`,
    );
  }
  return `${sentences.join(' ')} Then retry the load, truncate the subscribed tables on the subscriber, and recreate the subscriptions.`;
}

/**
 * Before 0.4.0, a load of a backup gave the existing database a name with this prefix, and then
 * loaded the dump under the original name.
 */
export const KEPT_DATABASE_PREFIX = 'pgswarm_kept_';
