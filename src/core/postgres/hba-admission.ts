/** Determines whether the user's `hba` lines admit a role from any address. */
import { methodOf, parseHbaLine, type HbaField } from './hba-line';

/** Keywords, groups and regular expressions that depend on the catalogs or on PostgreSQL's syntax. */
const MIGHT_MATCH = /^(\+|\/|sameuser$|samerole$|samegroup$)/;

/** A null name matches only `all`. */
const matches = (field: HbaField, name: string | null): boolean =>
  field.some(({ text, isQuoted }) => text === name || (text === 'all' && !isQuoted));

const mightMatch = (field: HbaField, name: string | null): boolean =>
  name === null || matches(field, name) || field.some(({ text }) => MIGHT_MATCH.test(text));

/**
 * Lists the methods of the lines that might admit the role over the network. An empty result is
 * certain. `database` is null for any database.
 */
export function listAdmittingMethods(
  hba: readonly string[],
  role: string,
  database: string | null,
): readonly string[] {
  const lines = hba.map(parseHbaLine).filter(({ type }) => type.startsWith('host'));
  const final = lines.findIndex(
    ({ type, address, users, databases }) =>
      type === 'host' && address === 'all' && matches(users, role) && matches(databases, database),
  );
  return (final === -1 ? lines : lines.slice(0, final + 1))
    .filter(({ users, databases }) => mightMatch(users, role) && mightMatch(databases, database))
    .map(methodOf)
    .filter((method) => method !== 'reject');
}
