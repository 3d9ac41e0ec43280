/** Estimates a growth rate in bytes per second from samples in a sliding window. */

/**
 * The sampling window, chosen to smooth out checkpoint spikes while still tracking load changes. It
 * is extended to at least `WINDOWS_KNOWN` times the minimum observation period.
 */
const WINDOW_MS = 5 * 60_000;
const WINDOWS_KNOWN = 6;
/**
 * The default minimum observation period. A shorter period is not meaningful, because WAL grows in
 * whole segments.
 */
const KNOWN_AFTER_MS = 10_000;
/**
 * The minimum interval between stored samples. More frequent samples would not improve the
 * estimate.
 */
const EVERY_MS = 2_000;

interface Sample {
  readonly atMs: number;
  readonly bytes: number;
}

export class GrowthRateEstimator {
  #samples: readonly Sample[] = [];
  #last: Sample | null = null;

  /** How long samples must be collected before a growth rate is reported. */
  readonly #minObservationMs: number;
  readonly #windowMs: number;

  constructor(minObservationMs = KNOWN_AFTER_MS) {
    this.#minObservationMs = minObservationMs;
    this.#windowMs = Math.max(WINDOW_MS, WINDOWS_KNOWN * minObservationMs);
  }

  /** Records a sample of the total size. */
  addSample(bytes: number, atMs: number): void {
    this.#last = { atMs, bytes };
    const newest = this.#samples.at(-1);
    if (newest !== undefined && atMs - newest.atMs < EVERY_MS) return;
    // Keep one sample from before the window, so that the whole window is covered.
    const covering = this.#samples.findLastIndex((each) => each.atMs <= atMs - this.#windowMs);
    this.#samples = [...this.#samples.slice(Math.max(covering, 0)), this.#last];
  }

  /**
   * Returns the growth rate, or null if it is not yet known. Returns 0 if the size has decreased.
   */
  bytesPerSecond(nowMs: number): number | null {
    const [first] = this.#samples;
    if (first === undefined || this.#last === null) return null;
    const passedMs = nowMs - first.atMs;
    if (passedMs < this.#minObservationMs) return null;
    return Math.max(0, ((this.#last.bytes - first.bytes) * 1000) / passedMs);
  }
}
