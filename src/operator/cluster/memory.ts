/**
 * Holds the operator leader's in-memory state for one cluster and updates it with each event. The
 * core functions are pure, so this class supplies the clock.
 */
import {
  createEmptyClusterCache,
  lastLeaseExpiryMs,
  buildObservation,
  applyCacheEvent,
  type ClusterCacheState,
} from '../../core/reconcile/leader-memory/memory';
import { type ClusterCacheEvent } from '../../core/reconcile/leader-memory/events';
import { type ClusterObservation } from '../../core/model/observation';
import { type Clock } from '../../core/model/ports';
import { type ClusterSnapshot, type ClusterView } from '../../core/model/situation';
import { buildClusterView } from '../../core/reconcile/build-view';
import { type DecisionRecorder } from './recorder';

export interface ClusterObservationTrackerPorts {
  readonly clock: Clock;
  readonly newUid: () => string;
  /** The server image to use if the spec does not specify an image. */
  readonly image: string;
  readonly fingerprints: (uid: string) => ClusterSnapshot['fingerprints'];
  readonly leaderEpoch: number;
  /**
   * Called when the last lease granted to a primary expires, so that a decision is made promptly
   * even if no other event arrives.
   */
  readonly onLeasesExpired: () => void;
  readonly recorder: DecisionRecorder;
}

/** An event and the in-memory state that would result from it. `commit` commits the update. */
export interface PendingObservationUpdate {
  readonly event: ClusterCacheEvent;
  readonly atMs: number;
  readonly memory: ClusterCacheState;
}

export class ClusterObservationTracker {
  readonly #ports: ClusterObservationTrackerPorts;
  #memory: ClusterCacheState;
  #leaseTimer: NodeJS.Timeout | null = null;

  constructor(ports: ClusterObservationTrackerPorts) {
    this.#ports = ports;
    this.#memory = createEmptyClusterCache(ports.clock.monotonicMs());
  }

  get current(): ClusterCacheState {
    return this.#memory;
  }

  applyEvent(event: ClusterCacheEvent): void {
    this.commit(this.prepare(event));
  }

  prepare(event: ClusterCacheEvent): PendingObservationUpdate {
    const atMs = this.#ports.clock.monotonicMs();
    return { event, atMs, memory: applyCacheEvent(this.#memory, event, atMs) };
  }

  commit({ event, atMs, memory }: PendingObservationUpdate): void {
    const before = this.#memory;
    this.#ports.recorder.recordEvent(before, event, atMs);
    this.#memory = memory;
    if (memory.leases !== before.leases) this.#awaitLeases();
  }

  close(): void {
    if (this.#leaseTimer !== null) clearTimeout(this.#leaseTimer);
  }

  observation(): ClusterObservation {
    return buildObservation(this.#memory);
  }

  /** Returns a snapshot of the cluster, or null if there is no spec. */
  situation(memory = this.#memory): ClusterSnapshot | null {
    const { record, state } = memory;
    if (record === null) return null;
    const { clock, newUid, image, fingerprints, leaderEpoch } = this.#ports;
    const nowMs = clock.monotonicMs();
    return {
      record,
      state,
      nowMs,
      leaderEpoch,
      image,
      observation: buildObservation(memory),
      now: clock.now().toISOString(),
      newUid: newUid(),
      fingerprints: state === null ? null : fingerprints(state.uid),
    };
  }

  /** Returns the cluster view, or null until the cluster has a state record. */
  view(memory = this.#memory): ClusterView | null {
    const situation = this.situation(memory);
    return situation?.state == null ? null : buildClusterView(situation, situation.state);
  }

  #awaitLeases(): void {
    this.close();
    const leftMs = lastLeaseExpiryMs(this.#memory) - this.#ports.clock.monotonicMs();
    this.#leaseTimer = setTimeout(this.#ports.onLeasesExpired, Math.max(0, Math.ceil(leftMs)));
  }
}
