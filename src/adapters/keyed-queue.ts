/** Runs the operations that have the same key one at a time, in the order of their submission. */
export class KeyedQueue {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Calls `work` after the earlier operations for `key` have ended, whether or not they failed. */
  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const operation = (this.#last.get(key) ?? Promise.resolve()).then(work, work);
    this.#last.set(key, operation);
    try {
      return await operation;
    } finally {
      if (this.#last.get(key) === operation) this.#last.delete(key);
    }
  }
}
