/** Builds valid WAL records whose content is independent of the timeline. */

/** Layout: `XLogRecord` in access/xlogrecord.h. */
const RECORD_BYTES = 24;
const CRC_OFFSET = 20;
/** `switch` ends a segment, `noop` does nothing (catalog/pg_control.h). */
const KINDS = { switch: 0x40, noop: 0x20 } as const;

/** Builds a record that recovery accepts as the successor of the record at `previous`. */
export function forgedRecord(kind: keyof typeof KINDS, previous: bigint): Buffer {
  const record = Buffer.alloc(RECORD_BYTES);
  record.writeUInt32LE(RECORD_BYTES, 0);
  record.writeBigUInt64LE(previous, 8);
  record.writeUInt8(KINDS[kind], 16);
  record.writeUInt32LE(crc32c(record.subarray(0, CRC_OFFSET)), CRC_OFFSET);
  return record;
}

/** Computes CRC-32C one bit at a time, which is fast enough for a few bytes. */
export function crc32c(bytes: Buffer): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ ((crc & 1) === 1 ? 0x82f63b78 : 0);
  }
  return (crc ^ 0xffffffff) >>> 0;
}
