/** Parses a `pg_hba.conf` line in the same way as PostgreSQL (`src/backend/libpq/hba.c`). */
import { normalizeAddressRange } from './hba-address';

export interface HbaToken {
  readonly text: string;
  /** The token as it was written, with its quotation marks. */
  readonly source: string;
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
  /** `all` or a normalized IP range. Null for a host name, `samehost` or `samenet`. */
  readonly address: string | null;
  /** The authentication method, followed by its options. */
  readonly method: readonly HbaField[];
}

export function parseHbaLine(line: string): HbaLine {
  const [type = [], databases = [], users = [], first = [], ...rest] = parseHbaFields(line);
  const address = textOf(first);
  const netmask = /^[\d.]+$|:/.test(textOf(rest[0] ?? [])) ? textOf(rest.shift() ?? []) : undefined;
  const isAll = address === 'all' && first[0]?.isQuoted === false;
  return {
    type: textOf(type),
    databases,
    users,
    address: isAll ? address : normalizeAddressRange(address, netmask),
    method: rest,
  };
}

export const textOf = (field: HbaField): string => field.map(({ text }) => text).join(',');
export const sourceOf = (field: HbaField): string => field.map(({ source }) => source).join(',');

export function parseHbaFields(line: string): readonly HbaField[] {
  const fields: HbaToken[][] = [];
  let isContinued = false;
  for (const [, source, comma] of line.matchAll(/#|((?:"[^"]*"|[^ \t,#"])+)(,?)/g)) {
    if (source === undefined) break;
    const text = source.replaceAll(/"((?:[^"]|"")*)"/g, (_, inner: string) =>
      inner.replaceAll('""', '"'),
    );
    if (!isContinued) fields.push([]);
    fields.at(-1)?.push({ text, source, isQuoted: source.startsWith('"') });
    isContinued = comma === ',';
  }
  return fields;
}
