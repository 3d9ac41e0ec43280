/** Limits the average rate of off-site uploads (`archive.remote.maxRate`). */
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { type WorkerRunContext } from '../workers/worker';

/** The longest sleep, after which a changed limit takes effect and progress is reported. */
const MAX_SLEEP_MS = 1000;

/**
 * Each kind of upload may send a part once its previous part is paid for. The rate is shared
 * equally among the kinds that have a debt, so WAL gets its share however large backup parts are.
 */
export class UploadRateLimiter {
  readonly #bytesPerSecond: () => number | undefined;
  /** For each kind, the admitted bytes that had not been paid for at `#settledAtMs`. */
  #debts: ReadonlyMap<string, number> = new Map();
  #settledAtMs = 0;
  readonly #waiters = new KeyedQueue();

  /** `bytesPerSecond` returns the current limit, or undefined if there is none. */
  constructor(bytesPerSecond: () => number | undefined) {
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** Waits until `bytes` may be sent. Parts of the same kind are admitted in order. */
  async admit(kind: string, bytes: number, work: WorkerRunContext): Promise<void> {
    if (this.#bytesPerSecond() === undefined) return;
    await this.#waiters.run(kind, () => this.#borrow(kind, bytes, work));
  }

  async #borrow(kind: string, bytes: number, work: WorkerRunContext): Promise<void> {
    const { signal, progress } = work;
    for (let waitMs = this.#settle(kind); waitMs > 0; waitMs = this.#settle(kind)) {
      progress();
      await sleep(Math.min(waitMs, MAX_SLEEP_MS), undefined, { signal });
    }
    signal.throwIfAborted();
    this.#debts = new Map([...this.#debts, [kind, bytes]]);
  }

  /** Reduces the debts according to the elapsed time, and returns how long `kind` must wait. */
  #settle(kind: string): number {
    const bytesPerMs = (this.#bytesPerSecond() ?? Infinity) / 1000;
    const nowMs = performance.now();
    const paid = bytesPerMs === Infinity ? Infinity : (nowMs - this.#settledAtMs) * bytesPerMs;
    this.#debts = payEqually(this.#debts, paid);
    this.#settledAtMs = nowMs;
    const own = this.#debts.get(kind) ?? 0;
    return (
      [...this.#debts.values()].reduce((sum, each) => sum + Math.min(each, own), 0) / bytesPerMs
    );
  }
}

/** Divides a payment equally among debts. What a small debt does not need goes to the others. */
function payEqually(debts: ReadonlyMap<string, number>, bytes: number): Map<string, number> {
  const remaining = new Map<string, number>();
  let available = bytes;
  for (const [index, [kind, debt]] of [...debts].toSorted((a, b) => a[1] - b[1]).entries()) {
    const paid = Math.min(debt, available / (debts.size - index));
    available -= paid;
    if (debt - paid >= 1) remaining.set(kind, debt - paid);
  }
  return remaining;
}
