/** Checks the free space on the data volume before an operation that could fill it. */
import { readdir, stat, statfs } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { isTablespaceVersionDirectory } from '../../adapters/postgres/tablespaces';
import { OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';

export interface DataVolumeSpaceRequirement {
  /** Stable error code, e.g. `NoRoomToRewind`. */
  readonly reason: Reason;
  /** The error message prefix, which names the operation that failed. */
  readonly errorPrefix: string;
  readonly bytes: number;
  readonly hint: string;
}

/** Headroom for other servers on the same file system and for WAL written in the meantime. */
const SPARE_BYTES = 64 * 1024 * 1024;
const MEGABYTE = 1024 * 1024;

/**
 * Throws if the data volume has too little free space. The error includes the required and
 * available space and a hint.
 */
export async function requireDataVolumeSpace(
  volume: string,
  requirement: DataVolumeSpaceRequirement,
): Promise<void> {
  const { bavail, bsize } = await statfs(volume);
  const freeBytes = bavail * bsize;
  const neededBytes = requirement.bytes + SPARE_BYTES;
  if (freeBytes >= neededBytes) return;
  const message =
    `${requirement.errorPrefix}: not enough disk space on the data volume ` +
    `(about ${megabytes(neededBytes)} MB required, ${megabytes(freeBytes)} MB free). ` +
    `Nothing was changed. ${requirement.hint}`;
  throw new OperatingError('refused', requirement.reason, message);
}

/**
 * Total size of a directory tree. Follows symlinks in order to include tablespaces, and ignores
 * files that are deleted concurrently. Entries of a tablespace location that do not belong to PostgreSQL
 * are skipped, because they may be unreadable.
 */
export async function measureDirectorySize(path: string): Promise<number> {
  const entries = await readdir(path, { withFileTypes: true }).catch(fallbackIfNotFound([]));
  const isLocation = basename(dirname(path)) === 'pg_tblspc';
  let bytes = 0;
  for (const entry of entries) {
    if (isLocation && !isTablespaceVersionDirectory(entry.name)) continue;
    const inner = join(path, entry.name);
    const found = entry.isDirectory() ? entry : await stat(inner).catch(fallbackIfNotFound(null));
    if (found?.isDirectory() === true) bytes += await measureDirectorySize(inner);
    else if (found !== null && 'size' in found) bytes += found.size;
  }
  return bytes;
}

const megabytes = (bytes: number): string => String(Math.ceil(bytes / MEGABYTE));
