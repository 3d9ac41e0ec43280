/**
 * Parses a multi-host libpq URI (PostgreSQL manual: "Connection URIs"). node-postgres supports
 * neither multiple hosts nor `target_session_attrs`.
 */

/** One of the servers that a URI names. */
export interface Host {
  readonly host: string;
  readonly port: number;
}

/** The valid values of `target_session_attrs`. */
export const TARGET_SESSION_ATTRS_BY_MODE = [
  'any',
  'read-write',
  'read-only',
  'primary',
  'standby',
  'prefer-standby',
] as const;
export type SessionAttributes = (typeof TARGET_SESSION_ATTRS_BY_MODE)[number];

export interface LibpqUri {
  readonly hosts: readonly Host[];
  readonly user: string | null;
  readonly password: string | null;
  readonly database: string | null;
  readonly targetSessionAttributes: SessionAttributes;
  /** Null if the URI omits or disables the timeout. */
  readonly connectTimeoutMs: number | null;
  /** All query parameters. */
  readonly parameters: Readonly<Record<string, string>>;
}

const SHAPE =
  /^postgres(?:ql)?:\/\/(?:(?<user>[^:@/]*)(?::(?<password>[^@/]*))?@)?(?<hosts>[^/?]*)(?:\/(?<database>[^?]*))?(?:\?(?<query>.*))?$/s;
const HOST = /^(?:\[(?<address>[^\]]+)\]|(?<name>[^:[\]]*))(?::(?<port>\d*))?$/;
const PORT_DEFAULT = 5432;
const PORT_MAX = 65_535;

/** Parses a URI. Errors do not quote the URI, because it may contain a password. */
export function parseLibpqUri(text: string): LibpqUri {
  const parts = SHAPE.exec(text.trim())?.groups;
  if (parts === undefined) {
    throw new Error('invalid libpq URI: expected postgresql://user@host/database');
  }
  const parameters = parseParameters(parts['query'] ?? '');
  return {
    hosts: (parts['hosts'] ?? '').split(',').map(parseHost),
    user: decoded(parts['user']),
    password: decoded(parts['password']),
    database: decoded(parts['database']),
    targetSessionAttributes: parseAttributes(parameters['target_session_attrs'] ?? 'any'),
    connectTimeoutMs: parseTimeout(parameters['connect_timeout']),
    parameters,
  };
}

function parseHost(text: string): Host {
  const parts = HOST.exec(text)?.groups;
  const host = decodeURIComponent(parts?.['address'] ?? parts?.['name'] ?? '');
  const port = parts?.['port'] ? Number(parts['port']) : PORT_DEFAULT;
  if (host === '') throw new Error(`invalid host "${text}" in libpq URI`);
  if (port < 1 || port > PORT_MAX) throw new Error(`invalid port ${port} for host ${host}`);
  return { host, port };
}

/** URLSearchParams is unsuitable because libpq does not decode `+` as a space. */
function parseParameters(query: string): Readonly<Record<string, string>> {
  const pairs = query.split('&').filter((pair) => pair !== '');
  return Object.fromEntries(
    pairs.map((pair) => {
      const [name = '', ...value] = pair.split('=');
      return [decodeURIComponent(name), decodeURIComponent(value.join('='))];
    }),
  );
}

function parseAttributes(text: string): SessionAttributes {
  const known = TARGET_SESSION_ATTRS_BY_MODE.find((each) => each === text);
  if (known === undefined) throw new Error(`invalid target_session_attrs value "${text}"`);
  return known;
}

function parseTimeout(text: string | undefined): number | null {
  const seconds = Number(text ?? 0);
  if (!Number.isInteger(seconds)) {
    throw new Error(`invalid connect_timeout value "${text ?? ''}": expected an integer`);
  }
  return seconds > 0 ? seconds * 1000 : null;
}

const decoded = (text: string | undefined): string | null =>
  text === undefined || text === '' ? null : decodeURIComponent(text);
