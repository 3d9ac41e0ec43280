/** An in-memory store with Swarm's compare-and-set semantics and optional fault injection. */
import { decodeRecord, encodeRecord } from '../../src/adapters/stored/records';
import { OperatingError } from '../../src/core/base/errors';
import { type Store, type StoredRecord } from '../../src/core/model/ports';

/** Decodes a record, as the real store does. */
const asRead = (record: StoredRecord<unknown>): StoredRecord<unknown> => ({
  ...record,
  value: decodeRecord(record.name, record.value),
});

export class MemoryStore implements Store {
  readonly #records = new Map<string, StoredRecord<unknown>>();
  #index = 0;

  list(): Promise<readonly StoredRecord<unknown>[]> {
    return Promise.resolve([...this.#records.values()].map(asRead));
  }

  read<T>(name: string): Promise<StoredRecord<T> | null> {
    const record = this.#records.get(name);
    return Promise.resolve(record === undefined ? null : (asRead(record) as StoredRecord<T>));
  }

  create<T>(name: string, value: T): Promise<StoredRecord<T>> {
    if (this.#records.has(name)) return rejected(`${name} already exists`);
    return Promise.resolve(this.#write(name, value));
  }

  update<T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>> {
    if (this.#records.get(record.name)?.version !== record.version) {
      return rejected(`${record.name} was modified concurrently`);
    }
    return Promise.resolve(this.#write(record.name, value));
  }

  remove(record: StoredRecord<unknown>): Promise<void> {
    this.#records.delete(record.name);
    return Promise.resolve();
  }

  /** Returns the current values of matching records, keyed by the pattern's first capture group. */
  now<T>(name: RegExp): ReadonlyMap<string, T> {
    const found = [...this.#records.values()].flatMap((record): [string, T][] => {
      const key = name.exec(record.name)?.[1];
      return key === undefined ? [] : [[key, asRead(record).value as T]];
    });
    return new Map(found);
  }

  #write<T>(name: string, value: T): StoredRecord<T> {
    this.#index += 1;
    const version = this.#index;
    this.#records.set(name, { name, id: name, version, value: encodeRecord(name, value) });
    return { name, id: name, version, value };
  }
}

/** Controls a simulated connection to the store. Tests may change it at any time. */
export interface Connection {
  /** `silent` drops requests. `deaf` executes requests but drops the responses. */
  state: 'open' | 'silent' | 'deaf';
}

/** Wraps a store in one client's simulated connection. */
export function through(store: Store, connection: Connection): Store {
  const never = new Promise<never>(() => undefined);
  const call = <T>(act: () => Promise<T>): Promise<T> => {
    if (connection.state === 'silent') return never;
    if (connection.state === 'open') return act();
    void act().catch(() => undefined);
    return never;
  };
  return {
    list: () => call(() => store.list()),
    read: (name) => call(() => store.read(name)),
    create: (name, value, labels) => call(() => store.create(name, value, labels)),
    update: (record, value) => call(() => store.update(record, value)),
    remove: (record) => call(() => store.remove(record)),
  };
}

function rejected(text: string): Promise<never> {
  return Promise.reject(new OperatingError('stale', 'StaleVersion', text));
}
