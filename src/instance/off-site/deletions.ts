/**
 * Deletes obsolete uploads from the off-site store. A store that denies deletions is a supported
 * configuration, not a failure.
 */
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { type ObsoleteUploads } from '../../core/backups/off-site/obsolete';
import { type StoreListingStats, type OffSiteLocation } from './location';
import { type TransferRunContext } from './pacing';
import { partOf, type Permitted } from '../../core/backups/retention/permit';

/**
 * The number of rejected delete requests after which deletion is suspended. It resumes after the
 * next store listing, since some object locks may have expired by then.
 */
const MAX_DELETE_REFUSALS = 10;

export class OffSiteObjectDeleter {
  readonly #location: OffSiteLocation;
  readonly #isPermitted: () => boolean;
  #refusal: { listing: StoreListingStats | null; count: number; message: string } | null = null;

  constructor(location: OffSiteLocation, isPermitted: () => boolean) {
    this.#location = location;
    this.#isPermitted = isPermitted;
  }

  /** The store's error message if it refused the last deletion, otherwise null. */
  get refusal(): string | null {
    return this.#refusal?.message ?? null;
  }

  get isSuspended(): boolean {
    return this.#refusals >= MAX_DELETE_REFUSALS || !this.#isPermitted();
  }

  get #refusals(): number {
    return this.#refusal?.listing === this.#location.listing ? this.#refusal.count : 0;
  }

  /** Deletes obsolete uploads, and returns whether all of them were deleted. */
  async remove(uploads: Permitted<ObsoleteUploads>, work: TransferRunContext): Promise<boolean> {
    const { runs, replacement } = uploads;
    if (runs.length === 0) return true;
    if (this.isSuspended) return false;
    const location = this.#location;
    if (replacement !== undefined && !(await location.confirm(replacement, work))) return false;
    try {
      for (const run of runs) await location.remove(partOf(uploads, run), work);
    } catch (error) {
      if (!hasErrorCode(error, 'RemoteDenied')) throw error;
      const count = this.#refusals + 1;
      this.#refusal = { listing: location.listing, count, message: errorMessage(error) };
      return false;
    }
    this.#refusal = null;
    return true;
  }
}
