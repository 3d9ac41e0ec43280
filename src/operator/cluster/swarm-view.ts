/** Keeps the operator leader's observation of Swarm up to date for one cluster. */
import { errorMessage } from '../../core/base/errors';
import { type ObservedSwarm } from '../../core/model/observation';
import { type Clock, type Swarm } from '../../core/model/ports';

/** Refresh interval when Docker reports no changes. */
const REFRESH_MS = 15_000;
/**
 * A periodic refresh may reuse the result of a Swarm query made for another cluster, provided that
 * the result is no older than this.
 */
const SHARED_MS = 2_000;

export interface SwarmViewPorts {
  readonly cluster: string;
  readonly swarm: Pick<Swarm, 'observe'>;
  readonly clock: Clock;
  readonly onObserved: (seen: ObservedSwarm) => void;
  /** Called when a response arrives after `refresh` has stopped waiting for it. */
  readonly onLateResponse: () => void;
  /** Called when a request fails, unless the previous one failed in the same way. */
  readonly onFailure: (message: string) => void;
}

export class SwarmView {
  readonly #ports: SwarmViewPorts;
  #seenAtMs = -Infinity;
  #isStale = true;
  /** Why the last completed request failed; null if it succeeded. */
  #failure: string | null = null;
  #pendingQuery: Promise<void> | null = null;

  constructor(ports: SwarmViewPorts) {
    this.#ports = ports;
  }

  get isOld(): boolean {
    return this.#ports.clock.monotonicMs() - this.#seenAtMs > REFRESH_MS;
  }

  /** Marks the observation as outdated after a Docker event or an applied step. */
  markStale(): void {
    this.#isStale = true;
  }

  /**
   * Refreshes the observation if needed. Waits at most `timeoutMs`, because Swarm may be electing
   * a leader and a failover does not depend on this query. Returns the latest error message, or
   * null if there is none.
   */
  async refresh(timeoutMs: number): Promise<string | null> {
    if (!this.#isStale && !this.isOld) return null;
    const query = (this.#pendingQuery ??= this.#query().finally(() => (this.#pendingQuery = null)));
    const late = new Promise<'late'>((resolve) => setTimeout(() => resolve('late'), timeoutMs));
    try {
      const outcome = await Promise.race([query, late]);
      // If the query fails after the timeout, the next `refresh` call reports the error.
      if (outcome === 'late') query.then(this.#ports.onLateResponse, () => undefined);
      return this.#failure;
    } catch (error) {
      return errorMessage(error);
    }
  }

  async #query(): Promise<void> {
    const { swarm, cluster, clock } = this.#ports;
    const sinceMs = this.#isStale ? undefined : clock.monotonicMs() - SHARED_MS;
    this.#isStale = false;
    try {
      const seen = await swarm.observe(cluster, sinceMs);
      this.#failure = null;
      this.#seenAtMs = seen.seenAtMs;
      this.#ports.onObserved(seen);
    } catch (error) {
      this.#isStale = true;
      const message = errorMessage(error);
      if (message !== this.#failure) this.#ports.onFailure(message);
      this.#failure = message;
      throw error;
    }
  }
}
