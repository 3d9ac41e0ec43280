/** The descriptions of a WAL archive that appear in messages and records. */
import { type Lsn } from '../../postgres/lsn';

/** An inclusive range of segment numbers on one timeline. */
export interface SegmentRange {
  readonly timeline: number;
  readonly from: number;
  readonly to: number;
}

/**
 * Segment ranges sorted by timeline and segment number. Overlapping and adjacent ranges are always
 * merged, so each set has exactly one representation.
 */
export type SegmentInventory = readonly SegmentRange[];

export interface RecoveryWindowReport {
  readonly timeline: number;
  /**
   * The earliest and latest recoverable points. The earliest point is the end of the oldest usable
   * backup. Null if no backup is usable.
   */
  readonly points: {
    readonly earliest: RecoveryWindowPoint;
    readonly latest: RecoveryWindowPoint;
  } | null;
  /** Why the window is empty or has gaps, or null if it is complete. */
  readonly because: string | null;
  /**
   * True if a backup exists but missing WAL prevents recovery to some later points. This requires
   * user action.
   */
  readonly isDisturbed: boolean;
}

export interface RecoveryWindowPoint {
  readonly lsn: Lsn;
  /** The time of this point (ISO 8601), or null if unknown. */
  readonly at: string | null;
}

/** An archiving pause, as stored for each server in the state record. */
export interface ArchivePause {
  /** When the pause expires, as an ISO 8601 timestamp based on the requester's clock. */
  readonly until: string;
  readonly by: string;
}

export type ArchivePausesByServer = Readonly<Record<string, ArchivePause>>;
