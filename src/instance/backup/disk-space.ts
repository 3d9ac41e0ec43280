/** Disk space checks for backups, which must leave space for WAL archiving on the same volume. */
import { statfs } from 'node:fs/promises';
import { OperatingError } from '../../core/base/errors';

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

/** The largest amount that `requireDiskSpace` would accept. */
export const usableBytes = async (path: string): Promise<number> =>
  (await freeBytes(path)) - RESERVE_BYTES;

const DATA_RESERVE_SHARE = 0.05;
const MAX_DATA_RESERVE_BYTES = 5 * 1024 ** 3;

/** The space that a temporary copy may take on the data volume of a running server. */
export async function spareDataVolumeBytes(volume: string): Promise<number> {
  const { blocks, bsize } = await statfs(volume);
  return (
    (await usableBytes(volume)) -
    Math.min(blocks * bsize * DATA_RESERVE_SHARE, MAX_DATA_RESERVE_BYTES)
  );
}

/** Returns an error if a temporary copy has come too close to filling the data volume. */
export async function checkDataVolumeReserve(
  volume: string,
  what: string,
): Promise<OperatingError | null> {
  // If the volume is failing, the copy's own writes report the error.
  if ((await spareDataVolumeBytes(volume).catch(() => Infinity)) >= 0) return null;
  const message = `${what}: the remaining space on the data volume is reserved for PostgreSQL. Enlarge the volume`;
  return new OperatingError('refused', 'NoRoom', message);
}

const SPACE_CHECK_INTERVAL_MS = 1000;

/** Aborts the work with the first error that `check` returns. */
export async function whileSpaceLasts<T>(
  check: () => Promise<OperatingError | null>,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const shortage = new AbortController();
  const poll = async (): Promise<void> => {
    const error = await check();
    if (error !== null) shortage.abort(error);
  };
  const timer = setInterval(() => void poll(), SPACE_CHECK_INTERVAL_MS);
  return await work(AbortSignal.any([signal, shortage.signal])).finally(() => clearInterval(timer));
}
