/**
 * Types and helpers for loading one database from a dump into the running primary. A load runs at
 * most once. It must not be retried if its outcome is unknown, because clients may already have
 * written to the loaded database.
 */
import { formatNameList } from '../postgres/contents';
import { quoteSqlIdentifier } from '../postgres/declared';
import { type BackupSummary, type BackupTaskProgress } from './task';

export interface DumpLoadRequest {
  /** The ID of the dump. */
  readonly backup: string;
  readonly database: string;
  /**
   * Whether to replace an existing database. The old database is kept until the dump has been fully
   * loaded.
   */
  readonly replace: boolean;
  readonly by: string;
  /** When the load was requested (ISO 8601). This timestamp also serves as the load's ID. */
  readonly at: string;
}

/** A pending or running load, as stored in the state record. */
export interface DumpLoadTask {
  readonly request: DumpLoadRequest;
  /**
   * The primary that is loading the dump, or null until loading starts. `bootId` changes whenever
   * the instance manager restarts, and is stored so that a restart can be detected.
   */
  readonly begun: { readonly server: string; readonly bootId: string } | null;
}

/** Instructs the primary to load a dump. */
export type DumpLoadInstruction = Pick<DumpLoadRequest, 'backup' | 'database' | 'replace'> & {
  readonly id: string;
};

/** The progress reported by the primary. */
export type DumpLoadProgress = BackupTaskProgress;

/** The outcome of the last attempt to load a dump. */
export interface DumpLoadResult {
  /** The ID of the load, which is the timestamp of its request. */
  readonly id: string;
  readonly server: string;
  /** The error message, or null on success. */
  readonly problem: string | null;
}

export const buildDumpLoadInstruction = ({
  at,
  backup,
  database,
  replace,
}: DumpLoadRequest): DumpLoadInstruction => ({
  id: at,
  backup,
  database,
  replace,
});

/** Formats a load as `database app from backup 20261121T050000Z`. */
export const describeDumpLoad = ({
  database,
  backup,
}: Pick<DumpLoadRequest, 'database' | 'backup'>): string =>
  `database ${database} from backup ${backup}`;

/**
 * Returns a warning that unlogged table data may be missing from the dump, or null if the dump is
 * known to be complete.
 */
export function describeUnloggedDataLoss(
  { id, omittedUnlogged }: Pick<BackupSummary, 'id' | 'omittedUnlogged'>,
  { database, replace }: Pick<DumpLoadRequest, 'database' | 'replace'>,
): string | null {
  const effect = replace ? 'their current contents will be lost' : 'they will be empty';
  if (omittedUnlogged === undefined) {
    return `Dump ${id} does not record whether it contains unlogged data. If it was taken on a standby, it has no rows for unlogged tables, and ${effect}.`;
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
 * Returns the temporary name given to the existing database while its replacement is being loaded.
 * The name is based on the request's timestamp, because adding a prefix to the original name could
 * exceed the 63-byte identifier limit.
 */
export const replacedDatabaseName = (id: string): string =>
  `pgswarm_kept_${id.toLowerCase().replaceAll(/[^0-9a-z]/g, '')}`;
