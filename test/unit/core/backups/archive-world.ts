/** Builds LSNs, timelines and archives for tests. Positions are measured in segments. */
import { type BaseBackup } from '../../../../src/core/backups/archive/backups';
import { mergeSegmentInventories } from '../../../../src/core/backups/archive/inventory';
import { type SegmentInventory } from '../../../../src/core/model/types/archive';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import { formatLsn, type Lsn } from '../../../../src/core/postgres/lsn';
import { type TimelineHistoryEntry } from '../../../../src/core/postgres/replication-types';

/** `10.5` is the middle of segment 10. */
export const position = (segments: number): Lsn =>
  formatLsn(BigInt(Math.round(segments * DEFAULT_WAL_SEGMENT_BYTES)));

export const timelineEnd = (timeline: number, segments: number): TimelineHistoryEntry => ({
  timeline,
  endLsn: position(segments),
});

/** Builds an inventory from `[timeline, first segment, last segment]` tuples. */
export const archive = (
  ...ranges: readonly (readonly [timeline: number, from: number, to: number])[]
): SegmentInventory =>
  mergeSegmentInventories(ranges.map(([timeline, from, to]) => ({ timeline, from, to })));

/** The reference time for test backups: 07:00 UTC on an arbitrary day. */
export const MORNING_MS = Date.UTC(2026, 10, 21, 7);
export const HOUR_MS = 3_600_000;

/**
 * Builds a full backup on timeline 1. It starts in the middle of segment `at`, `at` hours after the
 * reference time, and ends one segment later.
 */
export function backup(id: string, at: number, change: Partial<BaseBackup> = {}): BaseBackup {
  return {
    id,
    parent: null,
    startLsn: position(at + 0.5),
    stopLsn: position(at + 1.5),
    timeline: 1,
    stoppedAtMs: MORNING_MS + (at + 0.5) * HOUR_MS,
    hasOwnWal: false,
    ...change,
  };
}
