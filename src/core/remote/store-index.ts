/**
 * The contents of an off-site location. A location can hold a million segments, so the index is
 * updated in place and maintains its summaries incrementally.
 */
import { contains, merge, subtract, type Inventory } from '../archive/inventory';
import { parseSegment } from '../archive/wal-files';
import { ABOUT, BACKUPS, entryOf, isMarker, OPEN, storedFileOf } from './items';
import { type ListedPart, type Part } from './parts';

/** Whether an upload can be decrypted with the current key, with an old key, or not at all. */
export type KeyState = 'current' | 'old' | 'unreadable';

/** One upload of an item. */
export interface Run {
  readonly item: string;
  readonly id: string;
  /** Null until the upload's encryption key has been identified. */
  key: KeyState | null;
  /** The number of consecutive parts from part 0. */
  parts: number;
  /** The indexes of stored parts that follow a missing part. */
  scattered: Set<number> | null;
  /** The index of the final part, if it has been seen. */
  last: number | null;
  /** The size of the final part's content, if known. */
  finalBytes: number | null;
  /** The index of a part that is known to be damaged. */
  damagedPart: number | null;
}

export function markDamaged(run: Run | undefined, index: number): void {
  if (run === undefined) return;
  run.key = 'unreadable';
  run.damagedPart = index;
}

export const isComplete = ({ parts, last }: Run): boolean => last !== null && parts > last;

export const isReadable = (run: Run): boolean =>
  isComplete(run) && (run.key === 'current' || run.key === 'old');

export const hasPart = ({ parts, scattered }: Run, index: number): boolean =>
  index < parts || scattered?.has(index) === true;

export const partOf = ({ item, id, last }: Run, index: number): Part => ({
  item,
  run: id,
  index,
  isLast: index === last,
});

export const partsOf = (run: Run): readonly Part[] =>
  [...Array(run.parts).keys(), ...(run.scattered ?? [])].map((index) => partOf(run, index));

/** Returns the content hash of an uploaded WAL file, or null for any other item. */
export const hashOf = ({ item }: Run): string | null => storedFileOf(item)?.hash ?? null;

/** Indexes uploads by entry, which is the WAL file name or, for other items, the item name. */
export class StoreIndex {
  readonly #segmentBytes: number;
  readonly #entries = new Map<string, readonly Run[]>();
  /** A counter that increases whenever the contents change. */
  revision = 0;
  /** Segments that are complete, readable and stored in one version only. */
  inventory: Inventory = [];
  /** Entries for backups, descriptions, markers and history files. */
  readonly metadata = new Set<string>();
  /** Entries for open segments whose complete segment is not stored. */
  readonly open = new Set<string>();
  /** Entries with uploads that may be obsolete. */
  readonly redundant = new Set<string>();
  /** Entries that only an old key decrypts. */
  readonly oldKey = new Set<string>();
  /** Entries that are complete but cannot be decrypted. */
  readonly unreadable = new Set<string>();

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
  }

  entries(): Iterable<string> {
    return this.#entries.keys();
  }

  runs(entry: string): readonly Run[] {
    return this.#entries.get(entry) ?? [];
  }

  find(item: string, id: string): Run | undefined {
    return this.runs(entryOf(item)).find((run) => run.id === id && run.item === item);
  }

  readable(entry: string): Run | undefined {
    const runs = this.runs(entry).filter(isReadable);
    return runs.find(({ key }) => key === 'current') ?? runs[0];
  }

  /** The distinct hashes under which a WAL file is stored. */
  hashes(entry: string): ReadonlySet<string | null> {
    return new Set(this.runs(entry).filter(isComplete).map(hashOf));
  }

  /** The names below `BACKUPS`, `ABOUT` or `OWNER`, sorted. */
  idsIn(folder: string): readonly string[] {
    return [...this.metadata]
      .filter((entry) => entry.startsWith(folder))
      .map((entry) => entry.slice(folder.length))
      .toSorted();
  }

  /** The caller must call `summarize` afterwards. */
  add({ item, run: id, index, isLast, bytes }: ListedPart, key: KeyState | null): void {
    let run = this.find(item, id);
    if (run === undefined) {
      run = {
        item,
        id,
        key,
        parts: 0,
        scattered: null,
        last: null,
        finalBytes: null,
        damagedPart: null,
      };
      const entry = entryOf(item);
      this.#entries.set(entry, this.runs(entry).concat(run));
    }
    if (isLast) [run.last, run.finalBytes] = [index, bytes ?? null];
    if (index > run.parts) (run.scattered ??= new Set()).add(index);
    else if (index === run.parts) run.parts += 1;
    while (run.scattered?.delete(run.parts) === true) run.parts += 1;
    if (run.scattered?.size === 0) run.scattered = null;
  }

  /** The caller must call `summarize` afterwards. */
  remove({ item, run: id, index }: Part): void {
    const run = this.find(item, id);
    if (run === undefined) return;
    while (run.parts > index) (run.scattered ??= new Set()).add(--run.parts);
    run.scattered?.delete(index);
    if (run.parts > 0 || (run.scattered?.size ?? 0) > 0) return;
    const entry = entryOf(item);
    const others = this.runs(entry).filter((each) => each !== run);
    if (others.length > 0) this.#entries.set(entry, others);
    else this.#entries.delete(entry);
  }

  /** Updates the summaries after a change to one entry. */
  summarize(entry: string): void {
    this.revision += 1;
    const runs = this.runs(entry);
    const mark = (set: Set<string>, isMember: boolean): void => {
      if (isMember && runs.length > 0) set.add(entry);
      else set.delete(entry);
    };
    if (entry.startsWith(OPEN)) {
      const isSuperseded = this.readable(entry.slice(OPEN.length)) !== undefined;
      mark(this.open, !isSuperseded);
      mark(this.redundant, true);
      return;
    }
    mark(this.metadata, isMetadata(entry));
    if (isMarker(entry)) return;
    const readable = this.readable(entry);
    mark(this.redundant, runs.length > 1);
    mark(this.oldKey, readable?.key === 'old');
    mark(this.unreadable, readable === undefined && runs.some(isComplete));
    const isUnique = runs.length === 1 || this.hashes(entry).size === 1;
    this.#summarizeSegment(entry, readable !== undefined && isUnique);
  }

  #summarizeSegment(name: string, isUsable: boolean): void {
    const segment = parseSegment(name, this.#segmentBytes);
    if (segment === null) return;
    if (this.#entries.has(OPEN + name)) this.summarize(OPEN + name);
    if (contains(this.inventory, segment) === isUsable) return;
    const range = [{ timeline: segment.timeline, from: segment.number, to: segment.number }];
    this.inventory = isUsable ? merge(this.inventory, range) : subtract(this.inventory, range);
  }
}

const isMetadata = (entry: string): boolean =>
  entry.endsWith('.history') ||
  isMarker(entry) ||
  [BACKUPS, ABOUT].some((each) => entry.startsWith(each));
