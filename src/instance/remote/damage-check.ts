/**
 * Detects damaged objects while listing the store. An object is suspect if it has the wrong size or
 * a restore drill reported it. Suspect objects are downloaded and verified, so that a listing or
 * transfer error never causes an intact upload to be deleted.
 */
import { hasWrongSize, partId } from '../../core/remote/damage';
import { type ListedPart, type UploadPart } from '../../core/remote/parts';
import { type DrillDamagedParts } from '../../core/remote/report';
import { markDamaged, type ItemUpload, type StoreIndex } from '../../core/remote/store-index';
import { hasErrorCode, isUnreadableObjectError } from './failures';

export class DamagedObjectDetector {
  readonly #reported: ReadonlySet<string> | null;
  readonly #suspects: UploadPart[] = [];
  readonly #known: UploadPart[] = [];

  /**
   * After each restore drill, objects already marked as damaged are rechecked, because a user may
   * have repaired them.
   */
  constructor(newDrill: DrillDamagedParts | undefined) {
    this.#reported = newDrill === undefined ? null : new Set(newDrill.parts);
  }

  /**
   * Queues a part for verification if it may be damaged. `previous` is the state of its upload in
   * the previous listing.
   */
  consider(part: ListedPart, previous: ItemUpload | undefined): void {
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
    download: (part: UploadPart, run: ItemUpload) => Promise<unknown>,
  ): Promise<void> {
    for (const part of this.#known) markDamaged(index.find(part.item, part.run), part.index);
    for (const part of this.#suspects) {
      const run = index.find(part.item, part.run);
      if (run?.damagedPart !== null) continue;
      try {
        await download(part, run);
      } catch (error) {
        if (hasErrorCode(error, 'RemoteGone')) index.remove(part);
        else if (isUnreadableObjectError(error)) markDamaged(run, part.index);
        else throw error;
      }
    }
  }
}
