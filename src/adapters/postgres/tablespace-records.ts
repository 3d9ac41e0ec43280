/**
 * Removes tablespace locations from WAL before it is replayed by a temporary copy of a server that
 * runs alongside the original. A CREATE TABLESPACE record contains an absolute path, and the
 * original server's files are already at that path. If the path is an empty string, PostgreSQL
 * creates the tablespace inside the data directory instead (tablespace.c,
 * `create_tablespace_directories`).
 *
 * The WAL format is defined in access/xlogrecord.h and access/xlog_internal.h. Each page has a
 * header, records can span pages, and a record's CRC-32C covers everything except the checksum
 * field.
 */
import {
  alignWalOffset,
  WAL_LONG_PAGE_HEADER,
  WAL_PAGE_FLAGS,
  WAL_PAGE_HEADER,
  WAL_RECORD_HEADER,
  WAL_RECORD_TYPES,
} from '../../core/postgres/wal-layout';
import { computeRecordChecksum } from '../../core/backups/archive/segment-scanner';
import { CRC32C_START, updateCrc32c, viewOf } from '../../core/postgres/crc32c';
import { type Tablespace } from '../stored/tablespace-locations';

/** The result of scanning one segment. */
export interface TablespaceScanResult {
  readonly tablespaces: readonly Tablespace[];
  /**
   * The first part of a record that continues in the next segment. Null if there is no such record,
   * or if it is too large to be a CREATE TABLESPACE record.
   */
  readonly unfinished: Buffer | null;
}

/**
 * The reserved block IDs (`XLR_BLOCK_ID_*`). In a WAL record, the optional replication origin and
 * transaction ID come before the main data length.
 */
const BLOCK = { short: 255, long: 254, origin: 253, transaction: 252 };
/** An upper bound on the size of a CREATE TABLESPACE record. */
const SMALL_BYTES = 4096;

interface Piece {
  readonly at: number;
  readonly bytes: number;
}

/**
 * Clears the tablespace locations in a segment, in place. `before` is the `unfinished` result for
 * the previous segment. Throws if a CREATE TABLESPACE record spans both segments, because
 * PostgreSQL may already have read the first part of the record.
 */
export function stripTablespaceLocations(
  segment: Buffer,
  before: Buffer | null,
): TablespaceScanResult {
  const tablespaces: Tablespace[] = [];
  const magic = segment.readUInt16LE(WAL_PAGE_HEADER.magicAt);
  if (magic === 0) return { tablespaces, unfinished: null };
  const pageBytes = segment.readUInt32LE(WAL_LONG_PAGE_HEADER.pageBytesAt);
  const { position: first, left } = headerAt(segment, 0);
  const rest = collect(segment, { at: first, left, pageBytes });
  if (before !== null && left > 0) refuseCreate(joinPieces(segment, rest.pieces, before));
  for (let at = alignWalOffset(rest.end); at < segment.length;) {
    if (at % pageBytes === 0) {
      if (segment.readUInt16LE(at + WAL_PAGE_HEADER.magicAt) !== magic) break;
      at = headerAt(segment, at).position;
    }
    const bytes = segment.readUInt32LE(at + WAL_RECORD_HEADER.lengthAt);
    if (bytes < WAL_RECORD_HEADER.bytes) break;
    const { pieces, end, state } = collect(segment, { at, left: bytes, pageBytes });
    const isSmall = bytes <= SMALL_BYTES;
    if (state === 'continued') {
      return { tablespaces, unfinished: isSmall ? Buffer.from(joinPieces(segment, pieces)) : null };
    }
    if (state === 'whole' && isSmall) {
      const record = joinPieces(segment, pieces);
      if (hasRecordType(record, WAL_RECORD_TYPES.switch)) break;
      tablespaces.push(...stripLocation(segment, pieces, record));
    }
    at = alignWalOffset(end);
  }
  return { tablespaces, unfinished: null };
}

function refuseCreate(record: Buffer): void {
  if (!isCreate(record)) return;
  const places = clearLocation(record).map(({ location }) => location);
  throw new Error(
    `the CREATE TABLESPACE record for ${places.join()} spans two WAL segments, ` +
      'so it cannot be replayed safely on the same node as the original server',
  );
}

function stripLocation(
  segment: Buffer,
  pieces: readonly Piece[],
  record: Buffer,
): readonly Tablespace[] {
  if (!isCreate(record)) return [];
  const found = clearLocation(record);
  let from = 0;
  for (const { at, bytes } of pieces) {
    record.copy(segment, at, from, from + bytes);
    from += bytes;
  }
  return found;
}

/** Returns the offset after a page header, and the remaining length of any continued record. */
export function headerAt(segment: Buffer, at: number): { position: number; left: number } {
  const { infoAt, remainingLengthAt } = WAL_PAGE_HEADER;
  const { isLong, isContinued } = WAL_PAGE_FLAGS;
  const info = segment.readUInt16LE(at + infoAt);
  return {
    position: at + ((info & isLong) === 0 ? WAL_PAGE_HEADER : WAL_LONG_PAGE_HEADER).bytes,
    left: (info & isContinued) === 0 ? 0 : segment.readUInt32LE(at + remainingLengthAt),
  };
}

interface RecordExtent {
  readonly pieces: readonly Piece[];
  readonly end: number;
  /**
   * Whether the record is complete (`whole`), continues in the next segment (`continued`), or was
   * truncated by a crash (`aborted`). After an aborted record, the next page starts with a new
   * record.
   */
  readonly state: 'whole' | 'continued' | 'aborted';
}

/** Returns the byte ranges of a record, one per page. */
function collect(
  segment: Buffer,
  { at, left, pageBytes }: { at: number; left: number; pageBytes: number },
): RecordExtent {
  const pieces: Piece[] = [];
  for (let [position, wanted] = [at, left]; ;) {
    const bytes = Math.min(wanted, pageBytes - (position % pageBytes));
    pieces.push({ at: position, bytes });
    wanted -= bytes;
    position += bytes;
    if (wanted === 0) return { pieces, end: position, state: 'whole' };
    if (position >= segment.length) return { pieces, end: position, state: 'continued' };
    const header = headerAt(segment, position);
    if (header.left !== wanted) return { pieces, end: position, state: 'aborted' };
    position = header.position;
  }
}

/**
 * Joins the pieces of a record into one buffer. Most records have only one piece, which is returned
 * without copying.
 */
function joinPieces(segment: Buffer, pieces: readonly Piece[], before?: Buffer): Buffer {
  const parts = pieces.map(({ at, bytes }) => segment.subarray(at, at + bytes));
  const [only] = parts;
  if (before === undefined && parts.length === 1 && only !== undefined) return only;
  return Buffer.concat([...(before === undefined ? [] : [before]), ...parts]);
}

const hasRecordType = (record: Buffer, type: number): boolean =>
  record.length >= WAL_RECORD_HEADER.bytes &&
  (record.readUInt16LE(WAL_RECORD_HEADER.infoAt) & WAL_RECORD_TYPES.mask) === type;

/**
 * Whether the record is a CREATE TABLESPACE record with a valid checksum. Corrupt records are
 * ignored because PostgreSQL never replays them.
 */
const isCreate = (record: Buffer): boolean =>
  hasRecordType(record, WAL_RECORD_TYPES.createTablespace) &&
  record.readUInt32LE(WAL_RECORD_HEADER.checksumAt) === computeChecksum(record);

/**
 * Clears the record's location in place, updates its checksum, and returns the original location.
 */
function clearLocation(record: Buffer): readonly Tablespace[] {
  let at = WAL_RECORD_HEADER.bytes;
  if (record[at] === BLOCK.origin) at += 3;
  if (record[at] === BLOCK.transaction) at += 5;
  if (record[at] === BLOCK.short) at += 2;
  else if (record[at] === BLOCK.long) at += 5;
  else throw new Error('the WAL record for CREATE TABLESPACE has an unrecognized format');
  const oid = String(record.readUInt32LE(at));
  const path = record.subarray(at + 4);
  const location = path.toString('utf8', 0, Math.max(path.indexOf(0), 0));
  path.fill(0);
  record.writeUInt32LE(computeChecksum(record), WAL_RECORD_HEADER.checksumAt);
  return location === '' ? [] : [{ oid, location }];
}

function computeChecksum(record: Buffer): number {
  const view = viewOf(record);
  const data = updateCrc32c(CRC32C_START, view, WAL_RECORD_HEADER.bytes, record.length);
  return computeRecordChecksum(view, data) >>> 0;
}
