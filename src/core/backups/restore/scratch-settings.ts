/**
 * Configures an isolated PostgreSQL server that runs on a temporary copy of the data directory. By
 * default, only the instance manager can connect to this server. The copy's own configuration is
 * ignored, because it refers to the cluster's port, archive and upstream.
 */
import { buildRecoveryOriginLimit, type HotStandbyLimits } from '../../postgres/limits';
import { renderParameterLines, LOG_LINE_PREFIX, userParameters } from '../../databases/settings';
import { selectLibraryParameters, WITHOUT_WORKERS } from '../../databases/temporary-settings';
import { buildRecoveryTargetParameters } from './target';
import { type RestoreTarget } from '../../model/types/restore';

export interface ScratchServerSettings {
  readonly socketDirectory: string;
  readonly port: number;
  readonly majorVersion: number;
  readonly restoreCommand: string;
  readonly target: RestoreTarget;
  readonly minimums: HotStandbyLimits;
  readonly isOpen: boolean;
  /** Settings needed to read the data, such as `shared_preload_libraries` for an index type. */
  readonly parameters: Readonly<Record<string, string>>;
  /**
   * True if the copy will become a server's data directory, in which case WAL written after the
   * recovery target must be archived later.
   */
  readonly keepsData: boolean;
}

/** The parameters that change the meaning or the output of a user's query. */
const QUERY_PARAMETERS: readonly string[] = [
  ...['timezone', 'timezone_abbreviations', 'datestyle', 'intervalstyle', 'lc_numeric', 'lc_time'],
  ...['search_path', 'default_text_search_config', 'bytea_output', 'extra_float_digits'],
  ...['standard_conforming_strings', 'transform_null_equals'],
];

/** Selects the spec's parameters that a copy needs. */
export const selectScratchParameters = (
  settings: Pick<ScratchServerSettings, 'parameters'>,
): ScratchServerSettings['parameters'] =>
  selectLibraryParameters(userParameters(settings), QUERY_PARAMETERS);

/** Renders `postgresql.conf` for the temporary server. */
export function renderScratchServerSettings(settings: ScratchServerSettings): string {
  const { socketDirectory, port, restoreCommand, target, minimums, parameters } = settings;
  const { isOpen, keepsData } = settings;
  const needed = Object.entries(minimums).map(
    ([name, value]) => [name, String(Math.max(value, Number(parameters[name]) || 0))] as const,
  );
  // A paused copy runs no jobs, and hot standby needs as many worker slots as the primary had.
  const isPaused = target.action === 'pause' && target.point.kind !== 'latest';
  const mayRunJobs = (parameters['shared_preload_libraries'] ?? '') !== '' && !isPaused;
  return text([
    '# Written by pgswarm for a copy that is thrown away.',
    '',
    ...renderParameterLines({ ...RESOURCE_SETTINGS, ...parameters }),
    '',
    ...renderParameterLines({
      ...ISOLATION_SETTINGS,
      ...buildRecoveryOriginLimit(settings.majorVersion, parameters),
      ...(keepsData ? PERSISTENT_COPY_SETTINGS : {}),
      ...Object.fromEntries(needed),
      ...(mayRunJobs ? WITHOUT_WORKERS : {}),
      ...buildRecoveryTargetParameters(target),
      ...(isPaused ? { hot_standby: 'on' } : {}),
      listen_addresses: isOpen ? '*' : '',
      // Default to read-only transactions, because any writes would be lost when the copy is
      // deleted.
      ...(isOpen ? { default_transaction_read_only: 'on' } : {}),
      port: String(port),
      restore_command: restoreCommand,
      unix_socket_directories: socketDirectory,
    }),
  ]);
}

/**
 * Renders `pg_hba.conf` for the temporary server. If the server does not listen on the network,
 * these rules are a second line of defense after its private socket directory. If users may
 * connect, `users` holds the rules from the spec. As on the cluster's servers, those rules cannot
 * allow superuser or replication connections over the network.
 */
export const renderScratchServerHba = (users: readonly string[]): string =>
  text([
    'local all postgres peer',
    // `trust` authentication is safe here, because only the postgres user can access the socket
    // directory.
    'local all all trust',
    'host all postgres all reject',
    'host replication all all reject',
    ...users,
  ]);

/** Limits resource use, because the copy shares a machine with a live server. */
const RESOURCE_SETTINGS: Readonly<Record<string, string>> = {
  jit: 'off',
  shared_buffers: '128MB',
  temp_file_limit: '1GB',
};

/** Isolation settings, which user parameters cannot override. */
const ISOLATION_SETTINGS: Readonly<Record<string, string>> = {
  // A temporary copy stores its tablespaces inside its data directory.
  allow_in_place_tablespaces: 'on',
  archive_mode: 'off',
  autovacuum: 'off',
  // Hot standby would admit clients before the target, and pause replay if a limit is too low.
  hot_standby: 'off',
  lc_messages: 'C',
  log_destination: 'stderr',
  log_line_prefix: LOG_LINE_PREFIX,
  log_min_messages: 'warning',
  // Log recovery progress every second. Progress cannot be queried, because the server accepts no
  // connections until it is promoted.
  log_startup_progress_interval: '1s',
  log_timezone: 'UTC',
  logging_collector: 'off',
  // Prevent the copy from resuming the original cluster's subscriptions.
  max_logical_replication_workers: '0',
  primary_conninfo: '',
  synchronous_standby_names: '',
  unix_socket_permissions: '0700',
  // Skip fsync, because the temporary copy does not have to survive a crash.
  fsync: 'off',
  full_page_writes: 'off',
};

/**
 * Additional settings for a copy that will become a data directory. With `archive_mode` on and no
 * archive command, PostgreSQL keeps its WAL files and marks them as ready for later archiving.
 * `fsync` can stay off because the files are synced after the server stops.
 */
const PERSISTENT_COPY_SETTINGS: Readonly<Record<string, string>> = {
  archive_mode: 'on',
  full_page_writes: 'on',
  // Do not recycle WAL segments, because they will be copied to the standbys (see
  // `renderRecoveryConfig`).
  wal_recycle: 'off',
};

const text = (lines: readonly string[]): string => `${lines.join('\n')}\n`;
