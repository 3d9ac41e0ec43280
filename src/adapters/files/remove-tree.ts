/**
 * Deletes directories that may be as large as a data directory. Node's recursive `rm` starts an
 * operation for every file at once, which blocks the event loop and the I/O threads for seconds.
 */
import { lstat, rm } from 'node:fs/promises';
import { OperatingError } from '../../core/base/errors';
import { runProgram } from '../postgres/programs';
import { fallbackIfNotFound } from './missing';

/** Deletes a file or directory tree. A missing path is not an error. */
export async function removeLargeTree(path: string): Promise<void> {
  const stats = await lstat(path).catch(fallbackIfNotFound(null));
  if (stats === null) return;
  if (!stats.isDirectory()) {
    await rm(path, { force: true });
    return;
  }
  try {
    await runProgram('rm', ['-rf', '--', path], { binDirectory: '' });
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    // Callers need an error code such as EROFS, which only a system call provides.
    await rm(path, { recursive: true, force: true, maxRetries: 3 });
  }
}
