/** Reads the pages of a running server's tables and indexes, and verifies their checksums. */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isPageIntact, PAGE_BYTES, PAGES_PER_FILE } from '../../core/postgres/page-checksum';
import { fallbackIfNotFound } from '../files/missing';
import { type PageAddress } from '../../core/databases/activity/corruption';
import { withOpenFile } from '../files/open-file';

export interface CheckedPages {
  /** The number of complete pages that were read, which is lower at the end of the file. */
  readonly count: number;
  readonly damaged: readonly PageAddress[];
}

/** A file of the main fork. The other forks can be rebuilt, and may be torn after a crash. */
const RELATION_FILE = /^\d+(\.\d+)?$/;
/** A page that PostgreSQL is writing can be read half old and half new. */
const REREAD_AFTER_MS = 200;
const REREADS = 2;

const listNames = async (directory: string, pattern: RegExp): Promise<readonly string[]> =>
  (await readdir(directory).catch(fallbackIfNotFound([]))).filter((name) => pattern.test(name));

/** Yields the files in the order of their paths, beginning with `from`. */
export async function* listRelationFiles(
  directory: string,
  majorVersion: number,
  from: string,
): AsyncGenerator<string> {
  const children = async (parents: readonly string[], pattern: RegExp): Promise<string[]> => {
    const lists = parents.map(async (parent) =>
      (await listNames(join(directory, parent), pattern)).map((name) => `${parent}/${name}`),
    );
    return (await Promise.all(lists)).flat();
  };
  const links = await children(['pg_tblspc'], /^\d+$/);
  const tablespaces = await children(links, new RegExp(`^PG_${majorVersion}_`));
  const databases = await children(['base', ...tablespaces], /^\d+$/);
  for (const database of ['global', ...databases].toSorted()) {
    if (`${database}/~` < from) continue;
    const files = await children([database], RELATION_FILE);
    yield* files.filter((file) => file >= from).toSorted();
  }
}

/** A file that has been dropped or truncated has no damaged pages. */
export async function checkPages(
  directory: string,
  { file, page: first }: PageAddress,
  buffer: Buffer,
): Promise<CheckedPages> {
  const firstBlock = Number(/\.(\d+)$/.exec(file)?.[1] ?? 0) * PAGES_PER_FILE + first;
  const findFailures = async (): Promise<{ count: number; failures: readonly number[] }> => {
    const bytes = await readAt(join(directory, file), first * PAGE_BYTES, buffer);
    const indexes = Array.from({ length: Math.floor(bytes / PAGE_BYTES) }, (_, index) => index);
    const isIntact = (index: number): boolean =>
      isPageIntact(
        buffer.subarray(index * PAGE_BYTES, (index + 1) * PAGE_BYTES),
        firstBlock + index,
      );
    return { count: indexes.length, failures: indexes.filter((index) => !isIntact(index)) };
  };
  const { count, failures } = await findFailures();
  let lasting = failures;
  for (let attempt = 0; attempt < REREADS && lasting.length > 0; attempt += 1) {
    await sleep(REREAD_AFTER_MS);
    const again = (await findFailures()).failures;
    lasting = lasting.filter((index) => again.includes(index));
  }
  return { count, damaged: lasting.map((index) => ({ file, page: first + index })) };
}

async function readAt(path: string, position: number, buffer: Buffer): Promise<number> {
  const handle = await open(path, 'r').catch(fallbackIfNotFound(null));
  if (handle === null) return 0;
  return (await withOpenFile(handle, (file) => file.read(buffer, 0, buffer.length, position)))
    .bytesRead;
}
