/**
 * Detects damaged objects while the store is listed. An object with a wrong size, or one reported
 * by a restore drill, is downloaded to confirm the damage, so that a faulty listing or transfer
 * never causes an intact upload to be deleted.
 */
import { hasWrongSize, partId } from '../../core/remote/damage';
import { type ListedPart, type Part } from '../../core/remote/parts';
import { type DrillSuspects } from '../../core/remote/report';
import { markDamaged, type Run, type StoreIndex } from '../../core/remote/store-index';
import { hasCode, isUnreadable } from './failures';

export class DamageCheck {
  readonly #reported: ReadonlySet<string> | null;
  readonly #suspects: Part[] = [];
  readonly #known: Part[] = [];

  /** After a new drill, known damage is checked again, because a user may have repaired it. */
  constructor(newDrill: DrillSuspects | undefined) {
    this.#reported = newDrill === undefined ? null : new Set(newDrill.parts);
  }

  /**
   * Queues a part for verification if it may be damaged. `previous` is the state of its upload in
   * the previous listing.
   */
  consider(part: ListedPart, previous: Run | undefined): void {
    if (previous?.damagedPart === part.index) {
      (this.#reported === null ? this.#known : this.#suspects).push(part);
    } else if (
      this.#reported?.has(partId(part)) === true ||
      hasWrongSize(part, previous?.finalBytes ?? null)
    ) {
      this.#suspects.push(part);
    }
  }

  async mark(
    index: StoreIndex,
    download: (part: Part, run: Run) => Promise<unknown>,
  ): Promise<void> {
    for (const part of this.#known) markDamaged(index.find(part.item, part.run), part.index);
    for (const part of this.#suspects) {
      const run = index.find(part.item, part.run);
      if (run?.damagedPart !== null) continue;
      try {
        await download(part, run);
      } catch (error) {
        if (hasCode(error, 'RemoteGone')) index.remove(part);
        else if (isUnreadable(error)) markDamaged(run, part.index);
        else throw error;
      }
    }
  }
}
