/** Decodes commit records (access/xact.h). pg_waldump omits the hashes of their invalidations. */
import { type CatalogCommit } from '../../core/backups/restore/drop-candidates';
import { formatLsn } from '../../core/postgres/lsn';
import { alignWalOffset, WAL_PAGE_BYTES, WAL_RECORD_HEADER } from '../../core/postgres/wal-layout';
import { headerAt } from './tablespace-records';

/** `xl_rmid` and `xl_info`. The mask omits `XLOG_XACT_HAS_INFO`. */
const TYPE = { mask: 0xff70, commit: 0x0100, commitPrepared: 0x0130, lock: 0x0800, hasInfo: 0x80 };
const HAS = { subxacts: 2, files: 4, invalidations: 8, prepared: 16, stats: 256 };
/** The lengths of the headers of the top-level transaction, the origin, and long or short data. */
const HEADER_BYTES: Readonly<Record<number, number>> = { 252: 5, 253: 3, 254: 5, 255: 2 };
const RELCACHE_MESSAGE = -2;

/** The result takes consecutive segments, and returns the catalog changes that end in each. */
export function createCommitReader(version: number) {
  const locks = new Map<number, number[]>();
  let [pieces, missing, start] = [[] as Buffer[], 0, 0n];
  let previous: bigint | undefined;
  return function* read(segment: Buffer, number: number): Generator<CatalogCommit> {
    for (let page = 0; page < segment.length; page += WAL_PAGE_BYTES) {
      const { position, left } = headerAt(segment, page);
      // A crash can cut a record off, and the first segment can begin with the rest of a record.
      if (left !== missing) missing = 0;
      for (let at = position + alignWalOffset(left - missing); at < page + WAL_PAGE_BYTES;) {
        if (missing === 0) [pieces, start] = [[], BigInt(number * segment.length) + BigInt(at)];
        missing ||= segment.readUInt32LE(at);
        if (missing === 0) return;
        const end = Math.min(at + missing, page + WAL_PAGE_BYTES);
        pieces.push(segment.subarray(at, end));
        [missing, at] = [missing - (end - at), alignWalOffset(end)];
        if (missing > 0) break;
        const record = Buffer.concat(pieces);
        const link = record.readBigUInt64LE(WAL_RECORD_HEADER.previousAt);
        if (link !== (previous ?? link)) throw new Error(`WAL is lost before ${formatLsn(start)}`);
        previous = start;
        const commit = decode(record, version, locks);
        if (commit !== null) yield { ...commit, lsn: formatLsn(start) };
      }
    }
  };
}

/** `locks` tracks the relations that each running transaction has locked exclusively. */
function decode(record: Buffer, version: number, locks: Map<number, number[]>) {
  const info = record.readUInt16LE(WAL_RECORD_HEADER.infoAt);
  if (![TYPE.commit, TYPE.commitPrepared, TYPE.lock].includes(info & TYPE.mask)) return null;
  let at: number = WAL_RECORD_HEADER.bytes;
  for (let id = 0; id < 254; at += HEADER_BYTES[id] ?? NaN) id = record.readUInt8(at);
  const take = (bytes: number): Buffer => record.subarray(at, (at += bytes));
  const takeArray = (bytes: number, isPresent = 1): Buffer[] =>
    Array.from({ length: isPresent && take(4).readUInt32LE() }, () => take(bytes));
  if ((info & TYPE.mask) === TYPE.lock) {
    for (const lock of takeArray(12)) {
      const held = locks.get(lock.readUInt32LE()) ?? [];
      locks.set(lock.readUInt32LE(), held);
      held.push(lock.readUInt32LE(8));
    }
    return null;
  }
  const atMs = Date.UTC(2000, 0, 1) + Number(take(8).readBigInt64LE() / 1000n);
  const parts = (info & TYPE.hasInfo) === 0 ? 0 : take(4).readUInt32LE();
  if ((parts & HAS.invalidations) === 0) return null;
  const database = take(8).readUInt32LE();
  const subxacts = takeArray(4, parts & HAS.subxacts).map((each) => each.readUInt32LE());
  const files = takeArray(12, parts & HAS.files).map((each) => each.readUInt32LE(8));
  takeArray(version < 18 ? 12 : 16, parts & HAS.stats);
  const messages = takeArray(16).map((each) => [each.readInt8(), each.readUInt32LE(8)] as const);
  const xid = (parts & HAS.prepared) === 0 ? record.readUInt32LE(4) : take(4).readUInt32LE();
  const locked = [xid, ...subxacts].flatMap((each) => locks.get(each) ?? []);
  for (const each of [xid, ...subxacts]) locks.delete(each);
  const changed = messages.flatMap(([id, oid]) => (id === RELCACHE_MESSAGE ? oid : []));
  return { xid, atMs, database, files, locked, changed, messages };
}
