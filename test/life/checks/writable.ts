/**
 * Checks throughout a life that the primary is writable whenever the Ready condition says so. The probe
 * commits nothing, so that idle clusters stay idle and recovery targets stay exact.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { errorMessage } from '../../../src/core/base/errors';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { Difference } from '../life';
import { type Place } from '../place/place';

const PROBE_EVERY_MS = 1000;
/** The status follows heartbeats, so it may be wrong for this many consecutive probes. */
const FAILURES_MAX = 15;

export const claimsWritable = ({ conditions }: ClusterStatus): boolean =>
  conditions.some(({ type, status }) => type === 'Ready' && status === 'True');

export class WritableWatch {
  readonly #place: Place;
  readonly #done: Promise<void>;
  #isStopped = false;
  #violation: string | null = null;

  constructor(place: Place) {
    this.#place = place;
    this.#done = this.#watch();
  }

  /** Throws if the claim was false at any time so far. */
  check(): void {
    if (this.#violation !== null) throw new Difference(this.#violation);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async #watch(): Promise<void> {
    for (let failures = 0; !this.#isStopped;) {
      await pause(PROBE_EVERY_MS);
      const problem = await this.#probe().catch(errorMessage);
      failures = problem === null ? 0 : failures + 1;
      if (failures <= FAILURES_MAX) continue;
      this.#violation ??= `the status claimed a writable primary during ${failures} failed probes:\n${new Date().toISOString()}: ${problem}`;
    }
  }

  async #probe(): Promise<string | null> {
    const status = this.#place.status();
    if (status === null || !claimsWritable(status)) return null;
    if (status.primary === null) return 'there is no primary';
    const [row] = await this.#place.probes.query(
      status.primary,
      'postgres',
      'show transaction_read_only',
    );
    return row?.['transaction_read_only'] === 'off' ? null : `${status.primary} is read-only`;
  }
}
