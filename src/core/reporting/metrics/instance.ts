/** The instance manager's own metrics, which are available even if no operator is reachable. */
import { locateLsn, type Lsn } from '../../postgres/lsn';
import { type Report } from '../../model/protocol';
import {
  counter,
  gauge,
  histogram,
  buildEnumSamples,
  buildMetricSamples,
  msToSeconds,
  type MetricFamilies,
  type MetricSample,
} from './family';
import {
  collectPostgresSamples,
  postgresMetricFamilies,
  type PostgresStatistics,
} from './postgres';

/**
 * Histogram buckets for WAL archiving time. Compressing and syncing a segment can take seconds on a
 * slow volume.
 */
const ARCHIVE_SECONDS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];
/**
 * Histogram buckets for request duration. They extend beyond the heartbeat timeout, because a
 * heartbeat that times out is retried on the other operators and may still succeed.
 */
const REQUEST_SECONDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.5, 3];

/** Gauges read from the instance manager's state at scrape time. */
export const instanceMetricFamilies = {
  pgswarm_instance_up: gauge('1 if PostgreSQL is running and responding.'),
  pgswarm_instance_healthy: gauge(
    '1 if the server is healthy, meaning that PostgreSQL is running or is not expected to be running.',
  ),
  pgswarm_instance_role: gauge('Replication role: 1 for the current role, otherwise 0.', 'role'),
  pgswarm_instance_term: gauge(
    'Latest term that the instance manager has received from the operator. The term increases whenever the primary changes.',
  ),
  pgswarm_instance_timeline: gauge('Current timeline of the server.'),
  pgswarm_instance_wal_position_bytes: gauge('Write LSN on a primary, or replay LSN on a standby.'),
  pgswarm_instance_wal_received_position_bytes: gauge(
    'LSN up to which the standby has received WAL.',
  ),
  pgswarm_instance_lease_left_seconds: gauge(
    "Time until the primary's lease expires; absent if the server needs no lease.",
  ),
  pgswarm_instance_leader_silence_seconds: gauge(
    'Time since the last response from the operator leader.',
  ),
  pgswarm_instance_archive_waiting_files: gauge('Number of WAL files waiting to be archived.'),
  ...postgresMetricFamilies,
} as const satisfies MetricFamilies;

/** Counters and histograms, updated as events occur. */
export const instanceEventMetricFamilies = {
  pgswarm_instance_postmaster_starts_total: counter('Number of times PostgreSQL was started.'),
  pgswarm_instance_postmaster_crashes_total: counter(
    'Number of times PostgreSQL exited unexpectedly.',
  ),
  pgswarm_instance_fences_total: counter(
    'Number of times PostgreSQL was fenced because its lease expired.',
  ),
  pgswarm_instance_interruptions_total: counter(
    'Number of times PostgreSQL or all of its sessions terminated unexpectedly.',
    'reason',
  ),
  pgswarm_instance_archive_duration_seconds: histogram(
    'Time taken to store a WAL file durably in the archive.',
    ARCHIVE_SECONDS,
  ),
  pgswarm_instance_archived_bytes_total: counter('Total size of archived WAL, before compression.'),
  pgswarm_instance_archive_failures_total: counter('Number of failed attempts to archive a file.'),
  pgswarm_instance_operator_request_duration_seconds: histogram(
    'Response time of heartbeats sent to the operator leader.',
    REQUEST_SECONDS,
  ),
  pgswarm_instance_operator_request_failures_total: counter(
    'Number of heartbeats that received no response from an operator leader.',
  ),
} as const satisfies MetricFamilies;

export interface InstanceMetricsInput {
  readonly report: Pick<Report, 'postgres' | 'currentAssignment' | 'archive'>;
  /** Absent unless the statistics have been read recently. */
  readonly statistics?: PostgresStatistics | undefined;
  readonly isHealthy: boolean;
  readonly leaseLeftMs: number | null;
  readonly contactAgeMs: number | null;
}

type InstanceSample = MetricSample<keyof typeof instanceMetricFamilies>;

export function collectInstanceSamples(input: InstanceMetricsInput): readonly InstanceSample[] {
  const { postgres, currentAssignment, archive } = input.report;
  const primary = postgres.state === 'primary' ? postgres : null;
  const standby = postgres.state === 'standby' ? postgres : null;
  const { state: role = null, timeline } = primary ?? standby ?? {};
  return [
    ...buildEnumSamples(
      'pgswarm_instance_role',
      {},
      { label: 'role', of: ['primary', 'standby'], is: role },
    ),
    ...buildMetricSamples(
      {},
      {
        pgswarm_instance_up: role !== null,
        pgswarm_instance_healthy: input.isHealthy,
        pgswarm_instance_term: currentAssignment?.term,
        pgswarm_instance_timeline: timeline,
        pgswarm_instance_wal_position_bytes: bytesOf(primary?.lsn ?? standby?.replayedLsn),
        pgswarm_instance_wal_received_position_bytes: bytesOf(standby?.receivedLsn),
        pgswarm_instance_lease_left_seconds: msToSeconds(input.leaseLeftMs),
        pgswarm_instance_leader_silence_seconds: msToSeconds(input.contactAgeMs),
        pgswarm_instance_archive_waiting_files: archive?.waiting,
      },
    ),
    ...(role === null || input.statistics === undefined
      ? []
      : collectPostgresSamples(input.statistics)),
  ];
}

const bytesOf = (lsn?: Lsn | null): number | null =>
  lsn == null ? null : locateLsn(lsn, 1).number;
