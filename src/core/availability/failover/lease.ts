/**
 * Timing of a primary's lease. The instance manager counts from when it sent the heartbeat, and the
 * operator leader from when it responded. The lease therefore expires on the instance first,
 * provided that clock drift stays within the allowance. The deadlines below are computed backwards
 * from expiry, so that PostgreSQL has exited before the operator may promote a standby.
 *
 *   sent ──── heartbeats may go missing ────▶ stop ──▶ SIGQUIT ──▶ SIGKILL ──▶ gone ─ drift ─▶ end
 *
 * The margins are based on `npm run bench:fence`, using PostgreSQL 15 with 50 writing sessions on
 * two cores shared with about 16 other programs. Times are in milliseconds, over 10 runs each:
 *
 *                                        median   min   max
 *   SIGINT until all have exited            101    76   183
 *   SIGQUIT until all have exited            54    35    84
 *   SIGKILL until it is sent to all          52    17    86
 *   SIGKILL until all have exited            62    43   177
 *   the watchdog, from its deadline          72    52   107
 *
 * Most of this time is spent waiting for a CPU. A process cannot acknowledge commits after SIGKILL
 * has been sent; the kernel only has to release its memory.
 */
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { HEARTBEAT_INTERVAL_MS } from '../../model/protocol';
import { formatDuration } from '../../base/quantities';

/** The number of heartbeats that may go unanswered without stopping a healthy primary. */
export const MAX_MISSED_HEARTBEATS = 2;
/** How long to wait for a response to the final heartbeat before fencing the primary. */
export const HEARTBEAT_LATENCY_ALLOWANCE_MS = 600;
/**
 * Time allowed for a fast shutdown, which refuses new connections and rolls back open transactions.
 */
export const FENCING_SHUTDOWN_BUDGET_MS = 400;
/** Time between SIGQUIT (backends exit without cleanup) and SIGKILL. */
export const SIGQUIT_MARGIN_MS = 250;
/** Time between SIGKILL and the exit of the last process, on a loaded machine. */
export const SIGKILL_MARGIN_MS = 250;
/** Minimum allowance for clock drift and for late timers in a busy process. */
export const MIN_CLOCK_DRIFT_ALLOWANCE_MS = 100;
/**
 * NTP adjusts a clock's rate by at most 500 ppm, so two clocks diverge by at most 1000 ppm. The
 * allowance is twice that.
 */
export const CLOCK_DRIFT_PPM = 2000;
/** The maximum lease duration. A longer lease would only delay failover. */
export const MAX_LEASE_TTL_MS = 5 * 60_000;

/**
 * The deadlines of a lease, as offsets from the time the heartbeat was sent. They are measured on
 * the instance manager's monotonic clock.
 */
export interface LeaseTimings {
  /** When to refuse connections and begin a fast shutdown if the lease has not been renewed. */
  readonly stopAtMs: number;
  readonly quitAtMs: number;
  readonly killAtMs: number;
  /** The time by which all PostgreSQL processes must have exited. */
  readonly exitDeadlineMs: number;
  /** The earliest time at which the operator leader considers the lease expired. */
  readonly endMs: number;
}

export const clockDriftAllowanceMs = (ttlMs: number): number =>
  Math.max(MIN_CLOCK_DRIFT_ALLOWANCE_MS, Math.ceil((ttlMs * CLOCK_DRIFT_PPM) / 1_000_000));

export function computeLeaseTimings(ttlMs: number): LeaseTimings {
  const exitDeadlineMs = ttlMs - clockDriftAllowanceMs(ttlMs);
  const killAtMs = exitDeadlineMs - SIGKILL_MARGIN_MS;
  const quitAtMs = killAtMs - SIGQUIT_MARGIN_MS;
  return {
    stopAtMs: quitAtMs - FENCING_SHUTDOWN_BUDGET_MS,
    quitAtMs,
    killAtMs,
    exitDeadlineMs,
    endMs: ttlMs,
  };
}

/**
 * Returns the minimum lease duration that covers all safety margins. `ttlMs` determines the clock
 * drift allowance.
 */
export function requiredLeaseTtlMs(ttlMs: number, heartbeatMs = HEARTBEAT_INTERVAL_MS): number {
  const kill = SIGQUIT_MARGIN_MS + SIGKILL_MARGIN_MS;
  const silence = MAX_MISSED_HEARTBEATS * heartbeatMs + HEARTBEAT_LATENCY_ALLOWANCE_MS;
  return silence + FENCING_SHUTDOWN_BUDGET_MS + kill + clockDriftAllowanceMs(ttlMs);
}

/**
 * Validates a lease duration. If it is too short, the error message lists the required safety
 * margins.
 */
export function checkLeaseTtl(path: string, ttlMs: number): ValidationFinding[] {
  const neededMs = requiredLeaseTtlMs(ttlMs);
  if (ttlMs < neededMs) return [leaseTooShortError(path, ttlMs, neededMs)];
  if (ttlMs <= MAX_LEASE_TTL_MS) return [];
  const [length, most] = [formatDuration(ttlMs), formatDuration(MAX_LEASE_TTL_MS)];
  const message = `a lease of ${length} is too long, because failover must wait for the lease to expire`;
  return [createFieldError(path, message, `use ${most} or less; the default is 5s`)];
}

function leaseTooShortError(path: string, ttlMs: number, neededMs: number): ValidationFinding {
  const seconds = (ms: number) => `${ms / 1000}s`;
  const sum = [
    `${seconds(MAX_MISSED_HEARTBEATS * HEARTBEAT_INTERVAL_MS)} for ${MAX_MISSED_HEARTBEATS} missed heartbeats`,
    `${seconds(HEARTBEAT_LATENCY_ALLOWANCE_MS)} for a slow response`,
    `${seconds(FENCING_SHUTDOWN_BUDGET_MS)} for shutdown`,
    `${seconds(SIGQUIT_MARGIN_MS + SIGKILL_MARGIN_MS)} for forced termination`,
    `${seconds(clockDriftAllowanceMs(ttlMs))} for clock drift`,
  ].join(' + ');
  return createFieldError(
    path,
    `a lease of ${formatDuration(ttlMs)} is too short to cover ${sum} = ${seconds(neededMs)}`,
    `use ${Math.ceil(neededMs / 1000)}s or more; the default is 5s`,
  );
}
