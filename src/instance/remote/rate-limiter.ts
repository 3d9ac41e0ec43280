/** Limits the average rate of off-site uploads (`archive.remote.maxRate`). */
import { setTimeout as sleep } from 'node:timers/promises';
import { type WorkerRunContext } from '../workers/worker';

/** The longest sleep, after which a changed limit takes effect and progress is reported. */
const MAX_SLEEP_MS = 1000;

export class UploadRateLimiter {
  readonly #bytesPerSecond: () => number | undefined;
  /** The bytes that were admitted before `#debtAtMs` and exceed the limit so far. */
  #debtBytes = 0;
  #debtAtMs = 0;
  /** The last waiter of each kind, and the last waiter of all kinds. */
  readonly #lastOfKind = new Map<string, Promise<unknown>>();
  #last: Promise<unknown> = Promise.resolve();

  /** `bytesPerSecond` returns the current limit, or undefined if there is none. */
  constructor(bytesPerSecond: () => number | undefined) {
    this.#bytesPerSecond = bytesPerSecond;
  }

  /**
   * Waits until `bytes` may be sent. Different kinds of upload take turns, so that a backup with
   * many parts in flight does not delay WAL for long.
   */
  async admit(kind: string, bytes: number, work: WorkerRunContext): Promise<void> {
    if (this.#bytesPerSecond() === undefined) return;
    const takeTurn = async (): Promise<void> => {
      const turn = this.#last.then(async () => await this.#pay(bytes, work));
      this.#last = Promise.allSettled([turn]).then(() => undefined);
      await turn;
    };
    const admitted = (this.#lastOfKind.get(kind) ?? Promise.resolve()).then(takeTurn);
    this.#lastOfKind.set(kind, Promise.allSettled([admitted]));
    await admitted;
  }

  async #pay(bytes: number, { signal, progress }: WorkerRunContext): Promise<void> {
    for (let waitMs = this.#settleDebt(); waitMs > 0; waitMs = this.#settleDebt()) {
      progress();
      await sleep(Math.min(waitMs, MAX_SLEEP_MS), undefined, { signal });
    }
    signal.throwIfAborted();
    this.#debtBytes = bytes;
  }

  /** Reduces the debt according to the elapsed time, and returns the time needed for the rest. */
  #settleDebt(): number {
    const bytesPerMs = (this.#bytesPerSecond() ?? Infinity) / 1000;
    const nowMs = performance.now();
    const paidBytes = bytesPerMs === Infinity ? Infinity : (nowMs - this.#debtAtMs) * bytesPerMs;
    this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
    this.#debtAtMs = nowMs;
    return this.#debtBytes / bytesPerMs;
  }
}
