/** Uploads the history of major upgrades, and the last WAL of each system that one has replaced. */
import { createReadStream } from 'node:fs';
import { type Log } from '../../adapters/log';
import {
  filterSegmentsFrom,
  iterateSegments,
  subtractSegmentInventory,
} from '../../core/backups/archive/inventory';
import { formatStoredWalFileName } from '../../core/backups/archive/stored-files';
import { segmentFile, segmentNumberAtLsn } from '../../core/backups/archive/wal-files';
import { formatSystemChange } from '../../core/backups/earlier-systems/history';
import {
  formatRemoteWalName,
  OWNER_MARKER_PREFIX,
  SYSTEM_CHANGE_PREFIX,
} from '../../core/backups/off-site/items';
import {
  type EarlierCopies,
  type OffSiteStoreReport,
} from '../../core/model/protocol/off-site-report';
import { ArchiveStore } from '../archive/archive-store';
import { EarlierArchiveReader } from '../major-upgrade/earlier-archive-reader';
import { listEarlierSystems, readSystemChanges } from '../major-upgrade/earlier-archives';
import { type WorkerRunContext } from '../workers/worker';
import { readEarlierCopies } from './earlier-copies';
import { MultipartUploader } from './item-writer';
import { type OffSiteLocation, type StoreListingStats } from './location';
import { selectBaseBackups } from '../../core/backups/archive/backups';

export class UpgradeHistoryUploader {
  readonly #location: OffSiteLocation;
  readonly #volume: string;
  readonly #log: Log;
  /** The contents of each local archive when its WAL was uploaded. A peer can supply more later. */
  readonly #completed = new Map<string, string>();
  readonly #others = new Map<string, OffSiteLocation>();
  #earlier: EarlierCopies | null = null;
  #readAfter: StoreListingStats | null = null;

  constructor(location: OffSiteLocation, archiveVolume: string, log: Log) {
    this.#location = location;
    this.#volume = archiveVolume;
    this.#log = log;
  }

  report(): Pick<OffSiteStoreReport, 'earlier'> {
    return this.#earlier === null ? {} : { earlier: this.#earlier };
  }

  async run(work: WorkerRunContext): Promise<void> {
    await this.#upload(work);
    const { listing } = this.#location;
    if (listing === this.#readAfter) return;
    this.#earlier = await readEarlierCopies(this.#location, this.#others, work);
    this.#readAfter = listing;
  }

  async #upload(work: WorkerRunContext): Promise<void> {
    const location = this.#location;
    const changes = await readSystemChanges(this.#volume, location.systemIdentifier);
    if (changes.length === 0) return;
    for (const name of changes.map(formatSystemChange)) {
      const item = SYSTEM_CHANGE_PREFIX + name;
      if (location.index.runs(item).length > 0) continue;
      // Earlier releases regard an empty object of an unknown kind as damaged.
      await location.putMarker(item, name, work);
    }
    const due = await this.#listChangedArchives();
    if (due.size === 0) return;
    for (const other of await location.findOtherSystems(work)) {
      if (due.has(other.systemIdentifier)) await this.#uploadLastWal(other, work);
    }
    for (const [id, contents] of due) this.#completed.set(id, contents);
  }

  async #listChangedArchives(): Promise<ReadonlyMap<string, string>> {
    const [volume, { systemIdentifier: current, listing }] = [this.#volume, this.#location];
    const changed = new Map<string, string>();
    for (const systemIdentifier of await listEarlierSystems(volume, current)) {
      const before = this.#completed.get(systemIdentifier);
      if (before !== undefined && listing === this.#readAfter) continue;
      const reader = new EarlierArchiveReader({ volume, systemIdentifier }, this.#log);
      const contents = JSON.stringify(await reader.contents());
      if (contents !== before) changed.set(systemIdentifier, contents);
    }
    return changed;
  }

  async #uploadLastWal(other: OffSiteLocation, work: WorkerRunContext): Promise<void> {
    await other.list(work);
    const own = this.#location.index.listIds(OWNER_MARKER_PREFIX);
    const isOwned = other.index.listIds(OWNER_MARKER_PREFIX).some((owner) => own.includes(owner));
    const newest = selectBaseBackups(other.backups).at(-1);
    if (!isOwned || newest === undefined) return;
    const { segmentBytes } = other;
    const store = new ArchiveStore({
      volume: this.#volume,
      systemIdentifier: other.systemIdentifier,
      segmentBytes,
      compression: 'none',
      isReadOnly: true,
      mayDiffer: () => true,
      onCorrupt: (stored, because) => {
        const file = formatStoredWalFileName(stored);
        this.#log.error('Found a corrupt file in the archive of a different major version', {
          file,
          because,
        });
      },
    });
    await store.open();
    const needed = filterSegmentsFrom(
      store.inventory,
      segmentNumberAtLsn(newest.startLsn, segmentBytes),
    );
    const writer = new MultipartUploader(other);
    for (const each of iterateSegments(subtractSegmentInventory(needed, other.index.inventory))) {
      const file = store.locate(segmentFile(each, segmentBytes));
      if (file === null || !(await store.verify(file.stored))) continue;
      await writer.write(formatRemoteWalName(file.stored), createReadStream(file.path), work);
    }
  }
}
