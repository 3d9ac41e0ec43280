/** Describes an archive's lost and damaged segments, to explain why a restore was rejected. */
import { describeSegmentRange } from '../archive/inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { segmentEndLsn } from '../archive/wal-files';
import { type KnownWalPosition } from './later-wal';

const MAX_RANGES_IN_MESSAGE = 3;

/**
 * Returns a sentence to append to the error message of a rejected restore, or an empty string if no
 * segment is damaged.
 */
export function describeCorruptWal(damaged: SegmentInventory, segmentBytes: number): string {
  if (damaged.length === 0) return '';
  const names = damaged
    .slice(0, MAX_RANGES_IN_MESSAGE)
    .map((each) => describeSegmentRange(each, segmentBytes));
  const more = damaged.length > MAX_RANGES_IN_MESSAGE ? ', and more' : '';
  return `. This archive contains damaged WAL files (${names.join(', ')}${more}), but another copy of the archive may be intact`;
}

export const walPositionsFromLostSegments = (
  lost: SegmentInventory,
  segmentBytes: number,
): readonly KnownWalPosition[] =>
  lost.map((range) => ({
    timeline: range.timeline,
    lsn: segmentEndLsn(range.to, segmentBytes),
    description: `the archive has lost ${describeSegmentRange(range, segmentBytes)}`,
  }));
