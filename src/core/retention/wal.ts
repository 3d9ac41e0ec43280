/**
 * Decides which archived WAL may be deleted: WAL before the start of all retained backups, on every
 * lineage along which they can be replayed. Only a prefix of each timeline is deleted. History
 * files are always kept, because they are tiny and recovery depends on them.
 */
import { formatDuration } from '../spec/quantities';
import { lineageOf, newestLineage, type Histories } from '../replication/timelines';
import { whyElsewhere, type ArchiveContents, type BaseBackup } from '../archive/backups';
import { fromNumber, type SegmentRange } from '../archive/inventory';
import { lastSegment, nameOfSegment, segmentAt, type Segment } from '../archive/wal-files';
import { segmentsOnWay } from '../archive/way';

export interface RetainedArchive extends ArchiveContents {
  readonly histories: Histories;
  /**
   * The lowest segment of each timeline archived within the maximum age. Used only if there are no
   * backups.
   */
  readonly young: readonly Segment[];
}

export interface StayingBackups {
  readonly kept: readonly BaseBackup[];
  readonly isAnyUsable: boolean;
  /** The age at which WAL expires if there are no backups, or null to keep it. */
  readonly maxAgeMs: number | null;
}

export interface WalVerdict {
  readonly timeline: number;
  /** Segments below this number may be deleted. */
  readonly below: number;
  readonly because: string;
}

interface Need {
  readonly id: string;
  readonly range: SegmentRange;
}

/** Computes the deletion limit for each timeline that has WAL. */
export function walMayGo(archive: RetainedArchive, staying: StayingBackups): readonly WalVerdict[] {
  const timelines = [...new Set(archive.inventory.map(({ timeline }) => timeline))];
  if (archive.backups.length === 0) {
    return timelines.map((timeline) => withoutBackup(timeline, archive, staying.maxAgeMs));
  }
  if (!staying.isAnyUsable) {
    return timelines.map((timeline) => allOf(timeline, 'no backup is usable'));
  }
  const needs = staying.kept.flatMap((backup) => neededBy(backup, archive));
  return timelines.map((timeline) => {
    const first = lowest(needs.filter(({ range }) => range.timeline === timeline));
    if (first === null) return unneeded(timeline, archive);
    const below = first.range.from;
    const name = nameOfSegment({ timeline, number: below }, archive.segmentBytes);
    return { timeline, below, because: `backup ${first.id} requires WAL starting at ${name}` };
  });
}

/** The WAL that a backup needs on every lineage that contains it, including abandoned ones. */
function neededBy(backup: BaseBackup, archive: RetainedArchive): readonly Need[] {
  const { segmentBytes, histories, inventory } = archive;
  const first = segmentAt(backup.startLsn, segmentBytes);
  const ways = timelinesOf(backup, histories)
    .flatMap((timeline) => lineageOf(timeline, histories) ?? [])
    .filter((lineage) => whyElsewhere(backup, lineage) === null);
  const ranges = ways.flatMap((way) => fromNumber(segmentsOnWay(way, segmentBytes), first));
  // If no lineage is known, assume that the backup could need any timeline.
  const anywhere = inventory.map(({ timeline }) => ({
    timeline,
    from: first,
    to: lastSegment(segmentBytes),
  }));
  return (ways.length === 0 ? anywhere : ranges).map((range) => ({ id: backup.id, range }));
}

const timelinesOf = (backup: BaseBackup, histories: Histories): readonly number[] => [
  ...new Set([
    backup.timeline,
    ...Object.keys(histories).map(Number),
    ...Object.values(histories).flatMap((history) => history.map(({ timeline }) => timeline)),
  ]),
];

/**
 * Handles a timeline that no retained backup can reach. Its WAL is deleted only if its history is
 * known.
 */
function unneeded(timeline: number, { histories, inventory }: RetainedArchive): WalVerdict {
  const isNew = timeline > newestLineage(histories).timeline;
  if (isNew || lineageOf(timeline, histories) === null) {
    return allOf(timeline, `the history of timeline ${timeline} is unknown`);
  }
  const last = inventory.findLast((range) => range.timeline === timeline)?.to ?? -1;
  return {
    timeline,
    below: last + 1,
    because: `no retained backup can be recovered to timeline ${timeline}`,
  };
}

function withoutBackup(
  timeline: number,
  { young }: RetainedArchive,
  maxAgeMs: number | null,
): WalVerdict {
  const first = young.find((segment) => segment.timeline === timeline);
  if (maxAgeMs === null || first === undefined) return allOf(timeline, 'there is no backup');
  const because = `there is no backup, and the WAL is older than ${formatDuration(maxAgeMs)}`;
  return { timeline, below: first.number, because };
}

const allOf = (timeline: number, because: string): WalVerdict => ({
  timeline,
  below: 0,
  because: `all WAL is retained because ${because}`,
});

const lowest = (needs: readonly Need[]): Need | null =>
  needs.reduce<Need | null>(
    (low, need) => (low === null || need.range.from < low.range.from ? need : low),
    null,
  );
