/**
 * Detects damaged objects while listing the off-site store. An object is suspect if it has the
 * wrong size or a restore drill reported it as damaged. Suspect objects are downloaded and
 * verified, so that a listing or transfer error never causes an intact upload to be deleted.
 */
import { hasErrorCode } from '../../core/base/errors';
import { hasWrongPartSize, uploadPartId } from '../../core/backups/off-site/damage';
import { BACKUPS_PREFIX } from '../../core/backups/off-site/items';
import { type UploadPartListEntry, type UploadPart } from '../../core/backups/off-site/parts';
import { type DrillCorruptionReport } from '../../core/model/protocol/off-site-report';
import { type FileUpload, type OffSiteStoreIndex } from '../../core/backups/off-site/store-index';
import { isUnreadableObjectError } from './failures';

export class CorruptObjectDetector {
  readonly #reported: ReadonlySet<string> | null;
  readonly #suspects: UploadPart[] = [];
  /** The final parts of backup uploads whose size cannot be checked against an earlier listing. */
  readonly #unverified = new Set<UploadPart>();
  readonly #known: UploadPart[] = [];

  /**
   * `newDrill` is the damage report from a restore drill that has not been processed yet. If it is
   * given, objects already marked as damaged are also rechecked, because a user may have repaired
   * them.
   */
  constructor(newDrill: DrillCorruptionReport | undefined) {
    this.#reported = newDrill === undefined ? null : new Set(newDrill.parts);
  }

  /**
   * Queues a part for verification if it may be damaged. `previous` is the state of its upload in
   * the previous listing.
   */
  queueIfSuspect(part: UploadPartListEntry, previous: FileUpload | undefined): void {
    if (previous?.damagedPart === part.index) {
      (this.#reported === null ? this.#known : this.#suspects).push(part);
    } else if (
      this.#reported?.has(uploadPartId(part)) === true ||
      hasWrongPartSize(part, previous?.finalBytes ?? null)
    ) {
      this.#suspects.push(part);
    } else if (isNewFinalBackupPart(part, previous)) {
      this.#unverified.add(part);
    }
  }

  async mark(
    index: OffSiteStoreIndex,
    download: (part: UploadPart, run: FileUpload) => Promise<unknown>,
  ): Promise<void> {
    for (const part of this.#known) index.markCorrupt(part);
    for (const part of [...this.#suspects, ...this.#unverified]) {
      const run = index.find(part.item, part.run);
      if (run?.damagedPart !== null) continue;
      try {
        await download(part, run);
      } catch (error) {
        if (this.#isOnlyKeyMissing(part, run, error)) continue;
        if (hasErrorCode(error, 'RemoteGone')) index.remove(part);
        else if (hasErrorCode(error, 'RemoteArchived')) index.setKey(run, 'unreadable');
        else if (isUnreadableObjectError(error)) index.markCorrupt(part);
        else throw error;
      }
    }
  }

  /**
   * Whether the error means only that the upload's encryption key is missing from the secret. This
   * does not count as damage, and the missing key is reported separately.
   */
  #isOnlyKeyMissing(part: UploadPart, run: FileUpload, error: unknown): boolean {
    return (
      this.#unverified.has(part) && run.key === null && hasErrorCode(error, 'RemoteKeyMissing')
    );
  }
}

const isNewFinalBackupPart = (part: UploadPart, previous: FileUpload | undefined): boolean =>
  part.isLast && part.item.startsWith(BACKUPS_PREFIX) && previous?.last !== part.index;
