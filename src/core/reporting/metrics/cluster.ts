/**
 * Exposes the information shown by `pgswarm status` as metrics. Label values are names from the
 * spec or fixed identifiers, so cardinality is bounded.
 */
import { isManualBackupFailure } from '../../backups/health';
import { type BackupStatus, type ServerStatus, type ClusterStatus } from '../status';
import { serverMetricFamilies, collectServerSamples } from './server';
import {
  gauge,
  buildEnumSamples,
  buildMetricSamples,
  msToSeconds,
  toUnixSeconds,
  type MetricFamilies,
  type MetricSample,
} from './family';
import {
  isDataLoss,
  getDataLossStatus,
  totalLostBytes,
} from '../../availability/failover/data-loss';
import { collectEndpointSamples, endpointMetricFamilies } from './endpoint';

export const clusterMetricFamilies = {
  pgswarm_cluster_phase: gauge(
    'Cluster phase: 1 for the current phase, 0 for the others.',
    'cluster',
    'phase',
  ),
  pgswarm_cluster_condition: gauge('1 if the condition is True, otherwise 0.', 'cluster', 'type'),
  pgswarm_cluster_condition_info: gauge(
    'The reason for the current status of a condition.',
    'cluster',
    'type',
    'reason',
  ),
  pgswarm_cluster_primary_up: gauge('1 if the primary accepts writes.', 'cluster'),
  pgswarm_cluster_primary_info: gauge(
    "Current primary, as recorded in the cluster's state.",
    'cluster',
    'server',
  ),
  pgswarm_cluster_decision_info: gauge(
    "The rule that produced the operator's current decision.",
    'cluster',
    'rule',
  ),
  pgswarm_cluster_paused: gauge('1 if a user has paused reconciliation of the cluster.', 'cluster'),
  pgswarm_cluster_upgrade_available: gauge(
    "1 if the servers can be upgraded to the operator's image.",
    'cluster',
  ),
  pgswarm_cluster_generation: gauge('Revision number of the applied cluster spec.', 'cluster'),
  pgswarm_cluster_term: gauge(
    'Current term, which increases with each change of primary.',
    'cluster',
  ),
  pgswarm_cluster_timeline: gauge('Timeline of the primary.', 'cluster'),
  pgswarm_cluster_lease_seconds: gauge("Duration of the primary's lease.", 'cluster'),
  pgswarm_cluster_lease_left_seconds: gauge('Time until the most recent lease expires.', 'cluster'),
  pgswarm_cluster_synchronous_guaranteed: gauge(
    '1 if every acknowledged commit is replicated, 0 if a failover may lose commits.',
    'cluster',
  ),
  pgswarm_cluster_last_change_timestamp_seconds: gauge(
    'Time at which the primary last changed.',
    'cluster',
    'kind',
  ),
  pgswarm_cluster_last_change_write_gap_seconds: gauge(
    'Duration of the write downtime when the primary last changed.',
    'cluster',
    'kind',
  ),
  pgswarm_cluster_last_change_lost_bytes: gauge(
    'Bytes of WAL lost when the primary last changed. If the exact amount is unknown, the metric reports a lower bound or is omitted.',
    'cluster',
    'kind',
  ),
  pgswarm_cluster_losses: gauge('Number of entries in the data loss history.', 'cluster'),
  pgswarm_cluster_losses_bytes: gauge(
    'Total bytes of WAL known to be lost in all recorded data loss events.',
    'cluster',
  ),
  pgswarm_cluster_losses_unknown: gauge(
    'Number of failovers for which the amount of data lost is unknown.',
    'cluster',
  ),
  pgswarm_cluster_last_loss_timestamp_seconds: gauge(
    'Time of the latest failover with possible (`unknown`) or confirmed (`measured`) data loss.',
    'cluster',
    'loss',
  ),
  pgswarm_cluster_backups: gauge(
    "Number of undamaged backups in the servers' archives, according to recent reports.",
    'cluster',
    'method',
  ),
  pgswarm_cluster_backups_broken: gauge('Number of backups that failed verification.', 'cluster'),
  pgswarm_cluster_backup_last_success_timestamp_seconds: gauge(
    'Completion time of the newest successful backup.',
    'cluster',
    'method',
  ),
  pgswarm_cluster_backup_last_success_bytes: gauge(
    'Size of the newest successful backup.',
    'cluster',
    'method',
  ),
  pgswarm_cluster_backup_last_success_duration_seconds: gauge(
    'Duration of the newest successful backup.',
    'cluster',
    'method',
  ),
  pgswarm_cluster_backup_last_failed: gauge(
    '1 if the last backup failed or any backup schedule has an unresolved failure.',
    'cluster',
  ),
  pgswarm_cluster_backup_next_due_timestamp_seconds: gauge(
    'Time of the next scheduled backup.',
    'cluster',
  ),
  pgswarm_cluster_off_site_waiting_files: gauge(
    'Number of WAL files and backups waiting for off-site upload.',
    'cluster',
  ),
  pgswarm_cluster_off_site_behind_seconds: gauge(
    'Age of the oldest WAL waiting for off-site upload; 0 if there is none.',
    'cluster',
  ),
  pgswarm_cluster_off_site_restorable_until_timestamp_seconds: gauge(
    'Time up to which the off-site copy contains all acknowledged commits. Absent if the time is unknown or the copy is not restorable.',
    'cluster',
  ),
  pgswarm_cluster_off_site_backups: gauge('Number of backups in the off-site store.', 'cluster'),
  pgswarm_cluster_subscription_following: gauge(
    '1 if the subscription is receiving changes from its publisher.',
    'cluster',
    'database',
    'subscription',
  ),
  pgswarm_cluster_subscription_lag_bytes: gauge(
    'Bytes of WAL on the publisher that the subscriber has not yet received.',
    'cluster',
    'database',
    'subscription',
  ),
  pgswarm_cluster_drill_last_timestamp_seconds: gauge('Time of the last restore drill.', 'cluster'),
  pgswarm_cluster_drill_last_duration_seconds: gauge(
    'Duration of the last restore drill.',
    'cluster',
  ),
  pgswarm_cluster_drill_last_failed: gauge('1 if the last restore drill failed.', 'cluster'),
  ...serverMetricFamilies,
  ...endpointMetricFamilies,
} as const satisfies MetricFamilies;

type ClusterSample = MetricSample<keyof typeof clusterMetricFamilies>;

const PHASES: Readonly<Record<ClusterStatus['phase'], true>> = {
  Creating: true,
  Switchover: true,
  Failover: true,
  Ready: true,
  Degraded: true,
  Unavailable: true,
  Paused: true,
  Deleting: true,
};

const BACKUP_METHODS: Readonly<Record<BackupStatus['method'], true>> = {
  base: true,
  dump: true,
  snapshot: true,
};

export function collectClusterSamples(status: ClusterStatus): readonly ClusterSample[] {
  const { cluster, servers } = status;
  const phase = { label: 'phase', of: Object.keys(PHASES), is: status.phase };
  return [
    ...buildEnumSamples('pgswarm_cluster_phase', { cluster }, phase),
    ...status.conditions.flatMap(({ type, status: is }) =>
      buildMetricSamples({ cluster, type }, { pgswarm_cluster_condition: is === 'True' }),
    ),
    ...status.conditions.flatMap(({ type, reason }) =>
      buildMetricSamples({ cluster, type, reason }, { pgswarm_cluster_condition_info: 1 }),
    ),
    ...buildMetricSamples(
      { cluster, rule: status.decision.rule },
      { pgswarm_cluster_decision_info: 1 },
    ),
    ...(status.primary === null
      ? []
      : buildMetricSamples(
          { cluster, server: status.primary },
          { pgswarm_cluster_primary_info: 1 },
        )),
    ...buildMetricSamples(
      { cluster },
      {
        pgswarm_cluster_primary_up:
          status.phase !== 'Unavailable' &&
          !status.conditions.some(({ reason }) => reason === 'WritesBlocked') &&
          servers.some((server) => isPrimary(server, status)),
        pgswarm_cluster_paused: status.paused,
        pgswarm_cluster_upgrade_available: status.upgrade !== undefined,
        pgswarm_cluster_generation: status.generation,
        pgswarm_cluster_term: status.term,
        pgswarm_cluster_timeline: status.timeline,
        pgswarm_cluster_lease_seconds: msToSeconds(status.lease?.ttlMs),
        pgswarm_cluster_lease_left_seconds: msToSeconds(status.lease?.leftMs),
        pgswarm_cluster_synchronous_guaranteed:
          status.synchronous === null ? null : status.synchronous.guaranteed !== null,
      },
    ),
    ...changeSamples(status),
    ...backupSamples(status),
    ...offSiteSamples(status),
    ...drillSamples(status),
    ...subscriptionSamples(status),
    ...(status.endpointStatuses ?? []).flatMap((each) => collectEndpointSamples(cluster, each)),
    ...servers.flatMap((server) => collectServerSamples(cluster, server)),
  ];
}

/**
 * A server counts as the primary only if both its own report and the state record identify it as
 * such.
 */
const isPrimary = ({ name, role }: ServerStatus, { primary }: ClusterStatus): boolean =>
  name === primary && role === 'primary';

function changeSamples({ cluster, lastChange, losses }: ClusterStatus): readonly ClusterSample[] {
  const unknown = losses.filter(({ measured }) => measured === null);
  const measured = losses.filter((loss) => loss.measured !== null && isDataLoss(loss));
  const newest = (loss: string, entries: ClusterStatus['losses']): readonly ClusterSample[] => {
    const at = entries
      .map((entry) => entry.at)
      .toSorted()
      .at(-1);
    return buildMetricSamples(
      { cluster, loss },
      { pgswarm_cluster_last_loss_timestamp_seconds: toUnixSeconds(at) },
    );
  };
  return [
    ...newest('unknown', unknown),
    ...newest('measured', measured),
    ...(lastChange === null
      ? []
      : buildMetricSamples(
          { cluster, kind: lastChange.kind },
          {
            pgswarm_cluster_last_change_timestamp_seconds: toUnixSeconds(lastChange.at),
            pgswarm_cluster_last_change_write_gap_seconds: msToSeconds(lastChange.writeGapMs),
            pgswarm_cluster_last_change_lost_bytes:
              lastChange.lostBytes === 0 && getDataLossStatus(lastChange) === 'unknown'
                ? null
                : lastChange.lostBytes,
          },
        )),
    ...buildMetricSamples(
      { cluster },
      {
        pgswarm_cluster_losses: losses.length,
        pgswarm_cluster_losses_bytes: totalLostBytes(losses),
        pgswarm_cluster_losses_unknown: unknown.length,
      },
    ),
  ];
}

function backupSamples(status: ClusterStatus): readonly ClusterSample[] {
  const { cluster, backups, schedules, servers } = status;
  const confirmed = backups.filter(
    ({ on, unconfirmedOn = [] }) => unconfirmedOn.length < on.length,
  );
  const count = ({ length }: readonly BackupStatus[]): number | null =>
    servers.some(({ known }) => known) ? length : null;
  const due = schedules.flatMap(({ nextDueAt }) => nextDueAt ?? []).toSorted();
  return [
    ...Object.keys(BACKUP_METHODS).flatMap((method) => {
      const good = confirmed.filter((each) => each.method === method && each.problem === null);
      const newest = good.toSorted((a, b) => a.stoppedAt.localeCompare(b.stoppedAt)).at(-1);
      return buildMetricSamples(
        { cluster, method },
        {
          pgswarm_cluster_backups: count(good),
          pgswarm_cluster_backup_last_success_timestamp_seconds: toUnixSeconds(newest?.stoppedAt),
          pgswarm_cluster_backup_last_success_bytes: newest?.bytes,
          pgswarm_cluster_backup_last_success_duration_seconds:
            newest && (Date.parse(newest.stoppedAt) - Date.parse(newest.startedAt)) / 1000,
        },
      );
    }),
    ...buildMetricSamples(
      { cluster },
      {
        pgswarm_cluster_backups_broken: count(backups.filter(({ problem }) => problem !== null)),
        pgswarm_cluster_backup_last_failed: hasBackupFailure(status),
        pgswarm_cluster_backup_next_due_timestamp_seconds: toUnixSeconds(due[0]),
      },
    ),
  ];
}

function offSiteSamples({ cluster, offSite }: ClusterStatus): readonly ClusterSample[] {
  if (offSite?.waiting == null) return [];
  const { waiting, behindMs, backups, restorableUntil } = offSite;
  return buildMetricSamples(
    { cluster },
    {
      pgswarm_cluster_off_site_waiting_files: waiting,
      pgswarm_cluster_off_site_behind_seconds: (behindMs ?? 0) / 1000,
      pgswarm_cluster_off_site_backups: backups,
      pgswarm_cluster_off_site_restorable_until_timestamp_seconds: toUnixSeconds(restorableUntil),
    },
  );
}

const subscriptionSamples = ({
  cluster,
  subscriptions = [],
}: ClusterStatus): readonly ClusterSample[] =>
  subscriptions.flatMap(({ name, database, lagBytes, problem }) =>
    buildMetricSamples(
      { cluster, database, subscription: name },
      {
        pgswarm_cluster_subscription_following: problem === null,
        pgswarm_cluster_subscription_lag_bytes: lagBytes,
      },
    ),
  );

/**
 * Whether the last backup was a failed manual backup, or any schedule has an unresolved failure.
 * Returns null if no backup has finished yet.
 */
function hasBackupFailure({ lastBackup, schedules }: ClusterStatus): boolean | null {
  if (lastBackup === null) return null;
  const hasFailed = lastBackup.isCalledOff !== true && isManualBackupFailure(lastBackup);
  return hasFailed || schedules.some(({ failure }) => failure !== undefined);
}

function drillSamples({ cluster, lastDrill }: ClusterStatus): readonly ClusterSample[] {
  if (lastDrill === null) return [];
  const { unpackMs, recoverMs, checkMs } = lastDrill.durations;
  return buildMetricSamples(
    { cluster },
    {
      pgswarm_cluster_drill_last_timestamp_seconds: toUnixSeconds(lastDrill.at),
      pgswarm_cluster_drill_last_duration_seconds: (unpackMs + recoverMs + checkMs) / 1000,
      pgswarm_cluster_drill_last_failed: lastDrill.problem !== null,
    },
  );
}
