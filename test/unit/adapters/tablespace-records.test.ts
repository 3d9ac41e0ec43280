/** Tests the removal of tablespace locations from WAL records at any offset in a segment. */
import { expect } from 'chai';
import { stripTablespaceLocations } from '../../../src/adapters/postgres/tablespace-records';

const PAGE_BYTES = 8192;
const SEGMENT_BYTES = 4 * PAGE_BYTES;
const LOCATION = '/var/lib/pgswarm/data/tablespaces/fast';

/** Computes CRC-32C one bit at a time. */
function crc(data: Buffer): number {
  let value = 0xffffffff;
  for (const byte of data) {
    value ^= byte;
    for (let bit = 0; bit < 8; bit += 1) value = (value >>> 1) ^ (value & 1 ? 0x82f63b78 : 0);
  }
  return ~value >>> 0;
}

function record(manager: number, info: number, data: Buffer): Buffer {
  const header = Buffer.alloc(24);
  const body = Buffer.concat([Buffer.from([255, data.length]), data]);
  header.writeUInt32LE(header.length + body.length, 0);
  header[16] = info;
  header[17] = manager;
  header.writeUInt32LE(crc(Buffer.concat([body, header.subarray(0, 20)])), 20);
  return Buffer.concat([header, body]);
}

function createTablespace(location: string): Buffer {
  const oid = Buffer.alloc(4);
  oid.writeUInt32LE(16400);
  return record(5, 0, Buffer.concat([oid, Buffer.from(`${location}\0`)]));
}

const filler = (bytes: number): Buffer => record(10, 0, Buffer.alloc(bytes, 'x'));

/**
 * Lays out records as PostgreSQL does, aligned to 8 bytes and continuing after each page header.
 */
function write(records: readonly Buffer[], segments: number): Buffer {
  const wal = Buffer.alloc(segments * SEGMENT_BYTES);
  const beginPage = (at: number, left: number): number => {
    const isFirst = at % SEGMENT_BYTES === 0;
    wal.writeUInt16LE(0xd116, at);
    wal.writeUInt16LE((left > 0 ? 1 : 0) + (isFirst ? 2 : 0), at + 2);
    wal.writeBigUInt64LE(BigInt(at), at + 8);
    wal.writeUInt32LE(left, at + 16);
    if (!isFirst) return at + 24;
    wal.writeUInt32LE(SEGMENT_BYTES, at + 32);
    wal.writeUInt32LE(PAGE_BYTES, at + 36);
    return at + 40;
  };
  let at = 0;
  for (const each of records) {
    at = Math.ceil(at / 8) * 8;
    for (let done = 0; done < each.length;) {
      if (at % PAGE_BYTES === 0) at = beginPage(at, done === 0 ? 0 : each.length - done);
      const part = each.subarray(done, done + PAGE_BYTES - (at % PAGE_BYTES));
      part.copy(wal, at);
      at += part.length;
      done += part.length;
    }
  }
  return wal;
}

/** Returns filler records for about `bytes` bytes: 80-byte records, plus one for the remainder. */
const upTo = (bytes: number): readonly Buffer[] => [
  ...Array.from({ length: Math.floor(bytes / 80) }, () => filler(54)),
  ...(bytes % 80 < 32 ? [] : [filler((bytes % 80) - 26)]),
];

describe('removing tablespace locations from WAL', () => {
  it('clears the location at any record offset', () => {
    for (let before = 0; before < PAGE_BYTES + 400; before += 8) {
      const rest = [filler(100), createTablespace(''), filler(9000 % 250)];
      const wal = write([...upTo(before), createTablespace(LOCATION), ...rest], 1);
      const { tablespaces, unfinished } = stripTablespaceLocations(wal, null);
      expect(tablespaces, `after ${before} bytes`).to.deep.equal([
        { oid: '16400', location: LOCATION },
      ]);
      expect(unfinished).to.equal(null);
      const emptied = createTablespace(LOCATION);
      emptied.fill(0, emptied.length - LOCATION.length - 1);
      const body = Buffer.concat([emptied.subarray(24), emptied.subarray(0, 20)]);
      emptied.writeUInt32LE(crc(body), 20);
      expect(wal.equals(write([...upTo(before), emptied, ...rest], 1))).to.equal(true);
    }
  });

  it('fails if the record spans two segments', () => {
    const own = createTablespace(LOCATION);
    let refused = 0;
    for (let before = SEGMENT_BYTES - 400; before < SEGMENT_BYTES; before += 8) {
      const records = upTo(before);
      const wal = write([...records, own, filler(100)], 2);
      const isBegun = !write(records, 2)
        .subarray(0, SEGMENT_BYTES)
        .equals(wal.subarray(0, SEGMENT_BYTES));
      const [first, second] = [wal.subarray(0, SEGMENT_BYTES), wal.subarray(SEGMENT_BYTES)];
      const { tablespaces, unfinished } = stripTablespaceLocations(first, null);
      if (tablespaces.length > 0) {
        expect(stripTablespaceLocations(second, unfinished).tablespaces).to.deep.equal([]);
        continue;
      }
      if (!isBegun) {
        expect(stripTablespaceLocations(second, unfinished).tablespaces).to.have.length(1);
        continue;
      }
      expect(() => stripTablespaceLocations(second, unfinished), `${before}`).to.throw(
        `for ${LOCATION} spans two WAL segments`,
      );
      refused += 1;
    }
    expect(refused).to.be.greaterThan(5);
  });

  it('leaves empty segments and WAL without tablespace records unchanged', () => {
    const wal = write(upTo(20_000), 1);
    const before = Buffer.from(wal);
    expect(stripTablespaceLocations(wal, null)).to.deep.equal({
      tablespaces: [],
      unfinished: null,
    });
    expect(wal.equals(before)).to.equal(true);
    expect(stripTablespaceLocations(Buffer.alloc(SEGMENT_BYTES), null).tablespaces).to.deep.equal(
      [],
    );
  });
});
