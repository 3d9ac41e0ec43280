/**
 * Finds the WAL files in the current timeline history that are missing from an archive and can be
 * fetched from a peer.
 */
import { type ArchivedWalInventory } from '../protocol';
import { newestTimelineHistory, type TimelineHistoryFiles } from '../replication/timelines';
import {
  intersectSegmentInventories,
  findMissingSegments,
  mergeSegmentInventories,
  subtractSegmentInventory,
  type SegmentInventory,
} from './inventory';
import { formatSegmentName, type WalFile } from './wal-files';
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

/**
 * Lists the files to fetch from peers. History files come first, because they determine which
 * segments belong to the current timeline history.
 *
 * Segments outside that history are not fetched. The last segment of an abandoned timeline has
 * different contents on each server, so fetching a peer's copy would prevent this server from
 * archiving its own copy.
 */
export function findMissingWalFiles(archive: MissingWalCheckInput): readonly WalFile[] {
  const { segmentBytes, own, peers } = archive;
  const lineageSegments = filterSegmentsByTimelineHistory(
    newestTimelineHistory(archive.histories),
    segmentBytes,
  );
  const histories = peers.flatMap((peer) =>
    Object.keys(peer.histories).map((timeline): WalFile => ({
      kind: 'history',
      timeline: Number(timeline),
    })),
  );
  const unwanted = mergeSegmentInventories(
    archive.retentionCutoffs.flatMap(({ timeline, below }) =>
      below > 0 ? [{ timeline, from: 0, to: below - 1 }] : [],
    ),
  );
  // Merge the peers' inventories so that the oldest segments are fetched first. `trackArchiveGap` relies
  // on this order to detect progress.
  const ranges = mergeSegmentInventories(...peers.map((each) => each.ranges));
  const segments = subtractSegmentInventory(
    intersectSegmentInventories(findMissingSegments(own, ranges, 0), lineageSegments),
    unwanted,
  ).flatMap(({ timeline, from, to }) =>
    Array.from({ length: to - from + 1 }, (_, index): WalFile => {
      const segment = formatSegmentName({ timeline, number: from + index }, segmentBytes);
      return { kind: 'segment', timeline, segment };
    }),
  );
  return [...histories, ...segments];
}
