/** Writes a zip file with one uncompressed entry (APPNOTE.TXT, section 4.3). */
import { crc32 } from 'node:zlib';

const short = (value: number): Buffer => Buffer.from(Uint16Array.of(value).buffer);
const long = (value: number): Buffer => Buffer.from(Uint32Array.of(value).buffer);

export function zip(name: string, contents: Buffer): Buffer {
  const size = long(contents.length);
  const entry = [short(10), Buffer.alloc(8), long(crc32(contents)), size, size, short(name.length)];
  const local = Buffer.concat([long(0x04034b50), ...entry, short(0), Buffer.from(name), contents]);
  const central = Buffer.concat([
    long(0x02014b50),
    short(10),
    ...entry,
    Buffer.alloc(16),
    Buffer.from(name),
  ]);
  const end = [
    long(0x06054b50),
    long(0),
    short(1),
    short(1),
    long(central.length),
    long(local.length),
    short(0),
  ];
  return Buffer.concat([local, central, ...end]);
}
