/**
 * A ballast file that reserves space on the data volume. When the volume fills up, one half is
 * released so that PostgreSQL can shut down cleanly, and the rest so that it can start again. The
 * content is random, so that it occupies blocks even on a compressing file system.
 */
import { randomBytes } from 'node:crypto';
import { open, rename, rm, stat, truncate } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';

const PIECE_BYTES = 1024 * 1024;
/** Sync regularly, to avoid a burst of writes that competes with PostgreSQL. */
const SYNC_EVERY_PIECES = 8;
const BLOCK_BYTES = 512;

/** Whether the file exists at full size with all its blocks allocated. */
export async function hasReserveFile(path: string, bytes: number): Promise<boolean> {
  return await stat(path).then(
    ({ size, blocks }) => size === bytes && blocks * BLOCK_BYTES >= bytes,
    fallbackIfNotFound(false),
  );
}

/** Creates the file atomically, overwriting any temporary file left by a crash. */
export async function createReserveFile(path: string, bytes: number): Promise<void> {
  const unfinished = unfinishedReserve(path);
  const piece = randomBytes(PIECE_BYTES);
  const file = await open(unfinished, 'w', 0o600);
  try {
    for (let written = 0; written < bytes; written += piece.length) {
      await file.write(piece, 0, Math.min(piece.length, bytes - written));
      if ((written / PIECE_BYTES) % SYNC_EVERY_PIECES === 0) await file.datasync();
    }
    await file.sync();
  } catch (error) {
    await rm(unfinished, { force: true });
    throw error;
  } finally {
    await file.close();
  }
  await rename(unfinished, path);
  await syncDirectory(dirname(path));
}

/** Truncates the reserve file to half its full size. Repeated calls do not shrink it further. */
export async function shrinkReserveFile(path: string, bytes: number): Promise<boolean> {
  if (!(await hasReserveFile(path, bytes))) return false;
  await truncate(path, Math.floor(bytes / 2));
  return true;
}

/** Deletes the reserve and returns whether it existed. */
export async function removeReserveFile(path: string): Promise<boolean> {
  await rm(unfinishedReserve(path), { force: true });
  return await rm(path).then(() => true, fallbackIfNotFound(false));
}

const unfinishedReserve = (path: string): string => `${path}.new`;
