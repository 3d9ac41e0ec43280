/** Determines whether the user's `hba` lines admit a login. */
import { containsSubnet, subnetsOverlap } from '../../base/subnet';
import { parseRange } from './hba-address';
import { methodOf, parseHbaLine, type HbaField, type HbaLine } from './hba-line';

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

/** A login over the network. Null stands for any value, and the address can be an IPv4 range. */
export interface Login {
  readonly role: string | null;
  readonly database: string | null;
  readonly address: string | null;
  readonly isEncrypted: boolean | null;
}

/** The result is unknown if it depends on a null value, the catalogs or name resolution. */
export function judgeLogin(
  hba: readonly string[],
  login: Login,
): 'admitted' | 'rejected' | 'unknown' {
  const rejections = new Set<boolean>();
  for (const line of [...hba, 'host all all all reject'].map(parseHbaLine)) {
    const columns = [
      matchType(line, login),
      matchName(line.databases, login.database),
      matchName(line.users, login.role),
      matchAddress(line, login),
    ];
    if (columns.includes(false)) continue;
    rejections.add(methodOf(line) === 'reject');
    if (!columns.includes(null)) break;
  }
  if (rejections.size > 1) return 'unknown';
  return rejections.has(true) ? 'rejected' : 'admitted';
}

/** Null if the column might match. */
type Match = boolean | null;

function matchType({ type }: HbaLine, { isEncrypted }: Login): Match {
  if (type !== 'hostssl' && type !== 'hostnossl') return ['host', 'hostnogssenc'].includes(type);
  return isEncrypted === null ? null : isEncrypted === (type === 'hostssl');
}

function matchName(field: HbaField, name: string | null): Match {
  if (matches(field, name)) return true;
  return mightMatch(field, name) ? null : false;
}

function matchAddress(line: HbaLine, { address }: Login): Match {
  if (line.address === 'all') return true;
  const isIpv6 = address?.includes(':') === true;
  if (line.address?.includes(':') === true) return isIpv6 ? null : false;
  const [range, client] = [parseRange(line.address), isIpv6 ? null : parseRange(address ?? 'all')];
  if (range === null || client === null) return null;
  if (containsSubnet(range, client)) return true;
  return subnetsOverlap(range, client) ? null : false;
}
