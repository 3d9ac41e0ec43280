/** Disk space checks for backups, which must leave space for WAL archiving on the same volume. */
import { statfs } from 'node:fs/promises';
import { OperatingError } from '../../core/errors';

/** Disk space reserved for WAL archiving: enough for four 16 MB WAL segments. */
const RESERVE_BYTES = 64 * 1024 ** 2;
const MEGABYTE = 1024 ** 2;

export interface DiskSpaceRequirement {
  /** The error message prefix, such as `could not take backup 20261121T180000Z on pg2`. */
  readonly errorPrefix: string;
  /** How the error message refers to the volume, such as `the archive volume for pg2`. */
  readonly volumeLabel: string;
  readonly bytes: number;
  readonly hint: string;
}

/**
 * Throws `NoRoom` if there is not enough free space. The message includes the required and
 * available space, and a hint.
 */
export async function requireDiskSpace(
  path: string,
  requirement: DiskSpaceRequirement,
): Promise<void> {
  const free = await freeBytes(path);
  const needed = requirement.bytes + RESERVE_BYTES;
  if (free >= needed) return;
  const message =
    `${requirement.errorPrefix}: not enough disk space on ${requirement.volumeLabel} ` +
    `(about ${megabytes(needed)} MB required, ${megabytes(free)} MB free). ${requirement.hint}`;
  throw new OperatingError('refused', 'NoRoom', message);
}

/**
 * Returns an error that aborts the backup if free space has dropped below the WAL reserve, or null
 * otherwise.
 */
export async function checkWalSpaceReserve(
  path: string,
  what: string,
): Promise<OperatingError | null> {
  // If the volume is failing, the backup's own writes report the error.
  const free = await freeBytes(path).catch(() => Infinity);
  if (free >= RESERVE_BYTES) return null;
  const message =
    `${what}: only ${megabytes(free)} MB is free on the archive volume, and ` +
    `${megabytes(RESERVE_BYTES)} MB is reserved for WAL. The operation was aborted and its files were removed. ` +
    'Enlarge the volume, or retain fewer backups';
  return new OperatingError('refused', 'NoRoom', message);
}

async function freeBytes(path: string): Promise<number> {
  const { bavail, bsize } = await statfs(path);
  return bavail * bsize;
}

const megabytes = (bytes: number): string => String(Math.floor(bytes / MEGABYTE));
