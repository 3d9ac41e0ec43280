/** Process metrics from the kernel and the Node runtime. */
import { readdirSync } from 'node:fs';
import { processMetricFamilies } from '../../core/reporting/metrics/process';
import { buildMetricSamples } from '../../core/reporting/metrics/family';
import { maxEventLoopDelaySeconds } from './event-loop-delay';
import { type MetricSource } from './exposition';

const MICROSECONDS = 1_000_000;

export const processMetricSource: MetricSource = {
  families: processMetricFamilies,
  read: () => {
    const { user, system } = process.cpuUsage();
    const { rss, heapUsed } = process.memoryUsage();
    return buildMetricSamples(
      {},
      {
        process_cpu_seconds_total: (user + system) / MICROSECONDS,
        process_start_time_seconds: performance.timeOrigin / 1000,
        process_resident_memory_bytes: rss,
        process_open_fds: openFiles(),
        nodejs_heap_size_used_bytes: heapUsed,
        nodejs_eventloop_active_seconds_total: performance.eventLoopUtilization().active / 1000,
        nodejs_eventloop_lag_max_seconds: maxEventLoopDelaySeconds(),
      },
    );
  },
};

function openFiles(): number | null {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    // /proc is only available on Linux.
    return null;
  }
}
