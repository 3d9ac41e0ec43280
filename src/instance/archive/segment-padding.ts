/**
 * A standby streams into recycled files. If the primary fails while it sends the padding after a switch
 * record, old WAL remains where the primary has zeros, and the two versions would be a conflict.
 */
import { createHash } from 'node:crypto';
import { readFile, readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { writeLargeFileDurably } from '../../adapters/postgres/durable-files';
import { truncateFileHash } from '../../core/archive/stored-files';
import { parseWalFileName, type WalFile } from '../../core/archive/wal-files';
import { type ArchiveStore } from './archive-store';
import { readFileRange } from './copy';
import { type WalSource } from './segment-checker';

/** A standby receives the history file before it receives the end of the earlier timeline. */
async function hasLaterTimeline(walDirectory: string, { timeline }: WalFile): Promise<boolean> {
  const names = await readdir(walDirectory);
  return names.some((name) => (parseWalFileName(name)?.timeline ?? 0) > timeline);
}

/**
 * Gives a segment of an earlier timeline in `pg_wal` the primary's padding. The file is replaced by a
 * rename, which is safe even if PostgreSQL recycles it meanwhile. A missing file is left to the caller.
 */
export async function clearSegmentPadding(
  { file, path }: WalSource,
  store: Pick<ArchiveStore, 'checker' | 'locate' | 'open'>,
  walDirectory: string,
): Promise<void> {
  const clear = async (): Promise<void> => {
    const scanner = store.checker?.createScanner(file) ?? null;
    if (scanner === null || !(await hasLaterTimeline(walDirectory, file))) return;
    for await (const chunk of readFileRange(path)) scanner.push(chunk);
    const { problem, validBytes } = scanner.finish();
    if (problem !== null || !scanner.isSwitched) return;
    const data = await readFile(path);
    const zeros = Buffer.alloc(data.length - validBytes);
    if (zeros.equals(data.subarray(validBytes))) return;
    // An earlier release may have archived this version, which `restore_command` then returns.
    await store.open();
    const hash = truncateFileHash(createHash('sha256').update(data).digest('hex'));
    if (store.locate(file)?.stored.hash === hash) return;
    await writeLargeFileDurably(path, [data.subarray(0, validBytes), zeros]);
  };
  if (dirname(path) === walDirectory) await clear().catch(fallbackIfNotFound(undefined));
}
