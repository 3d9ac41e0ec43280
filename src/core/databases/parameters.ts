/**
 * Checks which PostgreSQL parameters a user may set. pgswarm reserves those that control
 * replication roles, connectivity, log output and data integrity. Each table entry gives the reason
 * and an alternative (manual: "Server Configuration").
 */
import {
  createFieldError,
  fieldPath,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../model/spec/findings';
import { formatParameterValue, type ParameterValue } from './parameter-values';

interface ManagedParameter {
  /** An exact name, or a prefix followed by `*`. */
  readonly name: string;
  readonly reason: string;
  readonly hint: string;
}

const REMOVE = 'remove this parameter';
const LOGS = 'remove this parameter, and read the log with `docker service logs`';
const role = "each standby's upstream is reconfigured whenever the primary changes";
const archive = "every server archives its WAL and restores WAL from the cluster's archives";
const place = 'file locations are fixed inside the container';
const logs = "logs must go to the container's output in a format that pgswarm can parse";
const recovery = 'standbys must replay WAL continuously, without stopping at a recovery target';
const crash =
  'disabling this parameter can cause silent data corruption after a crash or in a backup';
const liveness = 'this parameter determines how quickly a failed server is detected';
const tls = 'TLS certificates are configured automatically';

const MANAGED_PARAMETERS: readonly ManagedParameter[] = [
  { name: 'primary_conninfo', reason: role, hint: 'set `spec.primary`' },
  { name: 'primary_slot_name', reason: role, hint: 'set `spec.primary`' },
  {
    name: 'wal_receiver_create_temp_slot',
    reason: 'every standby uses a permanent replication slot',
    hint: REMOVE,
  },
  {
    name: 'sync_replication_slots',
    reason: 'replication slots are maintained automatically',
    hint: REMOVE,
  },
  {
    name: 'recovery_min_apply_delay',
    reason: 'delaying every standby would prevent a timely failover',
    hint: 'set `applyDelay` for an individual server under `spec.servers`',
  },
  { name: 'recovery_target*', reason: recovery, hint: REMOVE },
  { name: 'recovery_end_command', reason: recovery, hint: REMOVE },
  {
    name: 'promote_trigger_file',
    reason: 'trigger files are not used for promotion, and were removed in PostgreSQL 16',
    hint: 'set `spec.primary`',
  },
  { name: 'archive_timeout', reason: archive, hint: 'set `spec.archive.timeout`' },
  { name: 'restore_command', reason: archive, hint: REMOVE },
  {
    name: 'archive_*',
    reason: archive,
    hint: 'remove this parameter, and configure archiving in `spec.archive`',
  },
  {
    name: 'synchronous_standby_names',
    reason: 'the list of synchronous standbys is updated as standbys connect and disconnect',
    hint: 'set `spec.replication.synchronous`',
  },
  {
    name: 'hot_standby',
    reason: 'pgswarm must be able to query standbys to monitor replication',
    hint: 'set `hotStandby` for an individual server under `spec.servers`',
  },
  {
    name: 'wal_log_hints',
    reason: 'pg_rewind requires this parameter or data checksums to rewind a former primary',
    hint: 'remove this parameter; pgswarm always enables it',
  },
  {
    name: 'port',
    reason: 'PostgreSQL always listens on port 5432 inside its container',
    hint: "set the server's `port` under `spec.servers`",
  },
  {
    name: 'listen_addresses',
    reason: 'PostgreSQL must be reachable from the other servers and through the published port',
    hint: 'restrict client access in `spec.postgres.hba`',
  },
  {
    name: 'unix_socket_*',
    reason: 'the instance manager connects through the Unix-domain socket',
    hint: REMOVE,
  },
  { name: 'data_directory', reason: place, hint: REMOVE },
  { name: 'config_file', reason: place, hint: REMOVE },
  { name: 'hba_file', reason: place, hint: 'list the rules in `spec.postgres.hba`' },
  { name: 'ident_file', reason: place, hint: REMOVE },
  { name: 'external_pid_file', reason: place, hint: REMOVE },
  {
    name: 'include*',
    reason: 'an included file could differ between servers',
    hint: 'set parameters directly in `spec.postgres.parameters`',
  },
  {
    name: 'cluster_name',
    reason: 'the primary identifies each standby by this name',
    hint: REMOVE,
  },
  { name: 'logging_collector', reason: logs, hint: LOGS },
  { name: 'log_destination', reason: logs, hint: LOGS },
  { name: 'log_line_prefix', reason: logs, hint: LOGS },
  { name: 'log_timezone', reason: logs, hint: LOGS },
  { name: 'tcp_keepalives_*', reason: liveness, hint: REMOVE },
  { name: 'wal_sender_timeout', reason: liveness, hint: REMOVE },
  { name: 'wal_receiver_timeout', reason: liveness, hint: REMOVE },
  { name: 'wal_receiver_status_interval', reason: liveness, hint: REMOVE },
  { name: 'wal_retrieve_retry_interval', reason: liveness, hint: REMOVE },
  {
    name: 'allow_alter_system',
    reason: 'ALTER SYSTEM would cause settings to differ between servers',
    hint: 'set parameters directly in `spec.postgres.parameters`',
  },
  { name: 'event_source', reason: 'this parameter applies only to Windows', hint: REMOVE },
  { name: 'syslog_*', reason: logs, hint: LOGS },
  {
    name: 'fsync',
    reason: crash,
    hint: 'remove this parameter; for faster commits, consider `synchronous_commit`',
  },
  { name: 'full_page_writes', reason: crash, hint: REMOVE },
  { name: 'ssl', reason: tls, hint: 'see `spec.tls`' },
  { name: 'ssl_*', reason: tls, hint: 'see `spec.tls`' },
];

/** Read-only parameters, which cannot be set in a configuration file. */
const PRESETS: ReadonlySet<string> = new Set(
  (
    'block_size data_checksums data_directory_mode debug_assertions huge_pages_status in_hot_standby ' +
    'integer_datetimes max_function_args max_identifier_length max_index_keys num_os_semaphores ' +
    'segment_size server_encoding server_version server_version_num shared_memory_size ' +
    'shared_memory_size_in_huge_pages wal_block_size wal_segment_size'
  ).split(' '),
);

/** Matches `name` or `extension.name`. Parameter names are case-insensitive. */
const NAME = /^[A-Za-z_][A-Za-z0-9_]{0,62}(\.[A-Za-z_][A-Za-z0-9_]{0,62})?$/;

/**
 * The minimum `max_wal_senders`. A standby uses one WAL sender for streaming, and cloning uses two.
 * The minimum applies to every server, since any of them may become the primary.
 */
export const minRequiredWalSenders = (servers: number): number => 2 * (servers - 1) + 2;
/**
 * The minimum `max_replication_slots`: one slot per standby, plus a spare for a server that is
 * being replaced.
 */
export const minRequiredReplicationSlots = (servers: number): number => servers;

export function checkParameters(
  path: string,
  parameters: Readonly<Record<string, ParameterValue>>,
  servers: number,
): ValidationFinding[] {
  const written = new Map<string, string>();
  return Object.entries(parameters).flatMap(([name, value]) => {
    const at = fieldPath(path, name);
    const plain = name.toLowerCase();
    const earlierName = written.get(plain);
    written.set(plain, name);
    return [
      ...checkName(at, name, earlierName),
      ...checkText(at, formatParameterValue(value)),
      ...checkValue(at, plain, formatParameterValue(value), servers),
    ];
  });
}

function checkName(at: string, name: string, earlierName?: string): ValidationFinding[] {
  if (earlierName !== undefined) {
    const message = `${quoteForMessage(name)} is the same parameter as ${quoteForMessage(earlierName)}, because parameter names are case-insensitive`;
    return [createFieldError(at, message, 'remove the duplicate')];
  }
  const plain = name.toLowerCase();
  if (!NAME.test(name)) {
    const hint =
      'use the name from postgresql.conf, which consists of letters, digits and underscores';
    return [createFieldError(at, `invalid parameter name ${quoteForMessage(name)}`, hint)];
  }
  if (PRESETS.has(plain)) {
    return [createFieldError(at, `${plain} is a read-only PostgreSQL parameter`, REMOVE)];
  }
  const owned = MANAGED_PARAMETERS.find((row) => covers(row.name, plain));
  if (owned === undefined) return [];
  return [createFieldError(at, `${plain} is managed by pgswarm: ${owned.reason}`, owned.hint)];
}

const covers = (row: string, name: string): boolean =>
  row.endsWith('*') ? name.startsWith(row.slice(0, -1)) : name === row;

/** Rejects control characters, which could inject additional lines into the configuration file. */
function checkText(at: string, text: string): ValidationFinding[] {
  // eslint-disable-next-line no-control-regex -- matches control characters deliberately
  if (!/[\u0000-\u001f\u007f]/.test(text)) return [];
  const message = 'the value contains a line break or other control character';
  return [createFieldError(at, message, 'write the value on a single line')];
}

/** Checks parameters for which only some values are allowed or advisable. */
function checkValue(at: string, name: string, text: string, servers: number): ValidationFinding[] {
  if (name === 'wal_level' && !['replica', 'logical'].includes(text.toLowerCase())) {
    const message = `wal_level ${quoteForMessage(text)} is not sufficient: standbys require replica or logical`;
    return [createFieldError(at, message, 'remove this parameter, or set it to logical')];
  }
  if (name === 'password_encryption' && text.toLowerCase() !== 'scram-sha-256') {
    const message = `password_encryption ${quoteForMessage(text)} is insecure: only scram-sha-256 is allowed`;
    return [createFieldError(at, message, REMOVE)];
  }
  if (name === 'default_transaction_isolation' && text.toLowerCase() === 'serializable') {
    const message =
      'standbys do not support serializable transactions, so queries on a standby fail unless the session sets a lower isolation level';
    return [
      createFieldWarning(
        at,
        message,
        'set this parameter only for roles or databases that are used exclusively on the primary',
      ),
    ];
  }
  if (name === 'transaction_timeout' && /^(0*[1-9]\d{0,2})\s*(ms)?$/.test(text)) {
    const message = `a timeout of ${Number.parseInt(text, 10)} ms can expire during session startup on a busy machine, which would prevent all logins`;
    return [createFieldWarning(at, message, 'specify a longer timeout with a unit, such as 30s')];
  }
  if (name === 'max_wal_senders') return checkCount(at, name, text, minRequiredWalSenders(servers));
  if (name === 'max_replication_slots') {
    return checkCount(at, name, text, minRequiredReplicationSlots(servers));
  }
  return [];
}

function checkCount(at: string, name: string, text: string, minimum: number): ValidationFinding[] {
  const hint = `use ${minimum} or more, or remove this parameter`;
  if (!/^\d{1,9}$/.test(text)) {
    return [
      createFieldError(
        at,
        `invalid value ${quoteForMessage(text)} for ${name}: expected a non-negative integer`,
        hint,
      ),
    ];
  }
  if (Number(text) >= minimum) return [];
  return [
    createFieldError(
      at,
      `${name} = ${text} is too low: this cluster needs at least ${minimum}`,
      hint,
    ),
  ];
}
