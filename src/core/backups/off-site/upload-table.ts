/**
 * Holds the uploads in the off-site index. Almost every entry is a WAL segment with one complete
 * upload, and these entries are packed into 33 bytes each.
 */
import {
  isPackableSegmentName,
  PACKED_VERSION_BYTES,
  packStoredVersion,
  SegmentTable,
  unpackStoredSegment,
} from '../archive/segment-table';
import { formatRemoteWalName, parseRemoteWalName } from './items';

/** Whether an upload can be decrypted with the current key, with an old key, or not at all. */
export type EncryptionKeyState = 'current' | 'old' | 'unreadable';

/** The state of a single upload of a file or backup at the time it was looked up. */
export interface FileUpload {
  readonly item: string;
  readonly id: string;
  /** Which key can decrypt this upload, or null if that is not known yet. */
  readonly key: EncryptionKeyState | null;
  /** The number of consecutive parts that are stored, starting at part 0. */
  readonly parts: number;
  /** The indexes of stored parts that follow a missing part. */
  readonly partsAfterGap: Set<number> | null;
  /** The index of the final part, if it has been seen. */
  readonly last: number | null;
  /** The payload size of the final part, if known. */
  readonly finalBytes: number | null;
  /** The index of a part that is known to be damaged. */
  readonly damagedPart: number | null;
}

const KEY_STATES = [null, 'current', 'old', 'unreadable'] as const;
const ID = /^[0-9a-f]{16}$/;
/** Offsets of the fields that follow the hash and compression method. */
const ID_AT = PACKED_VERSION_BYTES;
const KEY_AT = ID_AT + 8;
const PARTS_AT = KEY_AT + 1;
const FINAL_BYTES_AT = PARTS_AT + 1;
const RECORD_BYTES = FINAL_BYTES_AT + 4;
const MAX_PARTS = 255;
const MAX_FINAL_BYTES = 2 ** 31 - 1;

export class UploadTable {
  readonly #packed = new SegmentTable(RECORD_BYTES);
  readonly #other = new Map<string, readonly FileUpload[]>();

  get(entry: string): readonly FileUpload[] {
    const record = this.#packed.get(entry);
    return record === null ? (this.#other.get(entry) ?? []) : [unpack(entry, record)];
  }

  /** Stores an entry's uploads. An empty list deletes the entry. */
  set(entry: string, runs: readonly FileUpload[]): void {
    const [run] = runs;
    const record = run !== undefined && runs.length === 1 ? pack(entry, run) : null;
    if (record === null) this.#packed.delete(entry);
    else this.#packed.set(entry, record);
    if (record === null && runs.length > 0) this.#other.set(entry, runs);
    else this.#other.delete(entry);
  }

  /** Shares memory with an earlier table if the entries near this one are the same in both. */
  shareWith(previous: UploadTable, entry: string): void {
    this.#packed.shareWith(previous.#packed, entry);
  }

  /** Yields the entries in ascending order. Entries that change meanwhile may be skipped. */
  *keys(): Generator<string> {
    const other = [...this.#other.keys()].sort().reverse();
    for (const group of [...this.#packed.groups()].sort()) {
      for (const name of this.#packed.names(group)) {
        while ((other.at(-1) ?? name) < name) yield* other.splice(-1);
        if (other.at(-1) !== name) yield name;
      }
    }
    yield* other.reverse();
  }
}

/** Returns null unless `unpack` would reproduce the upload exactly. */
function pack(entry: string, run: FileUpload): Buffer | null {
  if (!isPackableSegmentName(entry) || !hasPackableState(run)) return null;
  const stored = parseRemoteWalName(run.item);
  if (stored === null || formatRemoteWalName(stored) !== run.item) return null;
  const record = Buffer.allocUnsafe(RECORD_BYTES);
  record.set(packStoredVersion(stored));
  record.write(run.id, ID_AT, 'hex');
  record.writeUInt8(KEY_STATES.indexOf(run.key), KEY_AT);
  record.writeUInt8(run.parts, PARTS_AT);
  record.writeInt32BE(run.finalBytes ?? -1, FINAL_BYTES_AT);
  return record;
}

function hasPackableState({
  id,
  parts,
  partsAfterGap,
  last,
  finalBytes,
  damagedPart,
}: FileUpload): boolean {
  const isIntact = last === parts - 1 && partsAfterGap === null && damagedPart === null;
  const isInRange =
    parts <= MAX_PARTS &&
    (finalBytes === null || (finalBytes >= 0 && finalBytes <= MAX_FINAL_BYTES));
  return isIntact && isInRange && ID.test(id);
}

function unpack(entry: string, record: Buffer): FileUpload {
  const parts = record.readUInt8(PARTS_AT);
  const finalBytes = record.readInt32BE(FINAL_BYTES_AT);
  return {
    item: formatRemoteWalName(unpackStoredSegment(entry, record)),
    id: record.toString('hex', ID_AT, KEY_AT),
    key: KEY_STATES[record.readUInt8(KEY_AT)] ?? null,
    parts,
    partsAfterGap: null,
    last: parts - 1,
    finalBytes: finalBytes < 0 ? null : finalBytes,
    damagedPart: null,
  };
}
