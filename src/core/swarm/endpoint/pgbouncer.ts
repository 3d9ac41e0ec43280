/** Renders the PgBouncer configuration (PgBouncer manual: "pgbouncer.ini"). */
import { MIN_DATABASE_LIMIT, type DatabaseLimits } from './budget';
import { type ServerRoutingReport } from './route';
import { type EndpointSettings } from '../../model/types/endpoint';
import { type PoolerPeer } from './status';

export interface PoolerFiles {
  /** PgBouncer's directory, which also contains the admin console's socket. */
  readonly directory: string;
  readonly users: string;
  readonly hba: string;
  /** The TLS certificate and key files, or null if there is no certificate. */
  readonly tls: { readonly certificate: string; readonly key: string } | null;
}

export interface PoolerEnvironment {
  readonly port: number;
  /** The database role that looks up passwords. */
  readonly role: string;
  readonly files: PoolerFiles;
  /** The installed PgBouncer version, such as `[1, 24]`. */
  readonly version: readonly [major: number, minor: number];
  /**
   * The name of the pool for password lookups. It must be unguessable, because a client that
   * connected to it would bypass the `hba` rules for the underlying database.
   */
  readonly lookupDatabase: string;
  /** Identifies this PgBouncer in cancel keys. It must be between 1 and `MAX_PEER_ID`. */
  readonly peerId: number;
}

export interface PoolerLimits {
  readonly databases: DatabaseLimits;
  /** The databases that must close connections to get below their limit. */
  readonly overLimit: readonly string[];
  /** Connection limits by role, where 0 means unlimited. */
  readonly roles: ReadonlyMap<string, number>;
  readonly peers: readonly PoolerPeer[];
}

export const MAX_PEER_ID = 16_383;
/** PgBouncer 1.21 is the first release in which `auth_dbname` works with the `*` database. */
export const MIN_PGBOUNCER_VERSION = [1, 21] as const;
/** The first release that has both `server_lifetime` per database and limits for looked-up roles. */
const FULL_LIMITS_VERSION = [1, 24] as const;

export const isVersionAtLeast = (
  [major, minor]: PoolerEnvironment['version'],
  [minMajor, minMinor]: PoolerEnvironment['version'],
): boolean => major > minMajor || (major === minMajor && minor >= minMinor);

/**
 * The query that looks up a client's password. It runs at each login, so new roles and changed
 * passwords take effect immediately. Names are schema-qualified because a client can set the search
 * path. pgswarm's internal roles may not log in as clients.
 *
 * A missing or expired password yields a random one, because PgBouncer before 1.26.2 replaces NULL
 * with the text `md5` and accepts that as the password (CVE-2026-145678).
 */
const PASSWORD_QUERY =
  'SELECT rolname, COALESCE(CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ' +
  'ELSE rolpassword END, pg_catalog.gen_random_uuid()::pg_catalog.text) ' +
  'FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1 AND rolcanlogin ' +
  "AND NOT pg_catalog.starts_with(rolname, 'pgswarm_')";
/**
 * PostgreSQL's own rule against `postgres` is not enough, because a new client can reuse a pooled
 * connection that was opened while `postgres.networkSuperuser` was set.
 */
const passwordQuery = (settings: EndpointSettings | undefined): string =>
  settings?.admitsSuperuser === true
    ? PASSWORD_QUERY
    : `${PASSWORD_QUERY} AND rolname OPERATOR(pg_catalog.<>) 'postgres'`;

/** A closed port, used as a placeholder until a server is known. */
const PLACEHOLDER_DESTINATION = 'host=127.0.0.1 port=1';

/** PgBouncer counts the endpoint's own admin connections as clients. */
const CONSOLE_CONNECTIONS = 2;
const PREPARED_MAX = 200;
/** The client limit until a server has reported the configured one. */
const INITIAL_MAX_CLIENTS = 1000;
/**
 * Idle server connections are closed after this time, so that other endpoints and roles can use
 * their slots. It is shorter than the five seconds that `DROP DATABASE` waits for other sessions.
 */
const IDLE_TIMEOUT_S = 3;

const NO_LIMITS: PoolerLimits = {
  databases: new Map(),
  overLimit: [],
  roles: new Map(),
  peers: [],
};

export function renderPgBouncerConfig(
  to: readonly ServerRoutingReport[],
  environment: PoolerEnvironment,
  limits: PoolerLimits = NO_LIMITS,
): string {
  const { port, role, files, lookupDatabase, peerId } = environment;
  const settings = to[0]?.settings;
  const isHbaWanted = settings?.hba !== undefined;
  const method = settings?.allowsMd5Passwords === true ? 'md5' : 'scram-sha-256';
  const values: Readonly<Record<string, string | number>> = {
    listen_addr: '*',
    listen_port: port,
    unix_socket_dir: files.directory,
    unix_socket_mode: '0700',
    auth_type: isHbaWanted ? 'hba' : method,
    ...(isHbaWanted ? { auth_hba_file: files.hba } : {}),
    auth_file: files.users,
    auth_user: role,
    auth_query: passwordQuery(settings),
    auth_dbname: lookupDatabase,
    peer_id: peerId,
    pool_mode: settings?.pooling ?? 'session',
    max_client_conn: (settings?.clientsMax ?? INITIAL_MAX_CLIENTS) + CONSOLE_CONNECTIONS,
    default_pool_size: settings?.connectionsMax ?? 1,
    max_db_connections: defaultLimit(limits),
    server_idle_timeout: IDLE_TIMEOUT_S,
    max_prepared_statements: PREPARED_MAX,
    ...tlsSettings(files, settings?.isTlsRequired === true),
    ...(to[0]?.authority === undefined
      ? { server_tls_sslmode: 'prefer' }
      : { server_tls_sslmode: 'verify-ca', server_tls_ca_file: serverAuthorityFile(files) }),
    // JDBC always sends this parameter. It is safe to ignore, because PostgreSQL's default has the
    // same effect.
    ignore_startup_parameters: 'extra_float_digits',
    // Retry almost immediately, since failed servers are removed from the configuration.
    server_login_retry: 0.05,
    server_connect_timeout: 3,
    // Close idle server connections immediately, so that they do not delay the switch to a new
    // primary.
    server_fast_close: 1,
    query_wait_timeout: 120,
    // Do not set tcp_user_timeout: it also expires while a live peer is not reading, and a large
    // value overrides tcp_keepcnt. The service's tcp_retries2 limits retransmissions instead.
    tcp_keepalive: 1,
    tcp_keepidle: 5,
    tcp_keepintvl: 2,
    tcp_keepcnt: 3,
    log_connections: 0,
    log_disconnections: 0,
    log_stats: 0,
  };
  return [
    ...renderPoolSections(to[0], environment, limits),
    '[pgbouncer]',
    ...Object.entries(values).map(([name, value]) => `${name} = ${value}`),
    '',
  ].join('\n');
}

/** PgBouncer reads this file for each new connection, so replacing it needs no reload. */
export const serverAuthorityFile = ({ directory }: PoolerFiles): string =>
  `${directory}/server-ca.crt`;

const KEEP_TLS = 'keep_loaded_settings';

/**
 * Adds an invalid TLS setting to a configuration. PgBouncer then keeps its loaded TLS settings and
 * applies all others. The line comes first, so that it is read even if a later line is invalid.
 */
export const keepTlsSettings = (config: string): string =>
  config.replace('\n[pgbouncer]\n', `$&server_tls_protocols = ${KEEP_TLS}\n`);

/** If a reload really fails, PgBouncer logs the cause in an additional line. */
const ROUTINE_RELOAD_MESSAGES = [
  'RELOAD command issued',
  `invalid server_tls_protocols: ${KEEP_TLS}`,
  'TLS configuration could not be reloaded, keeping old configuration',
  'RELOAD failed, see logs for additional details',
];

/** Whether PgBouncer logs this line for every change of the limits. */
export const isRoutineReloadMessage = (line: string): boolean =>
  ROUTINE_RELOAD_MESSAGES.some((message) => line.endsWith(message));

function tlsSettings({ tls }: PoolerFiles, isRequired: boolean): Readonly<Record<string, string>> {
  if (tls === null) return isRequired ? { client_tls_sslmode: 'require' } : {};
  return {
    client_tls_sslmode: isRequired ? 'require' : 'prefer',
    client_tls_cert_file: tls.certificate,
    client_tls_key_file: tls.key,
    // The CA file is not used for verification. It is set only because PgBouncer would otherwise
    // spend 20 ms reading all system CAs on every RELOAD.
    client_tls_ca_file: tls.certificate,
  };
}

function renderPoolSections(
  server: ServerRoutingReport | undefined,
  { lookupDatabase, peerId, version }: PoolerEnvironment,
  { databases, overLimit, roles, peers }: PoolerLimits,
): readonly string[] {
  const destination =
    server === undefined ? PLACEHOLDER_DESTINATION : `host=${server.address} port=${server.port}`;
  const hasFullLimits = isVersionAtLeast(version, FULL_LIMITS_VERSION);
  const lookedUpIn = (server?.database ?? 'postgres').replaceAll("'", "''");
  // A short lifetime closes a connection when it is released, even if other clients are waiting.
  const lifetime = (name: string): string =>
    hasFullLimits && overLimit.includes(name) ? ' server_lifetime=1' : '';
  return [
    '[databases]',
    `* = ${destination}`,
    `${lookupDatabase} = ${destination} dbname='${lookedUpIn}'`,
    ...[...databases]
      .filter(([name]) => isPlainName(name))
      .map(
        ([name, limit]) => `${name} = ${destination} max_db_connections=${limit}${lifetime(name)}`,
      ),
    '',
    '[users]',
    ...(hasFullLimits ? [...roles] : []).map(
      ([name, limit]) => `${name} = max_user_connections=${limit}`,
    ),
    '',
    '[peers]',
    ...peers
      .filter(({ id }) => id !== peerId)
      .map(({ id, address, port }) => `${id} = host=${address} port=${port}`),
    '',
  ];
}

/** Whether a name can be a key in the file. PgBouncer 1.24 rejects quoted keys, despite its manual. */
const isPlainName = (name: string): boolean => /^[\w.-]+$/.test(name);

/** Databases that cannot have an entry get their limit through the default for all databases. */
const defaultLimit = ({ databases }: PoolerLimits): number =>
  [...databases]
    .filter(([name]) => !isPlainName(name))
    .reduce((most, [, limit]) => Math.max(most, limit), MIN_DATABASE_LIMIT);

/** Parses the output of `pgbouncer --version`, such as `PgBouncer 1.24.1`. */
export function parsePgBouncerVersion(text: string): readonly [major: number, minor: number] {
  const [, major, minor] = /PgBouncer (\d+)\.(\d+)/i.exec(text) ?? [];
  return [Number(major ?? 1), Number(minor ?? 0)];
}

/** Whether the output of `pgbouncer --version` names a release before 1.26.2 (CVE-2026-145683). */
export function hasUnsafeTransactionPooling(text: string): boolean {
  const version = parsePgBouncerVersion(text);
  const patch = Number(/PgBouncer \d+\.\d+\.(\d+)/i.exec(text)?.[1] ?? 0);
  return !isVersionAtLeast(version, patch >= 2 ? [1, 26] : [1, 27]);
}
