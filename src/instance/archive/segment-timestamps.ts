/** Maps LSNs to times, using the modification times of archived segments. */
import { type TimestampedWalPosition } from '../../core/backups/archive/choose-backup';
import { type SegmentInventory } from '../../core/model/types/archive';
import { segmentFile, segmentEndLsn } from '../../core/backups/archive/wal-files';
import { type ArchiveStore } from './archive-store';

/**
 * Reads the timestamps of the first and last segment in each range of consecutive segments. The
 * other segments can be skipped, because times increase within a range and a recovery target time
 * is compared only with range boundaries.
 */
export async function readSegmentTimestamps(
  store: Pick<ArchiveStore, 'storedAtMs'>,
  inventory: SegmentInventory,
  segmentBytes: number,
): Promise<readonly TimestampedWalPosition[]> {
  const milestones: TimestampedWalPosition[] = [];
  for (const { timeline, from, to } of inventory) {
    for (const number of new Set([from, to])) {
      const atMs = await store.storedAtMs(segmentFile({ timeline, number }, segmentBytes));
      if (atMs !== null) {
        milestones.push({ timeline, lsn: segmentEndLsn(number, segmentBytes), atMs });
      }
    }
  }
  return milestones;
}
