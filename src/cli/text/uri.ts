/** libpq connection URIs (PostgreSQL manual, 34.1.1.2 "Connection URIs"). */

export type SessionAccessMode = 'rw' | 'ro';

export interface ConnectionUriParts {
  readonly owner: string;
  /**
   * The password to include in the URI. If null, the client prompts for it or reads it from the
   * password file.
   */
  readonly password: string | null;
  readonly database: string;
  /** Hosts in `address:port` form, in the order in which the client should try them. */
  readonly hosts: readonly string[];
  readonly role: SessionAccessMode;
  /** Whether the login's transactions are read-only by default, even on the primary. */
  readonly isReadOnly?: boolean;
  /** The libpq parameters for TLS. Absent if the client's defaults are sufficient. */
  readonly tls?: { readonly sslmode: 'require' | 'verify-full'; readonly sslrootcert?: string };
}

/**
 * A short timeout lets libpq move on quickly from an unreachable server. Two seconds is the minimum
 * that libpq supports.
 */
const CONNECT_TIMEOUT_S = 2;

/**
 * Returns the value of `target_session_attrs`. More drivers know `read-write` than `primary`, but it
 * rejects every server if the login's sessions are read-only.
 */
export function chooseSessionAttributes({
  role,
  isReadOnly = false,
}: Pick<ConnectionUriParts, 'role' | 'isReadOnly'>): string {
  if (role === 'ro') return 'prefer-standby';
  return isReadOnly ? 'primary' : 'read-write';
}

export function buildConnectionUri(parts: ConnectionUriParts): string {
  const query = `target_session_attrs=${chooseSessionAttributes(parts)}&connect_timeout=${CONNECT_TIMEOUT_S}`;
  return `${buildBaseUri(parts)}?${[query, ...tlsParameters(parts)].join('&')}`;
}

/** Returns the URI for an endpoint, which needs no parameters other than those for TLS. */
export function buildEndpointUri(parts: Omit<ConnectionUriParts, 'role'>): string {
  const query = tlsParameters(parts).join('&');
  return `${buildBaseUri(parts)}${query === '' ? '' : `?${query}`}`;
}

const tlsParameters = ({ tls }: Pick<ConnectionUriParts, 'tls'>): readonly string[] =>
  Object.entries(tls ?? {}).map(
    ([name, value]) => `${name}=${encode(value).replaceAll('%2F', '/')}`,
  );

/** Returns a URI without query parameters, for clients that do not support them. */
export function buildBaseUri({
  owner,
  password,
  database,
  hosts,
}: Omit<ConnectionUriParts, 'role'>): string {
  const secret = password === null ? '' : `:${encode(password)}`;
  const places = hosts.map(bracketIpv6).join(',');
  return `postgresql://${encode(owner)}${secret}@${places}/${encode(database)}`;
}

/** Encodes everything except letters, digits and `-_.~`, since users paste URIs into shells. */
const encode = (text: string): string =>
  encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );

/** Adds brackets to an IPv6 address: `fd00::1:5432` becomes `[fd00::1]:5432`. */
function bracketIpv6(host: string): string {
  const colon = host.lastIndexOf(':');
  const address = host.slice(0, colon);
  return address.includes(':') && !address.startsWith('[')
    ? `[${address}]${host.slice(colon)}`
    : host;
}
