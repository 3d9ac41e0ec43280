/** Opens a dump file, and recognizes its format by its contents. */
import { createReadStream } from 'node:fs';
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer as readAll } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { pack } from 'tar-stream';
import {
  ARCHIVE_HEAD_BYTES,
  findArchiveDamage,
  isArchive,
} from '../../core/dump-file/archive-header';
import { errorMessage } from '../../core/errors';
import { createLoadError } from '../../adapters/postgres/load/client';

export type DumpInput =
  | { readonly format: 'sql'; readonly bytes: AsyncIterable<Buffer> }
  | { readonly format: 'custom' | 'tar'; readonly bytes: AsyncIterable<Buffer> }
  /** `bytes` is a tar archive of the directory, whose files have `size` bytes in all. */
  | { readonly format: 'directory'; readonly bytes: AsyncIterable<Buffer>; readonly size: number };

const TAR_HEADER_BYTES = 512;
const HEAD_BYTES = TAR_HEADER_BYTES + ARCHIVE_HEAD_BYTES;
/** SQL has no zero byte this close to its start. */
const TEXT_BYTES = 512;
const OTHER_COMPRESSION: Readonly<Record<string, RegExp>> = {
  zstd: /^28b52ffd/,
  xz: /^fd377a585a00/,
  bzip2: /^425a683.314159/,
  lz4: /^04224d18/,
};
const UTF16_MARKS: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' };

export async function openDumpPath(path: string): Promise<DumpInput> {
  if (!(await stat(path)).isDirectory()) return await openDumpStream(createReadStream(path));
  const names = await readdir(path);
  if (!names.includes('toc.dat')) {
    throw createLoadError('the directory is not a dump, because it has no toc.dat');
  }
  assertIntactHeader(await readAll(createReadStream(join(path, 'toc.dat'), { end: HEAD_BYTES })));
  const files: { readonly name: string; readonly size: number }[] = [];
  for (const name of names) {
    const stats = await stat(join(path, name));
    if (/^\d+\.dat$/.test(name)) await assertCompleteTableData(join(path, name), stats.size);
    if (stats.isFile()) files.push({ name, size: stats.size });
  }
  const size = files.reduce((sum, file) => sum + file.size, 0);
  return { format: 'directory', size, bytes: packFiles(path, files) };
}

function assertIntactHeader(head: Buffer): void {
  const damage = isArchive(head) ? findArchiveDamage(head) : null;
  if (damage !== null) throw createLoadError(damage);
}

/** pg_restore accepts an uncompressed data file that is cut off at the end of a row. */
async function assertCompleteTableData(path: string, size: number): Promise<void> {
  const file = await open(path);
  const { buffer } = await file
    .read(Buffer.alloc(2), 0, 2, Math.max(size - 2, 0))
    .finally(() => file.close());
  if (size === 0 || buffer.toString() !== '\n\n') throw createLoadError(`${path} is truncated`);
}

async function* packFiles(
  directory: string,
  files: readonly { readonly name: string; readonly size: number }[],
): AsyncIterable<Buffer> {
  const archive = pack();
  const fill = async (): Promise<void> => {
    for (const file of files) {
      await pipeline(createReadStream(join(directory, file.name)), archive.entry(file));
    }
    archive.finalize();
  };
  fill().catch((error: unknown) => archive.destroy(createLoadError(errorMessage(error))));
  yield* archive as AsyncIterable<Buffer>;
}

export async function openDumpStream(stream: AsyncIterable<Buffer>): Promise<DumpInput> {
  const { head, bytes } = await peek(stream);
  const hex = head.toString('hex');
  if (hex.startsWith('1f8b')) return await openDumpStream(gunzip(bytes));
  const [program] = Object.entries(OTHER_COMPRESSION).find(([, magic]) => magic.test(hex)) ?? [];
  if (program !== undefined) {
    throw createLoadError(
      `it is compressed with ${program}; pipe the output of ${program} -dc into pgswarm load, with - as the file name`,
    );
  }
  if (isArchive(head)) {
    assertIntactHeader(head);
    return { format: 'custom', bytes };
  }
  if (head.toString('latin1', 257, 262) === 'ustar') {
    // pg_dump writes the table of contents first.
    assertIntactHeader(head.subarray(TAR_HEADER_BYTES));
    return { format: 'tar', bytes };
  }
  const encoding = UTF16_MARKS[hex.slice(0, 4)];
  if (encoding !== undefined) return { format: 'sql', bytes: transcode(bytes, encoding) };
  if (head.subarray(0, TEXT_BYTES).includes(0)) {
    throw createLoadError('it is neither SQL nor an archive of pg_dump');
  }
  return { format: 'sql', bytes };
}

/** Reads the first bytes without consuming them, except for a UTF-8 byte order mark. */
async function peek(
  stream: AsyncIterable<Buffer>,
): Promise<{ readonly head: Buffer; readonly bytes: AsyncIterable<Buffer> }> {
  const iterator = stream[Symbol.asyncIterator]();
  let read = Buffer.alloc(0);
  while (read.length < HEAD_BYTES) {
    const next = await iterator.next();
    if (next.done === true) break;
    read = Buffer.concat([read, next.value]);
  }
  async function* bytes(): AsyncIterable<Buffer> {
    yield read.subarray(read.toString('hex', 0, 3) === 'efbbbf' ? 3 : 0);
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { head: read.subarray(0, HEAD_BYTES), bytes: bytes() };
}

async function* gunzip(bytes: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  const output = createGunzip();
  pipeline(bytes, output).catch((error: unknown) => output.destroy(new Error(errorMessage(error))));
  try {
    yield* output as AsyncIterable<Buffer>;
  } catch (error) {
    throw createLoadError(`it is truncated or damaged (gzip: ${errorMessage(error)})`);
  }
}

/** Windows PowerShell writes UTF-16 when the output of pg_dump is redirected to a file. */
async function* transcode(bytes: AsyncIterable<Buffer>, encoding: string): AsyncIterable<Buffer> {
  const decoder = new TextDecoder(encoding);
  for await (const chunk of bytes) yield Buffer.from(decoder.decode(chunk, { stream: true }));
}
