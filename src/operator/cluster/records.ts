/**
 * Caches a cluster's records as this leader last read or wrote them. While a write is
 * unacknowledged, the contents of the state record are unknown. A leader that relied on its cached
 * copy could then grant a lease to a primary that its own write has just demoted.
 */
import { awaitWithTimeout } from '../../adapters/timeout';
import { OperatingError } from '../../core/base/errors';
import { CLUSTER_LABEL, specRecordName, stateRecordName } from '../../core/base/names';
import { type Store, type StoredRecord } from '../../core/model/ports';
import { listFormerDefaults } from '../../core/model/spec/former-defaults';
import { type SpecRecord } from '../../core/model/spec/spec';
import { type ClusterState, type ClusterIdentity } from '../../core/model/state';
import {
  chooseIdentity,
  deletedClusterIdentity,
  shouldDiscardIdentity,
  identityRecordName,
  withIdentity,
} from '../../core/availability/recovery-files/identity';
import { listFileSources } from '../../core/model/spec/file-sources';

/**
 * The timeout for store calls, which can hang during a Raft election. Another operator may take
 * over in the meantime.
 */
const STORE_CALL_TIMEOUT_MS = 4_000;

export interface ClusterRecordsPorts {
  readonly cluster: string;
  readonly store: Store;
  /** Returns the UID on the cluster's services, if it has any. */
  readonly deployedUid?: () => Promise<string | undefined>;
  /** Throws if this operator is no longer allowed to write. */
  readonly assertLeading: (state: ClusterState) => void;
  /** Called synchronously after each read or write, before other code can use the old state. */
  readonly onRecordsUpdated: (record: SpecRecord | null, state: ClusterState | null) => void;
}

export class ClusterRecords {
  readonly #ports: ClusterRecordsPorts;
  #spec: StoredRecord<SpecRecord> | null = null;
  #state: StoredRecord<ClusterState> | null = null;
  #isStale = true;
  /** True if Docker reported a change, which may be this operator's own write. */
  #mayBeStale = false;
  #areWritesConfirmed = true;
  /** True if a failed write may still take effect. */
  #hasWriteInFlight = false;

  constructor(ports: ClusterRecordsPorts) {
    this.#ports = ports;
  }

  get spec(): StoredRecord<SpecRecord> | null {
    return this.#spec;
  }

  get state(): ClusterState | null {
    return this.#state?.value ?? null;
  }

  /**
   * True if all of this operator's store writes have been confirmed. Only then is it safe to grant
   * a lease based on the cached state record.
   */
  get areWritesConfirmed(): boolean {
    return this.#areWritesConfirmed;
  }

  /** Forces a reload before the next decision, because the records may have changed. */
  markStale(): void {
    this.#isStale = true;
  }

  /**
   * Requests a reload after a Docker event. The reload may be deferred, because the event may have
   * been caused by this operator's own write.
   */
  markPossiblyStale(): void {
    this.#mayBeStale = true;
  }

  /**
   * Reloads the records if needed. In a time-critical phase, a reload requested only by a Docker
   * event is deferred. Deferring cannot cause another writer's update to be overwritten, because
   * every write uses compare-and-set.
   */
  async refresh(isTimeCritical = false): Promise<void> {
    if (!this.#isStale && (isTimeCritical || !this.#mayBeStale)) return;
    this.#isStale = false;
    this.#mayBeStale = false;
    try {
      await this.#read();
    } catch (error) {
      this.#isStale = true;
      throw error;
    }
  }

  /** Writes by compare-and-set. Rejects with `stale` if the record changed since it was read. */
  async write(next: ClusterState): Promise<void> {
    this.#areWritesConfirmed = false;
    try {
      this.#updateCache(await withStoreTimeout(this.#put(next)));
      this.#areWritesConfirmed = true;
    } catch (error) {
      this.#isStale = true;
      this.#hasWriteInFlight ||= !(error instanceof OperatingError) || error.kind !== 'stale';
      throw error;
    }
  }

  async remove(): Promise<void> {
    const { store } = this.#ports;
    await withStoreTimeout(this.#updateIdentity());
    if (this.#state !== null) await store.remove(this.#state);
    if (this.#spec !== null) await store.remove(this.#spec);
  }

  /**
   * Saves or discards the identity of a cluster that is being deleted. Must be called before the
   * state record is removed.
   */
  async #updateIdentity(): Promise<void> {
    const { store, cluster } = this.#ports;
    const { spec, state } = this;
    const name = identityRecordName(cluster);
    const stored = await store.read<ClusterIdentity>(name);
    if (spec !== null && shouldDiscardIdentity(spec.value, state)) {
      if (stored !== null) await store.remove(stored);
    } else if (state?.systemIdentifier != null) {
      const fileSources = spec === null ? [] : listFileSources(spec.value);
      const formerDefaults = listFormerDefaults(spec?.value ?? stored?.value ?? {});
      const identity = { ...deletedClusterIdentity(state), fileSources, formerDefaults };
      await (stored === null ? store.create(name, identity) : store.update(stored, identity));
    }
  }

  async #put(next: ClusterState): Promise<StoredRecord<ClusterState>> {
    const { store, cluster } = this.#ports;
    if (this.#state !== null) return await store.update(this.#state, next);
    const stored = await store.read<ClusterIdentity>(identityRecordName(cluster));
    const identity = chooseIdentity(stored?.value ?? null, await this.#ports.deployedUid?.());
    const first = identity === null ? next : withIdentity(next, identity);
    return await store.create(stateRecordName(cluster), first, { [CLUSTER_LABEL]: cluster });
  }

  async #read(): Promise<void> {
    const { store, cluster } = this.#ports;
    const spec = await withStoreTimeout(store.read<SpecRecord>(specRecordName(cluster)));
    this.#spec = spec;
    const state = await withStoreTimeout(store.read<ClusterState>(stateRecordName(cluster)));
    this.#updateCache(state);
    if (this.#hasWriteInFlight && this.#state !== null) {
      await this.#invalidatePendingWrites(this.#state);
    }
    this.#hasWriteInFlight = false;
    this.#areWritesConfirmed = true;
  }

  /** Rewrites the record to advance its version, so that any write still in flight fails. */
  async #invalidatePendingWrites(state: StoredRecord<ClusterState>): Promise<void> {
    this.#ports.assertLeading(state.value);
    this.#updateCache(await withStoreTimeout(this.#ports.store.update(state, state.value)));
  }

  #updateCache(state: StoredRecord<ClusterState> | null): void {
    this.#state = state;
    this.#ports.onRecordsUpdated(this.#spec?.value ?? null, state?.value ?? null);
  }
}

const withStoreTimeout = async <T>(answer: Promise<T>): Promise<T> =>
  await awaitWithTimeout(STORE_CALL_TIMEOUT_MS, answer, () => {
    const message = `the request to the Swarm store timed out after ${STORE_CALL_TIMEOUT_MS / 1000} s`;
    return new OperatingError('transient', 'StoreTimeout', message);
  });
