/** Stops PostgreSQL, escalating from fast to immediate shutdown to killing every process. */
import { type Postmaster } from '../../adapters/postgres/postmaster';
import { type Log } from '../../adapters/log';
import { OperatingError } from '../../core/base/errors';
import {
  awaitWhileProgressing,
  type CheckpointMonitor,
  type ProgressLimits,
} from './checkpoint-progress';

/** Timeouts for each stage of a normal shutdown. */
export interface ShutdownTimeouts {
  /** The limits of the fast shutdown. */
  readonly fast: ProgressLimits;
  readonly immediateMs: number;
}

/**
 * A fast shutdown is never interrupted while its checkpoint makes progress, because crash recovery
 * would take longer than the rest of the checkpoint.
 */
export const DEFAULT_SHUTDOWN_TIMEOUTS: ShutdownTimeouts = {
  fast: { stallMs: 30_000 },
  immediateMs: 5000,
};

/** Deadlines of the fencing steps, on the `performance.now()` clock. */
export interface FencingDeadlines {
  readonly quitAtMs: number;
  readonly killAtMs: number;
}

/**
 * Shuts down the postmaster, escalating after each timeout. The first signal is sent synchronously.
 */
export async function stopPostmaster(
  postmaster: Postmaster,
  limits: ShutdownTimeouts,
  monitor: CheckpointMonitor,
  log: Log,
): Promise<void> {
  postmaster.signal('SIGINT');
  if (await awaitWhileProgressing(postmaster.exited, monitor, limits.fast)) return;
  log.warn('Fast shutdown timed out; requesting an immediate shutdown', { ...limits.fast });
  postmaster.signal('SIGQUIT');
  if (await postmaster.exitsWithin(limits.immediateMs)) return;
  log.error('Immediate shutdown timed out; killing all PostgreSQL processes');
  await postmaster.kill();
}

/**
 * Shuts down the postmaster, escalating at each fencing deadline. The first signal is sent
 * synchronously, unless the deadline for a fast shutdown has already passed.
 */
export async function fencePostmaster(
  postmaster: Postmaster,
  { quitAtMs, killAtMs }: FencingDeadlines,
  log: Log,
): Promise<void> {
  if (await stopsBy(quitAtMs, postmaster, 'SIGINT')) return;
  log.warn('Fast shutdown timed out during fencing; requesting an immediate shutdown');
  if (await stopsBy(killAtMs, postmaster, 'SIGQUIT')) return;
  log.error('Immediate shutdown timed out during fencing; killing all PostgreSQL processes');
  await postmaster.kill();
}

/**
 * Sends `signal` to the postmaster and returns whether the postmaster exited by `atMs`. Sends no
 * signal if that time has already passed.
 */
async function stopsBy(
  atMs: number,
  postmaster: Postmaster,
  signal: 'SIGINT' | 'SIGQUIT',
): Promise<boolean> {
  const leftMs = atMs - performance.now();
  if (leftMs <= 0) return postmaster.hasExited;
  postmaster.signal(signal);
  return await postmaster.exitsWithin(leftMs);
}

/**
 * Ensures that operations in progress fail when PostgreSQL is fenced, and that no operation starts
 * during fencing.
 */
export class FencingTracker {
  #count = 0;
  #inProgress = 0;

  get count(): number {
    return this.#count;
  }

  async track(fence: () => Promise<void>): Promise<void> {
    this.#count += 1;
    this.#inProgress += 1;
    try {
      await fence();
    } finally {
      this.#inProgress -= 1;
    }
  }

  throwIfFencedSince(count: number): void {
    if (count === this.#count && this.#inProgress === 0) return;
    const message = 'the operation was aborted because the primary lost its lease';
    throw new OperatingError('stale', 'LeaseEnded', message);
  }
}
