/**
 * Renders the configuration files that pgswarm writes to a data directory. Apart from server names,
 * the main settings are the same on every server. They do not change on promotion or demotion,
 * because `standby.signal` determines whether a server is a standby.
 *
 * The last assignment of a parameter wins (manual: "Setting Parameters via the Configuration
 * File"), so defaults come first, then the user's settings, then the settings that pgswarm
 * requires.
 */
import { isWalLevelLogical } from './logical-slots';
import { withCronDefaults } from './schedulers';
import {
  HOT_STANDBY_LIMIT_NAMES,
  findInsufficientStandbyLimits,
  type HotStandbyLimits,
  changedDefaultLimits,
  DEFAULT_REPLICATION_SLOTS,
} from '../postgres/limits';
import { REPLICATION_ROLE, serverOfHostName } from '../base/names';
import { buildSessionOptions } from '../postgres/session';
import { type DelayedStandbySpec } from '../model/spec/spec';
import { type InstanceSettings, type SyncStandbySet } from '../model/protocol';
import { type ServerLocation, type Upstream } from '../postgres/replication-types';
import { renderSynchronousStandbyNames } from '../model/sync-sets';

/** Local properties of a server and its host. */
export interface ServerEnvironment {
  readonly server: string;
  readonly majorVersion: number;
  readonly port: number;
  readonly socketDirectory: string;
  readonly passfile: string;
  /** Size of the file system that holds the data volume. */
  readonly volumeBytes: number;
  /**
   * The command and socket through which PostgreSQL archives and restores WAL via the instance
   * manager.
   */
  readonly wal: { readonly command: string; readonly socket: string };
  /** The TLS certificate and key files. Absent if TLS is disabled. */
  readonly tls?: { readonly certificate: string; readonly key: string };
}

/** Names of the generated files, inside the data directory. */
export const MAIN_CONFIG_FILE = 'postgresql.conf';
export const SETTINGS_FILE = 'pgswarm.conf';
export const UPSTREAM_CONFIG_FILE = 'pgswarm-upstream.conf';
export const SYNC_REPLICATION_CONFIG_FILE = 'pgswarm-sync.conf';
export const SLOT_SYNC_CONFIG_FILE = 'pgswarm-subscribers.conf';
export const WAL_SUMMARY_CONFIG_FILE = 'pgswarm-summaries.conf';
export const READ_ONLY_CONFIG_FILE = 'pgswarm-load.conf';
/** The file for settings that apply only until the server becomes a primary. */
export const RECOVERY_CONFIG_FILE = 'pgswarm-recovery.conf';
/** The recovery target of an in-place restore. Included last so that it takes precedence. */
export const RESTORE_CONFIG_FILE = 'pgswarm-restore.conf';
export const HBA_FILE = 'pg_hba.conf';

const MEGABYTE = 1024 * 1024;
/**
 * The fraction of the data volume that may be used for WAL retained by replication slots. The
 * resulting size is raised to `SLOT_WAL_MEGABYTES_MIN` if necessary, but never exceeds
 * `SLOT_WAL_SHARE_MAX` of the volume.
 */
export const MAX_SLOT_WAL_DISK_FRACTION = 0.25;
const SLOT_WAL_MEGABYTES_MIN = 1024;
const SLOT_WAL_SHARE_MAX = 0.5;

type Parameters = Readonly<Record<string, string>>;

/** Defaults suitable for a small machine. The user can override them. */
export function defaultParameters(machine: ServerEnvironment): Parameters {
  return {
    jit: 'off',
    // pgswarm parses the log, so messages must not be translated.
    lc_messages: 'C',
    max_replication_slots: String(DEFAULT_REPLICATION_SLOTS),
    // Retain some WAL without a slot, in case a standby's slot is created slightly delayed.
    wal_keep_size: '128MB',
    // Before crash recovery, sync the file system once instead of syncing each file.
    recovery_init_sync_method: 'syncfs',
    max_slot_wal_keep_size: `${maxSlotWalKeepSizeMb(machine.volumeBytes)}MB`,
    // pgswarm restarts PostgreSQL itself, after checking that crash recovery can read all WAL.
    restart_after_crash: 'off',
    max_wal_senders: '16',
    ...changedDefaultLimits(machine.majorVersion),
  };
}

/**
 * Computes `max_slot_wal_keep_size` in megabytes. `volumeBytes` is 0 if the volume size is unknown.
 */
export function maxSlotWalKeepSizeMb(volumeBytes: number): number {
  const share = (part: number): number => Math.floor((volumeBytes * part) / MEGABYTE);
  // If the size is unknown, assume there is enough disk space.
  const maxMegabytes = volumeBytes === 0 ? Infinity : share(SLOT_WAL_SHARE_MAX);
  return Math.min(
    Math.max(share(MAX_SLOT_WAL_DISK_FRACTION), SLOT_WAL_MEGABYTES_MIN),
    maxMegabytes,
  );
}

/** The log line prefix that `log-line.ts` parses. */
export const LOG_LINE_PREFIX = '[%n|%p|%e|%b] %q<%u@%d> ';

/** The marker file that exists while PostgreSQL is being stopped. */
export const shutdownMarkerPath = (socket: string): string => `${socket}.leave`;
/**
 * The marker file that stops `restore_command` from fetching WAL segments. It exists while
 * PostgreSQL is being promoted, or while a standby waits for a new primary during a switchover or
 * failover.
 */
export const promotionMarkerPath = (socket: string): string => `${socket}.promote`;
/** The directory with all known timeline history files, in PostgreSQL's format. */
export const timelineHistoryDirectory = (socket: string): string => `${socket}.histories`;

/**
 * Builds `restore_command`. Pass `recover` if recovery should finish when no more WAL is available.
 * In that mode, an unresponsive instance manager is not mistaken for the end of the WAL.
 *
 * During promotion, PostgreSQL requests history files and a nonexistent segment. The shell command
 * handles these requests directly, because each round trip to the instance manager would add to the
 * write downtime.
 */
export function buildRestoreCommand({ wal: { command, socket } }: ServerEnvironment): string {
  const history = `${timelineHistoryDirectory(socket)}/%f`;
  return [
    `case %f in *.history) [ -e ${history} ] || exit 1; exec cp ${history} "%p" ;; esac`,
    `[ ! -e ${promotionMarkerPath(socket)} ] || exit 1`,
    `exec ${command} ${socket} restore "%f" "%p"`,
  ].join('; ');
}

/** The settings that pgswarm depends on. A spec that sets one of them is rejected. */
export function managedParameters(
  machine: ServerEnvironment,
  user: Parameters,
  timeoutMs: number,
  delayed: DelayedStandbySpec | undefined,
): Parameters {
  const { command, socket } = machine.wal;
  return {
    // During shutdown, exit with a status above 128. PostgreSQL treats that as termination by a
    // signal, so the archiver exits immediately and retries after the next start. The shutdown
    // marker is checked in the shell to save time, because every switchover waits for the archiver
    // to exit.
    archive_command: `[ ! -e ${shutdownMarkerPath(socket)} ] || exit 130; exec ${command} ${socket} archive "%f" "%p"`,
    // Standbys also archive WAL, so that the cluster can be restored from any server's archive.
    archive_mode: 'always',
    archive_timeout: `${Math.round(timeoutMs / 1000)}s`,
    cluster_name: machine.server,
    hot_standby: delayed?.hotStandby === false ? 'off' : 'on',
    listen_addresses: '*',
    log_destination: 'stderr',
    log_line_prefix: LOG_LINE_PREFIX,
    log_timezone: 'UTC',
    logging_collector: 'off',
    password_encryption: 'scram-sha-256',
    port: String(machine.port),
    recovery_target_timeline: 'latest',
    restore_command: buildRestoreCommand(machine),
    tcp_keepalives_count: '3',
    tcp_keepalives_idle: '5',
    tcp_keepalives_interval: '2',
    unix_socket_directories: machine.socketDirectory,
    wal_level: isWalLevelLogical(user) ? 'logical' : 'replica',
    // Required by pg_rewind if data checksums are off, as in an adopted cluster.
    wal_log_hints: 'on',
    // Use a short timeout. With the default, a frozen standby could delay shutdown by 60 s.
    wal_sender_timeout: '5s',
    ...(machine.tls === undefined
      ? {}
      : {
          ssl: 'on',
          ssl_cert_file: machine.tls.certificate,
          ssl_key_file: machine.tls.key,
        }),
    ...reservedConnections(user),
    ...(delayed === undefined ? {} : { recovery_min_apply_delay: `${delayed.applyDelayMs}ms` }),
    ...(machine.majorVersion >= 17 ? { allow_alter_system: 'off' } : {}),
  };
}

/**
 * The minimum number of connection slots reserved for superusers, which is also PostgreSQL's
 * default. Without them, clients could use up all slots and lock pgswarm out.
 */
const RESERVED_MIN = 3;
/**
 * If `max_connections` is at or below this value, the minimum for `superuser_reserved_connections`
 * is not enforced, because too few slots would remain for clients.
 */
const CONNECTIONS_FEW = 10;

function reservedConnections(user: Parameters): Parameters {
  const { superuser_reserved_connections: reserved, max_connections: all } = user;
  const isEnough = reserved === undefined || Number(reserved) >= RESERVED_MIN;
  const isFew = all !== undefined && Number(all) <= CONNECTIONS_FEW;
  return isEnough || isFew ? {} : { superuser_reserved_connections: String(RESERVED_MIN) };
}

/**
 * Returns the timeout for forced segment switches. The open segment is copied to the archive
 * continuously, so forced switches are needed only for standbys that use WAL shipping.
 */
const segmentSwitchTimeoutMs = ({ archive, leavesSegmentsOpen }: InstanceSettings): number =>
  leavesSegmentsOpen === true ? 0 : archive.timeoutMs;

/** The names of the settings in `managedParameters` that a spec must not set. */
export const MANAGED_PARAMETER_NAMES: readonly string[] = Object.keys(
  managedParameters(
    {
      server: '',
      majorVersion: 17,
      port: 0,
      socketDirectory: '',
      passfile: '',
      volumeBytes: 0,
      wal: { command: '', socket: '' },
    },
    {},
    0,
    undefined,
  ),
).filter((name) => name !== 'wal_level');

/** How often a standby that uses WAL shipping polls for the next segment. */
const ARCHIVE_POLL_INTERVAL = '1s';

export const GENERATED_FILE_HEADER =
  '# Written by pgswarm from the spec. Changes made here are lost.';

/**
 * Renders `postgresql.conf`, which contains only include directives for the other generated files.
 */
export function renderMainConfig(): string {
  return joinConfigLines([
    GENERATED_FILE_HEADER,
    // Included first so that the user's settings take precedence.
    `include_if_exists '${SLOT_SYNC_CONFIG_FILE}'`,
    `include '${SETTINGS_FILE}'`,
    `include_if_exists '${RECOVERY_CONFIG_FILE}'`,
    `include_if_exists '${UPSTREAM_CONFIG_FILE}'`,
    `include_if_exists '${SYNC_REPLICATION_CONFIG_FILE}'`,
    `include_if_exists '${WAL_SUMMARY_CONFIG_FILE}'`,
    `include_if_exists '${READ_ONLY_CONFIG_FILE}'`,
    `include_if_exists '${RESTORE_CONFIG_FILE}'`,
  ]);
}

/**
 * Renders `pgswarm.conf`, which holds the main settings. On a standby, limits such as
 * `max_connections` are kept at least as high as the values in `primary`.
 */
export function renderSettings(
  settings: InstanceSettings,
  machine: ServerEnvironment,
  primary: HotStandbyLimits = {},
): string {
  const user = withCronDefaults(userParameters(settings));
  const held = getRequiredStandbyLimits(settings, machine, primary);
  return joinConfigLines([
    GENERATED_FILE_HEADER,
    '',
    "# pgswarm's defaults",
    ...renderParameterLines(defaultParameters(machine)),
    '',
    '# spec.postgres.parameters',
    ...renderParameterLines(user),
    '',
    '# what pgswarm relies on',
    ...renderParameterLines(
      managedParameters(machine, user, segmentSwitchTimeoutMs(settings), settings.delayed),
    ),
    ...(Object.keys(held).length === 0 ? [] : ['', '# until the primary has lower ones']),
    ...renderParameterLines(held),
  ]);
}

/**
 * Returns the limits, such as `max_connections`, that a standby cannot lower until the primary has
 * lowered them.
 */
export const getRequiredStandbyLimits = (
  settings: InstanceSettings,
  machine: ServerEnvironment,
  primary: HotStandbyLimits,
): HotStandbyLimits =>
  findInsufficientStandbyLimits(
    { ...defaultParameters(machine), ...withCronDefaults(userParameters(settings)) },
    primary,
  );

/**
 * Raises limits such as `max_connections` in an existing `pgswarm.conf` to match the primary. A
 * standby does not start if its limits are lower than the primary's.
 */
export function applyRequiredStandbyLimits(primary: HotStandbyLimits, text: string): string {
  const raised = findInsufficientStandbyLimits(limitsIn(text), primary);
  if (Object.keys(raised).length === 0) return text;
  return `${text}${joinConfigLines(['', '# what the primary has', ...renderParameterLines(raised)])}`;
}

/** Reads the limits from a configuration file. The last assignment of each name wins. */
const limitsIn = (text: string): Parameters =>
  Object.fromEntries(
    text.split('\n').flatMap((line) => {
      const [, name = '', value = ''] = /^(\w+) = '(.*)'$/.exec(line) ?? [];
      return HOT_STANDBY_LIMIT_NAMES.includes(name) ? [[name, value]] : [];
    }),
  );

/**
 * Returns the user's parameters with lowercase names, because PostgreSQL treats names as
 * case-insensitive.
 */
export const userParameters = <Value>({
  parameters,
}: {
  readonly parameters: Readonly<Record<string, Value>>;
}): Readonly<Record<string, Value>> =>
  Object.fromEntries(
    Object.entries(parameters).map(([name, value]) => [name.toLowerCase(), value]),
  );

/**
 * The path of the password file that is used only for streaming replication. Removing the file
 * makes new streaming connections fail.
 */
export const streamingPassfilePath = ({ passfile }: Pick<ServerEnvironment, 'passfile'>): string =>
  `${passfile}.stream`;

/** The server that a standby streams from. */
export const getStreamingSource = (upstream: Upstream): ServerLocation =>
  upstream.through ?? upstream;

/**
 * Renders `pgswarm-upstream.conf`, which holds a standby's streaming settings. The file is left in
 * place after promotion, which is harmless because these settings apply only in standby mode
 * (manual: "Standby Servers").
 */
export function renderUpstreamConfig(
  upstream: Upstream | null,
  machine: ServerEnvironment,
  { copiesSlots = false }: { readonly copiesSlots?: boolean } = {},
): string {
  // When there is no connection to the primary, disable slot synchronization. Otherwise PostgreSQL
  // would log errors repeatedly.
  const isolated = {
    primary_conninfo: '',
    ...(copiesSlots ? { sync_replication_slots: 'off' } : {}),
  };
  // Slot synchronization needs a database name (manual: "Replication Slot Synchronization").
  // Streaming ignores it.
  const database = copiesSlots ? ' dbname=postgres' : '';
  if (upstream === null) return renderConfigFile(isolated);
  if (upstream.slot === null) {
    const polling = { primary_slot_name: '', wal_retrieve_retry_interval: ARCHIVE_POLL_INTERVAL };
    return renderConfigFile({ ...isolated, ...polling });
  }
  // PostgreSQL synchronizes slots only from a primary, not from an upstream standby.
  const isCascaded = upstream.through !== undefined;
  const streaming = { ...machine, passfile: streamingPassfilePath(machine) };
  return renderConfigFile({
    ...(isCascaded ? isolated : {}),
    primary_conninfo: `${renderServerConninfo(getStreamingSource(upstream), streaming, machine.server)}${isCascaded ? '' : database}`,
    primary_slot_name: upstream.slot,
  });
}

/**
 * Parses the output of `renderUpstreamConfig`. The file does not contain the server name, so the
 * host name is used instead. Returns null if streaming is not configured.
 */
export function parseUpstreamConfig(text: string, systemIdentifier: string): Upstream | null {
  const slot = /^primary_slot_name = '(\w+)'$/m.exec(text)?.[1];
  const connection = /^primary_conninfo = '(.*)'$/m.exec(text)?.[1] ?? '';
  const valueOf = (name: string): string | undefined =>
    new RegExp(`(?:^| )${name}=([\\w./:-]+)`).exec(connection)?.[1];
  const [host, address, port] = [valueOf('host'), valueOf('hostaddr'), valueOf('port')];
  if (slot === undefined || host === undefined || port === undefined) return null;
  const at = {
    ...(address === undefined ? {} : { address }),
    ...(valueOf('sslmode') === 'require' ? { isEncrypted: true as const } : {}),
  };
  return {
    server: serverOfHostName(host),
    host,
    ...at,
    port: Number(port),
    slot,
    systemIdentifier,
  };
}

/**
 * Renders `pgswarm-sync.conf`, which names the synchronous standbys. It has no effect on a standby.
 */
export function renderSyncConfig(sync: SyncStandbySet | null): string {
  return renderConfigFile({ synchronous_standby_names: renderSynchronousStandbyNames(sync) });
}

/**
 * Renders `pgswarm-subscribers.conf` for clusters with failover slots. The primary sends
 * subscribers only the changes that the listed standbys have received, and standbys synchronize the
 * slots. Standby feedback prevents VACUUM from removing rows needed by the synchronized slots, and
 * also rows needed by standby queries.
 */
export const renderSlotSyncConfig = (slots: readonly string[]): string =>
  renderConfigFile({
    hot_standby_feedback: 'on',
    sync_replication_slots: 'on',
    synchronized_standby_slots: slots.join(', '),
  });

/** Parses the `synchronized_standby_slots` setting in `pgswarm-subscribers.conf`. */
export const parseSynchronizedStandbySlots = (text: string): readonly string[] =>
  /^synchronized_standby_slots = '(.*)'$/m.exec(text)?.[1]?.split(', ').filter(Boolean) ?? [];

/**
 * Renders `pgswarm-summaries.conf`, which can temporarily disable WAL summarization (see
 * `summaries.ts`).
 */
export const renderWalSummaryConfig = (isDisabled: boolean): string =>
  renderConfigFile(isDisabled ? { summarize_wal: 'off' } : {});

/**
 * Renders `pgswarm-load.conf`, which makes new transactions read-only when disk space for WAL runs
 * out. Sessions can override this, because freeing space requires writes.
 */
export const renderReadOnlyConfig = (isReadOnly: boolean): string =>
  renderConfigFile(isReadOnly ? { default_transaction_read_only: 'on' } : {});

/**
 * Renders `pgswarm-recovery.conf`, which disables WAL recycling during recovery. Otherwise, a
 * segment from an abandoned timeline could be reused for the new timeline, and its stale records
 * could be mistaken for WAL received from the upstream (see `wal-page.ts`). Recycling is safe on a
 * primary, which writes whole pages.
 */
export const renderRecoveryConfig = ({
  isPrimary,
  isRoleChangeImminent = false,
}: RecoveryConfigOptions): string =>
  renderConfigFile({
    ...(isPrimary ? {} : { wal_recycle: 'off', ...STANDBY_PARAMETERS }),
    ...(isRoleChangeImminent ? { wal_init_zero: 'off' } : {}),
  });

export interface RecoveryConfigOptions {
  readonly isPrimary: boolean;
  /**
   * True if a change of primary is imminent, in which case zero-filling of new WAL segments is
   * disabled. Both the shutdown and the promotion start a new segment, and zero-filling it on each
   * server would add to the write downtime. Zero-filling is disabled only briefly, because
   * PostgreSQL relies on it to allocate disk space.
   */
  readonly isRoleChangeImminent?: boolean;
}

/**
 * Parameters that are set only on standbys. On a primary, they would affect the user's
 * subscriptions.
 */
const STANDBY_PARAMETERS: Parameters = {
  wal_receiver_timeout: '5s',
  wal_receiver_status_interval: '1s',
  // The default interval could delay a promotion or a rejoin by up to 5 s.
  wal_retrieve_retry_interval: '100ms',
};

const REQUIRE_AUTH_SINCE = 16;

/**
 * Returns the libpq connection string for an upstream. Its TCP settings detect a dead peer within
 * about 5 s. The IP address is passed to avoid libpq's blocking DNS lookup, because a WAL receiver
 * that is resolving a removed host name can delay promotion by several seconds (manual: "libpq:
 * hostaddr").
 */
export function renderServerConninfo(
  upstream: ServerLocation,
  machine: ServerEnvironment,
  applicationName: string,
): string {
  const parts: Readonly<Record<string, string | number>> = {
    host: upstream.host,
    ...(upstream.address === undefined ? {} : { hostaddr: upstream.address }),
    port: upstream.port,
    user: REPLICATION_ROLE,
    passfile: machine.passfile,
    application_name: applicationName,
    // Channel binding proves that the TLS peer knows the password's verifier. Unlike a check of the
    // certificate, it also works with a user's certificate and during a root key rotation.
    ...(upstream.isEncrypted === true
      ? { sslmode: 'require', channel_binding: 'require' }
      : { sslmode: 'prefer' }),
    // Require SCRAM, so that a server impersonating the upstream cannot ask for the cleartext
    // password.
    ...(machine.majorVersion >= REQUIRE_AUTH_SINCE ? { require_auth: 'scram-sha-256' } : {}),
    connect_timeout: 3,
    tcp_user_timeout: 5000,
    keepalives: 1,
    keepalives_idle: 2,
    keepalives_interval: 1,
    keepalives_count: 3,
  };
  return formatConninfo(parts);
}

export const formatConninfo = (parts: Readonly<Record<string, string | number>>): string =>
  Object.entries(parts)
    .map(([name, value]) => `${name}=${quoteConnectionValue(String(value))}`)
    .join(' ');

/**
 * Returns the connection string for PostgreSQL client programs, which is the result of
 * `renderServerConninfo` plus pgswarm's session options. These options are left out of
 * `primary_conninfo`, which is limited to 1023 bytes.
 */
export function renderClientToolConninfo(
  upstream: Upstream,
  machine: ServerEnvironment,
  { applicationName, database }: { readonly applicationName: string; readonly database?: string },
): string {
  const more = {
    // The short timeouts that suit a standby would abort a clone, rewind or backup after a stall of
    // a few seconds. Allow a minute for the network, and five for the program or its disk.
    tcp_user_timeout: '60000',
    keepalives_count: '60',
    options: buildSessionOptions('replication', machine.majorVersion, {
      tcp_keepalives_count: '30',
      wal_sender_timeout: '5min',
    }),
    ...(database === undefined ? {} : { dbname: database }),
  };
  return `${renderServerConninfo(upstream, machine, applicationName)} ${formatConninfo(more)}`;
}

const renderConfigFile = (parameters: Parameters): string =>
  joinConfigLines([GENERATED_FILE_HEADER, ...renderParameterLines(parameters)]);

/** Renders configuration lines, sorted by name. */
export function renderParameterLines(parameters: Parameters | HotStandbyLimits): readonly string[] {
  return Object.entries(parameters)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name} = ${quoteSetting(String(value))}`);
}

/** Quotes a configuration value, escaping newlines (manual: "Parameter Names and Values"). */
function quoteSetting(value: string): string {
  const escaped = value.replaceAll('\\', '\\\\').replaceAll("'", "''").replaceAll('\n', '\\n');
  return `'${escaped}'`;
}

/** Quotes a value for libpq if necessary (manual: "Keyword/Value Connection Strings"). */
function quoteConnectionValue(value: string): string {
  if (/^[\w./:-]+$/.test(value)) return value;
  return `'${value.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`;
}

export const joinConfigLines = (each: readonly string[]): string => `${each.join('\n')}\n`;
