/**
 * Finds the WAL files in the current timeline history that are missing from an archive and can be
 * fetched from a peer.
 */
import { type ArchivedWalInventory } from '../../model/protocol';
import { newestTimelineHistory, type TimelineHistoryFiles } from '../../postgres/timelines';
import {
  intersectSegmentInventories,
  iterateSegments,
  mergeSegmentInventories,
  subtractSegmentInventory,
} from './inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { segmentFile, type WalFile } from './wal-files';
import { type WalRetentionDecision } from '../retention/wal';
import { filterSegmentsByTimelineHistory } from './lineage-segments';

export interface MissingWalCheckInput {
  readonly segmentBytes: number;
  readonly own: SegmentInventory;
  /** All known timeline histories, including those reported by peers. */
  readonly histories: TimelineHistoryFiles;
  readonly peers: readonly Pick<ArchivedWalInventory, 'ranges' | 'histories'>[];
  /**
   * The WAL retention cutoffs. Older segments were deleted deliberately and must not be fetched
   * again.
   */
  readonly retentionCutoffs: readonly Pick<WalRetentionDecision, 'timeline' | 'below'>[];
}

export interface MissingWal {
  /** The timelines whose history files the peers offer. The archive may already have them. */
  readonly timelines: readonly number[];
  readonly segments: SegmentInventory;
}

/**
 * Finds the files to fetch from peers.
 *
 * Segments outside the current timeline history are not fetched. The last segment of an abandoned timeline has
 * different contents on each server, so fetching a peer's copy would prevent this server from
 * archiving its own copy.
 */
export function findMissingWalFiles(archive: MissingWalCheckInput): MissingWal {
  const { segmentBytes, own, peers } = archive;
  const lineageSegments = filterSegmentsByTimelineHistory(
    newestTimelineHistory(archive.histories),
    segmentBytes,
  );
  const timelines = new Set(peers.flatMap((peer) => Object.keys(peer.histories).map(Number)));
  const unwanted = mergeSegmentInventories(
    archive.retentionCutoffs.flatMap(({ timeline, below }) =>
      below > 0 ? [{ timeline, from: 0, to: below - 1 }] : [],
    ),
  );
  // Merge the peers' inventories so that the oldest segments are fetched first. `trackArchiveGap` relies
  // on this order to detect progress.
  const ranges = mergeSegmentInventories(...peers.map((each) => each.ranges));
  const segments = subtractSegmentInventory(
    intersectSegmentInventories(subtractSegmentInventory(ranges, own), lineageSegments),
    unwanted,
  );
  return { timelines: [...timelines], segments };
}

/**
 * Yields the files one at a time, because a new server can be missing a million segments. History
 * files come first, because they determine which segments belong to the current timeline history.
 */
export function* iterateMissingWalFiles(
  { timelines, segments }: MissingWal,
  segmentBytes: number,
): Generator<WalFile> {
  for (const timeline of timelines) yield { kind: 'history', timeline };
  for (const each of iterateSegments(segments)) yield segmentFile(each, segmentBytes);
}
