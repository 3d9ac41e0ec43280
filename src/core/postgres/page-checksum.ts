/** Verifies the checksum of a data page (PostgreSQL: `checksum_impl.h` and `bufpage.c`). */

export const PAGE_BYTES = 8192;
export const PAGES_PER_FILE = 1024 ** 3 / PAGE_BYTES;
const LANES = 32;
const FNV_PRIME = 16_777_619;
/** The initial value of each lane. */
const BASES = Int32Array.of(
  ...[0x5b1f36e9, 0xb8525960, 0x02ab50aa, 0x1de66d2a, 0x79ff467a, 0x9bb9f8a3, 0x217e7cd2],
  ...[0x83e13d2c, 0xf8d4474f, 0xe39eb970, 0x42c6ae16, 0x993216fa, 0x7b093b5d, 0x98daff3c],
  ...[0xf718902a, 0x0b1c9cdb, 0xe58f764b, 0x187636bc, 0x5d7b3bb1, 0xe73de7de, 0x92bec979],
  ...[0xcca6c0b2, 0x304a0979, 0x85aa43d4, 0x783125bb, 0x6ca8eaa2, 0xe407eac6, 0x4b5cfc3e],
  ...[0x9fbf8c76, 0x15ca20be, 0xf2ca9fd3, 0x959bd756],
);
const CHECKSUM_OFFSET = 8;
const UPPER_OFFSET = 14;
const ZERO_PAGE = Buffer.alloc(PAGE_BYTES);

/**
 * `block` counts from the start of the relation, not of the file. The page must be aligned to four
 * bytes, and the machine must be little-endian.
 */
export function isPageIntact(page: Buffer, block: number): boolean {
  // A page that has not been initialized has no checksum.
  if (page.readUInt16LE(UPPER_OFFSET) === 0) return page.equals(ZERO_PAGE);
  const words = new Int32Array(page.buffer, page.byteOffset, PAGE_BYTES / 4);
  let result = block;
  for (let lane = 0; lane < LANES; lane += 1) {
    let sum = BASES[lane] ?? 0;
    for (let index = lane; index < words.length; index += LANES) {
      const word = words[index] ?? 0;
      sum = mix(sum, index === CHECKSUM_OFFSET / 4 ? word & 0xffff0000 : word);
    }
    result ^= mix(mix(sum, 0), 0);
  }
  return ((result >>> 0) % 65_535) + 1 === page.readUInt16LE(CHECKSUM_OFFSET);
}

function mix(sum: number, word: number): number {
  const value = sum ^ word;
  return Math.imul(value, FNV_PRIME) ^ (value >>> 17);
}
