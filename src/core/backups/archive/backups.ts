/** Determines how far recovery can proceed from each base backup, using the WAL in an archive. */
import { isPhysicalBackup } from '../backup';
import { type BackupSummary } from '../../model/types/backup';
import { type Lsn } from '../../postgres/lsn';
import { byTimelineThenLsn, hasReached, latestPosition, positionAt } from '../../postgres/position';
import { type TimelineHistory } from '../../postgres/timelines';
import {
  containsSegment,
  describeSegmentRange,
  filterSegmentsFrom,
  intersectSegmentInventories,
  subtractSegmentInventory,
  createSegmentInventory,
  mergeSegmentInventories,
} from './inventory';
import { type SegmentInventory, type SegmentRange } from '../../model/types/archive';
import {
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
  segmentEndLsn,
  segmentStartLsn,
  type WalSegment,
} from './wal-files';
import { type WalEndPosition } from './archive-lag';
import { filterSegmentsByTimelineHistory } from './lineage-segments';

/** The catalogue entry of a base backup. */
export interface BaseBackup {
  readonly id: string;
  /** The parent of an incremental backup, or null for a full backup. */
  readonly parent: string | null;
  /** The checkpoint's redo LSN, where replay starts. */
  readonly startLsn: Lsn;
  /** Replay must reach this LSN before the data is consistent. */
  readonly stopLsn: Lsn;
  /** The timeline at the end of the backup. A standby can switch timelines during a backup. */
  readonly timeline: number;
  /** By the clock of the server that took the backup, so it says nothing certain about its commits. */
  readonly stoppedAtMs: number;
  /**
   * True if the backup includes the WAL from `startLsn` to `stopLsn` and can therefore be restored
   * without an archive.
   */
  readonly hasOwnWal: boolean;
}

/** Selects the physical backups that have not failed verification. */
export const selectBaseBackups = (
  backups: readonly Omit<BackupSummary, 'retention'>[],
): readonly BaseBackup[] =>
  backups.flatMap(({ id, parent, method, wal, stoppedAt, verification }) => {
    if (!isPhysicalBackup(method) || wal === null || verification?.problem != null) return [];
    return [{ id, parent, ...wal, stoppedAtMs: Date.parse(stoppedAt), hasOwnWal: true }];
  });

/** Like `selectBaseBackups`, but also omits the backups whose verification has not finished. */
export const selectVerifiedBackups: typeof selectBaseBackups = (backups) =>
  selectBaseBackups(backups.filter(({ isUnverified }) => isUnverified !== true));

/** The contents of one archive, or of all archives combined. */
export interface ArchiveContents {
  readonly segmentBytes: number;
  readonly inventory: SegmentInventory;
  readonly backups: readonly BaseBackup[];
  /**
   * The position at which WAL ends in each partially archived segment. Absent if all segments are
   * complete.
   */
  readonly partialSegmentEnds?: readonly WalEndPosition[];
}

/** Adds the copies of open segments, which end at `ends`, unless the complete segments are present. */
export function withOpenSegments(
  { segmentBytes, inventory }: Pick<ArchiveContents, 'segmentBytes' | 'inventory'>,
  ends: readonly WalEndPosition[],
): Omit<ArchiveContents, 'backups'> {
  const segmentOf = ({ timeline, lsn }: WalEndPosition): WalSegment => ({
    timeline,
    number: segmentNumberBeforeLsn(lsn, segmentBytes),
  });
  const partialSegmentEnds = ends.filter((end) => !containsSegment(inventory, segmentOf(end)));
  const open = createSegmentInventory(partialSegmentEnds.map(segmentOf));
  return { segmentBytes, inventory: mergeSegmentInventories(inventory, open), partialSegmentEnds };
}

/**
 * Returns the LSN at which a range of archived segments ends. The last segment may be only
 * partially filled.
 */
export function segmentRangeEndLsn(
  { timeline, to }: Pick<SegmentRange, 'timeline' | 'to'>,
  { partialSegmentEnds = [], segmentBytes }: Omit<ArchiveContents, 'backups'>,
): Lsn {
  const isLast = (end: WalEndPosition): boolean =>
    end.timeline === timeline && segmentNumberBeforeLsn(end.lsn, segmentBytes) === to;
  return partialSegmentEnds.find(isLast)?.lsn ?? segmentEndLsn(to, segmentBytes);
}

/** How far WAL can be replayed from a backup when recovering to a target timeline. */
export type BackupReplayRange =
  | {
      readonly kind: 'usable';
      readonly backup: BaseBackup;
      /**
       * The LSN at which replay stops: the end of the last contiguous segment, or the end of the
       * backup if no archived WAL follows it.
       */
      readonly untilLsn: Lsn;
      /**
       * The first range of missing segments, or null if the archive has no WAL after `untilLsn`.
       */
      readonly missingSegments: SegmentRange | null;
    }
  | { readonly kind: 'unusable'; readonly backup: BaseBackup; readonly because: string };

export type UsableBackup = Extract<BackupReplayRange, { kind: 'usable' }>;

/**
 * Computes how far WAL can be replayed from each backup along the given timeline history. The
 * results are ordered by the backups' stop LSNs. A backup is usable only if its whole chain lies in that
 * history, and the WAL it needs to reach consistency is in the archive or in the backup itself.
 */
export function computeReplayRanges(
  contents: ArchiveContents,
  lineage: TimelineHistory,
): readonly BackupReplayRange[] {
  const lineageSegments = filterSegmentsByTimelineHistory(lineage, contents.segmentBytes);
  const wal = {
    all: lineageSegments,
    // Timeline IDs and segment numbers both increase along a timeline history, so the last range
    // contains the newest WAL.
    newest: intersectSegmentInventories(lineageSegments, contents.inventory).at(-1),
    missing: subtractSegmentInventory(lineageSegments, contents.inventory),
  };
  return sortByStopLsn(contents.backups).map((backup): BackupReplayRange => {
    const because = unusableChainReason(backup, contents.backups, lineage);
    if (because !== null) return { kind: 'unusable', backup, because };
    return computeWalRange(backup, wal, contents);
  });
}

/** Returns a backup and its ancestors. `isComplete` is false if an ancestor is missing. */
export function resolveBackupChain(
  backup: BaseBackup,
  backups: readonly BaseBackup[],
): { readonly chain: readonly BaseBackup[]; readonly isComplete: boolean } {
  const chain = [backup];
  for (let parent = backup.parent; parent !== null;) {
    const next = backups.find(({ id }) => id === parent);
    // Stop at a missing parent or a cycle. A corrupt catalogue could otherwise cause an infinite
    // loop.
    if (next === undefined || chain.includes(next)) return { chain, isComplete: false };
    chain.push(next);
    parent = next.parent;
  }
  return { chain, isComplete: true };
}

/**
 * Sorts backups by timeline and stop LSN, which is chronological order within one timeline history.
 * The backups of an abandoned timeline precede those of its successor, whatever their LSNs.
 */
export const sortByStopLsn = (backups: readonly BaseBackup[]): readonly BaseBackup[] =>
  backups.toSorted(
    (a, b) =>
      byTimelineThenLsn(positionAt(a, a.stopLsn), positionAt(b, b.stopLsn)) ||
      a.stoppedAtMs - b.stoppedAtMs ||
      a.id.localeCompare(b.id, 'en'),
  );

export const isUsableBackup = (reach: BackupReplayRange): reach is UsableBackup =>
  reach.kind === 'usable';

function unusableChainReason(
  backup: BaseBackup,
  backups: readonly BaseBackup[],
  lineage: TimelineHistory,
): string | null {
  const { chain, isComplete } = resolveBackupChain(backup, backups);
  if (isComplete) {
    return describeTimelineMismatch(backup, lineage) ?? describeAbandonedParent(chain, lineage);
  }
  const last = chain.at(-1) ?? backup;
  const builds = last === backup ? '' : `backup ${backup.id} depends on ${last.id}, and `;
  return `${builds}incremental backup ${last.id} requires parent backup ${last.parent ?? ''}, which is missing`;
}

/**
 * Explains why the first backup of a chain contains changes from outside a timeline history, or
 * returns null. PostgreSQL accepts a parent that ends after a fork. Pages that changed only on the
 * abandoned timeline are in no WAL summary, so a restore would take them from that parent.
 */
export function describeAbandonedParent(
  [backup, ...ancestors]: readonly BaseBackup[],
  lineage: TimelineHistory,
): string | null {
  const [mismatch] = ancestors.flatMap((each) => describeTimelineMismatch(each, lineage) ?? []);
  if (backup === undefined || mismatch === undefined) return null;
  return `incremental backup ${backup.id} depends on a backup of an abandoned timeline: ${mismatch}`;
}

/**
 * Explains why a backup does not belong to a timeline history, or returns null if it does belong.
 * PostgreSQL rejects such a backup regardless of the available WAL, with "requested timeline … is
 * not a child of this server's history" or "does not contain minimum recovery point"
 * (xlogrecovery.c, `InitWalRecovery`).
 */
export function describeTimelineMismatch(
  { id, timeline, stopLsn }: BaseBackup,
  lineage: TimelineHistory,
): string | null {
  const ancestor = lineage.history.find((each) => each.timeline === timeline);
  if (ancestor === undefined) {
    if (timeline === lineage.timeline) return null;
    return `backup ${id} was taken on timeline ${timeline}, which is not an ancestor of timeline ${lineage.timeline}`;
  }
  const fork = positionAt(ancestor, ancestor.endLsn);
  if (hasReached(fork, { timeline, lsn: stopLsn }, { diverged: false, unknown: false })) {
    return null;
  }
  return (
    `backup ${id} ends at ${stopLsn} on timeline ${timeline}, but timeline ${lineage.timeline} ` +
    `forked off earlier, at ${ancestor.endLsn}`
  );
}

/** The segments along a timeline history, and how they relate to the archive. */
interface LineageWal {
  readonly all: SegmentInventory;
  readonly newest: SegmentRange | undefined;
  readonly missing: SegmentInventory;
}

function computeWalRange(
  backup: BaseBackup,
  { all, newest, missing }: LineageWal,
  contents: ArchiveContents,
): BackupReplayRange {
  const { segmentBytes } = contents;
  const stop = segmentNumberBeforeLsn(backup.stopLsn, segmentBytes);
  const first = backup.hasOwnWal ? stop : segmentNumberAtLsn(backup.startLsn, segmentBytes);
  const furthest = newest !== undefined && newest.to >= first ? newest : undefined;
  const highest = furthest?.to;
  const last = Math.max(stop, highest ?? stop);
  const [hole = null] = segmentsUpTo(filterSegmentsFrom(missing, first), last);
  const end = (hole ?? { from: last }).from;
  const isReplayed = (segment: WalSegment): boolean =>
    segment.number >= first && segment.number < end && containsSegment(all, segment);
  const truncated = findTruncatedRange(backup, isReplayed, contents);
  if (truncated !== null) return truncated;
  if (hole === null) return usableBackup(backup, replayEndLsn(backup, furthest, contents), null);
  if (hole.from <= stop) {
    // The archive lacks WAL that the backup needs to become consistent. A backup that includes its
    // own WAL is still usable, but only up to its stop LSN, because its last segment has no later
    // records.
    const isEnd = highest === undefined;
    if (backup.hasOwnWal) return usableBackup(backup, backup.stopLsn, isEnd ? null : hole);
    const own = describeSegmentRange({ ...hole, to: Math.min(hole.to, stop) }, segmentBytes);
    const because = `backup ${backup.id} requires WAL that is missing from the archive: ${own}`;
    return { kind: 'unusable', backup, because };
  }
  return usableBackup(backup, segmentStartLsn(hole.from, segmentBytes), hole);
}

/**
 * Returns a replay range that ends in the first incomplete segment that is replayed, because replay
 * cannot continue beyond it. Returns null if all segments are complete.
 */
function findTruncatedRange(
  backup: BaseBackup,
  isReplayed: (segment: WalSegment) => boolean,
  { partialSegmentEnds = [], segmentBytes }: ArchiveContents,
): BackupReplayRange | null {
  for (const { timeline, lsn } of partialSegmentEnds.toSorted(byTimelineThenLsn)) {
    const number = segmentNumberBeforeLsn(lsn, segmentBytes);
    const isFull = segmentNumberAtLsn(lsn, segmentBytes) > number;
    if (isFull || !isReplayed({ timeline, number })) continue;
    const untilLsn = latestPosition({ timeline, lsn }, { timeline, lsn: backup.stopLsn }).lsn;
    return usableBackup(backup, untilLsn, { timeline, from: number, to: number });
  }
  return null;
}

/**
 * Returns the LSN at which replay ends. The WAL included in the backup may extend beyond the
 * archived WAL.
 */
function replayEndLsn(
  { stopLsn }: BaseBackup,
  furthest: SegmentRange | undefined,
  contents: ArchiveContents,
): Lsn {
  const { segmentBytes } = contents;
  const stop = segmentNumberBeforeLsn(stopLsn, segmentBytes);
  if (furthest === undefined || furthest.to < stop) return segmentEndLsn(stop, segmentBytes);
  return latestPosition(
    positionAt(furthest, segmentRangeEndLsn(furthest, contents)),
    positionAt(furthest, stopLsn),
  ).lsn;
}

const usableBackup = (
  backup: BaseBackup,
  untilLsn: Lsn,
  missingSegments: SegmentRange | null,
): BackupReplayRange => ({
  kind: 'usable',
  backup,
  untilLsn,
  missingSegments,
});

const segmentsUpTo = (inventory: SegmentInventory, highest: number): SegmentInventory =>
  inventory
    .filter(({ from }) => from <= highest)
    .map((range) => (range.to <= highest ? range : { ...range, to: highest }));
