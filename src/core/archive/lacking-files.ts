/** Finds WAL files of the current lineage that an archive lacks and can fetch from a peer. */
import { type ArchiveHoldings } from '../protocol';
import { newestLineage, type Histories } from '../replication/timelines';
import { intersect, lacking, merge, subtract, type Inventory } from './inventory';
import { nameOfSegment, type WalFile } from './wal-files';
import { type WalVerdict } from '../retention/wal';
import { segmentsOnWay } from './way';

export interface IncompleteArchive {
  readonly segmentBytes: number;
  readonly own: Inventory;
  /** Includes the peers' timeline histories. */
  readonly histories: Histories;
  readonly peers: readonly Pick<ArchiveHoldings, 'ranges' | 'histories'>[];
  /** Segments below these limits were deleted deliberately. */
  readonly floors: readonly Pick<WalVerdict, 'timeline' | 'below'>[];
}

/**
 * Lists the peers' history files first, because they determine which segments are in the current
 * lineage. Other segments are not fetched. The last segment of an abandoned timeline ends
 * differently on each server, so a peer's copy would prevent this server from archiving its own.
 */
export function lackingFiles(archive: IncompleteArchive): readonly WalFile[] {
  const { segmentBytes, own, peers } = archive;
  const way = segmentsOnWay(newestLineage(archive.histories), segmentBytes);
  const histories = peers.flatMap((theirs) =>
    Object.keys(theirs.histories).map((timeline): WalFile => ({
      kind: 'history',
      timeline: Number(timeline),
    })),
  );
  const unwanted = merge(
    archive.floors.flatMap(({ timeline, below }) =>
      below > 0 ? [{ timeline, from: 0, to: below - 1 }] : [],
    ),
  );
  // Oldest first across all peers, which is how `trackGap` recognizes progress.
  const ranges = merge(...peers.map((each) => each.ranges));
  const segments = subtract(intersect(lacking(own, ranges, 0), way), unwanted).flatMap(
    ({ timeline, from, to }) =>
      Array.from({ length: to - from + 1 }, (_, index): WalFile => {
        const segment = nameOfSegment({ timeline, number: from + index }, segmentBytes);
        return { kind: 'segment', timeline, segment };
      }),
  );
  return [...histories, ...segments];
}
