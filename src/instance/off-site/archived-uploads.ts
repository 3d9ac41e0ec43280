/**
 * The uploads that a lifecycle rule has moved to an archive tier. They cannot be read until the user
 * restores them, but they are not damaged. Each listing determines them again.
 */
import { hasErrorCode } from '../../core/base/errors';
import { isMarkerObject, parseRemoteWalName } from '../../core/backups/off-site/items';
import { type UploadPart, type UploadPartListEntry } from '../../core/backups/off-site/parts';
import { isUnreadableObjectError } from './failures';

/** One download decides for all segments, of which there can be a million. */
const groupOf = ({ item, run }: UploadPart): string =>
  parseRemoteWalName(item)?.file.kind === 'segment' ? 'segments' : `${item}/${run}`;

export class ArchivedUploads {
  /** An archived part of each group, or null if the group is readable. */
  readonly #groups = new Map<string, UploadPart | null>();

  /** One part of each archived upload, but only one for all segments. */
  get parts(): readonly UploadPart[] {
    return [...this.#groups.values()].flatMap((part) => part ?? []);
  }

  add(part: UploadPart): void {
    this.#groups.set(groupOf(part), part);
  }

  /** Some stores do not list the tier, so a part that was archived before is a candidate too. */
  isCandidate(part: UploadPartListEntry): boolean {
    if (part.mayBeArchived === true) return !isMarkerObject(part.item);
    const known = this.#groups.size === 0 ? null : this.#groups.get(groupOf(part));
    return known?.run === part.run && known.index === part.index;
  }

  /** The listing does not suffice, because S3 keeps the storage class of a restored object. */
  async confirm(part: UploadPart, download: () => Promise<unknown>): Promise<boolean> {
    const group = groupOf(part);
    if (!this.#groups.has(group)) {
      this.#groups.set(group, null);
      await download().catch((error: unknown) => {
        if (hasErrorCode(error, 'RemoteArchived')) this.add(part);
        else if (!isUnreadableObjectError(error) && !hasErrorCode(error, 'RemoteGone')) throw error;
      });
    }
    return this.#groups.get(group) !== null;
  }
}
