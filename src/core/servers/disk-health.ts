/** Interprets the result of the write probe that each server runs on its data disk. */
import { type ServerView } from '../situation';

export interface DiskHealth {
  /** A slow or full disk is `ok` for as long as it responds. */
  readonly state: 'ok' | 'stalled' | 'failing';
  /** How long the state has lasted. A stall is counted from the last sign of progress. */
  readonly stateAgeMs: number;
  /** The latest I/O error of a failing disk. */
  readonly error?: string;
}

/** A disk is reported as stalled after this long without progress. */
export const DISK_STALLED_AFTER_MS = 5_000;
/** The default of `failover.diskTimeout`. Specs store the value only if it differs. */
export const DEFAULT_DISK_TIMEOUT_MS = 15_000;
/** A shorter stall may be a freeze for a snapshot, so it is only reported. */
export const MIN_DISK_TIMEOUT_MS = 10_000;

/** Returns null if the disk works or its state is unknown. */
export function findDiskFault(server: Pick<ServerView, 'report'> | null): DiskHealth | null {
  const disk = server?.report?.dataDisk;
  return disk === undefined || disk.state === 'ok' ? null : disk;
}

export const isDiskHung = (disk: DiskHealth | undefined): boolean =>
  disk?.state === 'stalled' && disk.stateAgeMs >= MIN_DISK_TIMEOUT_MS;

/** Whether the disk returns errors or has been stalled for longer than a snapshot takes. */
export const hasLastingDiskFault = ({ report }: ServerView): boolean =>
  report?.dataDisk?.state === 'failing' || isDiskHung(report?.dataDisk);

/** Omits the duration, so that the message stays the same for as long as the fault lasts. */
export function describeDiskFault(server: ServerView): string | null {
  const fault = findDiskFault(server);
  if (fault === null) return null;
  const disk = `the data disk of ${server.name} on ${server.nodeName ?? 'its node'}`;
  return fault.state === 'stalled'
    ? `${disk} is not completing writes`
    : `${disk} is returning errors (${fault.error ?? 'I/O error'})`;
}
