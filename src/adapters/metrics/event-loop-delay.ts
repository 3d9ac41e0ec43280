/** Measures the longest recent event loop delay. */
import { monitorEventLoopDelay as createHistogram, type IntervalHistogram } from 'node:perf_hooks';

/** A coarse resolution keeps an idle process asleep. Shorter delays may go unnoticed. */
const SAMPLE_INTERVAL_MS = 100;
/** The maximum covers two windows, so that a scrape once a minute misses nothing. */
const WINDOW_MS = 60_000;
const NS_PER_MS = 1_000_000;

/** Node's histograms take their samples without running JavaScript, which halves the cost. */
let windows: readonly IntervalHistogram[] = [];

function startWindow(): void {
  const current = createHistogram({ resolution: SAMPLE_INTERVAL_MS });
  const previous = windows.at(-1);
  current.enable();
  windows = previous === undefined ? [current] : [previous, current];
  // A histogram misses any delay before its first sample, so the windows overlap.
  setTimeout(() => setImmediate(() => previous?.disable()), 2 * SAMPLE_INTERVAL_MS).unref();
}

/** Starts the measurement. Later calls have no effect. */
export function monitorEventLoopDelay(): void {
  if (windows.length > 0) return;
  startWindow();
  setInterval(startWindow, WINDOW_MS).unref();
}

/** Returns null unless the measurement has been started. */
export const maxEventLoopDelaySeconds = (): number | null =>
  windows.length === 0
    ? null
    : Math.max(0, ...windows.map(({ max }) => max / NS_PER_MS - SAMPLE_INTERVAL_MS)) / 1000;
