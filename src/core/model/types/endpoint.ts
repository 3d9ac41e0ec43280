/** The settings and the status of endpoints, as they appear in assignments and reports. */

/** `rw` routes to the primary and `ro` to the standbys. */
export type EndpointKind = 'rw' | 'ro';

/** The endpoint's settings, derived from the spec. */
export interface EndpointSettings {
  /** With `pooling: none`, this applies to endpoints that have not been switched to HAProxy yet. */
  readonly pooling: 'session' | 'transaction';
  /** The access rules for transparent endpoints. Absent if the cluster has none. */
  readonly proxy?: ProxyAccess;
  /** The maximum number of clients per endpoint. */
  readonly clientsMax: number;
  /** The maximum number of server connections that each endpoint may open. */
  readonly connectionsMax: number;
  /** The number of databases in the spec. Absent if there is only one. */
  readonly databaseCount?: number;
  /** Each endpoint's share of `connectionLimit`, by database. Set only for transaction pooling. */
  readonly databaseLimits?: Readonly<Record<string, number>>;
  /** Each endpoint's share of `connectionLimit`, by role. Set only for transaction pooling. */
  readonly roleLimits?: Readonly<Record<string, number>>;
  /** Set if clients may log in as `postgres`. */
  readonly admitsSuperuser?: true;
  /** Set if clients must use TLS. */
  readonly isTlsRequired?: true;
  readonly allowsMd5Passwords?: true;
  /** The `pg_hba.conf` lines applied to clients. Absent if clients may log in from any address. */
  readonly hba?: readonly string[];
}

/** A `pg_hba.conf` line without its address. */
export interface ProxiedHbaRule {
  readonly type: string;
  readonly databases: string;
  readonly users: string;
  readonly method: string;
}

export interface ProxyAccess {
  /** Whether the proxy admits each IPv4 range. The most specific range applies. */
  readonly ranges: Readonly<Record<string, boolean>>;
  /** The rules that PostgreSQL applies to proxied clients. It rejects those that match none. */
  readonly rules: readonly ProxiedHbaRule[];
}

export interface EndpointLoad {
  readonly clients: number;
  /** The clients that are waiting for a server connection. */
  readonly waiting: number;
  /** The current wait of the client that has waited longest. Absent for `pooling: none`. */
  readonly waitedMs?: number;
  /** The open server connections. */
  readonly connections: number;
  /** The limit of `connections`. Absent for `pooling: none`. */
  readonly connectionsMax?: number;
}

export interface EndpointStatus {
  readonly kind: EndpointKind;
  /** The host name of the endpoint's node. */
  readonly node: string;
  /** The servers to which new connections are routed. Empty while clients are paused. */
  readonly servers: readonly string[];
  /** Why the endpoint has been unable to serve clients for several seconds, if that is the case. */
  readonly problem?: string;
  /** Set if the installed PgBouncer is affected by CVE-2026-145683. */
  readonly hasUnsafeTransactionPooling?: true;
  /** Absent if the last measurement is stale. */
  readonly load?: EndpointLoad;
}
