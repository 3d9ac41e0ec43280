/**
 * PGSWARM_WORKER_SPEEDUP shortens the pauses of background workers, so that tests need not wait for
 * them. It never applies to leases or timeouts, which a test must experience at their real length.
 */
const SPEEDUP = Math.max(1, Number(process.env['PGSWARM_WORKER_SPEEDUP']) || 1);

/** Returns the pause between two runs of a worker whose normal pause is `ms`. */
export const workerInterval = (ms: number): number => ms / SPEEDUP;
