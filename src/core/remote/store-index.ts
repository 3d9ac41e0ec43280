/**
 * An in-memory index of the off-site store. The store can hold a million segments, so the index is
 * modified in place and its summaries are updated incrementally.
 */
import {
  containsSegment,
  mergeSegmentInventories,
  subtractSegmentInventory,
  type SegmentInventory,
} from '../archive/inventory';
import { parseWalSegmentName } from '../archive/wal-files';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  getRemoteFileIndexKey,
  isMarkerObject,
  OPEN_SEGMENT_PREFIX,
  parseRemoteWalName,
} from './items';
import { type UploadPartListEntry, type UploadPart } from './parts';

/** Whether an upload can be decrypted with the current key, with an old key, or not at all. */
export type EncryptionKeyState = 'current' | 'old' | 'unreadable';

/** A single upload of a file or backup. */
export interface FileUpload {
  readonly item: string;
  readonly id: string;
  /** Which key can decrypt this upload, or null if that is not known yet. */
  key: EncryptionKeyState | null;
  /** The number of consecutive parts that are stored, starting at part 0. */
  parts: number;
  /** The indexes of stored parts that follow a missing part. */
  partsAfterGap: Set<number> | null;
  /** The index of the final part, if it has been seen. */
  last: number | null;
  /** The payload size of the final part, if known. */
  finalBytes: number | null;
  /** The index of a part that is known to be damaged. */
  damagedPart: number | null;
}

export function markPartCorrupt(run: FileUpload | undefined, index: number): void {
  if (run === undefined) return;
  run.key = 'unreadable';
  run.damagedPart = index;
}

export const isUploadComplete = ({ parts, last }: FileUpload): boolean =>
  last !== null && parts > last;

export const isUploadReadable = (run: FileUpload): boolean =>
  isUploadComplete(run) && (run.key === 'current' || run.key === 'old');

export const hasUploadPart = ({ parts, partsAfterGap }: FileUpload, index: number): boolean =>
  index < parts || partsAfterGap?.has(index) === true;

export const getUploadPart = ({ item, id, last }: FileUpload, index: number): UploadPart => ({
  item,
  run: id,
  index,
  isLast: index === last,
});

export const listUploadParts = (run: FileUpload): readonly UploadPart[] =>
  [...Array(run.parts).keys(), ...(run.partsAfterGap ?? [])].map((index) =>
    getUploadPart(run, index),
  );

/** Returns the content hash of an uploaded WAL file, or null for any other upload. */
export const getUploadContentHash = ({ item }: FileUpload): string | null =>
  parseRemoteWalName(item)?.hash ?? null;

/**
 * An index of the uploads in the off-site store. Each entry holds all uploads of one file or
 * backup. WAL entries are keyed by WAL file name, and all others by `FileUpload.item`.
 */
export class OffSiteStoreIndex {
  readonly #segmentBytes: number;
  readonly #entries = new Map<string, readonly FileUpload[]>();
  /** A counter that increases whenever the contents change. */
  revision = 0;
  /** Segments that are complete and readable, and have no conflicting version in the store. */
  inventory: SegmentInventory = [];
  /** Entries for backups, their `backup.json` files, markers and timeline history files. */
  readonly metadata = new Set<string>();
  /** Entries for open segments whose complete version has not been uploaded yet. */
  readonly open = new Set<string>();
  /** Entries with uploads that may be obsolete. */
  readonly redundant = new Set<string>();
  /** Entries that can be decrypted only with an old key. */
  readonly oldKey = new Set<string>();
  /** Entries that are complete but cannot be decrypted. */
  readonly unreadable = new Set<string>();

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
  }

  entries(): Iterable<string> {
    return this.#entries.keys();
  }

  runs(entry: string): readonly FileUpload[] {
    return this.#entries.get(entry) ?? [];
  }

  find(item: string, id: string): FileUpload | undefined {
    return this.runs(getRemoteFileIndexKey(item)).find((run) => run.id === id && run.item === item);
  }

  readable(entry: string): FileUpload | undefined {
    const runs = this.runs(entry).filter(isUploadReadable);
    return runs.find(({ key }) => key === 'current') ?? runs[0];
  }

  /** The distinct hashes under which a WAL file is stored. */
  hashes(entry: string): ReadonlySet<string | null> {
    return new Set(this.runs(entry).filter(isUploadComplete).map(getUploadContentHash));
  }

  /** Returns the sorted names under a prefix such as `BACKUPS_PREFIX`, with the prefix removed. */
  listIds(prefix: string): readonly string[] {
    return [...this.metadata]
      .filter((entry) => entry.startsWith(prefix))
      .map((entry) => entry.slice(prefix.length))
      .toSorted();
  }

  /** Adds a part to the index. The caller must call `summarize` afterwards. */
  add(
    { item, run: id, index, isLast, bytes }: UploadPartListEntry,
    key: EncryptionKeyState | null,
  ): void {
    let run = this.find(item, id);
    if (run === undefined) {
      run = {
        item,
        id,
        key,
        parts: 0,
        partsAfterGap: null,
        last: null,
        finalBytes: null,
        damagedPart: null,
      };
      const entry = getRemoteFileIndexKey(item);
      this.#entries.set(entry, this.runs(entry).concat(run));
    }
    if (isLast) [run.last, run.finalBytes] = [index, bytes ?? null];
    if (index > run.parts) (run.partsAfterGap ??= new Set()).add(index);
    else if (index === run.parts) run.parts += 1;
    while (run.partsAfterGap?.delete(run.parts) === true) run.parts += 1;
    if (run.partsAfterGap?.size === 0) run.partsAfterGap = null;
  }

  /** Removes a part from the index. The caller must call `summarize` afterwards. */
  remove({ item, run: id, index }: UploadPart): void {
    const run = this.find(item, id);
    if (run === undefined) return;
    while (run.parts > index) (run.partsAfterGap ??= new Set()).add(--run.parts);
    run.partsAfterGap?.delete(index);
    if (run.parts > 0 || (run.partsAfterGap?.size ?? 0) > 0) return;
    const entry = getRemoteFileIndexKey(item);
    const others = this.runs(entry).filter((each) => each !== run);
    if (others.length > 0) this.#entries.set(entry, others);
    else this.#entries.delete(entry);
  }

  /**
   * Updates `inventory` and the entry sets, such as `open` and `oldKey`, after an entry has
   * changed.
   */
  summarize(entry: string): void {
    this.revision += 1;
    const runs = this.runs(entry);
    const mark = (set: Set<string>, isMember: boolean): void => {
      if (isMember && runs.length > 0) set.add(entry);
      else set.delete(entry);
    };
    if (entry.startsWith(OPEN_SEGMENT_PREFIX)) {
      const isSuperseded = this.readable(entry.slice(OPEN_SEGMENT_PREFIX.length)) !== undefined;
      mark(this.open, !isSuperseded);
      mark(this.redundant, true);
      return;
    }
    mark(this.metadata, isMetadata(entry));
    if (isMarkerObject(entry)) return;
    const readable = this.readable(entry);
    mark(this.redundant, runs.length > 1);
    mark(this.oldKey, readable?.key === 'old');
    mark(this.unreadable, readable === undefined && runs.some(isUploadComplete));
    const isUnique = runs.length === 1 || this.hashes(entry).size === 1;
    this.#summarizeSegment(entry, readable !== undefined && isUnique);
  }

  #summarizeSegment(name: string, isUsable: boolean): void {
    const segment = parseWalSegmentName(name, this.#segmentBytes);
    if (segment === null) return;
    if (this.#entries.has(OPEN_SEGMENT_PREFIX + name)) this.summarize(OPEN_SEGMENT_PREFIX + name);
    if (containsSegment(this.inventory, segment) === isUsable) return;
    const range = [{ timeline: segment.timeline, from: segment.number, to: segment.number }];
    this.inventory = isUsable
      ? mergeSegmentInventories(this.inventory, range)
      : subtractSegmentInventory(this.inventory, range);
  }
}

const isMetadata = (entry: string): boolean =>
  entry.endsWith('.history') ||
  isMarkerObject(entry) ||
  [BACKUPS_PREFIX, BACKUP_METADATA_PREFIX].some((each) => entry.startsWith(each));
