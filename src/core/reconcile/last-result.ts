/**
 * Remembers the last result of a pure computation for each owner, for as long as that object lives.
 * `inputs` must contain everything else that the result depends on, and is compared as JSON.
 */
export class LastResult<Result> {
  readonly #results = new WeakMap<object, { readonly key: string; readonly result: Result }>();

  get(owner: object, inputs: unknown, compute: () => Result): Result {
    const key = JSON.stringify(inputs);
    const last = this.#results.get(owner);
    if (last?.key === key) return last.result;
    const result = compute();
    this.#results.set(owner, { key, result });
    return result;
  }
}
