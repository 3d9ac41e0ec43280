/** Exposes each server's status as metrics. */
import { type VolumeSpace } from '../disk-space';
import { type ReplicationStatus } from '../replication/seen-from-upstream';
import { type ServerStatus } from '../status';
import {
  gauge,
  oneOf,
  sampled,
  secondsOf,
  timestampOf,
  type Families,
  type Sample,
} from './family';

const LABELS = ['cluster', 'server'] as const;

export const serverFamilies = {
  pgswarm_server_known: gauge('1 while it reports what it is.', ...LABELS),
  pgswarm_server_role: gauge('Its role: 1 for the present one.', ...LABELS, 'role'),
  pgswarm_server_streaming: gauge('1 while it streams from the primary.', ...LABELS),
  pgswarm_server_late: gauge('1 for a standby that is delayed on purpose.', ...LABELS),
  pgswarm_server_eligible: gauge('1 while a switchover to it would be begun.', ...LABELS),
  pgswarm_server_timeline: gauge('Timeline of its data.', ...LABELS),
  pgswarm_server_lag_bytes: gauge('WAL of the primary that it has not replayed.', ...LABELS),
  pgswarm_server_replication_behind_bytes: gauge(
    'WAL of the primary that was not sent to it, or that it has not written, flushed or replayed.',
    ...LABELS,
    'position',
  ),
  pgswarm_server_replication_delay_seconds: gauge(
    'How long recent WAL took until it was written, flushed or replayed there.',
    ...LABELS,
    'position',
  ),
  pgswarm_server_replay_held: gauge(
    '1 while its replay stands still: it is paused, or waits for a query.',
    ...LABELS,
  ),
  pgswarm_server_connections: gauge('Sessions of clients.', ...LABELS),
  pgswarm_server_connections_max: gauge(
    'How many there may be; superusers get in beyond that.',
    ...LABELS,
  ),
  pgswarm_server_volume_size_bytes: gauge('Size of a volume.', ...LABELS, 'volume'),
  pgswarm_server_volume_free_bytes: gauge('Room in it.', ...LABELS, 'volume'),
  pgswarm_server_volume_full_in_seconds: gauge(
    'Time until it is full, at the present rate; absent while it does not get fuller.',
    ...LABELS,
    'volume',
  ),
  pgswarm_server_archive_behind_seconds: gauge(
    'How old the oldest WAL is that the server has and its archive has not.',
    ...LABELS,
  ),
  pgswarm_server_archive_last_success_timestamp_seconds: gauge(
    'When WAL was last archived.',
    ...LABELS,
  ),
  pgswarm_server_archive_failing_since_timestamp_seconds: gauge(
    'Since when archiving fails; absent while it does not.',
    ...LABELS,
  ),
  pgswarm_server_archive_waiting_files: gauge('WAL files that are not archived yet.', ...LABELS),
  pgswarm_server_recovery_window_start_timestamp_seconds: gauge(
    'The earliest point that its archive leads to.',
    ...LABELS,
  ),
  pgswarm_server_recovery_window_end_timestamp_seconds: gauge(
    'The latest one, when that is known.',
    ...LABELS,
  ),
  pgswarm_server_recovery_window_whole: gauge(
    '1 while every point in between can be restored.',
    ...LABELS,
  ),
  pgswarm_server_certificate_expiry_timestamp_seconds: gauge(
    'When the user-supplied certificate expires.',
    ...LABELS,
  ),
  pgswarm_server_worker_failing_seconds: gauge(
    'How long a background worker has been failing or stalled; 0 if it is not.',
    ...LABELS,
    'worker',
  ),
  pgswarm_server_worker_last_success_age_seconds: gauge(
    'Time since a background worker last succeeded; absent until its first success.',
    ...LABELS,
    'worker',
  ),
} as const satisfies Families;

type ServerSample = Sample<keyof typeof serverFamilies>;

/** Unknown values are omitted. `pgswarm_server_known` shows whether the server is reporting. */
export function serverSamples(cluster: string, server: ServerStatus): readonly ServerSample[] {
  const { name, archive } = server;
  const labels = { cluster, server: name };
  return [
    ...oneOf('pgswarm_server_role', labels, {
      label: 'role',
      of: ['primary', 'standby'],
      is: server.role,
    }),
    ...sampled(labels, {
      pgswarm_server_known: server.known,
      pgswarm_server_streaming: server.role === 'primary' ? null : server.streaming,
      pgswarm_server_late: server.late,
      pgswarm_server_eligible: server.eligible,
      pgswarm_server_timeline: server.timeline,
      pgswarm_server_lag_bytes: server.lagBytes,
      pgswarm_server_replay_held:
        server.role === 'standby' ? server.replayHeldBy !== undefined : null,
      pgswarm_server_connections: server.connections?.used ?? null,
      pgswarm_server_connections_max: server.connections?.allowed ?? null,
    }),
    ...managerSamples(labels, server),
    ...replicationSamples(labels, server.replication?.positions ?? {}),
    ...roomSamples(labels, 'data', server.dataVolume),
    ...roomSamples(labels, 'archive', archive?.room ?? null),
    ...(archive === null ? [] : archiveSamples(labels, archive)),
  ];
}

const managerSamples = (
  labels: Readonly<Record<string, string>>,
  { certificateExpiresAt, workers = [] }: ServerStatus,
): readonly ServerSample[] => [
  ...sampled(labels, {
    pgswarm_server_certificate_expiry_timestamp_seconds: timestampOf(certificateExpiresAt ?? null),
  }),
  ...workers.flatMap(({ name, failure, lastSuccessAgeMs }) =>
    sampled(
      { ...labels, worker: name },
      {
        pgswarm_server_worker_failing_seconds: failure === null ? 0 : secondsOf(failure.forMs),
        pgswarm_server_worker_last_success_age_seconds: secondsOf(lastSuccessAgeMs),
      },
    ),
  ),
];

const replicationSamples = (
  labels: Readonly<Record<string, string>>,
  positions: ReplicationStatus['positions'],
): readonly ServerSample[] =>
  Object.entries(positions).flatMap(([position, { behindBytes, delayMs }]) =>
    sampled(
      { ...labels, position },
      {
        pgswarm_server_replication_behind_bytes: behindBytes,
        pgswarm_server_replication_delay_seconds: secondsOf(delayMs),
      },
    ),
  );

function roomSamples(
  labels: Readonly<Record<string, string>>,
  volume: 'data' | 'archive',
  room: VolumeSpace | null,
): readonly ServerSample[] {
  if (room === null) return [];
  return sampled(
    { ...labels, volume },
    {
      pgswarm_server_volume_size_bytes: room.sizeBytes,
      pgswarm_server_volume_free_bytes: room.freeBytes,
      pgswarm_server_volume_full_in_seconds: secondsOf(room.fullInMs),
    },
  );
}

function archiveSamples(
  labels: Readonly<Record<string, string>>,
  archive: NonNullable<ServerStatus['archive']>,
): readonly ServerSample[] {
  const { lastArchivedAt, failedSince, waiting, behindMs, recoveryWindow: window } = archive;
  return sampled(labels, {
    pgswarm_server_archive_last_success_timestamp_seconds: timestampOf(lastArchivedAt),
    pgswarm_server_archive_failing_since_timestamp_seconds: timestampOf(failedSince),
    pgswarm_server_archive_waiting_files: waiting,
    pgswarm_server_archive_behind_seconds: secondsOf(behindMs),
    pgswarm_server_recovery_window_start_timestamp_seconds: timestampOf(
      window?.points?.earliest.at ?? null,
    ),
    pgswarm_server_recovery_window_end_timestamp_seconds: timestampOf(
      window?.points?.latest.at ?? null,
    ),
    pgswarm_server_recovery_window_whole:
      window === null ? null : window.points !== null && !window.isDisturbed,
  });
}
