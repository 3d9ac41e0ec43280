/** Opens a dump file, and recognizes its format by its contents. */
import { createReadStream } from 'node:fs';
import { mkdtemp, open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { pack } from 'tar-stream';
import {
  ARCHIVE_HEAD_BYTES,
  findArchiveDamage,
  isArchive,
} from '../../core/databases/dump-file/archive-header';
import { errorMessage } from '../../core/base/errors';
import { createLoadError, createUnsupportedInputError } from '../../adapters/postgres/load/client';
import {
  decompress,
  gunzip,
  peek,
  restoreLineFeeds,
  createReencodedError,
  type Bytes,
} from './streams';
import { unpack } from './unpack';

/** `contents` is the archive's table of contents, `toc.dat`. */
export type DumpInput =
  | { readonly format: 'sql'; readonly bytes: Bytes }
  | { readonly format: 'custom'; readonly bytes: Bytes }
  | { readonly format: 'tar'; readonly bytes: Bytes; readonly contents: Buffer }
  /** `bytes` is a tar archive of the directory, whose files have `size` bytes in all. */
  | {
      readonly format: 'directory';
      readonly bytes: Bytes;
      readonly contents: Buffer;
      readonly size: number;
    };

export interface InputContext {
  readonly createDirectory: () => Promise<string>;
}

/** A table of contents is held in memory. This is enough for about a million objects. */
export const MAX_CONTENTS_BYTES = 512 * 1024 ** 2;
const MAX_NESTING = 3;
/** pg_dump writes the table of contents first, with a fixed user and group (pg_backup_tar.c). */
const PG_DUMP_TAR = /^toc\.dat[^]{101}0*4000[\0 ]+0*2000[\0 ]/;
const SQL_HEADER = /^-- PostgreSQL database (?:cluster )?dump(\r?)\n/m;
const TAR_HEADER_BYTES = 512;
const HEAD_BYTES = TAR_HEADER_BYTES + ARCHIVE_HEAD_BYTES;
const OTHER_COMPRESSION: Readonly<Record<string, RegExp>> = {
  zstd: /^(28b52ffd|502a4d18)/,
  xz: /^fd377a585a00/,
  bzip2: /^425a683.314159/,
  lz4: /^04224d18/,
};
/** pg_dump writes neither a byte order mark nor UTF-16. */
const REENCODED = /^(\xff\xfe|\xfe\xff|\0?-\0-|\xef\xbb\xbf(PGDMP|[^]*-- PostgreSQL database ))/;

export async function openDumpPath(path: string, context: InputContext): Promise<DumpInput> {
  if (!(await stat(path)).isDirectory()) {
    return await openDumpStream(createReadStream(path), context);
  }
  const names = await readdir(path);
  if (!names.includes('toc.dat')) {
    throw createLoadError('the directory is not a dump, because it has no toc.dat');
  }
  const contents = await readFile(join(path, 'toc.dat'));
  assertIntactHeader(contents.subarray(0, HEAD_BYTES));
  const files: { readonly name: string; readonly size: number }[] = [];
  for (const name of names) {
    const stats = await stat(join(path, name));
    if (/^\d+\.dat$/.test(name)) await assertCompleteTableData(join(path, name), stats.size);
    if (stats.isFile()) files.push({ name, size: stats.size });
  }
  const size = files.reduce((sum, file) => sum + file.size, 0);
  return { format: 'directory', size, contents, bytes: packFiles(path, files) };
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

export async function openDumpStream(stream: Bytes, context: InputContext): Promise<DumpInput> {
  const { head, bytes } = await peek(stream, HEAD_BYTES);
  const hex = head.toString('hex');
  const [program] = Object.entries(OTHER_COMPRESSION).find(([, magic]) => magic.test(hex)) ?? [];
  if (hex.startsWith('1f8b')) return await openDumpStream(gunzip(bytes), context);
  if (program !== undefined) return await openDumpStream(decompress(bytes, program), context);
  if (isArchive(head)) {
    assertIntactHeader(head);
    return { format: 'custom', bytes };
  }
  const isTar = head.toString('latin1', 257, 262) === 'ustar';
  if (isTar && PG_DUMP_TAR.test(head.toString('latin1', 0, TAR_HEADER_BYTES))) {
    assertIntactHeader(head.subarray(TAR_HEADER_BYTES));
    const size = Number.parseInt(head.toString('latin1', 124, 136), 8);
    const whole = await peek(bytes, TAR_HEADER_BYTES + Math.min(size, MAX_CONTENTS_BYTES));
    return { format: 'tar', bytes: whole.bytes, contents: whole.head.subarray(TAR_HEADER_BYTES) };
  }
  if (isTar || hex.startsWith('504b0304')) {
    const path = await unpack(isTar ? 'tar' : 'zip', bytes, await context.createDirectory());
    return await openDumpPath(path, context);
  }
  return { format: 'sql', bytes: openSql(head.toString('latin1'), bytes) };
}

function openSql(start: string, bytes: Bytes): Bytes {
  if (start === '') throw createLoadError('it is empty');
  if (REENCODED.test(start)) throw createReencodedError('a byte order mark or is in UTF-16');
  const header = SQL_HEADER.exec(start);
  if (header === null) {
    throw createUnsupportedInputError('it is not the output of pg_dump or pg_dumpall');
  }
  return header[1] === '' ? bytes : restoreLineFeeds(bytes);
}

/** Provides temporary directories to `use`, and removes them afterwards. */
export async function withInputContext<T>(use: (context: InputContext) => Promise<T>): Promise<T> {
  const directories: string[] = [];
  const createDirectory = async (): Promise<string> => {
    if (directories.length === MAX_NESTING) {
      throw createLoadError('it has too many archives within each other');
    }
    const path = await mkdtemp(join(tmpdir(), 'pgswarm-load-'));
    directories.push(path);
    return path;
  };
  try {
    return await use({ createDirectory });
  } finally {
    for (const path of directories) await rm(path, { recursive: true, force: true });
  }
}
