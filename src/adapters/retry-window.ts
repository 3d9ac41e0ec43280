import { setTimeout as sleep } from 'node:timers/promises';
import { transferRetryDelayMs } from '../core/base/retry-window';

/** Tracks the progress of one transfer, to decide whether an error is worth waiting out. */
export class RetryWindow {
  readonly #startedAtMs = performance.now();
  #progressedAtMs = this.#startedAtMs;

  recordProgress(): void {
    this.#progressedAtMs = performance.now();
  }

  /** Waits until the next attempt is due. Returns false at once if the transfer should give up. */
  async wait(signal: AbortSignal): Promise<boolean> {
    const times = { startedAtMs: this.#startedAtMs, progressedAtMs: this.#progressedAtMs };
    const delayMs = transferRetryDelayMs({ ...times, nowMs: performance.now() });
    if (delayMs !== null) await sleep(delayMs, undefined, { signal });
    return delayMs !== null;
  }
}
