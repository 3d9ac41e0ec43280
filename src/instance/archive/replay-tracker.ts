/**
 * Infers the replay position from PostgreSQL's restore requests. PostgreSQL reads slightly ahead of
 * replay, but repeats a request for a missing segment only after replaying all earlier WAL
 * (xlogrecovery.c, `WaitForWALToBecomeAvailable`).
 */
import {
  parseWalSegmentName,
  formatWalFileName,
  segmentStartLsn,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { type Lsn } from '../../core/postgres/lsn';

export class ArchiveReplayTracker {
  /**
   * The WAL file names that PostgreSQL has requested for the current segment number, across all
   * timelines.
   */
  #requested: readonly string[] = [];
  #awaited: string | null = null;

  recordRequest(file: WalFile): void {
    if (file.kind !== 'segment') return;
    const name = formatWalFileName(file);
    if (this.#requested.includes(name)) this.#awaited = name;
    else {
      this.#requested = [
        ...this.#requested.filter((each) => isSameSegmentNumber(each, name)),
        name,
      ];
    }
  }

  /** Start of the segment that PostgreSQL last waited for, or null if it has not waited yet. */
  lsn(segmentBytes: number | null): Lsn | null {
    if (this.#awaited === null || segmentBytes === null) return null;
    const segment = parseWalSegmentName(this.#awaited, segmentBytes);
    return segment === null ? null : segmentStartLsn(segment.number, segmentBytes);
  }
}

/** Compares segment names, ignoring the timeline in the first eight characters. */
const isSameSegmentNumber = (a: string, b: string): boolean => a.slice(8) === b.slice(8);
