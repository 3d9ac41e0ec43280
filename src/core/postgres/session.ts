/**
 * Startup options for pgswarm's own sessions. They take precedence over configuration files, `ALTER
 * ROLE … SET` and `ALTER DATABASE … SET` (manual: "Setting Parameters"). User settings therefore
 * cannot lock pgswarm out, terminate its sessions or change its query results.
 */

/**
 * Selects a set of session options. `program` is for PostgreSQL's client programs, which set their
 * own output formats. `user` contains only options that any role is allowed to set.
 * `administrator` is for `pgswarm psql --superuser`, and only disables the timeouts.
 */
export type SessionKind = 'superuser' | 'replication' | 'program' | 'user' | 'administrator';

interface SessionSetting {
  readonly name: string;
  readonly value: string;
  /** The major version that introduced the setting. */
  readonly since?: number;
}

const TIMEOUTS: readonly SessionSetting[] = [
  { name: 'statement_timeout', value: '0' },
  { name: 'transaction_timeout', value: '0', since: 17 },
  { name: 'idle_in_transaction_session_timeout', value: '0' },
  { name: 'idle_session_timeout', value: '0' },
];

/** Overrides settings that could terminate a session or prevent it from starting. */
const CONNECTION_SETTINGS: readonly SessionSetting[] = [
  { name: 'role', value: 'none' },
  { name: 'local_preload_libraries', value: '' },
  { name: 'post_auth_delay', value: '0' },
  { name: 'exit_on_error', value: 'off' },
  ...TIMEOUTS,
  { name: 'tcp_user_timeout', value: '0' },
  // Override the default isolation level, because a standby rejects all queries in serializable
  // transactions.
  { name: 'default_transaction_isolation', value: 'read committed' },
];

export const EVENT_TRIGGERS_SETTING_SINCE = 17;

/** Like `CONNECTION_SETTINGS`, but only a superuser may set these. */
const SUPERUSER_ONLY: readonly SessionSetting[] = [
  { name: 'session_preload_libraries', value: '' },
  { name: 'event_triggers', value: 'off', since: EVENT_TRIGGERS_SETTING_SINCE },
];

const READ_WRITE: SessionSetting = { name: 'default_transaction_read_only', value: 'off' };

/** Settings that affect statement semantics, output formats and planning time. */
const QUERY_SETTINGS: readonly SessionSetting[] = [
  { name: 'search_path', value: 'pg_catalog' },
  READ_WRITE,
  { name: 'lock_timeout', value: '10s' },
  { name: 'client_min_messages', value: 'warning' },
  { name: 'DateStyle', value: 'ISO' },
  { name: 'IntervalStyle', value: 'postgres' },
  { name: 'TimeZone', value: 'UTC' },
  { name: 'bytea_output', value: 'hex' },
  { name: 'extra_float_digits', value: '1' },
  { name: 'standard_conforming_strings', value: 'on' },
  { name: 'transform_null_equals', value: 'off' },
  { name: 'jit', value: 'off' },
];

/**
 * Settings for pgswarm's superuser sessions, which must commit without waiting for a synchronous
 * standby and must not have their statements logged.
 */
const AS_SUPERUSER: readonly SessionSetting[] = [
  { name: 'synchronous_commit', value: 'local' },
  { name: 'log_statement', value: 'none' },
  { name: 'log_min_duration_statement', value: '-1' },
  { name: 'log_min_duration_sample', value: '-1' },
  { name: 'log_transaction_sample_rate', value: '0' },
  { name: 'log_duration', value: 'off' },
];

const SETTINGS: Readonly<Record<SessionKind, readonly SessionSetting[]>> = {
  superuser: [...CONNECTION_SETTINGS, ...SUPERUSER_ONLY, ...QUERY_SETTINGS, ...AS_SUPERUSER],
  replication: [...CONNECTION_SETTINGS, ...QUERY_SETTINGS],
  program: [...CONNECTION_SETTINGS, ...SUPERUSER_ONLY, READ_WRITE],
  user: CONNECTION_SETTINGS,
  administrator: TIMEOUTS,
};

/** The value for libpq's `options` parameter, or for the same field of the startup message. */
export function buildSessionOptions(
  kind: SessionKind,
  majorVersion: number,
  more: Readonly<Record<string, string>> = {},
): string {
  const settings = SETTINGS[kind].filter(({ since = 0 }) => since <= majorVersion);
  const values = new Map([
    ...settings.map(({ name, value }) => [name, value] as const),
    ...Object.entries(more),
  ]);
  return [...values].map(([name, value]) => `-c ${name}=${escapeOption(value)}`).join(' ');
}

/** Escapes spaces and backslashes, as libpq's `options` parameter requires. */
const escapeOption = (value: string): string => value.replaceAll(/[\\ ]/g, '\\$&');
