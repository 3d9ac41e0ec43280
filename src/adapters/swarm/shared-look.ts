/**
 * Batches Swarm observations. Clusters that request one in the same event loop turn, for example
 * after a node change or a reconnection, share one observation of all clusters. A lone request
 * observes only its own cluster.
 */
import { type SwarmSeen } from '../../core/observation';

/** Returns one cluster's part of a shared observation. */
export type Sight = (cluster: string) => SwarmSeen;

export interface LookPorts {
  readonly one: (cluster: string) => Promise<SwarmSeen>;
  readonly all: () => Promise<Sight>;
  readonly nowMs: () => number;
}

export class SharedLook {
  readonly #ports: LookPorts;
  /** The clusters requested in this turn, and their shared result. */
  #asking: { readonly clusters: Set<string>; readonly sight: Promise<Sight> } | null = null;
  #last: { readonly sinceMs: number; readonly sight: Promise<Sight> } | null = null;

  constructor(ports: LookPorts) {
    this.#ports = ports;
  }

  /**
   * Returns data read after this call. With `sinceMs`, reuses a full observation that started at or
   * after that time.
   */
  async observe(cluster: string, sinceMs?: number): Promise<SwarmSeen> {
    const sight = sinceMs === undefined ? this.#ask(cluster) : this.#recent(sinceMs);
    return (await sight)(cluster);
  }

  #ask(cluster: string): Promise<Sight> {
    const clusters = this.#asking?.clusters ?? new Set();
    clusters.add(cluster);
    this.#asking ??= { clusters, sight: this.#together(clusters) };
    return this.#asking.sight;
  }

  /**
   * Queries Docker after the current turn, so the result is newer than every request in the batch.
   */
  async #together(clusters: ReadonlySet<string>): Promise<Sight> {
    await new Promise(setImmediate);
    this.#asking = null;
    const [first, ...others] = clusters;
    if (first === undefined || others.length > 0) return await this.#lookAtAll();
    const seen = await this.#ports.one(first);
    return () => seen;
  }

  #recent(sinceMs: number): Promise<Sight> {
    const last = this.#last;
    return last !== null && last.sinceMs >= sinceMs ? last.sight : this.#lookAtAll();
  }

  async #lookAtAll(): Promise<Sight> {
    const look = { sinceMs: this.#ports.nowMs(), sight: this.#ports.all() };
    this.#last = look;
    try {
      return await look.sight;
    } catch (error) {
      if (this.#last === look) this.#last = null;
      throw error;
    }
  }
}
