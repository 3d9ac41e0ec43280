/**
 * Reconciles subscriptions with the spec, using local and publisher state, and detects stalled
 * replication. pgswarm recognizes its own subscriptions by their slot names.
 */
import { type LogicalReplicationReport } from '../model/protocol';
import { type PublisherSpec } from '../model/spec/spec';
import { quoteSqlLiteral, quoteSqlIdentifier } from './declared';
import {
  hasSameElements,
  formatTableName,
  type PublicationMembership,
  type TableName,
} from './publications';
import { formatConninfo } from './settings';
import { formatNameList, MAX_LISTED_NAMES } from '../postgres/contents';

export interface DesiredSubscription {
  readonly name: string;
  readonly database: string;
  readonly publications: readonly string[];
  /** The slot on the publisher, unique to this subscription. */
  readonly slot: string;
  /** The libpq connection string, without the password. */
  readonly connection: string;
  /**
   * Whether the apply worker waits for synchronous standbys when it commits. This prevents data
   * loss in a failover, because the publisher never resends changes that the subscriber has
   * confirmed.
   */
  readonly isSynchronous: boolean;
}

export interface ObservedSubscription {
  readonly oid: number;
  /** The `xmin` of the catalog row. */
  readonly rowVersion: string;
  readonly name: string;
  readonly database: string;
  readonly publications: readonly string[];
  /** The slot name, or null if a user detached the slot (`slot_name = NONE`). */
  readonly slot: string | null;
  readonly connection: string;
  readonly isEnabled: boolean;
  /** Whether an apply worker is running. A running worker may still be failing. */
  readonly hasWorker: boolean;
  readonly synchronousCommit: string;
  /** The error count since the last statistics reset. */
  readonly errors: number;
  /** The publisher's WAL position of the last applied transaction. */
  readonly appliedBytes?: number;
}

/** The state observed on the publisher. */
export interface ObservedPublisher {
  /** The publisher's `server_version_num`. */
  readonly version: number;
  /**
   * The server's start time. It has microsecond precision, so it can be used to identify the
   * server.
   */
  readonly startedAt: string;
  /** The requested publications that exist on the publisher. */
  readonly publications: readonly string[];
  readonly tables: readonly TableName[];
  /** The tables whose row-level security policies apply to the subscription's role. */
  readonly restricted?: readonly TableName[];
  /** The current WAL position. */
  readonly walBytes?: number;
  readonly synchronousStandbyNames?: string;
  readonly memberships?: readonly PublicationMembership[];
  readonly slot: {
    readonly isActive: boolean;
    /** Whether the publisher has removed WAL that the slot still needed. */
    readonly isLost: boolean;
    readonly lagBytes: number;
    /** The WAL position that the subscriber has confirmed. */
    readonly confirmedBytes?: number;
  } | null;
}

/** The local state of the published tables. */
export interface SubscriberTableState {
  /** Published tables that do not exist locally. */
  readonly missing: readonly TableName[];
  /**
   * Non-empty tables that are not yet subscribed and lack a unique index. The initial copy would
   * duplicate their rows.
   */
  readonly filled: readonly TableName[];
  readonly followed: readonly (TableName & { readonly isCopied: boolean })[];
  /** Bytes transferred by the initial copies in progress. */
  readonly copiedBytes: number;
  /**
   * The start time of the local PostgreSQL server. It is compared with the publisher's to detect a
   * cluster that subscribes to itself.
   */
  readonly startedAt: string;
}

export type SubscriptionReport = LogicalReplicationReport['subscriptions'][number];

export interface SubscriptionChange {
  readonly statements: readonly string[];
  /** A problem that blocks the subscription and requires user action; null if there is none. */
  readonly problem: string | null;
}

const FAILOVER_SINCE = 17;

export function planSubscriptionChange(
  desired: DesiredSubscription,
  observed: ObservedSubscription | undefined,
  {
    publisher,
    tables,
    majorVersion,
  }: {
    readonly publisher: ObservedPublisher;
    readonly tables: SubscriberTableState;
    readonly majorVersion: number;
  },
): SubscriptionChange {
  if (publisher.startedAt === tables.startedAt) {
    // The publisher is this server, so CREATE SUBSCRIPTION would hang waiting for its own
    // transaction (manual: "CREATE SUBSCRIPTION", "Notes").
    return blockedChange(
      'a cluster cannot subscribe to itself: the publisher must be a different cluster',
    );
  }
  const unknown = desired.publications.filter((each) => !publisher.publications.includes(each));
  if (unknown.length > 0) {
    // Check explicitly, because PostgreSQL only warns about a missing publication. Replication
    // would then fail on every change made before the publication is created.
    return blockedChange(`publication ${unknown.join(', ')} does not exist on the publisher`);
  }
  const problem = tablesProblem(desired, tables) ?? rowSecurityProblem(publisher, tables);
  if (observed !== undefined) {
    const isCurrent = hasSameElements(
      publisher.tables.map(formatTableName),
      tables.followed.map(formatTableName),
    );
    const needsRefresh = observed.isEnabled && problem === null && !isCurrent;
    return { statements: alterStatements(desired, observed, needsRefresh), problem };
  }
  if (problem !== null) return { statements: [], problem };
  if (publisher.slot?.isLost === true) {
    const statement = `SELECT pg_drop_replication_slot(${quoteSqlLiteral(desired.slot)})`;
    return blockedChange(
      `could not create the replication slot: an invalidated slot with the same name exists. To drop it, run this statement on the publisher: ${statement}`,
    );
  }
  if (publisher.slot?.isActive === true) {
    return blockedChange(
      `replication slot ${desired.slot} on the publisher is in use by another consumer`,
    );
  }
  const hasFailover =
    majorVersion >= FAILOVER_SINCE && Math.floor(publisher.version / 10_000) >= FAILOVER_SINCE;
  const options = [
    `slot_name = ${quoteSqlLiteral(desired.slot).trim()}`,
    // Reuse a slot left by an interrupted attempt. No table depends on it yet.
    ...(publisher.slot === null ? [] : ['create_slot = false']),
    ...(hasFailover ? ['failover = true'] : []),
    `synchronous_commit = ${commitOf(desired)}`,
  ];
  const create = `create subscription ${quoteSqlIdentifier(desired.name)} connection ${quoteSqlLiteral(desired.connection).trim()} publication ${formatPublications(desired)} with (${options.join(', ')})`;
  return { statements: [create], problem: null };
}

/**
 * The publisher decodes each change with the publications as they were at its time. A subscription
 * that is behind would therefore skip changes, or fail, with a newer publication. Returns the position
 * that it must first confirm, or null if there is nothing to wait for.
 */
export function findSwitchPosition(
  desired: DesiredSubscription,
  observed: ObservedSubscription,
  { slot, publications }: ObservedPublisher,
): number | null {
  // A remaining publication may have taken over a table only recently.
  const isChanging = !hasSameElements(desired.publications, observed.publications);
  const isPossible = hasSameElements(desired.publications, publications);
  if (!isChanging || !isPossible || slot === null || slot.isLost) return null;
  return (slot.confirmedBytes ?? 0) + slot.lagBytes;
}

/** Without its publications, a subscription can never catch up. The gap is reported afterwards. */
export const maySwitchPublications = (
  observed: ObservedSubscription,
  { slot, publications }: ObservedPublisher,
  position: number,
): boolean =>
  !hasSameElements(observed.publications, publications) || (slot?.confirmedBytes ?? 0) >= position;

export const describePostponedSwitch = (
  desired: DesiredSubscription,
  cause: string | null,
): string =>
  `the subscription keeps its publications until it has caught up, because newer ones could skip changes${cause === null ? '' : ` (${cause})`}. To accept that risk, run: ALTER SUBSCRIPTION ${quoteSqlIdentifier(desired.name)} SET PUBLICATION ${formatPublications(desired)} WITH (refresh = false)`;

export const describeSynchronousRisk = (publisher: ObservedPublisher): string | null =>
  publisher.synchronousStandbyNames?.includes('*') === true
    ? "the publisher counts the subscription as a synchronous standby, so a failover of the publisher could lose commits. Replace * in synchronous_standby_names with the standbys' names"
    : null;

/** Returns why the initial copy cannot start, or null if it can. */
function tablesProblem(
  { database }: DesiredSubscription,
  { missing, filled }: SubscriberTableState,
): string | null {
  const named = (tables: readonly TableName[]): string => tables.map(formatTableName).join(', ');
  if (missing.length > 0) {
    return `tables are missing from database ${database}: ${named(missing)}. Create each one with the same definition as on the publisher`;
  }
  if (filled.length === 0) return null;
  return `the initial copy could duplicate rows in tables of database ${database} that are not empty and have no primary key: ${named(filled)}. TRUNCATE each table or add a primary key that is not deferrable`;
}

/**
 * Checks whether row-level security could hide rows from the initial copy. Tables that have already
 * been copied are not affected.
 */
function rowSecurityProblem(
  { restricted = [] }: ObservedPublisher,
  { followed }: SubscriberTableState,
): string | null {
  const copied = new Set(followed.filter(({ isCopied }) => isCopied).map(formatTableName));
  const names = restricted.map(formatTableName).filter((name) => !copied.has(name));
  if (names.length === 0) return null;
  const tables = formatNameList({ count: names.length, names: names.slice(0, MAX_LISTED_NAMES) });
  return `could not copy ${tables}: row-level security on the publisher may hide rows. Give the subscription's role the BYPASSRLS attribute on the publisher`;
}

const blockedChange = (problem: string): SubscriptionChange => ({ statements: [], problem });
const commitOf = ({ isSynchronous }: DesiredSubscription): 'on' | 'off' =>
  isSynchronous ? 'on' : 'off';
const formatPublications = ({ publications }: DesiredSubscription): string =>
  publications.map(quoteSqlIdentifier).join(', ');

/** Returns the statements that update an existing subscription. */
function alterStatements(
  desired: DesiredSubscription,
  observed: ObservedSubscription,
  needsRefresh: boolean,
): readonly string[] {
  const alter = `alter subscription ${quoteSqlIdentifier(desired.name)}`;
  return [
    ...(observed.connection === desired.connection
      ? []
      : [`${alter} connection ${quoteSqlLiteral(desired.connection).trim()}`]),
    ...(observed.synchronousCommit === commitOf(desired)
      ? []
      : [`${alter} set (synchronous_commit = ${commitOf(desired)})`]),
    ...(hasSameElements(observed.publications, desired.publications)
      ? []
      : [`${alter} set publication ${formatPublications(desired)} with (refresh = false)`]),
    ...(needsRefresh ? [`${alter} refresh publication`] : []),
  ];
}

/**
 * Returns an error message if a subscription with the declared name exists but is not managed by
 * pgswarm. Otherwise returns null.
 */
export function describeUnmanagedSubscription(
  { slot }: Pick<DesiredSubscription, 'slot'>,
  observed: ObservedSubscription | undefined,
): string | null {
  if (observed === undefined || observed.slot === slot) return null;
  return `the existing subscription was created manually or restored from another cluster. If another cluster uses its replication slot, a plain DROP SUBSCRIPTION would drop that slot. To replace the subscription and keep the slot, ${formatResyncHint(formatDropKeepingSlot(observed.name))}`;
}

/** Returns why replication is stalled, or null if changes are arriving. */
export function detectSubscriptionStall(
  observed: ObservedSubscription,
  {
    publisher,
    recentError,
  }: {
    readonly publisher: Pick<ObservedPublisher, 'slot'>;
    /**
     * The latest error message from the subscription's workers; null if there is no recent error.
     */
    readonly recentError: string | null;
  },
): SubscriptionStall | null {
  const { slot } = publisher;
  if (!observed.isEnabled) {
    const statement = `ALTER SUBSCRIPTION ${quoteSqlIdentifier(observed.name)} ENABLE`;
    return permanentStall(`the subscription is disabled. To enable it, run: ${statement}`);
  }
  if (slot === null || slot.isLost) {
    const what = `replication slot ${observed.slot ?? ''} ${slot === null ? 'no longer exists' : 'was invalidated'} on the publisher`;
    const dropSql =
      slot === null
        ? formatDropKeepingSlot(observed.name)
        : `DROP SUBSCRIPTION ${quoteSqlIdentifier(observed.name)}`;
    return permanentStall(
      `${what}, so the subscriber has missed changes. To resynchronize it, ${formatResyncHint(dropSql)}`,
    );
  }
  if (slot.isActive && observed.hasWorker && recentError === null) return null;
  // This may be transient, because every change of primary briefly interrupts the connection.
  const problem = recentError === null ? NO_WORKER : `the worker failed: ${recentError}`;
  return { problem, mayBeTransient: true };
}

/**
 * Tells the user how to copy the tables again. The tables must be truncated before the subscription
 * is dropped, because pgswarm recreates it immediately and a later TRUNCATE could delete newly
 * copied rows.
 */
export const formatResyncHint = (statements: string): string =>
  `truncate the tables, and then run \`${statements}\`. pgswarm will recreate the subscription`;

const NO_WORKER =
  'no apply worker is running. You might need to increase `max_logical_replication_workers` or `max_worker_processes`';

export interface SubscriptionStall {
  readonly problem: string;
  /** Whether the problem may be transient, in which case it matters only if it persists. */
  readonly mayBeTransient: boolean;
}

const permanentStall = (problem: string): SubscriptionStall => ({ problem, mayBeTransient: false });

/** Returns the statements that drop a subscription that was removed from the spec. */
export function buildDropSubscriptionStatements(
  { name, slot }: ObservedSubscription,
  publisher: Pick<ObservedPublisher, 'slot'>,
): readonly string[] {
  const drop = `drop subscription ${quoteSqlIdentifier(name)}`;
  if (slot === null || publisher.slot !== null) return [drop];
  // DROP SUBSCRIPTION fails if the slot is missing, so detach the slot first.
  const alter = `alter subscription ${quoteSqlIdentifier(name)}`;
  return [`${alter} disable`, `${alter} set (slot_name = none)`, drop];
}

/**
 * Explains why a subscription could not be dropped, and how to drop it manually if the publisher is
 * permanently gone.
 */
export function describeSubscriptionDropFailure(
  {
    name,
    database,
    slot,
  }: { readonly name: string; readonly database: string; readonly slot: string },
  because: string,
): string {
  return `could not drop subscription ${name}: ${because}. pgswarm will retry. Meanwhile, replication slot ${slot} retains WAL on the publisher. If the publisher is permanently gone, run these statements in database ${database}: ${formatDropKeepingSlot(name)}`;
}

/**
 * Returns SQL that detaches the slot and then drops the subscription. With the slot attached, DROP
 * SUBSCRIPTION fails if it cannot drop the slot on the publisher.
 */
export function formatDropKeepingSlot(name: string): string {
  const alter = `ALTER SUBSCRIPTION ${quoteSqlIdentifier(name)}`;
  return `${alter} DISABLE; ${alter} SET (slot_name = NONE); DROP SUBSCRIPTION ${quoteSqlIdentifier(name)}`;
}

const REQUIRE_AUTH_SINCE = 16;
const DEFAULT_PORT = '5432';

/**
 * The libpq connection string for a publisher, which selects whichever host is primary. The
 * password is in a separate file because this string appears in the catalog, statistics and dumps.
 */
export function renderPublisherConninfo(
  { hosts, database, user, tls }: PublisherSpec,
  {
    passfile,
    slot,
    majorVersion,
  }: { readonly passfile: string; readonly slot: string; readonly majorVersion: number },
): string {
  const addresses = hosts.map(parseHostPort);
  return formatConninfo({
    host: addresses.map(({ host }) => host).join(','),
    port: addresses.map(({ port }) => port).join(','),
    user,
    dbname: database,
    passfile,
    // Use the slot name, which always contains an underscore. Server names cannot contain
    // underscores, so the publisher cannot mistake this client for a synchronous standby.
    application_name: slot,
    sslmode: tls === 'required' ? 'require' : 'prefer',
    ...(majorVersion >= REQUIRE_AUTH_SINCE ? { require_auth: 'scram-sha-256' } : {}),
    target_session_attrs: 'primary',
    connect_timeout: 5,
    // Fail instead of silently omitting rows if a row-level security policy is added after
    // pgswarm's check.
    options: '-c row_security=off',
    // Set a TCP timeout as well. Subscription workers ignore `connect_timeout`, because they use
    // libpq's `PQconnectPoll`.
    tcp_user_timeout: 10_000,
    keepalives: 1,
    keepalives_idle: 5,
    keepalives_interval: 2,
    keepalives_count: 3,
  });
}

/** Parses addresses such as `db:5433` and `[2001:db8::1]`. */
function parseHostPort(text: string): { readonly host: string; readonly port: string } {
  const [, bracketed, plain = '', port = DEFAULT_PORT] =
    /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(text) ?? [];
  return { host: bracketed ?? plain, port };
}
