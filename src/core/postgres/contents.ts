import { pluralize } from '../plural';

/**
 * Database contents that warrant a warning: indexes built with a different collation version than
 * the image provides, and objects that do not survive a change of primary. Each server reports
 * separately, because each has its own collation library.
 */
export interface DatabaseWarningsReport {
  /** The databases that have a collation version mismatch. */
  readonly collations: readonly CollationMismatch[];
  /**
   * The unlogged tables, which are empty after a crash or promotion (PostgreSQL manual: "CREATE
   * TABLE").
   */
  readonly unlogged: TruncatedNameList;
  /** User-created logical replication slots that exist on only one server. */
  readonly slots: readonly LogicalSlot[];
  /** The libraries in the server's image that extensions and other functions use, without `.so`. */
  readonly libraries?: readonly string[];
  /** Present if the data has been through a major upgrade. */
  readonly outdated?: OutdatedObjects;
}

/** What a major upgrade has outdated. Names have the form `database: schema.object`. */
export interface OutdatedObjects {
  readonly indexes: TruncatedNameList;
  readonly columns: TruncatedNameList;
}

export interface LogicalSlot {
  readonly name: string;
  readonly active: boolean;
  /** The amount of WAL retained by the slot, in bytes, rounded to a multiple of 64 MB. */
  readonly keptBytes: number;
}

/** A truncated list of names and the total count. */
export interface TruncatedNameList {
  readonly count: number;
  readonly names: readonly string[];
}

export interface CollationMismatch {
  readonly database: string;
  readonly changed: readonly CollationChange[];
  /** The indexes that depend on the changed collations. */
  readonly indexes: TruncatedNameList;
}

export interface CollationChange {
  /** The SQL identifier, or null for the database's default collation. */
  readonly collation: string | null;
  /** The collation version with which the indexes were built. */
  readonly recorded: string;
  /** The collation version of the library in the image. */
  readonly actual: string;
}

export const MAX_LISTED_NAMES = 5;

/** Formats a truncated list as `a, b and 3 more`. */
export const formatNameList = ({ count, names }: TruncatedNameList): string =>
  count > names.length ? `${names.join(', ')} and ${count - names.length} more` : names.join(', ');

/** Returns warnings about objects that will not survive a change of primary, if there are any. */
export function describeUnreplicatedObjects(
  contents: DatabaseWarningsReport | undefined,
): readonly string[] {
  if (contents === undefined) return [];
  const { unlogged, slots } = contents;
  const tables = pluralize(
    unlogged.count,
    'an unlogged table',
    `${unlogged.count} unlogged tables`,
  );
  const names = slots.slice(0, MAX_LISTED_NAMES).map(({ name }) => name);
  return [
    ...(unlogged.count === 0
      ? []
      : [`Changing the primary will empty ${tables} (${formatNameList(unlogged)}).`]),
    ...(slots.length === 0
      ? []
      : [
          `Some logical replication slots will not exist on the new primary (${formatNameList({ count: slots.length, names })}). Their consumers will fail until the slots are recreated.`,
        ]),
  ];
}

/**
 * The SQL that repairs the mismatch, to be run in order on the primary (manual: "ALTER COLLATION",
 * Notes).
 */
export function buildCollationRepairSql({ database, changed, indexes }: CollationMismatch): string {
  const name = quote(database);
  const reindex =
    indexes.count > indexes.names.length
      ? [`REINDEX DATABASE CONCURRENTLY ${name}`]
      : indexes.names.map((index) => `REINDEX INDEX CONCURRENTLY ${index}`);
  const refresh = changed.map(({ collation }) =>
    collation === null
      ? `ALTER DATABASE ${name} REFRESH COLLATION VERSION`
      : `ALTER COLLATION ${collation} REFRESH VERSION`,
  );
  return [...reindex, ...refresh].map((each) => `${each};`).join(' ');
}

const quote = (name: string): string =>
  /^[a-z_][a-z0-9_]*$/.test(name) ? name : `"${name.replaceAll('"', '""')}"`;
