/**
 * Batches queries for the Swarm's state. If several clusters request an observation in the same
 * event loop turn, for example after a node change or a reconnection, they share a single query for
 * all clusters. If only one cluster makes a request, only that cluster is queried.
 */
import { type ObservedSwarm } from '../../core/model/observation';

/** Looks up one cluster's Swarm state in the result of a batched query. */
export type SwarmSnapshotLookup = (cluster: string) => ObservedSwarm;

export interface BatchedObserverPorts {
  readonly one: (cluster: string) => Promise<ObservedSwarm>;
  readonly all: () => Promise<SwarmSnapshotLookup>;
  readonly nowMs: () => number;
}

export class BatchedSwarmObserver {
  readonly #ports: BatchedObserverPorts;
  /**
   * The clusters to observe in the current event loop iteration, and a promise for the result of
   * their shared query.
   */
  #pendingBatch: {
    readonly clusters: Set<string>;
    readonly snapshots: Promise<SwarmSnapshotLookup>;
  } | null = null;
  #last: { readonly sinceMs: number; readonly snapshots: Promise<SwarmSnapshotLookup> } | null =
    null;

  constructor(ports: BatchedObserverPorts) {
    this.#ports = ports;
  }

  /**
   * Returns a fresh snapshot of the cluster's Swarm state. If `sinceMs` is given, the most recent
   * query for all clusters is reused, provided that it started at or after that time.
   */
  async observe(cluster: string, sinceMs?: number): Promise<ObservedSwarm> {
    const snapshots = sinceMs === undefined ? this.#enqueue(cluster) : this.#recent(sinceMs);
    return (await snapshots)(cluster);
  }

  #enqueue(cluster: string): Promise<SwarmSnapshotLookup> {
    const clusters = this.#pendingBatch?.clusters ?? new Set();
    clusters.add(cluster);
    this.#pendingBatch ??= { clusters, snapshots: this.#runBatch(clusters) };
    return this.#pendingBatch.snapshots;
  }

  /**
   * Defers the Docker query until the batch is complete, so that no caller receives data that
   * predates its request.
   */
  async #runBatch(clusters: ReadonlySet<string>): Promise<SwarmSnapshotLookup> {
    await new Promise(setImmediate);
    this.#pendingBatch = null;
    const [first, ...others] = clusters;
    if (first === undefined || others.length > 0) return await this.#observeAll();
    const snapshot = await this.#ports.one(first);
    return () => snapshot;
  }

  #recent(sinceMs: number): Promise<SwarmSnapshotLookup> {
    const last = this.#last;
    return last !== null && last.sinceMs >= sinceMs ? last.snapshots : this.#observeAll();
  }

  async #observeAll(): Promise<SwarmSnapshotLookup> {
    const observation = { sinceMs: this.#ports.nowMs(), snapshots: this.#ports.all() };
    this.#last = observation;
    try {
      return await observation.snapshots;
    } catch (error) {
      if (this.#last === observation) this.#last = null;
      throw error;
    }
  }
}
