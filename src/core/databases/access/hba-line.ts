/** Parses a `pg_hba.conf` line in the same way as PostgreSQL (`src/backend/libpq/hba.c`). */
import { isIpAddress, normalizeAddressRange } from './hba-address';

export interface HbaToken {
  readonly text: string;
  /** The token as it was written, with its quotation marks. */
  readonly source: string;
  /** The index of `source` in the line. */
  readonly offset: number;
  /** Whether the token starts with a quotation mark. A quoted token is never a keyword. */
  readonly isQuoted: boolean;
}

/** A comma-separated list of tokens. */
export type HbaField = readonly HbaToken[];

export interface HbaLine {
  /** The connection type, or an empty string if the line holds no rule. */
  readonly type: string;
  readonly databases: HbaField;
  readonly users: HbaField;
  /** The address field, followed by the netmask if there is one. Empty for `local`. */
  readonly addressFields: readonly HbaField[];
  /** `all` or a normalized IP range. Null for anything else, such as a host name or `samenet`. */
  readonly address: string | null;
  /** The authentication method, followed by its options. */
  readonly method: readonly HbaField[];
}

export function parseHbaLine(line: string): HbaLine {
  const [type = [], databases = [], users = [], ...rest] = parseHbaFields(line);
  const addressFields = rest.slice(0, textOf(type) === 'local' ? 0 : countAddressFields(rest));
  const [first = [], netmask = []] = addressFields;
  const isAll = sourceOf(first) === 'all';
  return {
    type: textOf(type),
    databases,
    users,
    addressFields,
    address: isAll ? 'all' : normalizeAddressRange(textOf(first), textOf(netmask)),
    method: rest.slice(addressFields.length),
  };
}

/** An IP address without a prefix length is followed by a netmask. */
const countAddressFields = ([address = []]: readonly HbaField[]): number =>
  isIpAddress(textOf(address)) ? 2 : 1;

/** The name of the authentication method, or an empty string if it is missing. */
export const methodOf = ({ method }: HbaLine): string => textOf(method[0] ?? []);

export const textOf = (field: HbaField): string => field.map(({ text }) => text).join(',');
export const sourceOf = (field: HbaField): string => field.map(({ source }) => source).join(',');

/**
 * A list continues only if the comma directly follows a token: `a, b` is one field, but `a ,b` is
 * two. An unterminated quotation extends to the end of the line.
 */
export function parseHbaFields(line: string): readonly HbaField[] {
  const fields: HbaToken[][] = [];
  let isContinued = false;
  for (const match of line.matchAll(/#|((?:"[^"]*"?|[^ \t,#"])+)(,?)/g)) {
    const [, source, comma] = match;
    if (source === undefined) break;
    const text = source.replaceAll(/"((?:[^"]|"")*)"?/g, (_, inner: string) =>
      inner.replaceAll('""', '"'),
    );
    if (!isContinued) fields.push([]);
    fields.at(-1)?.push({ text, source, offset: match.index, isQuoted: source.startsWith('"') });
    isContinued = comma === ',';
  }
  return fields;
}
