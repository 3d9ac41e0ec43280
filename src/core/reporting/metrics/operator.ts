/** The metrics that every operator exposes, whether or not it is the leader. */
import { counter, gauge, histogram, type MetricFamilies } from './family';

/**
 * Histogram buckets for reconciliation time. A round is normally short, because it queries Docker
 * at most twice. The largest buckets cover a Raft election, which can take 20 s.
 */
const ROUND_SECONDS = [0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 30];

/** Gauges read from the operator's state at scrape time. */
export const operatorMetricFamilies = {
  pgswarm_operator_leader: gauge('1 if this operator is the operator leader.'),
  pgswarm_operator_leadership_left_seconds: gauge(
    "Time remaining on this operator's leader lease.",
  ),
  pgswarm_operator_clusters: gauge('Number of clusters that this operator manages.'),
} as const satisfies MetricFamilies;

/** Counters and histograms, updated as events occur. */
export const operatorEventMetricFamilies = {
  pgswarm_operator_round_duration_seconds: histogram(
    'Duration of reconciliation rounds across all clusters.',
    ROUND_SECONDS,
  ),
  pgswarm_operator_round_failures_total: counter(
    'Number of failed reconciliation rounds, by error kind. Rounds that used stale data are retried immediately.',
    'kind',
  ),
  pgswarm_operator_decisions_total: counter(
    'Number of new reconciliation decisions, by the rule that produced them.',
    'rule',
  ),
  pgswarm_operator_store_writes_total: counter(
    'Number of writes to the Swarm store. The outcome `stale` indicates a conflict with a concurrent write.',
    'record',
    'outcome',
  ),
} as const satisfies MetricFamilies;
