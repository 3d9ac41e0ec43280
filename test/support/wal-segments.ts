/** Builds valid WAL segments. `wal-check.test.ts` checks the same format against PostgreSQL. */
import { type WalOrigin } from '../../src/core/backups/archive/segment-scanner';
import { updateCrc32c, viewOf } from '../../src/core/postgres/crc32c';

const PAGE = 8192;

export interface BuiltWal {
  readonly segments: readonly Buffer[];
  /** The ranges that a check must cover, counted from the start of the first segment. */
  readonly pieces: readonly { readonly at: number; readonly bytes: number }[];
}

/** Writes records with these amounts of data, and then a switch record. The first record links to `link`. */
export function buildWal(
  { systemIdentifier, segmentBytes }: WalOrigin,
  { timeline, number }: { timeline: number; number: number },
  sizes: readonly number[] = [],
  link = 0,
): BuiltWal {
  const segments: Buffer[] = [];
  const pieces: { at: number; bytes: number }[] = [];
  let [at, previous] = [0, link];
  const beginPage = (remaining: number): void => {
    const isLong = at % segmentBytes === 0;
    if (isLong) segments.push(Buffer.alloc(segmentBytes));
    const page = segments.at(-1)!.subarray(at % segmentBytes);
    page.writeUInt16LE(0xd118);
    page.writeUInt16LE((isLong ? 2 : 0) + (remaining > 0 ? 1 : 0), 2);
    page.writeUInt32LE(timeline, 4);
    page.writeBigUInt64LE(BigInt(number * segmentBytes + at), 8);
    page.writeUInt32LE(remaining, 16);
    pieces.push({ at, bytes: remaining > 0 ? 20 : 16 });
    if (isLong) {
      page.writeBigUInt64LE(BigInt(systemIdentifier), 24);
      page.writeUInt32LE(segmentBytes, 32);
      page.writeUInt32LE(PAGE, 36);
      pieces.push({ at: at + 24, bytes: 16 });
    }
    at += isLong ? 40 : 24;
  };
  for (const [index, size] of [...sizes, 0].entries()) {
    if (at % PAGE === 0) beginPage(0);
    const record = Buffer.alloc(24 + size, `record ${index}`);
    record.writeUInt32LE(record.length);
    record.writeBigUInt64LE(BigInt(previous), 8);
    record.writeUInt32LE(index === sizes.length ? 0x40 : 0x1500, 16);
    const data = updateCrc32c(-1, viewOf(record), 24, record.length);
    record.writeInt32LE(~updateCrc32c(data, viewOf(record), 0, 20), 20);
    previous = number * segmentBytes + at;
    for (let done = 0; done < record.length;) {
      if (at % PAGE === 0) beginPage(record.length - done);
      const bytes = record.copy(
        segments.at(-1)!,
        at % segmentBytes,
        done,
        done + PAGE - (at % PAGE),
      );
      pieces.push({ at, bytes });
      [at, done] = [at + bytes, done + bytes];
    }
    at = Math.ceil(at / 8) * 8;
  }
  return { segments, pieces };
}

export function withFlippedByte(segment: Buffer, offset: number): Buffer {
  const copy = Buffer.from(segment);
  if (offset >= 0 && offset < copy.length) copy.writeUInt8(copy.readUInt8(offset) ^ 0xff, offset);
  return copy;
}
