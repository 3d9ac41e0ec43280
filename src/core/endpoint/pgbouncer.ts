/** Renders the PgBouncer configuration (PgBouncer manual: "pgbouncer.ini"). */
import { type ServerRoutingReport } from './route';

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
}

/**
 * The query that looks up a client's password. It runs at each login, so new roles and changed
 * passwords take effect immediately. Names are schema-qualified because a client can set the search
 * path. pgswarm's internal roles may not log in as clients.
 */
const PASSWORD_QUERY =
  'SELECT rolname, CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ELSE rolpassword END ' +
  'FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1 AND rolcanlogin ' +
  "AND NOT pg_catalog.starts_with(rolname, 'pgswarm_')";

/** A closed port, used as a placeholder until a server is known. */
const PLACEHOLDER_DESTINATION = 'host=127.0.0.1 port=1';

/**
 * PgBouncer 1.21 is the first release that supports prepared statements with transaction pooling.
 */
const PREPARED_SINCE = 21;
const PREPARED_MAX = 200;

export function renderPgBouncerConfig(
  to: readonly ServerRoutingReport[],
  { port, role, files, version: [major, minor] }: PoolerEnvironment,
): string {
  const [first] = to;
  const settings = first?.settings;
  const connections = settings?.connectionsMax ?? 1;
  const isHbaWanted = settings?.hba !== undefined;
  const values: Readonly<Record<string, string | number>> = {
    listen_addr: '*',
    listen_port: port,
    unix_socket_dir: files.directory,
    unix_socket_mode: '0700',
    auth_type: isHbaWanted ? 'hba' : 'scram-sha-256',
    ...(isHbaWanted ? { auth_hba_file: files.hba } : {}),
    auth_file: files.users,
    auth_user: role,
    auth_query: PASSWORD_QUERY,
    auth_dbname: first?.database ?? 'postgres',
    pool_mode: settings?.pooling ?? 'session',
    max_client_conn: settings?.clientsMax ?? 1,
    default_pool_size: connections,
    max_db_connections: connections,
    ...(major > 1 || minor >= PREPARED_SINCE ? { max_prepared_statements: PREPARED_MAX } : {}),
    ...tlsSettings(files, settings?.isTlsRequired === true),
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
    '[databases]',
    `* = ${destination(to)}`,
    '',
    '[pgbouncer]',
    ...Object.entries(values).map(([name, value]) => `${name} = ${value}`),
    '',
  ].join('\n');
}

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

function destination(to: readonly ServerRoutingReport[]): string {
  const [first] = to;
  if (first === undefined) return PLACEHOLDER_DESTINATION;
  return `host=${to.map(({ address }) => address).join(',')} port=${first.port}`;
}

/** Parses the output of `pgbouncer --version`, such as `PgBouncer 1.24.1`. */
export function parsePgBouncerVersion(text: string): readonly [major: number, minor: number] {
  const [, major, minor] = /PgBouncer (\d+)\.(\d+)/i.exec(text) ?? [];
  return [Number(major ?? 1), Number(minor ?? 0)];
}
