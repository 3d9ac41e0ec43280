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

/** Growth counts as a trend if it occurs in each of this many parts of a period. */
const TREND_PARTS = 3;
/** A trend that is shorter than the window predicts at most this many times its own length. */
const FORECAST_FACTOR = 10;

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

  /**
   * Returns the rate of the growth that has lasted long enough to predict when `freeBytes` run out, or
   * 0 if there is none. The sooner that would happen, the shorter the period that suffices.
   */
  trendBytesPerSecond(freeBytes: number): number {
    let trend = this.#lowestRate(this.#windowMs);
    for (let periodMs = this.#minObservationMs; periodMs < this.#windowMs; periodMs *= 2) {
      const rate = this.#lowestRate(periodMs);
      if ((rate * periodMs * FORECAST_FACTOR) / 1000 > freeBytes) trend = Math.max(trend, rate);
    }
    return trend;
  }

  #lowestRate(periodMs: number): number {
    const endMs = this.#samples.at(-1)?.atMs ?? 0;
    const before = (parts: number): Sample | undefined =>
      this.#samples.findLast(({ atMs }) => atMs <= endMs - (parts * periodMs) / TREND_PARTS);
    const rates = Array.from({ length: TREND_PARTS }, (_, part) => {
      const [from, to] = [before(part + 1), before(part)];
      if (from === undefined || to === undefined || to.bytes <= from.bytes) return 0;
      return ((to.bytes - from.bytes) * 1000) / (to.atMs - from.atMs);
    });
    return Math.min(...rates);
  }
}
