/**
 * Deletes obsolete uploads from the off-site store. A store that denies deletions is a supported
 * configuration, not a failure.
 */
import { messageOf } from '../../core/errors';
import { type Obsolete } from '../../core/remote/obsolete';
import { hasCode } from './failures';
import { type Listing, type Location } from './location';
import { type TransferRun } from './pacing';

/** Object locks expire individually, so a few deletions are attempted after every listing. */
const REFUSALS_MAX = 10;

export class Deletions {
  readonly #location: Location;
  readonly #isPermitted: () => boolean;
  #refusal: { listing: Listing | null; count: number; message: string } | null = null;

  constructor(location: Location, isPermitted: () => boolean) {
    this.#location = location;
    this.#isPermitted = isPermitted;
  }

  /** The store's answer, if the last deletion was refused. */
  get refusal(): string | null {
    return this.#refusal?.message ?? null;
  }

  get isSuspended(): boolean {
    return this.#refusals >= REFUSALS_MAX || !this.#isPermitted();
  }

  get #refusals(): number {
    return this.#refusal?.listing === this.#location.listing ? this.#refusal.count : 0;
  }

  /** Returns whether all runs were deleted. */
  async remove({ runs, replacement }: Obsolete, work: TransferRun): Promise<boolean> {
    if (runs.length === 0) return true;
    if (this.isSuspended) return false;
    const location = this.#location;
    if (replacement !== undefined && !(await location.confirm(replacement, work))) return false;
    try {
      for (const run of runs) await location.remove(run, work);
    } catch (error) {
      if (!hasCode(error, 'RemoteDenied')) throw error;
      const count = this.#refusals + 1;
      this.#refusal = { listing: location.listing, count, message: messageOf(error) };
      return false;
    }
    this.#refusal = null;
    return true;
  }
}
