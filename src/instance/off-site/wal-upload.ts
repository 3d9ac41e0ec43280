/** Uploads archived WAL files. Several are sent at once but completed in order, so an interruption leaves no gap. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  intersectSegmentInventories,
  iterateSegments,
  subtractSegmentInventory,
} from '../../core/backups/archive/inventory';
import { type StoredWalFile } from '../../core/backups/archive/stored-files';
import { segmentFile, formatWalFileName } from '../../core/backups/archive/wal-files';
import { errorMessage, hasErrorCode, OperatingError } from '../../core/base/errors';
import { formatRemoteWalName } from '../../core/backups/off-site/items';
import { isUploadReadable } from '../../core/backups/off-site/store-index';
import { type WalArchiveReader } from '../archive/archive';
import { type WalFileLocation } from '../archive/archive-store';
import { type WorkerRunContext } from '../workers/worker';
import { MultipartUploader } from './item-writer';
import { type StoreListingStats, type OffSiteLocation } from './location';
import { forEachWithYield, type TransferRunContext } from './pacing';
import { WalUploadQueue, type QueuedWal } from './wal-queue';
import { isDeepStrictEqual } from 'node:util';
import { listUploadsOfVersion } from '../../core/backups/off-site/obsolete';

export interface WalUploaderOptions {
  readonly location: OffSiteLocation;
  readonly archive: () => Promise<WalArchiveReader>;
  /** Segments below this number are needed only by older backups and are uploaded last. */
  readonly firstUrgentSegment: () => number;
}

const PASS_MS = 5000;
const MAX_CONCURRENT_FILES = 4;

interface Transfer {
  readonly item: QueuedWal;
  /** Fulfilled when the store lists a part of the file. */
  readonly begun: Promise<void>;
  /** Rejected if this upload or an earlier one has failed. */
  readonly done: Promise<void>;
}

/** The state of the archive and the store when the queue was last updated. */
interface Snapshot extends Pick<WalArchiveReader, 'revision' | 'inventory' | 'otherFiles'> {
  readonly listing: StoreListingStats | null;
}

export class WalUploader {
  readonly #options: WalUploaderOptions;
  readonly #writer: MultipartUploader;
  #queue = new WalUploadQueue();
  /** The uploads in progress, oldest first. They are not in the queue. */
  readonly #transfers: Transfer[] = [];
  #snapshot: Snapshot | null = null;
  #waitingSinceMs: number | null = null;
  /** Files that could not be read during this pass. They are retried in the next pass. */
  readonly #deferred = new Map<string, { item: QueuedWal; error: unknown }>();

  constructor(options: WalUploaderOptions) {
    this.#options = options;
    this.#writer = new MultipartUploader(options.location);
  }

  /** The number of files waiting to be uploaded, or null before the first scan. */
  get waiting(): number | null {
    return this.#snapshot === null
      ? null
      : this.#queue.size + this.#transfers.length + this.#deferred.size;
  }

  /** The time at which the next file in the queue was archived, in Unix milliseconds. */
  get waitingSinceMs(): number | null {
    return this.#waitingSinceMs;
  }

  async run(work: WorkerRunContext): Promise<void> {
    try {
      for (const endsAtMs = performance.now() + PASS_MS; performance.now() < endsAtMs;) {
        const archive = await this.#options.archive();
        await this.#refresh(archive, work);
        const item = this.#queue.peek(this.#options.firstUrgentSegment());
        if (item === null && this.#transfers.length === 0) break;
        if (item !== null && this.#mayStart(item)) this.#start(item, archive, work);
        else await this.#finishOldest();
      }
      while (this.#transfers.length > 0) await this.#finishOldest();
      if (this.waiting === 0) this.#waitingSinceMs = null;
      const [first] = this.#deferred.values();
      if (first !== undefined) throw first.error;
    } finally {
      await Promise.allSettled(this.#transfers.map(({ done }) => done));
      for (const { item } of [...this.#transfers.splice(0), ...this.#deferred.values()]) {
        this.#queue.add(item);
      }
      this.#deferred.clear();
    }
  }

  /** A restore tolerates unfinished uploads only if they are consecutive segments. */
  #mayStart(item: QueuedWal): boolean {
    const last = this.#transfers.at(-1)?.item;
    if (last === undefined) return true;
    if (
      !('segment' in item && 'segment' in last) ||
      this.#transfers.length >= MAX_CONCURRENT_FILES
    ) {
      return false;
    }
    const { timeline, number } = item.segment;
    return (
      timeline === last.segment.timeline &&
      Math.abs(number - last.segment.number) === 1 &&
      this.#transfers.every((each) => !isDeepStrictEqual(each.item, item))
    );
  }

  #start(item: QueuedWal, archive: WalArchiveReader, work: WorkerRunContext): void {
    const previous = this.#transfers.at(-1);
    let stored = (): void => undefined;
    const hasPart = new Promise<void>((resolve) => (stored = resolve));
    const done = this.#process(item, archive, { ...work, stored }, previous).then(
      () => previous?.done,
    );
    const begun = Promise.race([hasPart, done]);
    // `#finishOldest` reports the error.
    begun.catch(() => undefined);
    this.#queue.delete(item);
    this.#transfers.push({ item, begun, done });
  }

  async #finishOldest(): Promise<void> {
    await this.#transfers[0]?.done;
    this.#transfers.shift();
  }

  async #process(
    item: QueuedWal,
    archive: WalArchiveReader,
    work: TransferRunContext,
    previous: Transfer | undefined,
  ): Promise<void> {
    const file =
      'file' in item ? item.file : archive.locate(segmentFile(item.segment, archive.segmentBytes));
    if (file === null || this.#isStored(file.stored) || this.#deferred.has(file.path)) {
      // There is no I/O to wait for, and retention may have deleted many queued files.
      await nextTurn(undefined, { signal: work.signal });
      return;
    }
    try {
      await this.#upload(file, archive, work, previous);
    } catch (error) {
      if (!hasErrorCode(error, 'WalFileUnreadable')) throw error;
      this.#deferred.set(file.path, { item, error });
    }
  }

  async #upload(
    { stored, path }: WalFileLocation,
    { verify }: WalArchiveReader,
    work: TransferRunContext,
    previous: Transfer | undefined,
  ): Promise<void> {
    // Retention may have deleted the file. If it was needed, the status reports the gap.
    const stats = await stat(path).catch(fallbackIfNotFound(null));
    if (stats === null) return;
    if (previous === undefined) this.#waitingSinceMs = stats.mtimeMs;
    const isIntact = await verify(stored).catch((error: unknown) => {
      throw unreadableFile(path, error);
    });
    // The verification has quarantined the damaged file. Its replacement will be queued.
    if (!isIntact) return;
    await previous?.begun;
    await this.#writer.write(formatRemoteWalName(stored), contentOf(path), work, previous?.done);
    this.#waitingSinceMs = stats.mtimeMs;
  }

  #isStored({ file, hash }: StoredWalFile): boolean {
    const runs = this.#options.location.index.runs(formatWalFileName(file));
    return runs.some((run) => isUploadReadable(run) && run.item.includes(hash));
  }

  /**
   * Updates the queue. The hashes of all files are compared once after each listing of the store.
   * In between, only segment ranges are compared, so the cost does not depend on their length.
   */
  async #refresh(archive: WalArchiveReader, work: WorkerRunContext): Promise<void> {
    const { revision, inventory, otherFiles } = archive;
    const { listing, index } = this.#options.location;
    const before = this.#snapshot;
    if (before?.listing !== listing) this.#queue = await this.#findMissing(archive, work);
    else if (before.revision === revision) return;
    else {
      const settled = intersectSegmentInventories(before.inventory, index.inventory);
      this.#queue.addSegments(subtractSegmentInventory(inventory, settled));
    }
    if (before?.listing !== listing || before.otherFiles !== otherFiles) {
      await forEachWithYield(otherFiles, work, (stored) => {
        if (!this.#isStored(stored)) this.#queue.add({ file: archive.locationOf(stored) });
      });
    }
    this.#withdrawInvalid(archive);
    this.#snapshot = { revision, inventory, otherFiles, listing };
  }

  /** A segment can have been uploaded before its damage was found. */
  #withdrawInvalid({ invalidVersions, locate }: WalArchiveReader): void {
    const { location } = this.#options;
    for (const invalid of invalidVersions) {
      for (const run of listUploadsOfVersion(location.index, invalid).filter(isUploadReadable)) {
        location.markDamaged(run);
        const file = locate(invalid.file);
        if (file !== null) this.#queue.add({ file });
      }
    }
  }

  async #findMissing(archive: WalArchiveReader, work: WorkerRunContext): Promise<WalUploadQueue> {
    const queue = new WalUploadQueue();
    const { inventory } = this.#options.location.index;
    queue.addSegments(subtractSegmentInventory(archive.inventory, inventory));
    const common = intersectSegmentInventories(archive.inventory, inventory);
    await forEachWithYield(iterateSegments(common), work, (segment) => {
      const file = archive.locate(segmentFile(segment, archive.segmentBytes));
      if (file !== null && !this.#isStored(file.stored)) queue.add({ segment });
    });
    return queue;
  }
}

async function* contentOf(path: string): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path, { highWaterMark: 1024 ** 2 }) as AsyncIterable<Buffer>;
  } catch (error) {
    throw unreadableFile(path, error);
  }
}

function unreadableFile(path: string, error: unknown): OperatingError {
  const message = `could not read ${path} for upload: ${errorMessage(error)}. Check the archive volume`;
  return new OperatingError('transient', 'WalFileUnreadable', message, error);
}
