/**
 * CRC-32C, the checksum of WAL records and of the files in tar backups. The functions work on the raw state, which starts as
 * `CRC32C_START` and is inverted at the end.
 */

/** The polynomial in reflected form. */
const POLYNOMIAL = 0x82f63b78 | 0;
export const CRC32C_START = -1;

const timesX = (value: number): number => (value >>> 1) ^ (value & 1 ? POLYNOMIAL : 0);

/** Row n has the effect of a byte that is followed by n more bytes. */
const TABLE = Int32Array.from({ length: 16 * 256 }, (_, index) => {
  let value = index & 0xff;
  for (let bits = 8 * ((index >> 8) + 1); bits > 0; bits -= 1) value = timesX(value);
  return value;
});

const lookUpWord = (table: Int32Array, word: number, row: number): number =>
  (table[row + 768 + (word & 0xff)] ?? 0) ^
  (table[row + 512 + ((word >>> 8) & 0xff)] ?? 0) ^
  (table[row + 256 + ((word >>> 16) & 0xff)] ?? 0) ^
  (table[row + (word >>> 24)] ?? 0);

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

export function updateCrc32c(state: number, data: DataView, from: number, to: number): number {
  let value = state | 0;
  let at = from;
  const table = TABLE;
  for (; at + 16 <= to; at += 16) {
    value =
      lookUpWord(table, value ^ data.getInt32(at, true), 3072) ^
      lookUpWord(table, data.getInt32(at + 4, true), 2048) ^
      lookUpWord(table, data.getInt32(at + 8, true), 1024) ^
      lookUpWord(table, data.getInt32(at + 12, true), 0);
  }
  for (; at + 4 <= to; at += 4) value = lookUpWord(table, value ^ data.getInt32(at, true), 0);
  for (; at < to; at += 1) value = (value >>> 8) ^ (TABLE[(value ^ data.getUint8(at)) & 0xff] ?? 0);
  return value;
}

/** Continues `state` over `bytes` bytes whose own state, starting from zero, is `following`. */
export function joinCrc32c(state: number, following: number, bytes: number): number {
  let value = state;
  // Each byte multiplies the state by x^8.
  for (let left = bytes, factor = 1 << 23; left > 0; left >>>= 1) {
    if (left & 1) value = multiply(value, factor);
    factor = multiply(factor, factor);
  }
  return value ^ following;
}

function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = 31, term = b; bit >= 0; bit -= 1, term = timesX(term)) {
    if ((a >>> bit) & 1) product ^= term;
  }
  return product;
}
