/**
 * Represents the off-site objects for one system identifier, with an index that is updated on every
 * listing, write and deletion.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type OffSiteRepository } from '../../adapters/stores/off-site-repository';
import { type CataloguedBackup } from '../../core/model/types/backup';
import { parseBackupMetadata } from '../../adapters/stored/backup-metadata';
import { hasErrorCode } from '../../core/base/errors';
import { hasWrongPartSize } from '../../core/backups/off-site/damage';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  getRemoteFileIndexKey,
  WAL_PREFIX,
} from '../../core/backups/off-site/items';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { type DrillCorruptionReport } from '../../core/model/protocol/off-site-report';
import {
  isUploadComplete,
  getUploadPart,
  listUploadParts,
  OffSiteStoreIndex,
  type EncryptionKeyState,
  type FileUpload,
} from '../../core/backups/off-site/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { CorruptObjectDetector } from './damage-check';
import { isUnreadableObjectError } from './failures';
import { detectEncryptionKeys } from './key-probe';
import { forEachWithYield, type TransferRunContext } from './pacing';
import { verifyDownloadedWalChecksum } from './wal-checksum';
import { ArchivedUploads } from './archived-uploads';
import { partOf, type Permitted } from '../../core/backups/retention/permit';

export interface OffSiteLocationOptions {
  readonly remote: OffSiteRepository;
  /** The object name prefix, `<cluster>/<system identifier>`. */
  readonly base: string;
  readonly segmentBytes: number;
  readonly spoolDirectory: string;
  /** Awaited before each write. */
  readonly throttle: (part: UploadPart, bytes: number, work: WorkerRunContext) => Promise<void>;
}

export interface StoreListingStats {
  /** When the listing of the store's objects started, on the monotonic clock. */
  readonly startedAtMs: number;
  readonly durationMs: number;
  readonly objects: number;
  /** The ID of the last off-site restore drill whose damage report has been verified. */
  readonly checkedDrill: string | undefined;
}

export class OffSiteLocation {
  readonly remote: OffSiteRepository;
  readonly base: string;
  readonly segmentBytes: number;
  readonly #options: OffSiteLocationOptions;
  readonly #descriptions = new Map<string, CataloguedBackup>();
  #archived = new ArchivedUploads();
  /** Differs from `#archived` while a listing is in progress. */
  #nextArchived = this.#archived;
  #index: OffSiteStoreIndex;
  #listing: StoreListingStats | null = null;
  /**
   * Changes made while a listing is in progress. They are reapplied afterwards, because the listing
   * may have missed them.
   */
  #journal: ((index: OffSiteStoreIndex) => void)[] | null = null;

  constructor(options: OffSiteLocationOptions) {
    this.remote = options.remote;
    this.base = options.base;
    this.segmentBytes = options.segmentBytes;
    this.#options = options;
    this.#index = new OffSiteStoreIndex(options.segmentBytes);
  }

  /** The current index. Each listing replaces it with a new object. */
  get index(): OffSiteStoreIndex {
    return this.#index;
  }

  get systemIdentifier(): string {
    return this.base.slice(this.base.lastIndexOf('/') + 1);
  }

  get listing(): StoreListingStats | null {
    return this.#listing;
  }

  /** The backups whose data and metadata are complete and readable. */
  get backups(): readonly CataloguedBackup[] {
    return this.described.filter(
      ({ id }) => this.#index.readable(BACKUPS_PREFIX + id) !== undefined,
    );
  }

  /** Examples of the objects in an archive tier that have no readable replacement. */
  get archivedParts(): readonly UploadPart[] {
    return this.#archived.parts.filter(({ item }) =>
      this.#index.unreadable.has(getRemoteFileIndexKey(item)),
    );
  }

  isBackupArchived(id: string): boolean {
    return this.archivedParts.some(
      ({ item }) => item === BACKUPS_PREFIX + id || item === BACKUP_METADATA_PREFIX + id,
    );
  }

  /** The backups with readable metadata, whether or not their data is complete. */
  get described(): readonly CataloguedBackup[] {
    return [...this.#descriptions.values()].filter(
      ({ id }) => this.#index.readable(BACKUP_METADATA_PREFIX + id) !== undefined,
    );
  }

  /**
   * The names under which dumps are stored off site. Only dumps with readable metadata are
   * included.
   */
  get dumpItems(): readonly string[] {
    return this.described
      .filter(({ method }) => method === 'dump')
      .map(({ id }) => BACKUPS_PREFIX + id);
  }

  /** An unreadable backup may be a dump. */
  get mayHaveDumps(): boolean {
    const isAllRead = this.described.length === this.#index.listIds(BACKUP_METADATA_PREFIX).length;
    return this.dumpItems.length > 0 || !isAllRead;
  }

  /** Finds the locations of the other system identifiers that are stored under the cluster's name. */
  async findOtherSystems({ signal, progress }: WorkerRunContext): Promise<OffSiteLocation[]> {
    const cluster = this.base.slice(0, this.base.lastIndexOf('/'));
    return (await this.remote.databases(cluster, signal, progress))
      .map((systemIdentifier) => `${cluster}/${systemIdentifier}`)
      .filter((base) => base !== this.base)
      .map((base) => new OffSiteLocation({ ...this.#options, base }));
  }

  /** With a `prefix`, the index contains only those objects. */
  async list(work: WorkerRunContext, drill?: DrillCorruptionReport, prefix = ''): Promise<void> {
    const startedAtMs = performance.now();
    const index = new OffSiteStoreIndex(this.segmentBytes);
    const check = new CorruptObjectDetector(
      drill?.id === this.#listing?.checkedDrill ? undefined : drill,
    );
    let objects = 0;
    const mayBeRestored = this.#archived.parts.length > 0;
    this.#nextArchived = new ArchivedUploads();
    this.#journal = [];
    try {
      for await (const parts of this.remote.parts(this.base, prefix, work.signal)) {
        work.progress();
        objects += parts.length;
        await forEachWithYield(parts, work, (part) => {
          const known = this.#index.find(part.item, part.run);
          const isOutdated = mayBeRestored && known?.key === 'unreadable';
          const key = known?.damagedPart === null && !isOutdated ? known.key : null;
          index.add(part, key ?? this.remote.keyOfRun(part.run));
          if (known !== undefined) index.shareWith(this.#index, part);
          check.queueIfSuspect(part, known);
        });
        await this.#markArchived(index, parts, work);
      }
      await check.mark(index, async (part, run) => {
        work.progress();
        await this.#download(part, work.signal);
        if (run.item.startsWith(WAL_PREFIX) && isUploadComplete(run)) {
          await this.#verifyWal(run, work);
        }
      });
      await detectEncryptionKeys(index, async (part) => await this.#probe(part, work), work);
      await forEachWithYield(index.entries(), work, (entry) => index.summarize(entry));
      for (const id of index.listIds(BACKUP_METADATA_PREFIX)) await this.describe(id, work, index);
      for (const change of this.#journal) change(index);
    } finally {
      this.#journal = null;
    }
    for (const id of this.#descriptions.keys()) {
      if (!index.metadata.has(BACKUP_METADATA_PREFIX + id)) this.#descriptions.delete(id);
    }
    this.#index = index;
    this.#archived = this.#nextArchived;
    this.#listing = {
      startedAtMs,
      durationMs: performance.now() - startedAtMs,
      objects,
      checkedDrill: drill?.id,
    };
  }

  /** Reads a backup's metadata from the store, unless it is already cached. */
  async describe(id: string, work: WorkerRunContext, index = this.#index): Promise<void> {
    const run = index.readable(BACKUP_METADATA_PREFIX + id);
    if (run === undefined || this.#descriptions.has(id)) return;
    try {
      const backup = parseBackupMetadata(await text(this.read(run, work)));
      // Metadata that cannot be parsed is skipped here and reported by the retention worker.
      if (typeof backup !== 'string') this.#descriptions.set(id, { ...backup, verification: null });
      index.summarize(BACKUP_METADATA_PREFIX + id);
    } catch (error) {
      if (!isUnreadableObjectError(error)) throw error;
    }
  }

  /**
   * Yields the parts of an upload in order. An upload that cannot be decrypted is marked
   * unreadable.
   */
  async *read(run: FileUpload, { signal, progress }: WorkerRunContext): AsyncGenerator<Buffer> {
    // Read the part count once, so that a concurrent deletion causes an error instead of a
    // truncated result.
    const { parts } = run;
    let at = 0;
    try {
      for (; at < parts; at += 1) {
        yield await this.#download(getUploadPart(run, at), signal);
        progress();
      }
    } catch (error) {
      if (isUnreadableObjectError(error)) {
        this.#change(run.item, (index) => {
          if (hasErrorCode(error, 'RemoteDamaged')) index.markCorrupt(getUploadPart(run, at));
          else index.setKey(run, 'unreadable');
        });
      }
      throw error;
    }
  }

  /** Downloads a part of a readable upload, and updates the index if it is damaged or missing. */
  async verifyPart(part: UploadPart, { signal }: WorkerRunContext): Promise<void> {
    try {
      await this.#download(part, signal);
    } catch (error) {
      if (hasErrorCode(error, 'RemoteGone')) {
        this.#change(part.item, (index) => index.remove(part));
      } else if (hasErrorCode(error, 'RemoteArchived')) {
        this.#change(part.item, (index) => index.setKey({ ...part, id: part.run }, 'unreadable'));
      } else if (isUnreadableObjectError(error)) {
        this.#change(part.item, (index) => index.markCorrupt(part));
      } else throw error;
    }
  }

  /** Records that an upload is useless although it can be decrypted. */
  markDamaged(run: FileUpload): void {
    this.#change(run.item, (index) => index.markCorrupt(getUploadPart(run, 0)));
  }

  async put(part: UploadPart, bytes: Buffer, work: TransferRunContext): Promise<void> {
    await this.#options.throttle(part, bytes.length, work);
    work.signal.throwIfAborted();
    await this.remote.putPart(this.base, part, bytes, work.signal);
    const stored = { ...part, bytes: bytes.length };
    this.#change(part.item, (index) => index.add(stored, 'current'));
    work.progress();
    work.stored?.();
  }

  /** Writes an object whose name holds its information. See `isMarkerObject`. */
  async putMarker(item: string, content: string, work: TransferRunContext): Promise<void> {
    const part = { item, run: this.remote.newRun(), index: 0, isLast: true };
    await this.put(part, Buffer.from(content), work);
  }

  /**
   * Deletes an upload's parts in reverse order, so that a partially deleted upload never appears
   * complete.
   */
  async remove(run: Permitted<FileUpload>, work: TransferRunContext): Promise<void> {
    for (const part of listUploadParts(run).toReversed()) {
      work.signal.throwIfAborted();
      await this.remote.removePart(this.base, partOf(run, part), work.signal);
      this.#change(part.item, (index) => index.remove(part));
      work.progress();
      work.stored?.();
    }
  }

  /**
   * Checks that the store lists every known part of an upload with a valid size. Missing parts are
   * removed from the index.
   */
  async confirm(run: FileUpload, { signal, progress }: WorkerRunContext): Promise<boolean> {
    let isSuspect = false;
    const missing = new Map(listUploadParts(run).map((part) => [part.index, part]));
    for await (const parts of this.remote.parts(this.base, `${run.item}/${run.id}/`, signal)) {
      for (const part of parts) {
        missing.delete(part.index);
        isSuspect ||= hasWrongPartSize(part, run.finalBytes);
      }
      progress();
    }
    for (const part of missing.values()) this.#change(part.item, (index) => index.remove(part));
    return missing.size === 0 && !isSuspect;
  }

  async #markArchived(
    index: OffSiteStoreIndex,
    parts: readonly UploadPart[],
    work: WorkerRunContext,
  ): Promise<void> {
    for (const part of parts.filter((each) => this.#archived.isCandidate(each))) {
      work.progress();
      if (await this.#nextArchived.confirm(part, () => this.#download(part, work.signal))) {
        index.setKey({ ...part, id: part.run }, 'unreadable');
      }
    }
  }

  async #download(part: UploadPart, signal: AbortSignal): Promise<Buffer> {
    return await this.remote.getPart(this.base, part, signal).catch((error: unknown) => {
      this.#noteIfArchived(part, error);
      throw error;
    });
  }

  #noteIfArchived(part: UploadPart, error: unknown): void {
    if (!hasErrorCode(error, 'RemoteArchived')) return;
    for (const each of [this.#archived, this.#nextArchived]) each.add(part);
  }

  #change(item: string, apply: (index: OffSiteStoreIndex) => void): void {
    const change = (index: OffSiteStoreIndex): void => {
      apply(index);
      index.summarize(getRemoteFileIndexKey(item));
    };
    change(this.#index);
    this.#journal?.push(change);
  }

  async #verifyWal(run: FileUpload, work: WorkerRunContext): Promise<void> {
    const path = join(this.#options.spoolDirectory, `${run.id}.verify`);
    await mkdir(this.#options.spoolDirectory, { recursive: true, mode: 0o700 });
    try {
      await writeFile(path, this.read(run, work), { mode: 0o600 });
      await verifyDownloadedWalChecksum(run.item, path);
    } finally {
      await rm(path, { force: true });
    }
  }

  async #probe(
    part: UploadPart,
    { signal, progress }: WorkerRunContext,
  ): Promise<EncryptionKeyState> {
    progress();
    try {
      return await this.remote.keyOfPart(this.base, part, signal);
    } catch (error) {
      this.#noteIfArchived(part, error);
      if (isUnreadableObjectError(error)) return 'unreadable';
      throw error;
    }
  }
}
