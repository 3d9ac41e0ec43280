/** What one leader has seen of Swarm for one cluster, and when it is to look again. */
import { messageOf } from '../../core/errors';
import { type SwarmSeen } from '../../core/observation';
import { type Clock, type Swarm } from '../../core/ports';

/** Swarm is looked at again after this long, even when it has announced no change. */
const REFRESH_MS = 15_000;
/** Clusters whose sight has become old at about the same time share the new one. */
const SHARED_MS = 2_000;

export interface SwarmViewPorts {
  readonly cluster: string;
  readonly swarm: Pick<Swarm, 'observe'>;
  readonly clock: Clock;
  readonly onSeen: (seen: SwarmSeen) => void;
  /** An answer has come for which nobody waited any more. */
  readonly onLate: () => void;
  /** Called when a request fails, unless the previous one failed in the same way. */
  readonly onFailure: (message: string) => void;
}

export class SwarmView {
  readonly #ports: SwarmViewPorts;
  #seenAtMs = -Infinity;
  #isStale = true;
  /** Why the last completed request failed; null if it succeeded. */
  #failure: string | null = null;
  #looking: Promise<void> | null = null;

  constructor(ports: SwarmViewPorts) {
    this.#ports = ports;
  }

  get isOld(): boolean {
    return this.#ports.clock.monotonicMs() - this.#seenAtMs > REFRESH_MS;
  }

  /** Something is different, by Docker's word or by a step of our own. */
  stale(): void {
    this.#isStale = true;
  }

  /**
   * Looks again where that is due. Waits for the answer, but never long: Swarm may be electing, and
   * a primary that is lost is replaced without it. Returns why Swarm has not answered.
   */
  async refresh(patienceMs: number): Promise<string | null> {
    if (!this.#isStale && !this.isOld) return null;
    const looking = (this.#looking ??= this.#look().finally(() => (this.#looking = null)));
    const late = new Promise<'late'>((resolve) => setTimeout(() => resolve('late'), patienceMs));
    try {
      const outcome = await Promise.race([looking, late]);
      // A request that fails after the wait has ended is reported by the next call.
      if (outcome === 'late') looking.then(this.#ports.onLate, () => undefined);
      return this.#failure;
    } catch (error) {
      return messageOf(error);
    }
  }

  async #look(): Promise<void> {
    const { swarm, cluster, clock } = this.#ports;
    const sinceMs = this.#isStale ? undefined : clock.monotonicMs() - SHARED_MS;
    this.#isStale = false;
    try {
      const seen = await swarm.observe(cluster, sinceMs);
      this.#failure = null;
      this.#seenAtMs = seen.seenAtMs;
      this.#ports.onSeen(seen);
    } catch (error) {
      this.#isStale = true;
      const message = messageOf(error);
      if (message !== this.#failure) this.#ports.onFailure(message);
      this.#failure = message;
      throw error;
    }
  }
}
