/** Interprets the result of the write probe that each server runs on its data disk. */
import { type ServerView } from '../../model/situation';
import { type DiskHealth } from '../../model/types/storage';

/** A disk is reported as stalled after this long without progress. */
export const DISK_STALLED_AFTER_MS = 5_000;
/**
 * The minimum value of `failover.diskTimeout`. Shorter stalls are reported but never trigger a
 * failover, because they can occur when a file system is frozen for a snapshot.
 */
export const MIN_DISK_TIMEOUT_MS = 10_000;

/** Returns the server's disk fault, or null if the disk is healthy or its state is unknown. */
export function findDiskFault(server: Pick<ServerView, 'report'> | null): DiskHealth | null {
  const disk = server?.report?.dataDisk;
  return disk === undefined || disk.state === 'ok' ? null : disk;
}

export const isDiskHung = (disk: DiskHealth | undefined): boolean =>
  disk?.state === 'stalled' && disk.stateAgeMs >= MIN_DISK_TIMEOUT_MS;

/**
 * Whether the disk is returning errors, or has been stalled for too long to be explained by a file
 * system snapshot.
 */
export const hasPersistentDiskFault = ({ report }: ServerView): boolean =>
  report?.dataDisk?.state === 'failing' || isDiskHung(report?.dataDisk);

/**
 * Describes the server's disk fault. The duration is omitted so that the message does not change
 * while the fault lasts.
 */
export function describeDiskFault(server: ServerView): string | null {
  const fault = findDiskFault(server);
  if (fault === null) return null;
  const disk = `the data disk of ${server.name} on ${server.nodeName ?? 'its node'}`;
  return fault.state === 'stalled'
    ? `${disk} has stalled`
    : `${disk} is returning errors (${fault.error ?? 'I/O error'})`;
}
