import { pluralize } from '../base/plural';
import {
  type CollationMismatch,
  type DatabaseWarningsReport,
  type TruncatedNameList,
} from './types';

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
