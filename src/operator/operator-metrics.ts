/** Prometheus metrics for cluster status and for the operator itself. */
import { MetricsRegistry } from '../adapters/metrics/exposition';
import { monitorEventLoopDelay } from '../adapters/metrics/event-loop-delay';
import { processMetricSource } from '../adapters/metrics/process-source';
import { type ErrorKind } from '../core/base/errors';
import { clusterMetricFamilies, collectClusterSamples } from '../core/reporting/metrics/cluster';
import { buildMetricSamples } from '../core/reporting/metrics/family';
import {
  operatorEventMetricFamilies,
  operatorMetricFamilies,
} from '../core/reporting/metrics/operator';
import { type ClusterStatus } from '../core/reporting/status';

export type StoreWriteOutcome = 'done' | 'stale' | 'failed';

/** Values that are read at scrape time. */
export interface OperatorGaugeSources {
  /** Returns how long this operator is guaranteed to remain the leader. */
  readonly leadingLeftMs: () => number;
  /** Names of the clusters that this operator manages. */
  readonly clusters: () => readonly string[];
  /** Returns a cluster's status, or null if the cluster has not been loaded yet. */
  readonly statusOf: (cluster: string) => ClusterStatus | null;
}

export class OperatorMetrics {
  readonly exposition = new MetricsRegistry();
  readonly #events = this.exposition.events(operatorEventMetricFamilies);

  /** Registers the scrape-time metrics. Until this is called, only event metrics are exposed. */
  show({ leadingLeftMs, clusters, statusOf }: OperatorGaugeSources): void {
    this.exposition.add({
      families: operatorMetricFamilies,
      read: () => {
        const leftMs = leadingLeftMs();
        return buildMetricSamples(
          {},
          {
            pgswarm_operator_leader: leftMs > 0,
            pgswarm_operator_leadership_left_seconds: leftMs / 1000,
            pgswarm_operator_clusters: clusters().length,
          },
        );
      },
    });
    this.exposition.add({
      families: clusterMetricFamilies,
      read: () =>
        clusters().flatMap((cluster) => {
          const status = statusOf(cluster);
          return status === null ? [] : collectClusterSamples(status);
        }),
    });
    monitorEventLoopDelay();
    this.exposition.add(processMetricSource);
  }

  /** Called after each iteration of a cluster's control loop. */
  recordIteration(durationMs: number, failure: ErrorKind | null): void {
    this.#events.observe('pgswarm_operator_round_duration_seconds', durationMs / 1000);
    if (failure !== null) {
      this.#events.count('pgswarm_operator_round_failures_total', { kind: failure });
    }
  }

  /** Called when a decision's rule or reason differs from the previous decision's. */
  decided(rule: string): void {
    this.#events.count('pgswarm_operator_decisions_total', { rule });
  }

  written(record: string, outcome: StoreWriteOutcome): void {
    this.#events.count('pgswarm_operator_store_writes_total', { record, outcome });
  }
}
