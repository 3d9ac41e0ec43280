/**
 * A monotonic clock that includes time spent suspended. `performance.now()` uses CLOCK_MONOTONIC,
 * which stops while the machine is suspended (see clock_gettime(2)). That makes it unsafe for
 * deadlines that other machines rely on, because their clocks keep running. Node does not expose
 * CLOCK_BOOTTIME, but `/proc/uptime` reports that clock with a resolution of 10 ms.
 */
import { openSync, readSync } from 'node:fs';

/**
 * The shortest suspension that is detected. Smaller differences between the two clocks are
 * attributed to the limited resolution of `/proc/uptime`.
 */
const SUSPENDED_MIN_MS = 50;
/**
 * The number of samples taken when the time spent suspended is first measured. The highest sample
 * is used, because a delay between reading the two clocks makes a sample too low.
 */
const INITIAL_SAMPLES = 5;
const NS_PER_MS = 1_000_000;

/** Readings are cached for this long, so that a burst of calls reads `/proc/uptime` only once. */
const CACHE_TTL_MS = 1;

const buffer = Buffer.alloc(64);
let uptime: number | null = null;
let suspended: number | null = null;
let readAtMs = -Infinity;

/**
 * Returns the total time the machine has spent suspended since boot. The value is the same for
 * every process on the machine.
 */
export function totalSuspendedMs(): number {
  if (suspended === null) {
    uptime = openUptimeFile();
    suspended = Math.max(0, ...Array.from({ length: INITIAL_SAMPLES }, measureSuspendedMs));
  }
  if (performance.now() - readAtMs < CACHE_TTL_MS) return suspended;
  const ms = measureSuspendedMs();
  readAtMs = performance.now();
  if (ms > suspended + SUSPENDED_MIN_MS) suspended = ms;
  return suspended;
}

/** `performance.now()` plus the time the machine has been suspended. */
export const elapsedMs = (): number => performance.now() + totalSuspendedMs();

function openUptimeFile(): number | null {
  try {
    return openSync('/proc/uptime', 'r');
  } catch {
    // Not Linux. Assume that the machine is never suspended.
    return null;
  }
}

function measureSuspendedMs(): number {
  if (uptime === null) return 0;
  const length = readSync(uptime, buffer, 0, buffer.length, 0);
  const seconds = Number.parseFloat(buffer.toString('latin1', 0, length));
  return seconds * 1000 - Number(process.hrtime.bigint()) / NS_PER_MS;
}
