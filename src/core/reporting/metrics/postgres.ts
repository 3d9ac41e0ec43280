/** PostgreSQL's own statistics, as each instance manager exports them. */
import { type ActivitySample, type DatabaseStatistics } from '../../databases/activity/sample';
import {
  buildMetricSamples,
  counter,
  gauge,
  type MetricFamilies,
  type MetricSample,
} from './family';

const perDatabase = (help: string): MetricFamilies[string] => counter(help, 'database');

export const postgresMetricFamilies = {
  pgswarm_postgres_start_timestamp_seconds: gauge('Time at which PostgreSQL was started.'),
  pgswarm_postgres_sessions: gauge('Number of client sessions in each state.', 'state'),
  pgswarm_postgres_waiting_sessions: gauge('Number of sessions that are waiting for a lock.'),
  pgswarm_postgres_longest_transaction_seconds: gauge(
    "Duration of the clients' oldest transaction.",
  ),
  pgswarm_postgres_oldest_prepared_seconds: gauge(
    'Age of the oldest prepared transaction; 0 if there is none.',
  ),
  pgswarm_postgres_checksum_failures_total: counter('Number of page checksum failures.'),
  pgswarm_postgres_checkpoints_total: counter(
    'Number of checkpoints: timed or requested.',
    'cause',
  ),
  pgswarm_postgres_slot_active: gauge('1 if the replication slot is in use.', 'slot'),
  pgswarm_postgres_slot_retained_bytes: gauge('WAL that the replication slot retains.', 'slot'),
  pgswarm_postgres_database_bytes: gauge(
    'Size of the database, measured every five minutes.',
    'database',
  ),
  pgswarm_postgres_transaction_id_age: gauge(
    'Age of the oldest unfrozen transaction ID.',
    'database',
  ),
  pgswarm_postgres_multixact_id_age: gauge('Age of the oldest unfrozen multixact ID.', 'database'),
  pgswarm_postgres_commits_total: perDatabase('Number of committed transactions.'),
  pgswarm_postgres_rollbacks_total: perDatabase('Number of transactions that were rolled back.'),
  pgswarm_postgres_blocks_read_total: perDatabase('Blocks read from outside the buffer cache.'),
  pgswarm_postgres_blocks_hit_total: perDatabase('Blocks found in the buffer cache.'),
  pgswarm_postgres_rows_total: counter(
    'Number of rows returned, fetched, inserted, updated or deleted.',
    'database',
    'operation',
  ),
  pgswarm_postgres_recovery_conflicts_total: perDatabase('Queries cancelled by WAL replay.'),
  pgswarm_postgres_temporary_bytes_total: perDatabase(
    'Data that queries wrote to temporary files.',
  ),
  pgswarm_postgres_deadlocks_total: perDatabase('Number of deadlocks.'),
} as const satisfies MetricFamilies;

type PostgresSample = MetricSample<keyof typeof postgresMetricFamilies>;

export interface PostgresStatistics {
  readonly sample: ActivitySample;
  /** The sizes of the databases that have been measured, by name. */
  readonly sizes: ReadonlyMap<string, number>;
}

/** These states are exported even if no session is in them. */
const USUAL_STATES = { active: 0, idle: 0, 'idle in transaction': 0 };
const ROW_OPERATIONS = ['returned', 'fetched', 'inserted', 'updated', 'deleted'];

export const collectPostgresSamples = ({
  sample,
  sizes,
}: PostgresStatistics): readonly PostgresSample[] => [
  ...buildMetricSamples(
    {},
    {
      pgswarm_postgres_start_timestamp_seconds: sample.startedAtSeconds,
      pgswarm_postgres_waiting_sessions: sample.waitingSessions,
      pgswarm_postgres_longest_transaction_seconds: sample.longestTransactionSeconds,
      pgswarm_postgres_oldest_prepared_seconds: sample.oldestPrepared?.seconds ?? 0,
      pgswarm_postgres_checksum_failures_total: sample.checksumFailures,
    },
  ),
  ...Object.entries({ ...USUAL_STATES, ...sample.sessions }).flatMap(([state, count]) =>
    buildMetricSamples({ state }, { pgswarm_postgres_sessions: count }),
  ),
  ...Object.entries(sample.checkpoints).flatMap(([cause, count]) =>
    buildMetricSamples({ cause }, { pgswarm_postgres_checkpoints_total: count }),
  ),
  ...sample.slots.flatMap(({ name: slot, isActive, retainedBytes }) =>
    buildMetricSamples(
      { slot },
      {
        pgswarm_postgres_slot_active: isActive,
        pgswarm_postgres_slot_retained_bytes: retainedBytes,
      },
    ),
  ),
  ...sample.databases.flatMap((each) => collectDatabaseSamples(each, sizes.get(each.name) ?? null)),
];

function collectDatabaseSamples(
  { name: database, transactionAge, multixactAge, counters }: DatabaseStatistics,
  bytes: number | null,
): readonly PostgresSample[] {
  const read = (column: string): number | null => counters[column] ?? null;
  return [
    ...buildMetricSamples(
      { database },
      {
        pgswarm_postgres_database_bytes: bytes,
        pgswarm_postgres_transaction_id_age: transactionAge,
        pgswarm_postgres_multixact_id_age: multixactAge,
        pgswarm_postgres_commits_total: read('xact_commit'),
        pgswarm_postgres_rollbacks_total: read('xact_rollback'),
        pgswarm_postgres_blocks_read_total: read('blks_read'),
        pgswarm_postgres_blocks_hit_total: read('blks_hit'),
        pgswarm_postgres_recovery_conflicts_total: read('conflicts'),
        pgswarm_postgres_temporary_bytes_total: read('temp_bytes'),
        pgswarm_postgres_deadlocks_total: read('deadlocks'),
      },
    ),
    ...ROW_OPERATIONS.flatMap((operation) =>
      buildMetricSamples(
        { database, operation },
        { pgswarm_postgres_rows_total: read(`tup_${operation}`) },
      ),
    ),
  ];
}
