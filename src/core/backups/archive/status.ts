/** Builds the archive section of a server's status. */
import { type ArchiveReport } from '../../model/protocol';
import { type VolumeSpace } from '../../model/types/storage';
import { type RecoveryWindowReport } from '../../model/types/archive';

export interface ArchiveStatus {
  readonly lastArchivedWal: string | null;
  /** When the last WAL file was archived, in ISO 8601. */
  readonly lastArchivedAt: string | null;
  /** When archiving started to fail (ISO 8601), or null if it is not failing. */
  readonly failedSince: string | null;
  /** The number of WAL files waiting to be archived. */
  readonly waiting: number;
  /** The age of the oldest unarchived WAL: 0 if there is none, null if unknown. */
  readonly behindMs: number | null;
  /**
   * The time until archiving resumes after `pgswarm archive pause`, or null if archiving is not
   * paused.
   */
  readonly pausedLeftMs: number | null;
  readonly freeBytes: number | null;
  /** Disk space on the archive volume, or null if unknown. */
  readonly room: VolumeSpace | null;
  readonly recoveryWindow: RecoveryWindowReport | null;
}

/**
 * Builds the archive status from a server's report, or returns null if there is no report. `now` is
 * an ISO 8601 timestamp.
 */
export function buildArchiveStatus(
  report: ArchiveReport | null,
  now: string,
): ArchiveStatus | null {
  if (report === null) return null;
  const { last, failure, waiting, behindMs = null, pausedLeftMs, room, window } = report;
  const ago = (ms: number): string => new Date(Date.parse(now) - ms).toISOString();
  return {
    lastArchivedWal: last?.file ?? null,
    lastArchivedAt: last?.at ?? null,
    failedSince: failure === null ? null : ago(failure.forMs),
    waiting,
    behindMs,
    pausedLeftMs,
    freeBytes: room?.freeBytes ?? null,
    room,
    recoveryWindow: window,
  };
}
