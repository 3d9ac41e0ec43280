/**
 * After the primary disconnects, polls Swarm to find out whether its container has exited. Polling
 * is necessary because Swarm emits no event when a node reports a container exit. It stops when the
 * primary reports again or is replaced, or after `POLL_DURATION_MS`. From then on, a failure is
 * detected by the expiry of the lease.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Clock } from '../../core/ports';
import { ignoreAbortError } from '../../adapters/abort';

const POLL_DURATION_MS = 6_000;
/** Poll rapidly at first, because any delay in detection adds to the write downtime. */
const POLL_MS = 20;
const POLL_GROWTH = 1.1;
/**
 * The polling interval after Swarm has confirmed the exit. It can be longer because the control
 * loop has already been notified.
 */
const POLL_AFTER_EXIT_MS = 500;

export interface PrimaryExitPollerPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Returns the time of the server's last report, or null if it has never reported. */
  readonly lastReportAtMs: (server: string) => number | null;
  readonly isPrimary: (server: string) => boolean;
  /** Asks Swarm whether the server's container has exited. */
  readonly hasEnded: (server: string) => Promise<boolean>;
  /** Called when Swarm confirms the exit. */
  readonly onEnded: () => void;
}

export class PrimaryExitPoller {
  readonly #ports: PrimaryExitPollerPorts;
  #run = new AbortController();

  constructor(ports: PrimaryExitPollerPorts) {
    this.#ports = ports;
  }

  begin(server: string): void {
    this.end();
    this.#run = new AbortController();
    void this.#poll(server, this.#run.signal);
  }

  end(): void {
    this.#run.abort();
  }

  async #poll(server: string, signal: AbortSignal): Promise<void> {
    const { clock, lastReportAtMs, isPrimary, hasEnded, onEnded } = this.#ports;
    const sinceMs = clock.monotonicMs();
    const shouldPoll = (): boolean =>
      !signal.aborted &&
      clock.monotonicMs() <= sinceMs + POLL_DURATION_MS &&
      isPrimary(server) &&
      (lastReportAtMs(server) ?? 0) <= sinceMs;
    for (let pollMs = POLL_MS; shouldPoll(); pollMs *= POLL_GROWTH) {
      // A failed query is not evidence that the container has exited.
      const isEnded = await hasEnded(server).catch(() => false);
      if (isEnded && shouldPoll()) onEnded();
      await sleep(isEnded ? POLL_AFTER_EXIT_MS : pollMs, undefined, { signal }).catch(
        ignoreAbortError,
      );
    }
  }
}
