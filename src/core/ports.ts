/** The effects that the operator needs, as interfaces: adapters implement them, tests fake them. */
import { type ObservedSwarm } from './observation';
import { type SwarmStep } from './steps';

/** A record in Swarm's Raft store. */
export interface StoredRecord<T> {
  readonly name: string;
  readonly id: string;
  /** Raft's version index: the precondition of the next write. */
  readonly version: number;
  readonly value: T;
}

/** Compare-and-set records on Swarm's Raft store (`POST /configs/{id}/update?version=N`). */
export interface Store {
  /** Lists all records. An unreadable record has the value null. */
  list(): Promise<readonly StoredRecord<unknown>[]>;
  read<T>(name: string): Promise<StoredRecord<T> | null>;
  /** Throws OperatingError `stale` when the record exists already. */
  create<T>(
    name: string,
    value: T,
    labels?: Readonly<Record<string, string>>,
  ): Promise<StoredRecord<T>>;
  /** Throws OperatingError `stale` if the record was modified after `record` was read. */
  update<T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>>;
  remove(record: StoredRecord<unknown>): Promise<void>;
}

export interface Swarm {
  /**
   * Returns an observation at least as recent as the call. If `sinceMs` (monotonic) is given, an
   * observation of all clusters made since then may be reused.
   */
  observe(cluster: string, sinceMs?: number): Promise<ObservedSwarm>;
  /** Whether a task's container has exited. This query is very cheap. */
  hasEnded(taskId: string): Promise<boolean>;
  apply(step: SwarmStep): Promise<void>;
  /** Calls back when a service, node, network, secret or config has changed; returns a stop function. */
  watch(changed: (what: { type: string; name: string }) => void): () => void;
}

/** A monotonic clock in milliseconds, and the wall clock. */
export interface Clock {
  monotonicMs(): number;
  now(): Date;
}
