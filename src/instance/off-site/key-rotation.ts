/**
 * Re-encrypts everything under the cluster's name with the current key, and counts what remains.
 * This includes other system identifiers, such as those that major upgrades have retired. They are
 * found by listing the store, because the state record forgets them when the cluster is deleted and
 * applied again.
 */
import { OWNER_MARKER_PREFIX } from '../../core/backups/off-site/items';
import { type FileUpload } from '../../core/backups/off-site/store-index';
import { OffSiteObjectDeleter } from './deletions';
import { MultipartUploader } from './item-writer';
import { type OffSiteLocation, type StoreListingStats } from './location';
import { OpenSegmentUploader } from './open-upload';
import { yieldPeriodically, type TransferRunContext } from './pacing';
import { reencryptWithCurrentKey } from './reencryption';
import { permitSupersededUploads } from '../../core/backups/retention/gate';

interface StoredSystem {
  readonly location: OffSiteLocation;
  readonly writer: MultipartUploader;
  readonly open: OpenSegmentUploader;
}

interface OtherSystem extends StoredSystem {
  readonly deleter: OffSiteObjectDeleter;
}

const countOldKeyItems = ({ location, open }: StoredSystem): number =>
  location.index.oldKey.size +
  open.oldKeyEntries.length +
  location.archivedParts.filter(({ run }) => location.remote.keyOfRun(run) !== 'current').length;

export class KeyRotation {
  readonly #current: StoredSystem;
  readonly #isDeletionPermitted: () => boolean;
  #others: ReadonlyMap<string, OtherSystem> = new Map();
  #areOthersListed = false;
  /** The listing of the current system after which the other systems were last processed. */
  #completedFor: StoreListingStats | null = null;

  constructor(
    location: OffSiteLocation,
    open: OpenSegmentUploader,
    isDeletionPermitted: () => boolean,
  ) {
    this.#current = { location, open, writer: new MultipartUploader(location) };
    this.#isDeletionPermitted = isDeletionPermitted;
  }

  /**
   * The number of files and backups that are known to need an old key. Null if the secret has no
   * old keys, or if none was found but some systems have not been listed.
   */
  get oldKeyItems(): number | null {
    if (!this.#current.location.remote.hasOldKeys) return null;
    const systems = [this.#current, ...this.#others.values()];
    const count = systems.reduce((sum, system) => sum + countOldKeyItems(system), 0);
    return count > 0 || this.#areOthersListed ? count : null;
  }

  async run(work: TransferRunContext): Promise<void> {
    const { location, open } = this.#current;
    if (!location.remote.hasOldKeys) return;
    // The newest open segment is uploaded again from the local archive.
    await reencrypt(this.#current, work, open.newestEntry);
    const { listing } = location;
    if (listing === this.#completedFor) return;
    await this.#listOthers(work);
    for (const system of this.#others.values()) {
      await reencrypt(system, work);
      if (this.#isOwned(system)) await removeSupersededUploads(system, work);
    }
    this.#completedFor = listing;
  }

  async #listOthers(work: TransferRunContext): Promise<void> {
    try {
      const locations = await this.#current.location.findOtherSystems(work);
      this.#areOthersListed &&= locations.every(({ base }) => this.#others.has(base));
      this.#others = new Map(
        locations.map((each) => [each.base, this.#others.get(each.base) ?? this.#open(each)]),
      );
      for (const { location } of this.#others.values()) await location.list(work);
      this.#areOthersListed = true;
    } catch (error) {
      this.#areOthersListed = false;
      throw error;
    }
  }

  #open(location: OffSiteLocation): OtherSystem {
    return {
      location,
      writer: new MultipartUploader(location),
      open: new OpenSegmentUploader(location),
      deleter: new OffSiteObjectDeleter(location, this.#isDeletionPermitted),
    };
  }

  /**
   * Whether only this cluster and its earlier incarnations have uploaded to the system. A different
   * cluster with the same name may have only the old key, so its uploads are never deleted.
   */
  #isOwned({ location }: OtherSystem): boolean {
    const own = this.#current.location.index.listIds(OWNER_MARKER_PREFIX);
    const owners = location.index.listIds(OWNER_MARKER_PREFIX);
    return owners.length > 0 && owners.every((owner) => own.includes(owner));
  }
}

async function reencrypt(
  { location, writer, open }: StoredSystem,
  work: TransferRunContext,
  skippedEntry?: string,
): Promise<void> {
  await reencryptWithCurrentKey(location, writer, work);
  for (const entry of open.oldKeyEntries) {
    if (entry !== skippedEntry) await open.reencrypt(entry, work);
  }
}

async function removeSupersededUploads(
  { location, open, deleter }: OtherSystem,
  work: TransferRunContext,
): Promise<void> {
  const { index, segmentBytes } = location;
  const openBytes = (run: FileUpload): number => open.bytesOf(run);
  let visited = 0;
  for (const entry of index.redundant) {
    if (deleter.isSuspended) return;
    const obsolete = permitSupersededUploads({ index, segmentBytes, openBytes }, entry, {
      own: open.longestUpload(entry, 'current'),
      coverage: null,
    });
    await deleter.remove(obsolete, work);
    await yieldPeriodically(++visited, work);
  }
}
