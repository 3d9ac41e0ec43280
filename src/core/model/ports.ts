/**
 * Interfaces for the operator's side effects. They are implemented by the adapters and faked in
 * tests.
 */
import { type ObservedSwarm } from './observation';
import { type SwarmStep } from './steps';

/** A record in Swarm's Raft store. */
export interface StoredRecord<T> {
  readonly name: string;
  readonly id: string;
  /** Raft's version index. A write succeeds only if this version is still current. */
  readonly version: number;
  readonly value: T;
}

/**
 * A record store with compare-and-set updates, backed by Swarm's Raft log (`POST
 * /configs/{id}/update?version=N`).
 */
export interface Store {
  /** Lists all records. An unreadable record has the value null. */
  list(): Promise<readonly StoredRecord<unknown>[]>;
  read<T>(name: string): Promise<StoredRecord<T> | null>;
  /** Throws an `OperatingError` of kind `stale` if the record already exists. */
  create<T>(
    name: string,
    value: T,
    labels?: Readonly<Record<string, string>>,
  ): Promise<StoredRecord<T>>;
  /**
   * Throws an `OperatingError` of kind `stale` if the record has been modified since it was read.
   */
  update<T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>>;
  remove(record: StoredRecord<unknown>): Promise<void>;
}

export interface Swarm {
  /**
   * Reads the current state of the Swarm. If `sinceMs` is given, a cached observation made after
   * that time (on the monotonic clock) may be returned instead.
   */
  observe(cluster: string, sinceMs?: number): Promise<ObservedSwarm>;
  apply(step: SwarmStep): Promise<void>;
  /**
   * Calls `changed` whenever a service, node, network, secret or config changes. Returns a function
   * that stops watching.
   */
  watch(changed: (what: { type: string; name: string }) => void): () => void;
}

/** A monotonic clock in milliseconds, and the wall clock. */
export interface Clock {
  monotonicMs(): number;
  now(): Date;
}
