/**
 * Predicts whether a parameter change needs a reload or a restart. The prediction is used only for
 * plans. Actual restarts are based on each server's `pg_settings.pending_restart`.
 */
import { mapValues } from '../base/objects';
import {
  HOT_STANDBY_LIMIT_NAMES,
  effectiveHotStandbyLimit,
  changedDefaultLimits,
} from '../postgres/limits';
import { type ClusterSnapshot } from '../model/situation';
import { type PostgresSpec } from '../model/spec/spec';
import { withCronDefaults } from './schedulers';
import { userParameters } from './settings';

/**
 * Parameters with `context = 'postmaster'` in PostgreSQL 15 to 19 (manual: "pg_settings").
 * Extension parameters may also need a restart.
 */
const RESTART_PARAMETERS: ReadonlySet<string> = new Set(
  (
    'archive_mode autovacuum_freeze_max_age autovacuum_max_workers ' +
    'autovacuum_multixact_freeze_max_age autovacuum_worker_slots bonjour bonjour_name cluster_name ' +
    'commit_timestamp_buffers config_file data_directory data_sync_retry debug_io_direct ' +
    'dynamic_shared_memory_type event_source external_pid_file hba_file hot_standby huge_page_size ' +
    'huge_pages ident_file ignore_invalid_pages io_max_combine_limit io_max_concurrency io_method ' +
    'jit_provider listen_addresses logging_collector max_active_replication_origins ' +
    'max_connections max_files_per_process max_locks_per_transaction max_logical_replication_workers ' +
    'max_notify_queue_pages max_pred_locks_per_transaction max_prepared_transactions ' +
    'max_replication_slots max_wal_senders max_worker_processes min_dynamic_shared_memory ' +
    'multixact_member_buffers multixact_offset_buffers notify_buffers old_snapshot_threshold port ' +
    'recovery_target recovery_target_action recovery_target_inclusive recovery_target_lsn ' +
    'recovery_target_name recovery_target_time recovery_target_timeline recovery_target_xid ' +
    'reserved_connections serializable_buffers shared_buffers shared_memory_type ' +
    'shared_preload_libraries subtransaction_buffers superuser_reserved_connections ' +
    'track_activity_query_size track_commit_timestamp trace_connection_negotiation transaction_buffers unix_socket_directories ' +
    'unix_socket_group unix_socket_permissions wal_buffers wal_decode_buffer_size wal_level ' +
    'wal_log_hints hosts_file max_repack_replication_slots'
  ).split(' '),
);

/** The last major version in which each parameter needs a restart instead of a reload. */
const RESTART_UNTIL: Readonly<Record<string, number>> = { autovacuum_max_workers: 17 };

/**
 * Whether changing a parameter requires a restart in the given PostgreSQL major version. `name`
 * must be lowercase.
 */
export const parameterRequiresRestart = (name: string, version: number): boolean =>
  RESTART_PARAMETERS.has(name) && version <= (RESTART_UNTIL[name] ?? Infinity);

type Settings = Pick<PostgresSpec, 'version' | 'parameters'>;

/** Describes how a parameter change takes effect, for display in a plan. */
export function describeParameterEffect(name: string, before: Settings, after: Settings): string {
  const plain = name.toLowerCase();
  if (plain.includes('.')) return 'reload, or restart if the extension requires it';
  if (!parameterRequiresRestart(plain, after.version)) return 'reload';
  return isLowered(plain, before, after) ? 'restart, primary first' : 'restart, standbys first';
}

type Parameters = Readonly<Record<string, string>>;

function isLowered(name: string, before: Settings, after: Settings): boolean {
  if (!HOT_STANDBY_LIMIT_NAMES.includes(name)) return false;
  const [from, to] = [
    effectiveHotStandbyLimit(lower(before), name),
    effectiveHotStandbyLimit(lower(after), name),
  ];
  return from !== null && to !== null && to < from;
}

const lower = ({ version, parameters }: Settings): Parameters =>
  withCronDefaults({ ...changedDefaultLimits(version), ...userParameters({ parameters }) });

/** Simulates the reports that servers will send after receiving the new parameters. */
export function simulateParameterChange(
  situation: ClusterSnapshot,
  parameters: Parameters,
): ClusterSnapshot {
  const { record, observation } = situation;
  const { version } = record.spec.postgres;
  const [before, after] = [lower({ version, parameters }), lower(record.spec.postgres)];
  const changed = [...new Set([...Object.keys(before), ...Object.keys(after)])]
    .filter((name) => before[name] !== after[name])
    .filter((name) => parameterRequiresRestart(name, version));
  const lowered = changed.filter((name) =>
    isLowered(name, { version, parameters }, record.spec.postgres),
  );
  const reports = mapValues(observation.reports, (received) => {
    const { postgres } = received.report;
    if (!('pendingRestart' in postgres)) return received;
    const pendingRestart = [...new Set([...postgres.pendingRestart, ...changed])].toSorted();
    const settings = { heldBack: lowered, refused: null };
    const report = { ...received.report, settings, postgres: { ...postgres, pendingRestart } };
    return { ...received, report };
  });
  return { ...situation, observation: { ...observation, reports } };
}
