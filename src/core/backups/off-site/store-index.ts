/**
 * An in-memory index of the off-site store. The store can hold a million segments, so the index is
 * modified in place and its summaries are updated incrementally.
 */
import { mergeSegmentInventories, withSegment } from '../archive/inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { parseWalSegmentName } from '../archive/wal-files';
import { WalNameSet } from '../archive/wal-name-set';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  getRemoteFileIndexKey,
  isMarkerObject,
  OPEN_SEGMENT_PREFIX,
  parseRemoteWalName,
} from './items';
import { type UploadPartListEntry, type UploadPart } from './parts';
import { UploadTable, type EncryptionKeyState, type FileUpload } from './upload-table';

export type { EncryptionKeyState, FileUpload };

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
  readonly #entries = new UploadTable();
  /** A counter that increases whenever the contents change. */
  revision = 0;
  #inventory: SegmentInventory = [];
  /** Consecutive segments that are not in `#inventory` yet. A listing adds a million in order. */
  #added: { readonly timeline: number; readonly from: number; to: number } | null = null;
  /** Entries for backups, their `backup.json` files, markers and timeline history files. */
  readonly metadata = new Set<string>();
  /** Entries for open segments whose complete version has not been uploaded yet. */
  readonly open = new Set<string>();
  /** Entries with uploads that may be obsolete. */
  readonly redundant = new Set<string>();
  /** Entries that can be decrypted only with an old key. */
  readonly oldKey: WalNameSet;
  /** Entries that are complete but cannot be decrypted. */
  readonly unreadable: WalNameSet;
  /** The unreadable entries that have a damaged part. */
  readonly damaged = new Set<string>();

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
    this.oldKey = new WalNameSet(segmentBytes);
    this.unreadable = new WalNameSet(segmentBytes);
  }

  /** Segments that are complete and readable, and have no conflicting version in the store. */
  get inventory(): SegmentInventory {
    if (this.#added !== null) {
      this.#inventory = mergeSegmentInventories(this.#inventory, [this.#added]);
    }
    this.#added = null;
    return this.#inventory;
  }

  /** Yields the entries in ascending order. */
  entries(): Iterable<string> {
    return this.#entries.keys();
  }

  runs(entry: string): readonly FileUpload[] {
    return this.#entries.get(entry);
  }

  find(item: string, id: string): FileUpload | undefined {
    return this.runs(getRemoteFileIndexKey(item)).find((run) => run.id === id && run.item === item);
  }

  readable(entry: string): FileUpload | undefined {
    return pickReadable(this.runs(entry));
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
    const run = this.find(item, id) ?? { ...NO_PARTS, item, id, key };
    const final = isLast ? { last: index, finalBytes: bytes ?? null } : {};
    this.#store({ ...run, ...final, ...withPart(run, index) });
  }

  /** Shares memory with the index that this one will replace, after a part has been added. */
  shareWith(previous: OffSiteStoreIndex, { item }: UploadPart): void {
    this.#entries.shareWith(previous.#entries, getRemoteFileIndexKey(item));
  }

  /** Removes a part from the index. The caller must call `summarize` afterwards. */
  remove({ item, run: id, index }: UploadPart): void {
    const run = this.find(item, id);
    if (run === undefined) return;
    const rest = withoutPart(run, index);
    if (rest.parts > 0 || rest.partsAfterGap !== null) {
      this.#store({ ...run, ...rest });
      return;
    }
    const entry = getRemoteFileIndexKey(item);
    this.#entries.set(
      entry,
      this.runs(entry).filter((each) => !isSameUpload(each, run)),
    );
  }

  /** Records which key decrypts an upload. The caller must call `summarize` afterwards. */
  setKey({ item, id }: Pick<FileUpload, 'item' | 'id'>, key: EncryptionKeyState): void {
    const run = this.find(item, id);
    if (run !== undefined) this.#store({ ...run, key });
  }

  /** Records that a part is damaged. The caller must call `summarize` afterwards. */
  markCorrupt({ item, run: id, index }: UploadPart): void {
    const run = this.find(item, id);
    if (run !== undefined) this.#store({ ...run, key: 'unreadable', damagedPart: index });
  }

  #store(run: FileUpload): void {
    const entry = getRemoteFileIndexKey(run.item);
    const runs = this.runs(entry);
    const at = runs.findIndex((each) => isSameUpload(each, run));
    this.#entries.set(entry, at < 0 ? [...runs, run] : runs.with(at, run));
  }

  /**
   * Updates `inventory` and the entry sets, such as `open` and `oldKey`, after an entry has
   * changed.
   */
  summarize(entry: string): void {
    this.revision += 1;
    const runs = this.runs(entry);
    const mark = (set: Set<string> | WalNameSet, isMember: boolean): void => {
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
    const readable = pickReadable(runs);
    mark(this.redundant, runs.length > 1);
    mark(this.oldKey, readable?.key === 'old');
    const isUnreadable = readable === undefined && runs.some(isUploadComplete);
    mark(this.unreadable, isUnreadable);
    mark(this.damaged, isUnreadable && runs.some(({ damagedPart }) => damagedPart !== null));
    const isUnique = runs.length === 1 || this.hashes(entry).size === 1;
    this.#summarizeSegment(entry, readable !== undefined && isUnique);
  }

  #summarizeSegment(name: string, isUsable: boolean): void {
    const segment = parseWalSegmentName(name, this.#segmentBytes);
    if (segment === null) return;
    if (this.runs(OPEN_SEGMENT_PREFIX + name).length > 0) {
      this.summarize(OPEN_SEGMENT_PREFIX + name);
    }
    const { timeline, number } = segment;
    if (isUsable && this.#added?.timeline === timeline && this.#added.to + 1 === number) {
      this.#added.to = number;
      return;
    }
    this.#inventory = withSegment(this.inventory, segment, isUsable);
    if (isUsable) this.#added = { timeline, from: number, to: number };
  }
}

const NO_PARTS = { parts: 0, partsAfterGap: null, last: null, finalBytes: null, damagedPart: null };

export const isSameUpload = (one: FileUpload, other: FileUpload): boolean =>
  one.id === other.id && one.item === other.item;

type StoredParts = Pick<FileUpload, 'parts' | 'partsAfterGap'>;

/**
 * Adds a part. The set of parts after a gap is reused instead of copied, because a backup can have
 * half a million parts and a store may list them in any order.
 */
function withPart(run: StoredParts, index: number): StoredParts {
  if (index < run.parts) return { parts: run.parts, partsAfterGap: run.partsAfterGap };
  const afterGap = (run.partsAfterGap ?? new Set<number>()).add(index);
  let { parts } = run;
  while (afterGap.delete(parts)) parts += 1;
  return { parts, partsAfterGap: afterGap.size === 0 ? null : afterGap };
}

function withoutPart(run: StoredParts, index: number): StoredParts {
  const afterGap = run.partsAfterGap ?? new Set<number>();
  let { parts } = run;
  while (parts > index) afterGap.add(--parts);
  afterGap.delete(index);
  return { parts, partsAfterGap: afterGap.size === 0 ? null : afterGap };
}

function pickReadable(all: readonly FileUpload[]): FileUpload | undefined {
  const runs = all.filter(isUploadReadable);
  return runs.find(({ key }) => key === 'current') ?? runs[0];
}

const isMetadata = (entry: string): boolean =>
  entry.endsWith('.history') ||
  isMarkerObject(entry) ||
  [BACKUPS_PREFIX, BACKUP_METADATA_PREFIX].some((each) => entry.startsWith(each));

/** Whether the amount of WAL in an upload of an open segment cannot be determined. */
export const hasUnknownLength = ({ key, damagedPart, partsAfterGap }: FileUpload): boolean =>
  key === 'unreadable' || damagedPart !== null || (partsAfterGap?.size ?? 0) > 0;
