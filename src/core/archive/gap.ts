/** Distinguishes a lasting gap in one server's archive from an archive that is being filled. */
import { historyFile, newestLineage, type Histories } from '../replication/timelines';
import { inOrder, whyElsewhere, type ArchiveContents } from './backups';
import { countSegments, fromNumber, intersect, subtract, type Inventory } from './inventory';
import { nameOfSegment, segmentBefore } from './wal-files';
import { segmentsOnWay } from './way';

export interface ComparedArchive extends ArchiveContents {
  /** All segments known to have been archived, on any server, including lost ones. */
  readonly known: Inventory;
  readonly histories: Histories;
  readonly hasHistory: (timeline: number) => boolean;
}

export interface Gap {
  /** The first missing file. */
  readonly file: string;
  /**
   * The number of archived segments before the gap. Repair fetches the oldest segments first, so a
   * growing count indicates progress.
   */
  readonly segmentsBefore: number;
}

export interface TrackedGap extends Gap {
  readonly stalledMs: number;
  readonly seenAtMs: number;
}

/**
 * A gap counts as persistent after this time, which exceeds two repair passes plus the timeout for
 * fetching one file.
 */
const LASTING_AFTER_MS = 90_000;

/** Finds the first file that the archive lacks for replay from its oldest backup. */
export function findGap(archive: ComparedArchive): Gap | null {
  const { segmentBytes, inventory, histories } = archive;
  const lineage = newestLineage(histories);
  const oldest = inOrder(archive.backups).find((each) => whyElsewhere(each, lineage) === null);
  if (oldest === undefined) return null;
  const history = [...lineage.history, lineage].find(
    ({ timeline }) =>
      timeline > oldest.timeline && timeline in histories && !archive.hasHistory(timeline),
  );
  if (history !== undefined) return { file: historyFile(history.timeline), segmentsBefore: 0 };
  const first = segmentBefore(oldest.stopLsn, segmentBytes);
  const needed = fromNumber(segmentsOnWay(lineage, segmentBytes), first);
  const last = intersect(needed, archive.known).at(-1);
  const [hole] = subtract(needed, inventory);
  if (hole === undefined || last === undefined || hole.from > last.to) return null;
  return {
    file: nameOfSegment({ timeline: hole.timeline, number: hole.from }, segmentBytes),
    segmentsBefore: countSegments(inventory) - countSegments(fromNumber(inventory, hole.from)),
  };
}

/** Measures how long repair has made no progress. Time during a pause does not count. */
export function trackGap(
  before: TrackedGap | null,
  gap: Gap | null,
  { nowMs, isPaused }: { readonly nowMs: number; readonly isPaused: boolean },
): TrackedGap | null {
  if (gap === null) return null;
  if (before?.file !== gap.file || gap.segmentsBefore > before.segmentsBefore) {
    return { ...gap, stalledMs: 0, seenAtMs: nowMs };
  }
  const stalledMs = before.stalledMs + (isPaused ? 0 : nowMs - before.seenAtMs);
  return { ...gap, stalledMs, seenAtMs: nowMs };
}

export const isLasting = (gap: TrackedGap | null): gap is TrackedGap =>
  gap !== null && gap.stalledMs >= LASTING_AFTER_MS;
