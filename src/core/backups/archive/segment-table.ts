/**
 * A map from WAL segment names to small records of a fixed size. The records of each archive
 * subdirectory share one buffer, so a million entries need little more memory than their contents
 * and cause no work for the garbage collector.
 */
import { COMPRESSIONS, HASH_DIGITS, type StoredWalFile } from './stored-files';

const GROUP_LENGTH = 16;
/** Segments of at least 1 MB have at most 4096 names per group, so two bytes hold the rest. */
const NAME = /^[0-9A-F]{16}0000[0-9A-F]{4}$/;
const KEY_BYTES = 2;

export const isPackableSegmentName = (name: string): boolean => NAME.test(name);

export const PACKED_VERSION_BYTES = HASH_DIGITS / 2 + 1;

/** Encodes the hash and compression method for an in-memory index. */
export function packStoredVersion({ hash, compression }: StoredWalFile): Buffer {
  const record = Buffer.allocUnsafe(PACKED_VERSION_BYTES);
  record.writeUInt8(COMPRESSIONS.indexOf(compression));
  record.write(hash, 1, 'hex');
  return record;
}

/** The inverse of `packStoredVersion` for the named segment. */
export const unpackStoredSegment = (segment: string, record: Buffer): StoredWalFile => ({
  file: { kind: 'segment', timeline: parseInt(segment.slice(0, 8), 16), segment },
  hash: record.toString('hex', 1, PACKED_VERSION_BYTES),
  compression: COMPRESSIONS[record.readUInt8()] ?? 'none',
});

/** The number of rows by which a group's buffer grows. */
const GROWTH_ROWS = 64;

interface Group {
  /** Rows sorted by key, followed by unused space. */
  rows: Buffer;
  usedBytes: number;
  /** Whether another table uses the same buffer, which must then be copied before a change. */
  isShared?: boolean;
}

export class SegmentTable {
  readonly #rowBytes: number;
  readonly #groups = new Map<string, Group>();

  constructor(recordBytes: number) {
    this.#rowBytes = KEY_BYTES + recordBytes;
  }

  /** The returned record is valid only until the table is next changed. */
  get(name: string): Buffer | null {
    const group = isPackableSegmentName(name) ? this.#groups.get(groupOf(name)) : undefined;
    if (group === undefined) return null;
    const { at, isFound } = this.#search(group, keyOf(name));
    return isFound ? group.rows.subarray(at + KEY_BYTES, at + this.#rowBytes) : null;
  }

  /** The name must satisfy `isPackableSegmentName`. */
  set(name: string, record: Buffer): void {
    const group = this.#groups.get(groupOf(name)) ?? { rows: Buffer.alloc(0), usedBytes: 0 };
    this.#groups.set(groupOf(name), group);
    unshare(group);
    const { at, isFound } = this.#search(group, keyOf(name));
    if (!isFound) {
      if (group.usedBytes === group.rows.length) {
        const rows = Buffer.alloc(group.usedBytes + GROWTH_ROWS * this.#rowBytes);
        group.rows.copy(rows);
        group.rows = rows;
      }
      group.rows.copyWithin(at + this.#rowBytes, at, group.usedBytes);
      group.usedBytes += this.#rowBytes;
      group.rows.writeUInt16BE(keyOf(name), at);
    }
    group.rows.set(record, at + KEY_BYTES);
  }

  delete(name: string): void {
    const group = isPackableSegmentName(name) ? this.#groups.get(groupOf(name)) : undefined;
    if (group === undefined) return;
    const { at, isFound } = this.#search(group, keyOf(name));
    if (!isFound) return;
    unshare(group);
    group.rows.copyWithin(at, at + this.#rowBytes, group.usedBytes);
    group.usedBytes -= this.#rowBytes;
    if (group.usedBytes === 0) this.#groups.delete(groupOf(name));
  }

  /** Saves memory by using `other`'s buffer for the name's group, if its contents are the same. */
  shareWith(other: SegmentTable, name: string): void {
    const [own, theirs] = [this.#groups.get(groupOf(name)), other.#groups.get(groupOf(name))];
    if (own === undefined || own.usedBytes !== theirs?.usedBytes) return;
    if (own.rows.compare(theirs.rows, 0, own.usedBytes, 0, own.usedBytes) !== 0) return;
    [own.rows, own.isShared, theirs.isShared] = [theirs.rows, true, true];
  }

  /** The distinct prefixes of 16 characters, unordered. */
  groups(): Iterable<string> {
    return this.#groups.keys();
  }

  /** The names with one of these prefixes, in ascending order. */
  names(prefix: string): string[] {
    const group = this.#groups.get(prefix);
    if (group === undefined) return [];
    return Array.from({ length: group.usedBytes / this.#rowBytes }, (_, index) => {
      const key = group.rows.readUInt16BE(index * this.#rowBytes);
      return prefix + key.toString(16).toUpperCase().padStart(8, '0');
    });
  }

  /** Finds the offset of a key's row, or the offset at which it would be inserted. */
  #search({ rows, usedBytes }: Group, key: number): { at: number; isFound: boolean } {
    let [low, high] = [0, usedBytes / this.#rowBytes];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (rows.readUInt16BE(middle * this.#rowBytes) < key) low = middle + 1;
      else high = middle;
    }
    const at = low * this.#rowBytes;
    return { at, isFound: at < usedBytes && rows.readUInt16BE(at) === key };
  }
}

function unshare(group: Group): void {
  if (group.isShared === true) [group.rows, group.isShared] = [Buffer.from(group.rows), false];
}

const groupOf = (name: string): string => name.slice(0, GROUP_LENGTH);
const keyOf = (name: string): number => parseInt(name.slice(GROUP_LENGTH), 16);
