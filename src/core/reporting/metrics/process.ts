/** Process metrics, named as in the standard Prometheus client libraries. */
import { counter, gauge, type MetricFamilies } from './family';

export const processMetricFamilies = {
  process_cpu_seconds_total: counter('Total CPU time used by the process.'),
  process_start_time_seconds: gauge('Start time of the process.'),
  process_resident_memory_bytes: gauge('Resident memory size of the process.'),
  process_open_fds: gauge('Number of open file descriptors.'),
  nodejs_heap_size_used_bytes: gauge('Heap memory used by JavaScript objects.'),
  nodejs_eventloop_active_seconds_total: counter(
    'Total time during which the event loop was active.',
  ),
  nodejs_eventloop_lag_max_seconds: gauge(
    'Longest event loop delay in the last one to two minutes. A delay of several seconds can cost a primary its lease.',
  ),
} as const satisfies MetricFamilies;
