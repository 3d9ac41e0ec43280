/**
 * Uploads the open WAL segment while it grows:
 *
 *     <cluster>/<system identifier>/open/<segment>/<run>/000000, 000001, …
 *
 * Each part holds the bytes added since the previous part, compressed with gzip. The upload has no
 * final part: its consecutive parts form the beginning of the segment.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  formatSegmentName,
  parseWalSegmentName,
  parseWalFileName,
} from '../../core/backups/archive/wal-files';
import { hasErrorCode, OperatingError } from '../../core/base/errors';
import { OPEN_SEGMENT_PREFIX } from '../../core/backups/off-site/items';
import { type UploadPart } from '../../core/backups/off-site/parts';
import {
  formatReplacementMarker,
  isUploadReplaced,
} from '../../core/backups/off-site/replacements';
import { hasUnknownLength, type FileUpload } from '../../core/backups/off-site/store-index';
import { timelineHistoryFileName } from '../../core/postgres/timelines';
import { type Archive, type WalArchiveReader } from '../archive/archive';
import { type WorkerRunContext } from '../workers/worker';
import { isUnreadableObjectError } from './failures';
import { type OffSiteLocation } from './location';

type OpenSegment = NonNullable<Archive['segmentInUse']>;

/** After this many parts, the segment is uploaded again as a single part to keep restores fast. */
const MAX_PARTS = 50;

const CONFIRM_EVERY_MS = 30_000;

const compress = promisify(gzip);
const decompress = promisify(gunzip);

export class OpenSegmentUploader {
  readonly #location: OffSiteLocation;
  /** The segment offset at which each part ends, by upload ID. */
  readonly #ends = new Map<string, { item: string; offsets: number[] }>();
  /**
   * The current upload and the inode of its source file. The inode changes when the local copy is
   * rewritten after PostgreSQL restarts.
   */
  #current: { item: string; id: string; inode: number } | null = null;
  /**
   * The part whose upload has not been confirmed. It is retried with the same content, because a
   * failed PUT may still have created the object.
   */
  #unconfirmed: { part: UploadPart; content: Buffer; sinceMs: number } | null = null;
  readonly #confirmIntervalMs: number;
  #confirmedAtMs = performance.now();

  constructor(location: OffSiteLocation, confirmIntervalMs = CONFIRM_EVERY_MS) {
    this.#confirmIntervalMs = confirmIntervalMs;
    this.#location = location;
  }

  /** The upload to which this server is appending. */
  get own(): FileUpload | undefined {
    const current = this.#current;
    return current === null ? undefined : this.#location.index.find(current.item, current.id);
  }

  get waitingSinceMs(): number | null {
    return this.#unconfirmed?.sinceMs ?? null;
  }

  /** Returns the number of WAL bytes in an upload, or zero if that is unknown. */
  bytesOf({ id, parts, key }: FileUpload): number {
    return key === 'unreadable' ? 0 : (this.#ends.get(id)?.offsets[parts - 1] ?? 0);
  }

  /** Uploads any new WAL in the open segment, and returns whether there was any. */
  async run(
    segment: OpenSegment | null,
    archive: WalArchiveReader,
    work: WorkerRunContext,
  ): Promise<boolean> {
    await this.#flush(work);
    if (segment === null || !this.#isNext(segment.name, archive)) return false;
    // The local copy is deleted once the complete segment has been archived.
    const hasGrown = await this.#prepare(segment).catch(fallbackIfNotFound(false));
    await this.#flush(work);
    return hasGrown;
  }

  /**
   * Periodically verifies that all parts of the current upload still exist, because a missing part
   * makes all later parts unusable. Missing parts are removed from the index, so the next pass
   * uploads the segment again.
   */
  async confirmIfDue(work: WorkerRunContext): Promise<void> {
    const { own } = this;
    const nowMs = performance.now();
    if (own === undefined || nowMs - this.#confirmedAtMs < this.#confirmIntervalMs) return;
    await this.#location.confirm(own, work);
    this.#confirmedAtMs = nowMs;
  }

  /**
   * Downloads the contents of an upload and records their length. Returns null if the upload is
   * unreadable or has been deleted.
   */
  async download(run: FileUpload, work: WorkerRunContext): Promise<Buffer | null> {
    const pieces: Buffer[] = [];
    try {
      for await (const part of this.#location.read(run, work)) pieces.push(await decompress(part));
    } catch (error) {
      if (isUnreadableObjectError(error) || hasErrorCode(error, 'RemoteGone')) return null;
      throw error;
    }
    if (run.id !== this.#current?.id) {
      let offset = 0;
      const offsets = pieces.map(({ length }) => (offset += length));
      this.#ends.set(run.id, { item: run.item, offsets });
      this.#location.index.summarize(run.item);
    }
    return Buffer.concat(pieces);
  }

  /** Determines how much of the newest open WAL segment has already been uploaded. */
  async measure(work: WorkerRunContext): Promise<void> {
    const { index } = this.#location;
    for (const [id, { item }] of this.#ends) {
      const isNeeded = index.open.has(item) && index.find(item, id) !== undefined;
      if (!isNeeded && id !== this.#current?.id) this.#ends.delete(id);
    }
    await this.#measureEntry(this.newestEntry ?? '', work);
  }

  /** The index entry of the newest open segment. */
  get newestEntry(): string | undefined {
    return [...this.#location.index.open].toSorted().at(-1);
  }

  /** The open segments that may contain WAL that can be read only with an old key. */
  get oldKeyEntries(): readonly string[] {
    return [...this.#location.index.open].filter(
      (entry) => this.#listOldKeyUploads(entry).length > 0,
    );
  }

  /** Returns the upload of an open segment that is known to contain the most WAL. */
  longestUpload(entry: string, key?: FileUpload['key']): FileUpload | undefined {
    return this.#location.index
      .runs(entry)
      .filter((run) => this.bytesOf(run) > 0 && (key === undefined || run.key === key))
      .toSorted((a, b) => this.bytesOf(b) - this.bytesOf(a))[0];
  }

  /** Returns the re-encrypted copy of an earlier open segment, or else the current upload. */
  replacementFor(entry: string): FileUpload | undefined {
    const hasOldKey = this.#location.index.runs(entry).some(({ key }) => key === 'old');
    return this.own?.item !== entry && hasOldKey ? this.longestUpload(entry, 'current') : this.own;
  }

  /** Uploads an open segment that no longer grows again, encrypted with the current key. */
  async reencrypt(entry: string, work: WorkerRunContext): Promise<void> {
    await this.#measureEntry(entry, work);
    const longest = this.longestUpload(entry);
    const current = this.longestUpload(entry, 'current');
    if (longest === undefined) return;
    if (current === undefined || this.bytesOf(current) !== this.bytesOf(longest)) {
      const content = await this.download(longest, work);
      if (content === null) return;
      const part = { item: entry, run: this.#location.remote.newRun(), index: 0, isLast: false };
      await this.#location.put(part, await compress(content), work);
      this.#ends.set(part.run, { item: entry, offsets: [content.length] });
    }
    await this.markOldKeyUploads(entry, work);
  }

  /** Records that an upload has at most `bytes` of WAL, for a restore that cannot read it. */
  async markReplaced(run: FileUpload, bytes: number, work: WorkerRunContext): Promise<void> {
    await this.#location.putMarker(formatReplacementMarker(run, bytes), '', work);
  }

  /** The store may refuse to delete these uploads, and a later restore may lack their key. */
  async markOldKeyUploads(entry: string, work: WorkerRunContext): Promise<void> {
    const bytes = this.#currentKeyBytes(entry);
    for (const run of this.#listOldKeyUploads(entry)) {
      const length = this.bytesOf(run);
      if (length === 0 || length > bytes || hasUnknownLength(run)) continue;
      await this.markReplaced(run, length, work);
    }
  }

  /** Omits the uploads that have been marked as replaced. */
  #listOldKeyUploads(entry: string): readonly FileUpload[] {
    const { index } = this.#location;
    const bytes = this.#currentKeyBytes(entry);
    return index
      .runs(entry)
      .filter(({ key, parts }) => parts > 0 && (key === 'old' || key === null))
      .filter((run) => !isUploadReplaced(run, bytes, index.metadata));
  }

  #currentKeyBytes(entry: string): number {
    const current = this.longestUpload(entry, 'current');
    return current === undefined ? 0 : this.bytesOf(current);
  }

  async #measureEntry(entry: string, work: WorkerRunContext): Promise<void> {
    for (const run of this.#location.index.runs(entry)) {
      if (run.key !== 'unreadable' && this.bytesOf(run) === 0) await this.download(run, work);
    }
  }

  /**
   * Whether the segment can be uploaded now. Uploading it before the previous segment or the
   * timeline history file would leave a gap in the store.
   */
  #isNext(name: string, { segmentBytes, locate, histories }: WalArchiveReader): boolean {
    const { index } = this.#location;
    const segment = parseWalSegmentName(name, segmentBytes);
    if (segment === null || index.readable(name) !== undefined) return false;
    const previous = [segment, ...(histories()[segment.timeline] ?? []).slice(-1)].map(
      ({ timeline }) => formatSegmentName({ timeline, number: segment.number - 1 }, segmentBytes),
    );
    return [...previous, timelineHistoryFileName(segment.timeline)].every((each) => {
      const file = parseWalFileName(each);
      return file === null || locate(file) === null || index.readable(each) !== undefined;
    });
  }

  async #prepare({ name, path, bytes }: OpenSegment): Promise<boolean> {
    const item = OPEN_SEGMENT_PREFIX + name;
    const { ino: inode } = await stat(path);
    const { id, offsets } = this.#appendable(item, inode) ?? {
      id: this.#location.remote.newRun(),
      offsets: [] as number[],
    };
    const start = offsets.at(-1) ?? 0;
    if (bytes <= start) return false;
    const added = await buffer(createReadStream(path, { start, end: bytes - 1 }));
    if (added.length !== bytes - start) {
      const message = `could not read ${path} for upload: the file is truncated. Check the archive volume`;
      throw new OperatingError('transient', 'WalFileUnreadable', message);
    }
    const part = { item, run: id, index: offsets.length, isLast: false };
    this.#unconfirmed = { part, content: await compress(added), sinceMs: Date.now() };
    this.#current = { item, id, inode };
    offsets.push(bytes);
    this.#ends.set(id, { item, offsets });
    return true;
  }

  #appendable(item: string, inode: number): { id: string; offsets: number[] } | null {
    const { own } = this;
    if (own?.item !== item || this.#current?.inode !== inode) return null;
    const offsets = this.#ends.get(own.id)?.offsets;
    if (offsets?.length !== own.parts || own.key === 'unreadable') return null;
    // Do not upload the segment again as a single part if earlier uploads could not be deleted.
    // Another copy would only increase the download size for a restore.
    const shouldCompact = own.parts >= MAX_PARTS && this.#location.index.runs(item).length <= 2;
    return shouldCompact ? null : { id: own.id, offsets };
  }

  async #flush(work: WorkerRunContext): Promise<void> {
    if (this.#unconfirmed === null) return;
    await this.#location.put(this.#unconfirmed.part, this.#unconfirmed.content, work);
    this.#unconfirmed = null;
  }
}
