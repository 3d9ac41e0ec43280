/** Uploads archived WAL files. Segments are sent in order, so an interruption leaves no gap. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type StoredWalFile } from '../../core/archive/stored-files';
import {
  formatSegmentName,
  nextSegment,
  parseWalSegmentName,
  parseWalFileName,
  formatWalFileName,
  type WalSegment,
} from '../../core/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/errors';
import { formatRemoteWalName } from '../../core/remote/items';
import { isUploadReadable } from '../../core/remote/store-index';
import { type WalArchiveReader } from '../archive/archive';
import { type WorkerRunContext } from '../workers/worker';
import { hasErrorCode } from './failures';
import { MultipartUploader } from './item-writer';
import { type StoreListingStats, type OffSiteLocation } from './location';
import { forEachWithYield } from './pacing';

export interface WalUploaderOptions {
  readonly location: OffSiteLocation;
  readonly archive: () => Promise<WalArchiveReader>;
  /** Segments below this number are needed only by older backups and are uploaded last. */
  readonly firstUrgentSegment: () => number;
}

interface LocalFile {
  readonly stored: StoredWalFile;
  readonly path: string;
}

const PASS_MS = 5000;
/** Ensures that at most 1/20 of the time is spent scanning the archive. */
const SCAN_SHARE = 20;

export class WalUploader {
  readonly #options: WalUploaderOptions;
  readonly #writer: MultipartUploader;
  /**
   * The queue of high-priority uploads. In both upload queues, the last element is uploaded first.
   */
  #urgent: LocalFile[] = [];
  #backlog: LocalFile[] = [];
  #newest: WalSegment | null = null;
  #scan: { revision: string; listing: StoreListingStats | null; nextAtMs: number } | null = null;
  #waitingSinceMs: number | null = null;

  constructor(options: WalUploaderOptions) {
    this.#options = options;
    this.#writer = new MultipartUploader(options.location);
  }

  /** The number of files waiting to be uploaded, or null before the first scan. */
  get waiting(): number | null {
    return this.#scan === null ? null : this.#urgent.length + this.#backlog.length;
  }

  /** The time at which the next file in the queue was archived, in Unix milliseconds. */
  get waitingSinceMs(): number | null {
    return this.#waitingSinceMs;
  }

  async run(work: WorkerRunContext): Promise<void> {
    const unreadable = new Map<string, { file: LocalFile; error: unknown }>();
    try {
      for (const endsAtMs = performance.now() + PASS_MS; performance.now() < endsAtMs;) {
        await this.#refresh(work);
        const queue = this.#urgent.length > 0 ? this.#urgent : this.#backlog;
        const file = queue.at(-1);
        if (file === undefined) break;
        await this.#upload(file, work).catch((error: unknown) => {
          if (!hasErrorCode(error, 'WalFileUnreadable')) throw error;
          unreadable.set(file.path, { file, error });
        });
        queue.pop();
      }
    } finally {
      for (const { file } of unreadable.values()) this.#backlog.push(file);
    }
    if (this.waiting === 0) this.#waitingSinceMs = null;
    const [first] = unreadable.values();
    if (first !== undefined) throw first.error;
  }

  async #upload({ stored, path }: LocalFile, work: WorkerRunContext): Promise<void> {
    if (this.#isStored(stored)) return;
    // Retention may have deleted the file. If it was needed, the status reports the gap.
    const stats = await stat(path).catch(fallbackIfNotFound(null));
    if (stats === null) return;
    this.#waitingSinceMs = stats.mtimeMs;
    const { verify } = await this.#options.archive();
    const isIntact = await verify(stored).catch((error: unknown) => {
      throw unreadableFile(path, error);
    });
    // The verification has quarantined the damaged file. A later scan will find its replacement.
    if (!isIntact) return;
    await this.#writer.write(formatRemoteWalName(stored), contentOf(path), work);
  }

  #isStored({ file, hash }: StoredWalFile): boolean {
    const runs = this.#options.location.index.runs(formatWalFileName(file));
    return runs.some((run) => isUploadReadable(run) && run.item.includes(hash));
  }

  async #refresh(work: WorkerRunContext): Promise<void> {
    const archive = await this.#options.archive();
    const scan = this.#scan;
    if (scan?.revision === archive.revision && scan.listing === this.#options.location.listing) {
      return;
    }
    if (scan === null || performance.now() >= scan.nextAtMs) await this.#scanAll(archive, work);
    else this.#findSuccessors(archive);
  }

  async #scanAll(
    { revision, files, segmentBytes }: WalArchiveReader,
    work: WorkerRunContext,
  ): Promise<void> {
    const startedAtMs = performance.now();
    const { listing } = this.#options.location;
    const firstUrgent = this.#options.firstUrgentSegment();
    const histories: LocalFile[] = [];
    const urgent: LocalFile[] = [];
    const backlog: LocalFile[] = [];
    let newest = '';
    await forEachWithYield(files(), work, (each) => {
      const { file } = each.stored;
      if (file.kind === 'segment') newest = file.segment;
      if (this.#isStored(each.stored)) return;
      if (file.kind === 'history') histories.push(each);
      else if ((parseWalSegmentName(file.segment, segmentBytes)?.number ?? 0) < firstUrgent) {
        backlog.push(each);
      } else urgent.push(each);
    });
    this.#urgent = histories.concat(urgent).reverse();
    this.#backlog = backlog;
    this.#newest = parseWalSegmentName(newest, segmentBytes);
    const nextAtMs = startedAtMs + (performance.now() - startedAtMs) * SCAN_SHARE;
    this.#scan = { revision, listing, nextAtMs };
  }

  /** Finds new segments of the current timeline between scans. */
  #findSuccessors({ locate, segmentBytes }: WalArchiveReader): void {
    while (this.#newest !== null) {
      const next = nextSegment(this.#newest);
      const file = parseWalFileName(formatSegmentName(next, segmentBytes));
      const found = file === null ? null : locate(file);
      if (found === null) return;
      this.#urgent.unshift(found);
      this.#newest = next;
    }
  }
}

async function* contentOf(path: string): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path) as AsyncIterable<Buffer>;
  } catch (error) {
    throw unreadableFile(path, error);
  }
}

function unreadableFile(path: string, error: unknown): OperatingError {
  const message = `could not read ${path} for upload: ${errorMessage(error)}. Check the archive volume`;
  return new OperatingError('transient', 'WalFileUnreadable', message, error);
}
