/**
 * Downloads the backups and WAL for one system identifier from an off-site store, using the same
 * directory layout as an archive volume.
 *
 * An item is one stored file or backup, which may have been uploaded more than once. Items that are
 * damaged, in an archive tier or encrypted with an unknown key are marked unreadable, and the planner
 * decides whether the restore needs them.
 */
import { copyFile, mkdir, open, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { type OffSiteRepository } from '../../adapters/stores/off-site-repository';
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { type Backup } from '../../core/model/types/backup';
import { parseBackupMetadata } from '../../adapters/stored/backup-metadata';
import { errorMessage, hasErrorCode, OperatingError } from '../../core/base/errors';
import { selectOpenWalSegments } from '../../core/backups/off-site/choose';
import { OPEN_SEGMENT_PREFIX } from '../../core/backups/off-site/items';
import { RemoteFileCollector } from '../../core/backups/off-site/item-collector';
import {
  formatPartName,
  type RemoteFileMap,
  type RemoteFile,
  type UploadPart,
} from '../../core/backups/off-site/parts';
import { isUploadReplaced } from '../../core/backups/off-site/replacements';
import {
  listStoredBackupIds,
  isRemoteFileAvailable,
  iterateRemoteWalFiles,
  type RemoteDatabaseArchive,
  type RemoteWalFile,
} from '../../core/backups/off-site/stored-database';
import { parseTimelineHistory, type TimelineHistoryFiles } from '../../core/postgres/timelines';
import { extractWalFile } from '../archive/extract';
import { verifyDownloadedWalChecksum } from '../off-site/wal-checksum';
import { forEachConcurrently } from '../../adapters/concurrently';
import { isUnreadableObjectError } from '../off-site/failures';

export interface StoreLocation {
  readonly remote: OffSiteRepository;
  readonly cluster: string;
  /** The download directory, with one subdirectory per system identifier. */
  readonly directory: string;
  readonly signal: AbortSignal;
}

type Run = NonNullable<RemoteFile['completeUpload']>;

/**
 * The maximum number of times to list the store. A running cluster may delete objects after they
 * are listed but before they are downloaded.
 */
export const MAX_STORE_LISTINGS = 10;

const damaged = (item: string, cause: string): OperatingError =>
  new OperatingError('refused', 'RemoteDamaged', `${item} is damaged: ${cause}`);

export const listUploadParts = (item: string, { run, parts }: Run): readonly UploadPart[] =>
  Array.from({ length: parts }, (_, index) => ({ item, run, index, isLast: index === parts - 1 }));

export class OffSiteStoreReader implements RemoteDatabaseArchive {
  readonly systemIdentifier: string;
  readonly folder: string;
  readonly backups: Backup[] = [];
  readonly openBytes = new Map<string, number>();
  readonly unreadable = new Map<string, string>();
  items: RemoteFileMap = new Map();
  histories: TimelineHistoryFiles = {};
  readonly #location: StoreLocation;
  readonly #base: string;
  /** One damaged part from each affected upload, keyed by item name and upload ID. */
  readonly #damaged = new Map<string, UploadPart>();

  /**
   * Opens a reader for each system identifier stored under the cluster's name, and loads the backup
   * metadata.
   */
  static async openAll(location: StoreLocation): Promise<readonly OffSiteStoreReader[]> {
    const identifiers = await location.remote.databases(location.cluster, location.signal);
    const readers = identifiers.toSorted().map((each) => new OffSiteStoreReader(location, each));
    for (const reader of readers) await reader.#list();
    return readers;
  }

  private constructor(location: StoreLocation, systemIdentifier: string) {
    this.#location = location;
    this.#base = `${location.cluster}/${systemIdentifier}`;
    this.systemIdentifier = systemIdentifier;
    this.folder = join(location.directory, systemIdentifier);
  }

  /**
   * Downloads the timeline history files, and distinguishes damaged segments from interrupted
   * uploads.
   */
  async readWalMetadata(): Promise<void> {
    const histories = join(this.folder, 'wal', 'histories');
    await rm(histories, { recursive: true, force: true });
    await mkdir(histories, { recursive: true, mode: 0o700 });
    const wanted = iterateRemoteWalFiles(
      this.items,
      ({ item, file }) => file.kind === 'history' || !isRemoteFileAvailable(this, item),
    );
    await forEachConcurrently([...wanted], async (wal) => {
      if (!isRemoteFileAvailable(this, wal.item)) await this.#checkIncomplete(wal.item);
      else if (wal.file.kind === 'history') await this.#readHistory(wal);
    });
  }

  async readOpenSegments(request: RestoreRequest): Promise<void> {
    await rm(join(this.folder, 'open'), { recursive: true, force: true });
    this.openBytes.clear();
    for (const item of selectOpenWalSegments(request, this)) await this.#readOpenSegment(item);
  }

  /** Calls `read` with each complete upload of an item until it finds a readable upload. */
  async withRun(item: string, read: (run: Run) => Promise<void>): Promise<void> {
    const { completeUpload = null, alternatives = [] } = this.items.get(item) ?? {};
    let problem = `${item} is missing or incomplete`;
    // Try uploads that use an old key last, because they are deleted after re-encryption.
    const rank = ({ run }: Run): number =>
      this.#location.remote.keyOfRun(run) === 'current' ? 0 : 1;
    const runs = completeUpload === null ? [] : [completeUpload, ...alternatives];
    for (const run of runs.toSorted((a, b) => rank(a) - rank(b))) {
      try {
        await read(run);
        return;
      } catch (error) {
        if (!isUnreadableObjectError(error)) throw error;
        problem = errorMessage(error);
        // If every part decrypts but the content is invalid, report the first part as the damaged
        // object.
        const key = `${item}/${run.run}`;
        if (
          hasErrorCode(error, 'RemoteDamaged') &&
          !this.#damaged.has(key) &&
          item.startsWith('wal/')
        ) {
          this.#damaged.set(key, { item, run: run.run, index: 0, isLast: run.parts === 1 });
        }
      }
    }
    this.unreadable.set(item, problem);
  }

  async readPart(part: UploadPart): Promise<Buffer> {
    const { remote, signal } = this.#location;
    signal.throwIfAborted();
    try {
      return await remote.getPart(this.#base, part, signal);
    } catch (error) {
      // If the upload's ID identifies a configured key, an unknown-key error means that the
      // object's header is corrupt.
      const hasKey = remote.keyOfRun(part.run) !== null;
      if (
        hasErrorCode(error, 'RemoteDamaged') ||
        (hasKey && hasErrorCode(error, 'RemoteKeyMissing'))
      ) {
        this.#damaged.set(`${part.item}/${part.run}`, part);
      }
      throw error;
    }
  }

  /** The damaged objects found so far in items that have no intact copy. */
  damagedObjects(): readonly (readonly [name: string, part: UploadPart])[] {
    return [...this.#damaged.values()]
      .filter(({ item }) => this.unreadable.has(item))
      .map((part) => [`${this.#base}/${formatPartName(part)}`, part]);
  }

  async *read(item: string, run: Run): AsyncGenerator<Buffer> {
    for (const part of listUploadParts(item, run)) yield await this.readPart(part);
  }

  /** Downloads and verifies a segment, and returns its path. */
  async readSegment(item: string, run: Run): Promise<string> {
    const path = join(this.folder, item);
    await writeAtomically(`${path}.unverified`, this.read(item, run));
    await verifyDownloadedWalChecksum(item, `${path}.unverified`);
    await rename(`${path}.unverified`, path);
    return path;
  }

  /** Downloads a segment, or takes its open copy, and writes it to `path`. Returns false if there is neither. */
  async fetchForRestore(file: WalFile, path: string): Promise<boolean> {
    const name = formatWalFileName(file);
    const segmentBytes = DEFAULT_WAL_SEGMENT_BYTES;
    const named = new Map([...this.items].filter(([item]) => item.includes(name)));
    for (const stored of iterateRemoteWalFiles(named, ({ segment }) => segment !== null)) {
      if (!isRemoteFileAvailable(this, stored.item)) continue;
      await this.withRun(stored.item, async (run) => {
        const from = await this.readSegment(stored.item, run);
        const problem = await extractWalFile({
          path: from,
          stored,
          destination: path,
          segmentBytes,
        });
        if (problem !== null) throw damaged(stored.item, problem);
      });
      if (!this.unreadable.has(stored.item)) return true;
    }
    if (!this.openBytes.get(OPEN_SEGMENT_PREFIX + name)) return false;
    await copyFile(join(this.folder, OPEN_SEGMENT_PREFIX + name), path);
    await truncate(path, segmentBytes);
    return true;
  }

  async #list(): Promise<void> {
    const { remote, signal } = this.#location;
    const collector = new RemoteFileCollector();
    // A listing is not a snapshot. If it overlaps the replacement of an open segment's upload, it can
    // miss both uploads. Of two listings, at least one has the old or the new upload in full.
    for (const prefix of [OPEN_SEGMENT_PREFIX, '']) {
      for await (const page of remote.parts(this.#base, prefix, signal)) {
        for (const part of page) collector.add(part);
      }
    }
    this.items = collector.finish();
    await forEachConcurrently(listStoredBackupIds(this.items), async (id) => {
      const item = `about/${id}`;
      await this.withRun(item, async (run) => {
        const backup = parseBackupMetadata(await text(this.read(item, run)));
        if (typeof backup === 'string') throw damaged(item, backup);
        if (backup.id !== id) {
          throw damaged(item, `the metadata describes a different backup (${backup.id})`);
        }
        this.backups.push(backup);
      });
    });
    this.backups.sort((a, b) => Date.parse(a.stoppedAt) - Date.parse(b.stoppedAt));
  }

  async #readHistory(stored: RemoteWalFile): Promise<void> {
    const path = join(this.folder, stored.item);
    const destination = `${path}.text`;
    await this.withRun(stored.item, async (run) => {
      await writeFile(path, await buffer(this.read(stored.item, run)), { mode: 0o600 });
      const corruption = await extractWalFile({
        path,
        stored,
        destination,
        segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
      });
      if (corruption !== null) throw damaged(stored.item, corruption);
      const history = parseTimelineHistory(await readFile(destination, 'utf8'));
      this.histories = { ...this.histories, [stored.file.timeline]: history };
      await rm(destination);
    });
  }

  /**
   * Marks an incomplete item as damaged if its final part exists. That part is uploaded last, so
   * the missing parts must have been lost after the upload completed.
   */
  async #checkIncomplete(item: string): Promise<void> {
    for (const [run, indexes] of this.items.get(item)?.runs ?? []) {
      const index = Math.max(...indexes);
      if (indexes.size === index + 1) continue;
      try {
        await this.readPart({ item, run, index, isLast: true });
      } catch (error) {
        if (hasErrorCode(error, 'RemoteGone')) continue;
        if (!isUnreadableObjectError(error)) throw error;
      }
      this.unreadable.set(
        item,
        damaged(item, 'one or more parts are missing from the off-site store').message,
      );
    }
  }

  /**
   * Downloads an open segment. If there are several uploads, the longest is used, because they all
   * start at offset 0.
   */
  async #readOpenSegment(item: string): Promise<void> {
    let longest: Buffer = Buffer.alloc(0);
    let isIntact = false;
    const errors = new Map<string, unknown>();
    const tails = new Map<string, Buffer>();
    for (const [run, indexes] of this.items.get(item)?.runs ?? []) {
      const { content, error, tail } = await this.#readOpenRun(item, run, indexes);
      if (error !== null) errors.set(run, error);
      if (tail !== undefined) tails.set(run, tail);
      if (content.length > longest.length) [longest, isIntact] = [content, false];
      if (content.length === longest.length && error === null) isIntact = true;
    }
    // An unreadable upload may have more WAL than the others, unless its last part or a marker shows
    // otherwise.
    const isCovered = (id: string): boolean => {
      const tail = tails.get(id);
      return (
        (isIntact && tail !== undefined && longest.includes(tail)) ||
        isUploadReplaced({ item, id }, longest.length, this.items.keys())
      );
    };
    const [, error] = [...errors].find(([id]) => !isCovered(id)) ?? [];
    if (error !== undefined) this.unreadable.set(item, errorMessage(error));
    this.openBytes.set(item, longest.length);
    await writeAtomically(join(this.folder, item), longest);
  }

  /** `tail` is the last part of an upload that has a gap. */
  async #readOpenRun(
    item: string,
    run: string,
    indexes: ReadonlySet<number>,
  ): Promise<{ readonly content: Buffer; readonly error: unknown; readonly tail?: Buffer }> {
    const read = async (index: number): Promise<Buffer> =>
      await promisify(gunzip)(await this.readPart({ item, run, index, isLast: false }));
    const pieces: Buffer[] = [];
    try {
      for (let index = 0; indexes.has(index); index += 1) pieces.push(await read(index));
      const content = Buffer.concat(pieces);
      if (pieces.length === indexes.size) return { content, error: null };
      const error = new Error(`part ${pieces.length} of ${item} is missing`);
      return { content, error, tail: await read(Math.max(...indexes)) };
    } catch (error) {
      if (!isUnreadableObjectError(error)) throw error;
      return { content: Buffer.concat(pieces), error };
    }
  }
}

/**
 * Writes a file atomically. After a crash, the file is either complete or absent, so a later
 * attempt can safely reuse it.
 */
export async function writeAtomically(
  path: string,
  content: Buffer | AsyncIterable<Buffer>,
): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  const file = await open(`${path}.new`, 'w', 0o600);
  try {
    await writeFile(file, content);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(`${path}.new`, path);
}
