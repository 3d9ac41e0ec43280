/** Exposes each server's status as metrics. */
import { type ServerStatus } from '../status';
import { type VolumeSpace } from '../../model/types/storage';
import {
  gauge,
  buildEnumSamples,
  buildMetricSamples,
  msToSeconds,
  toUnixSeconds,
  type MetricFamilies,
  type MetricSample,
} from './family';

const LABELS = ['cluster', 'server'] as const;

export const serverMetricFamilies = {
  pgswarm_server_known: gauge('1 if the server is reporting its state.', ...LABELS),
  pgswarm_server_role: gauge(
    'Replication role: 1 for the current role, otherwise 0.',
    ...LABELS,
    'role',
  ),
  pgswarm_server_streaming: gauge('1 if the standby is streaming from the primary.', ...LABELS),
  pgswarm_server_late: gauge('1 if the server is a delayed standby.', ...LABELS),
  pgswarm_server_eligible: gauge('1 if the server is eligible as a switchover target.', ...LABELS),
  pgswarm_server_timeline: gauge('Current timeline of the server.', ...LABELS),
  pgswarm_server_lag_bytes: gauge(
    'Bytes of WAL on the primary that the standby has not yet replayed.',
    ...LABELS,
  ),
  pgswarm_server_replication_behind_bytes: gauge(
    "Replication lag in bytes at the standby's sent, write, flush or replay position.",
    ...LABELS,
    'position',
  ),
  pgswarm_server_replication_delay_seconds: gauge(
    'Time the standby took to write, flush or replay recent WAL.',
    ...LABELS,
    'position',
  ),
  pgswarm_server_replay_held: gauge('1 if WAL replay is paused or blocked by a query.', ...LABELS),
  pgswarm_server_connections: gauge('Number of client connections.', ...LABELS),
  pgswarm_server_connections_max: gauge(
    'Maximum number of client connections, excluding connection slots reserved for superusers.',
    ...LABELS,
  ),
  pgswarm_server_volume_size_bytes: gauge('Total size of the volume.', ...LABELS, 'volume'),
  pgswarm_server_volume_free_bytes: gauge('Free disk space on the volume.', ...LABELS, 'volume'),
  pgswarm_server_volume_full_in_seconds: gauge(
    'Estimated time until the volume is full; absent if usage is not growing.',
    ...LABELS,
    'volume',
  ),
  pgswarm_server_data_disk_healthy: gauge(
    '1 if the data disk responds, 0 if it hangs or returns I/O errors; absent if unknown.',
    ...LABELS,
  ),
  pgswarm_server_archive_behind_seconds: gauge(
    "Age of the server's oldest unarchived WAL.",
    ...LABELS,
  ),
  pgswarm_server_archive_last_success_timestamp_seconds: gauge(
    'Time at which WAL was last archived.',
    ...LABELS,
  ),
  pgswarm_server_archive_failing_since_timestamp_seconds: gauge(
    'Time at which archiving started to fail; absent if archiving is healthy.',
    ...LABELS,
  ),
  pgswarm_server_archive_waiting_files: gauge(
    'Number of WAL files waiting to be archived.',
    ...LABELS,
  ),
  pgswarm_server_recovery_window_start_timestamp_seconds: gauge(
    "Earliest point in time that can be restored from the server's archive.",
    ...LABELS,
  ),
  pgswarm_server_recovery_window_end_timestamp_seconds: gauge(
    "Latest point in time that can be restored from the server's archive; absent if unknown.",
    ...LABELS,
  ),
  pgswarm_server_recovery_window_whole: gauge(
    '1 if the recovery window exists and has no gaps.',
    ...LABELS,
  ),
  pgswarm_server_certificate_expiry_timestamp_seconds: gauge(
    'Expiration time of the user-supplied certificate.',
    ...LABELS,
  ),
  pgswarm_server_worker_failing_seconds: gauge(
    'How long a background worker has been failing or stalled; 0 if it is healthy.',
    ...LABELS,
    'worker',
  ),
  pgswarm_server_worker_last_success_age_seconds: gauge(
    'Time since a background worker last succeeded; absent until its first success.',
    ...LABELS,
    'worker',
  ),
} as const satisfies MetricFamilies;

type ServerSample = MetricSample<keyof typeof serverMetricFamilies>;

/**
 * Collects the server metrics, omitting unknown values. `pgswarm_server_known` shows whether a
 * server is reporting.
 */
export function collectServerSamples(
  cluster: string,
  server: ServerStatus,
): readonly ServerSample[] {
  const { name, archive, dataDisk, replication, workers = [] } = server;
  const labels = { cluster, server: name };
  return [
    ...buildEnumSamples('pgswarm_server_role', labels, {
      label: 'role',
      of: ['primary', 'standby'],
      is: server.role,
    }),
    ...buildMetricSamples(labels, {
      pgswarm_server_known: server.known,
      pgswarm_server_streaming: server.role === 'primary' ? null : server.streaming,
      pgswarm_server_late: server.late,
      pgswarm_server_eligible: server.eligible,
      pgswarm_server_timeline: server.timeline,
      pgswarm_server_lag_bytes: server.lagBytes,
      pgswarm_server_replay_held:
        server.role === 'standby' ? server.replayHeldBy !== undefined : null,
      pgswarm_server_connections: server.connections?.used,
      pgswarm_server_connections_max: server.connections?.allowed,
      pgswarm_server_data_disk_healthy: dataDisk === undefined ? null : dataDisk.state === 'ok',
      pgswarm_server_certificate_expiry_timestamp_seconds: toUnixSeconds(
        server.certificateExpiresAt,
      ),
    }),
    ...workers.flatMap(({ name: worker, failure, lastSuccessAgeMs }) =>
      buildMetricSamples(
        { ...labels, worker },
        {
          pgswarm_server_worker_failing_seconds: failure === null ? 0 : msToSeconds(failure.forMs),
          pgswarm_server_worker_last_success_age_seconds: msToSeconds(lastSuccessAgeMs),
        },
      ),
    ),
    ...Object.entries(replication?.positions ?? {}).flatMap(
      ([position, { behindBytes, delayMs }]) =>
        buildMetricSamples(
          { ...labels, position },
          {
            pgswarm_server_replication_behind_bytes: behindBytes,
            pgswarm_server_replication_delay_seconds: msToSeconds(delayMs),
          },
        ),
    ),
    ...diskSpaceSamples({ ...labels, volume: 'data' }, server.dataVolume),
    ...diskSpaceSamples({ ...labels, volume: 'archive' }, archive?.room),
    ...(archive === null ? [] : archiveSamples(labels, archive)),
  ];
}

const diskSpaceSamples = (
  labels: ServerSample['labels'],
  room?: VolumeSpace | null,
): readonly ServerSample[] =>
  buildMetricSamples(labels, {
    pgswarm_server_volume_size_bytes: room?.sizeBytes,
    pgswarm_server_volume_free_bytes: room?.freeBytes,
    pgswarm_server_volume_full_in_seconds: msToSeconds(room?.fullInMs),
  });

function archiveSamples(
  labels: Readonly<Record<string, string>>,
  archive: NonNullable<ServerStatus['archive']>,
): readonly ServerSample[] {
  const { lastArchivedAt, failedSince, waiting, behindMs, recoveryWindow: window } = archive;
  return buildMetricSamples(labels, {
    pgswarm_server_archive_last_success_timestamp_seconds: toUnixSeconds(lastArchivedAt),
    pgswarm_server_archive_failing_since_timestamp_seconds: toUnixSeconds(failedSince),
    pgswarm_server_archive_waiting_files: waiting,
    pgswarm_server_archive_behind_seconds: msToSeconds(behindMs),
    pgswarm_server_recovery_window_start_timestamp_seconds: toUnixSeconds(
      window?.points?.earliest.at,
    ),
    pgswarm_server_recovery_window_end_timestamp_seconds: toUnixSeconds(window?.points?.latest.at),
    pgswarm_server_recovery_window_whole:
      window === null ? null : window.points !== null && !window.isDisturbed,
  });
}
