/** The instance manager's Prometheus metrics: current state and event counters. */
import { type ControlClientPort } from '../adapters/control/client';
import { MetricsRegistry } from '../adapters/metrics/exposition';
import { monitorEventLoopDelay } from '../adapters/metrics/event-loop-delay';
import { processMetricSource } from '../adapters/metrics/process-source';
import {
  instanceEventMetricFamilies,
  instanceMetricFamilies,
  collectInstanceSamples,
} from '../core/reporting/metrics/instance';
import { checkInstanceHealth, type InstanceHealth } from './health-server';
import { type PostgresStatistics } from '../core/reporting/metrics/postgres';
import { type InterruptionReason } from '../core/model/protocol';

export type PostgresMetricsRecorder = Pick<InstanceMetrics, 'started' | 'crashed' | 'fenced'>;
export type ArchiveMetricsRecorder = Pick<InstanceMetrics, 'archived' | 'archiveFailed'>;

const STATISTICS_MAX_AGE_MS = 60_000;
/** These series exist from the start, so that `increase()` counts the first crash too. */
const CRASH_REASONS: readonly InterruptionReason[] = ['Crashed', 'SessionsEnded'];

export class InstanceMetrics {
  readonly exposition: MetricsRegistry;
  readonly #events;
  #sampled: { readonly statistics: PostgresStatistics; readonly atMs: number } | null = null;

  constructor({ cluster, server }: { readonly cluster: string; readonly server: string }) {
    this.exposition = new MetricsRegistry({ cluster, server });
    this.#events = this.exposition.events(instanceEventMetricFamilies);
    for (const reason of CRASH_REASONS) {
      this.#events.count('pgswarm_instance_interruptions_total', { reason }, 0);
    }
  }

  /**
   * Registers the metrics for the server's state and for this process. Until this is called, only
   * event metrics are exposed.
   */
  show(health: () => InstanceHealth): void {
    this.exposition.add({
      families: instanceMetricFamilies,
      read: () => {
        const currentHealth = health();
        const { statistics, atMs = -Infinity } = this.#sampled ?? {};
        return collectInstanceSamples({
          ...currentHealth,
          statistics: performance.now() - atMs < STATISTICS_MAX_AGE_MS ? statistics : undefined,
          isHealthy: checkInstanceHealth(currentHealth).ok,
        });
      },
    });
    monitorEventLoopDelay();
    this.exposition.add(processMetricSource);
  }

  sampled(statistics: PostgresStatistics): void {
    this.#sampled = { statistics, atMs: performance.now() };
  }

  started(): void {
    this.#events.count('pgswarm_instance_postmaster_starts_total');
  }

  /** Records an unexpected exit of the postmaster. */
  crashed(): void {
    this.#events.count('pgswarm_instance_postmaster_crashes_total');
  }

  fenced(): void {
    this.#events.count('pgswarm_instance_fences_total');
  }

  interrupted(reason: string): void {
    this.#events.count('pgswarm_instance_interruptions_total', { reason });
  }

  /** Records an archived file. `bytes` is its size before compression. */
  archived(bytes: number, durationMs: number): void {
    this.#events.observe('pgswarm_instance_archive_duration_seconds', durationMs / 1000);
    this.#events.count('pgswarm_instance_archived_bytes_total', {}, bytes);
  }

  archiveFailed(): void {
    this.#events.count('pgswarm_instance_archive_failures_total');
  }

  /** Wraps the operator client to record heartbeat latency and failures. */
  timed(control: ControlClientPort): ControlClientPort {
    const events = this.#events;
    return {
      sendHeartbeat: async (report) => {
        const startedAtMs = performance.now();
        try {
          const answer = await control.sendHeartbeat(report);
          const seconds = (performance.now() - startedAtMs) / 1000;
          events.observe('pgswarm_instance_operator_request_duration_seconds', seconds);
          return answer;
        } catch (error) {
          events.count('pgswarm_instance_operator_request_failures_total');
          throw error;
        }
      },
      watch: (request, signal) => control.watch(request, signal),
      close: () => control.close(),
    };
  }
}
