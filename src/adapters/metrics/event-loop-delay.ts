/** Measures the longest recent event loop delay. */

/** A coarse resolution keeps an idle process asleep. Shorter delays may go unnoticed. */
const SAMPLE_INTERVAL_MS = 100;
/** The maximum covers two windows, so that a scrape once a minute misses nothing. */
const WINDOW_MS = 60_000;

let maxima: { previousMs: number; currentMs: number } | null = null;

/** Starts the measurement. Later calls have no effect. */
export function monitorEventLoopDelay(): void {
  if (maxima !== null) return;
  const windows = { previousMs: 0, currentMs: 0 };
  maxima = windows;
  let sampledAtMs = performance.now();
  let windowStartMs = sampledAtMs;
  setInterval(() => {
    const nowMs = performance.now();
    if (nowMs - windowStartMs >= WINDOW_MS) {
      [windows.previousMs, windows.currentMs, windowStartMs] = [windows.currentMs, 0, nowMs];
    }
    windows.currentMs = Math.max(windows.currentMs, nowMs - sampledAtMs - SAMPLE_INTERVAL_MS);
    sampledAtMs = nowMs;
  }, SAMPLE_INTERVAL_MS).unref();
}

/** Returns null unless the measurement has been started. */
export const maxEventLoopDelaySeconds = (): number | null =>
  maxima === null ? null : Math.max(maxima.previousMs, maxima.currentMs) / 1000;
