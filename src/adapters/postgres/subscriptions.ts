/** Reconciles the spec's subscriptions on the primary and reports whether they are replicating. */
import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { errorMessage } from '../../core/base/errors';
import {
  buildDropSubscriptionStatements,
  describePostponedSwitch,
  describeSynchronousRisk,
  describeUnmanagedSubscription,
  renderPublisherConninfo,
  detectSubscriptionStall,
  planSubscriptionChange,
  type ObservedPublisher,
  type SubscriptionReport,
  type ObservedSubscription,
  type DesiredSubscription,
  type SubscriberTableState,
  describeSubscriptionDropFailure,
} from '../../core/databases/subscriptions';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { type DisabledSubscription } from '../../core/model/protocol';
import {
  isDisabledByRestore,
  listDisabledSubscriptions,
  type InheritedSubscription,
} from '../../core/backups/restore/inherited-subscriptions';
import { type SubscriptionSpec } from '../../core/model/spec/spec';
import { queryRows } from './statement-runner';
import { subscriptionPassfilePath } from './apply-workers';
import { readTextFileIfExists, writeFileDurably } from './durable-files';
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from './local-connection';
import { findPublicationGaps } from './publication-gaps';
import { awaitPublicationSwitch, queryPublisher } from './publisher';

/** PostgreSQL 19 renamed `sync_error_count`. */
const SUBSCRIPTIONS = `
select s.oid, s.xmin::text as "rowVersion",
       subname as name, datname as database, array_to_json(subpublications) as publications,
       subslotname as slot, subconninfo as connection, subenabled as "isEnabled",
       subsynccommit as "synchronousCommit",
       coalesce((select remote_lsn - '0/0' from pg_replication_origin_status
                  where external_id = 'pg_' || s.oid), 0)::float8 as "appliedBytes",
       exists (select from pg_stat_subscription w
                where w.subid = s.oid and pid is not null and relid is null) as "hasWorker",
       coalesce((select apply_error_count + coalesce(to_json(e) ->> 'sync_error_count',
                                                     to_json(e) ->> 'sync_table_error_count')::bigint
                   from pg_stat_subscription_stats e where e.subid = s.oid), 0) as errors
  from pg_subscription s join pg_database d on d.oid = subdbid
 order by datname, subname`;

/**
 * Compares the local tables of subscription $1 with the publisher's tables in $2. A unique index must
 * cover every row to prevent duplicates, and subscription workers do not check a deferrable one.
 */
const TABLES = `
with own as (
  select s.oid from pg_subscription s join pg_database d on d.oid = subdbid
   where subname = $1 and datname = current_database()),
followed as (
  select srrelid, srsubstate in ('s', 'r') as "isCopied"
    from pg_subscription_rel where srsubid = (select oid from own)),
published as (
  select schema, "table", c.oid
    from json_to_recordset($2::json) as each (schema text, "table" text)
    left join pg_namespace n on nspname = schema
    left join pg_class c on relnamespace = n.oid and relname = "table" and relkind in ('r', 'p'))
select
  (select coalesce(json_agg(json_build_object('schema', schema, 'table', "table")), '[]')
     from published where oid is null) as missing,
  (select coalesce(json_agg(json_build_object('schema', schema, 'table', "table")), '[]')
     from published p
    where oid not in (select srrelid from followed)
      and not exists (
        select from pg_index where indrelid = p.oid and indisunique and indisvalid and indimmediate
           and indpred is null and (indnullsnotdistinct or (indkey::int2[])[0:indnkeyatts - 1] <@ array(
             select attnum from pg_attribute where attrelid = p.oid and attnotnull)))
      and (pg_relation_size(p.oid) > 0 or exists (
        select from pg_partition_tree(p.oid) where pg_relation_size(relid) > 0))) as filled,
  (select coalesce(json_agg(json_build_object(
       'schema', nspname, 'table', relname, 'isCopied', "isCopied")), '[]')
     from followed join pg_class c on c.oid = srrelid
     join pg_namespace n on n.oid = relnamespace) as followed,
  (select coalesce(sum(bytes_processed), 0)::int8
     from pg_stat_progress_copy join pg_stat_subscription w using (pid)
    where w.subid = (select oid from own)) as "copiedBytes",
  extract(epoch from pg_postmaster_start_time())::text as "startedAt"`;

/**
 * The statement timeout must allow time to connect to the publisher, but must expire before the
 * client-side query timeout.
 */
const STATEMENT_TIMEOUT = "set statement_timeout = '50s'";

export interface SubscriberContext {
  readonly address: LocalPostgresAddress;
  readonly binDirectory: string;
  readonly majorVersion: number;
  /** Path prefix of the password files, one per subscription. */
  readonly passfile: string;
  readonly cluster: string;
  readonly systemIdentifier: string;
}

type SubscriberIdentity = Pick<SubscriberContext, 'passfile' | 'cluster' | 'systemIdentifier'>;

export interface DesiredSubscriptions {
  /** The subscriptions that came with data restored from another cluster. */
  readonly inherited?: readonly InheritedSubscription[];
  readonly subscriptions: readonly SubscriptionSpec[];
  readonly isSynchronous: boolean;
  /** Returns the password in a Docker secret, or null if the secret is not mounted yet. */
  readonly passwordOf: (secret: string) => string | null;
  /** Returns a recent error logged by the subscription's workers, or null if there is none. */
  readonly getRecentError: (subscription: string) => string | null;
}

export interface SubscriptionCheckResult extends SubscriptionReport {
  /** Whether the problem may be transient and should be reported only if it persists. */
  readonly mayBeTransient: boolean;
}

export interface EnsureSubscriptionsResult {
  readonly subscriptions: readonly SubscriptionCheckResult[];
  /** Error messages for subscriptions that were removed from the spec but could not be dropped. */
  readonly problems: readonly string[];
  readonly done: readonly string[];
  readonly disabledByRestore: readonly DisabledSubscription[];
}

export async function ensureSubscriptions(
  context: SubscriberContext,
  wanted: DesiredSubscriptions,
): Promise<EnsureSubscriptionsResult> {
  return await withLocalConnection(context.address, async (connection) => {
    const done: string[] = [];
    await writeSubscriptionPassfiles(context, wanted);
    const present = await queryRows<ObservedSubscription>(connection, SUBSCRIPTIONS);
    const subscriptions: SubscriptionCheckResult[] = [];
    for (const spec of wanted.subscriptions) {
      const observed = present.find((each) => isSameSubscription(each, spec));
      const result = await reconcileSubscription(context, wanted, { spec, observed, done });
      subscriptions.push(buildReport(spec, observed, result));
    }
    const problems: string[] = [];
    const { inherited = [] } = wanted;
    const undeclared = present.filter(
      (seen) => !wanted.subscriptions.some((spec) => isSameSubscription(seen, spec)),
    );
    for (const seen of undeclared) {
      // A source cluster with the same name has the same slot names, and may still need the slot.
      const isInherited = !seen.isEnabled && inherited.some(({ oid }) => oid === seen.oid);
      if (isInherited || seen.slot !== subscriptionSlotName(context, seen)) continue;
      const problem = await drop(context, seen, done);
      if (problem !== null) problems.push(problem);
    }
    const disabledByRestore = listDisabledSubscriptions(undeclared, inherited);
    return { subscriptions, problems, done, disabledByRestore };
  });
}

type SubscriptionId = Pick<SubscriptionSpec, 'name' | 'database'>;

const isSameSubscription = (one: SubscriptionId, other: SubscriptionId): boolean =>
  one.name === other.name && one.database === other.database;

const SLOT_PREFIX_LENGTH_MAX = 40;
const SLOT_DIGITS = 12;

/**
 * Returns a slot name that the publisher's administrators can recognize. The name ends in a digest,
 * so that it cannot collide with the slot of another cluster that has the same name or was restored
 * from this cluster's data.
 */
export function subscriptionSlotName(
  { cluster, systemIdentifier }: Pick<SubscriberContext, 'cluster' | 'systemIdentifier'>,
  { database, name }: SubscriptionId,
): string {
  const words = `${cluster}_${name}`.toLowerCase().replaceAll(/[^a-z0-9]+/g, '_');
  const digest = createHash('sha256')
    .update(JSON.stringify([cluster, systemIdentifier, database, name]))
    .digest('hex');
  return `${words.slice(0, SLOT_PREFIX_LENGTH_MAX)}_${digest.slice(0, SLOT_DIGITS)}`;
}

/**
 * Writes a password file for each subscription. This also runs on standbys so that replication
 * resumes immediately after a promotion. If a subscription is removed from the spec, the file is
 * kept until the subscription has been dropped.
 */
export async function writeSubscriptionPassfiles(
  context: SubscriberIdentity,
  { subscriptions, passwordOf }: Pick<DesiredSubscriptions, 'subscriptions' | 'passwordOf'>,
): Promise<void> {
  for (const spec of subscriptions) {
    const password = passwordOf(spec.from.passwordSecret);
    if (password === null) continue;
    await writeFileDurably(passfilePath(context, spec), passwordLine(password));
  }
}

/** Whether a subscription is waiting for its password file. See `apply-workers.ts`. */
export async function isAnyPassfileMissing(
  context: SubscriberIdentity,
  subscriptions: readonly SubscriptionSpec[],
): Promise<boolean> {
  for (const spec of subscriptions) {
    if ((await readTextFileIfExists(passfilePath(context, spec))) === null) return true;
  }
  return false;
}

const passfilePath = (context: SubscriberIdentity, id: SubscriptionId): string =>
  subscriptionPassfilePath(context.passfile, subscriptionSlotName(context, id));

/** Formats a password file entry (manual: "The Password File"). */
const passwordLine = (password: string): string =>
  `*:*:*:*:${password.replaceAll(/[\\:]/g, '\\$&')}\n`;

interface ReconcileResult {
  readonly problem: string | null;
  readonly mayBeTransient?: boolean;
  readonly tables?: SubscriberTableState;
  readonly lagBytes?: number | null;
}

function buildReport(
  { name, database }: SubscriptionSpec,
  seen: ObservedSubscription | undefined,
  { problem, mayBeTransient = false, tables, lagBytes = null }: ReconcileResult,
): SubscriptionCheckResult {
  const followed = tables?.followed ?? [];
  return {
    name,
    database,
    ...(seen === undefined ? {} : { oid: seen.oid }),
    tables: followed.length,
    copied: followed.filter(({ isCopied }) => isCopied).length,
    copiedBytes: tables?.copiedBytes ?? 0,
    lagBytes,
    errors: seen?.errors ?? 0,
    problem,
    mayBeTransient,
  };
}

interface ReconcileInput {
  readonly spec: SubscriptionSpec;
  readonly observed: ObservedSubscription | undefined;
  /** Successful statements are appended to this list. */
  readonly done: string[];
}

/** Reconciles one subscription and checks that it is replicating. */
async function reconcileSubscription(
  context: SubscriberContext,
  { isSynchronous, passwordOf, getRecentError, inherited = [] }: DesiredSubscriptions,
  { spec, observed, done }: ReconcileInput,
): Promise<ReconcileResult> {
  const { name, database, from } = spec;
  const slot = subscriptionSlotName(context, spec);
  const passfile = passfilePath(context, spec);
  const connection = renderPublisherConninfo(from, { ...context, passfile, slot });
  const wanted = {
    name,
    database,
    publications: spec.publications,
    slot,
    connection,
    isSynchronous,
  };
  const foreign = describeUnmanagedSubscription(wanted, observed);
  if (foreign !== null) return { problem: foreign };
  if (passwordOf(from.passwordSecret) === null) {
    return {
      problem: `the Docker secret ${from.passwordSecret} is not mounted in the container yet, or contains no password in UTF-8`,
    };
  }
  try {
    const publisher = await queryPublisher(wanted, context.binDirectory);
    const kept = await awaitPublicationSwitch(context.binDirectory, wanted, observed, publisher);
    const { publications } = kept ?? wanted;
    const result = await applySubscriptionChange(
      context,
      { ...wanted, publications },
      {
        observed,
        done,
        publisher: kept ?? publisher,
        recentError: getRecentError(name),
        resumes: observed !== undefined && isDisabledByRestore(observed, inherited),
      },
    );
    if (kept === null) return result;
    return {
      ...result,
      mayBeTransient: false,
      problem: describePostponedSwitch(wanted, result.problem),
    };
  } catch (error) {
    // For an existing subscription, treat the error as possibly transient, because the publisher
    // may be only briefly unavailable.
    return { problem: errorMessage(error), mayBeTransient: observed !== undefined };
  }
}

async function applySubscriptionChange(
  { address, majorVersion }: SubscriberContext,
  wanted: DesiredSubscription,
  {
    observed,
    done,
    publisher,
    recentError,
    resumes,
  }: Omit<ReconcileInput, 'spec'> & {
    readonly resumes: boolean;
    readonly publisher: ObservedPublisher;
    readonly recentError: string | null;
  },
): Promise<ReconcileResult> {
  const { database } = wanted;
  return await withLocalConnection({ ...address, database }, async (connection) => {
    const values = [wanted.name, JSON.stringify(publisher.tables)];
    const [tables = NO_TABLES] = await queryRows<SubscriberTableState>(connection, TABLES, values);
    const change = planSubscriptionChange(wanted, observed, { publisher, tables, majorVersion });
    const enable = resumes ? [`alter subscription ${quoteSqlIdentifier(wanted.name)} enable`] : [];
    await runStatements(connection, [...change.statements, ...enable], done);
    const gaps = await findPublicationGaps(connection, wanted.name, publisher, observed);
    const stall =
      observed === undefined || resumes
        ? null
        : detectSubscriptionStall(observed, { publisher, recentError });

    // A transient stall is hidden for a while, and must not hide a gap.
    const certain = gaps === null ? {} : { mayBeTransient: false };
    const problem = change.problem ?? gaps ?? describeSynchronousRisk(publisher);
    return {
      ...(stall ?? { problem }),
      ...certain,
      tables,
      lagBytes: publisher.slot?.lagBytes ?? null,
    };
  });
}

const NO_TABLES: SubscriberTableState = {
  missing: [],
  filled: [],
  followed: [],
  copiedBytes: 0,
  startedAt: '',
};

/** Runs the statements in order, and throws at the first failure. */
async function runStatements(
  connection: LocalConnection,
  statements: readonly string[],
  done: string[],
): Promise<void> {
  if (statements.length > 0) await queryRows(connection, STATEMENT_TIMEOUT);
  for (const statement of statements) {
    await queryRows(connection, statement);
    done.push(statement);
  }
}

/**
 * Drops a subscription and its slot. This requires a reachable publisher, because an orphaned slot
 * would keep retaining the publisher's WAL. Returns null on success, or a message telling the user
 * what to do.
 */
async function drop(
  context: SubscriberContext,
  seen: ObservedSubscription,
  done: string[],
): Promise<string | null> {
  const { name, database, publications, connection: conninfo } = seen;
  const slot = seen.slot ?? '';
  try {
    return await withLocalConnection({ ...context.address, database }, async (connection) => {
      const publisher = await queryPublisher(
        { connection: conninfo, publications, slot },
        context.binDirectory,
      );
      await runStatements(connection, buildDropSubscriptionStatements(seen, publisher), done);
      await rm(passfilePath(context, seen), { force: true });
      return null;
    });
  } catch (error) {
    return describeSubscriptionDropFailure({ name, database, slot }, errorMessage(error));
  }
}
