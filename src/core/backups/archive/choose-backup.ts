/**
 * Chooses the backup for a restore: the newest usable backup that ends before the recovery target.
 * An older backup would not help, because it needs all the same WAL segments plus earlier ones. If
 * the target is unreachable, the result explains why and describes the recovery window.
 */
import { type Lsn } from '../../postgres/lsn';
import { hasReached, latestPosition, positionAt, type WalSource } from '../../postgres/position';
import {
  newestTimelineHistory,
  findTimelineHistory,
  isInTimelineHistory,
  type TimelineHistoryFiles,
  listAbandonedTimelines,
  type TimelineHistory,
} from '../../postgres/timelines';
import { type AbandonedTimeline } from '../../postgres/replication-types';
import { describeRecoveryTarget } from '../restore/target';
import { type RestoreTarget } from '../../model/types/restore';
import {
  segmentRangeEndLsn,
  sortByStopLsn,
  isUsableBackup,
  type ArchiveContents,
  type BaseBackup,
  type UsableBackup,
} from './backups';
import { describeSegmentRange, intersectSegmentInventories } from './inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { segmentEndLsn, segmentStartLsn } from './wal-files';
import { filterSegmentsByTimelineHistory } from './lineage-segments';
import { computeRecoveryWindow, type RecoveryWindow } from './window';

export interface RestoreRequest {
  readonly target: RestoreTarget;
  /** The ID of the backup to restore, or null to choose automatically. */
  readonly backup: string | null;
}

export interface RestorableArchive extends ArchiveContents {
  readonly histories: TimelineHistoryFiles;
  /**
   * Timestamped WAL positions. Together with the backups' stop positions, they are used to estimate
   * whether a target time is reachable.
   */
  readonly milestones: readonly TimestampedWalPosition[];
}

/** Records that a timeline's WAL had reached at least `lsn` by `atMs`. */
export interface TimestampedWalPosition {
  readonly timeline: number;
  readonly lsn: Lsn;
  readonly atMs: number;
}

export type BackupSelection =
  | {
      readonly kind: 'chosen';
      readonly backup: BaseBackup;
      /**
       * The target timeline. It is always passed to PostgreSQL as a number rather than as `latest`;
       * see `newestTimelineHistory`.
       */
      readonly timeline: number;
      /** The archived segments in the target timeline's history. There may be gaps. */
      readonly segments: SegmentInventory;
      /** A lower bound for the LSN at which the WAL ends. */
      readonly walEndsAtLsn: Lsn | null;
      /**
       * The last LSN that recovery from this backup can reach, and any missing segments that
       * prevent further replay.
       */
      readonly replayRange: Pick<UsableBackup, 'untilLsn' | 'missingSegments'>;
      /** Why a recovery to the end of the WAL stops early, or null. */
      readonly caveat: string | null;
      /** Fallback backups, newest first, in case the target precedes the chosen one. */
      readonly fallbacks: readonly BaseBackup[];
    }
  | { readonly kind: 'refused'; readonly because: string };

/**
 * Chooses the backup to restore.
 *
 * The LSN of a transaction or named restore point is not known in advance, so the newest backup is
 * chosen, and the WAL of the older ones is searched if necessary.
 *
 * `latest` selects the highest timeline or, for a target time, the one that was current at that time.
 */
export function chooseBackup(request: RestoreRequest, archive: RestorableArchive): BackupSelection {
  const timeline = resolveTargetTimeline(request, archive);
  const window = computeRecoveryWindow(archive, archive.histories, timeline);
  const usable = window.backups.filter(isUsableBackup).toReversed();
  const lineage = findTimelineHistory(timeline, archive.histories);
  const refuse = (because: string): BackupSelection => ({
    kind: 'refused',
    because: `${because}. ${describeRecoveryWindow(window, archive)}`,
  });
  if (lineage === null) return refuse(noBackupReason(request, window));
  const before = usable.filter(({ backup }) => endsBefore(backup, request, lineage));
  const chosen =
    request.backup === null ? before[0] : before.find(({ backup }) => backup.id === request.backup);
  if (chosen === undefined) return refuse(noBackupReason(request, window));

  const { target } = request;
  const { backup, untilLsn, missingSegments } = chosen;
  const end = describeEnd(chosen, archive);
  if (isKnownToBeBeyond(target, untilLsn, lineage, archive)) {
    return refuse(`the recovery target (${describeRecoveryTarget(target)}) is unreachable: ${end}`);
  }
  const isSearched = request.backup === null && hasUnknownPosition(request);
  const segments = intersectSegmentInventories(
    filterSegmentsByTimelineHistory(lineage, archive.segmentBytes),
    archive.inventory,
  );
  return {
    kind: 'chosen',
    backup,
    timeline,
    segments,
    walEndsAtLsn: walEndLowerBound(segments, chosen, archive),
    replayRange: { untilLsn, missingSegments },
    caveat: target.point.kind === 'latest' && missingSegments !== null ? end : null,
    fallbacks: isSearched ? before.slice(1).map((each) => each.backup) : [],
  };
}

/**
 * Returns a lower bound for the end of the WAL. The contents of a partially archived segment are
 * ignored, because even its first record may be incomplete.
 */
function walEndLowerBound(
  segments: SegmentInventory,
  { backup, untilLsn }: UsableBackup,
  archive: RestorableArchive,
): Lsn | null {
  const last = segments.at(-1);
  if (last === undefined) return untilLsn;
  const { segmentBytes } = archive;
  const endLsn = segmentEndLsn(last.to, segmentBytes);
  const [archivedLsn, ownLsn] =
    segmentRangeEndLsn(last, archive) === endLsn
      ? [endLsn, untilLsn]
      : [segmentStartLsn(last.to, segmentBytes), backup.stopLsn];
  return latestPosition(positionAt(last, archivedLsn), positionAt(last, ownLsn)).lsn;
}

/**
 * Builds the error message for a recovery target that turned out to be unreachable after the backup
 * was chosen. The message includes the recovery window.
 */
export function describeUnreachableRecoveryTarget(
  because: string,
  request: RestoreRequest,
  archive: RestorableArchive,
): string {
  const timeline = resolveTargetTimeline(request, archive);
  const window = computeRecoveryWindow(archive, archive.histories, timeline);
  return `${because}. ${describeRecoveryWindow(window, archive)}`;
}

/**
 * Resolves the target timeline to a number. `current` means the timeline of the requested backup,
 * or of the newest backup if none was requested.
 */
export function resolveTargetTimeline(
  { target, backup: id }: RestoreRequest,
  archive: RestorableArchive,
): number {
  if (typeof target.timeline === 'number') return target.timeline;
  const newest = newestTimelineHistory(archive.histories).timeline;
  if (target.timeline === 'latest') {
    return findAbandonedTimelineAt(target, archive)?.timeline ?? newest;
  }
  const named = archive.backups.find((backup) => backup.id === id);
  return (named ?? sortByStopLsn(archive.backups).at(-1))?.timeline ?? newest;
}

/** Returns the timeline that clients used at a target time, if a restore has since abandoned it. */
export function findAbandonedTimelineAt(
  { point }: RestoreTarget,
  { histories, backups, milestones }: RestorableArchive,
): AbandonedTimeline | undefined {
  if (point.kind !== 'time') return undefined;
  const atMs = Date.parse(point.time);
  // A fast clock during the restore must not assign later times to the abandoned timeline.
  const inUse = [
    ...backups.filter(({ stoppedAtMs }) => stoppedAtMs <= atMs),
    ...milestones.filter((each) => each.atMs <= atMs),
  ];
  return listAbandonedTimelines(histories).find(
    ({ sinceMs, untilMs, successor }) =>
      sinceMs <= atMs && atMs < untilMs && inUse.every(({ timeline }) => timeline < successor),
  );
}

/**
 * Returns false if the backup is known to end after the recovery target. PostgreSQL would fail in
 * that case with "requested recovery stop point is before consistent recovery point".
 */
function endsBefore(backup: BaseBackup, { target }: RestoreRequest, lineage: WalSource): boolean {
  const { point } = target;
  if (point.kind === 'time') return backup.stoppedAtMs <= Date.parse(point.time);
  return (
    point.kind !== 'lsn' ||
    hasReached(positionAt(lineage, point.lsn), positionAt(backup, backup.stopLsn), {
      diverged: false,
      unknown: false,
    })
  );
}

const hasUnknownPosition = ({ target }: RestoreRequest): boolean =>
  target.point.kind === 'xid' || target.point.kind === 'name';

function noBackupReason({ target, backup: id }: RestoreRequest, window: RecoveryWindow): string {
  const newest = window.backups.at(-1);
  if (newest === undefined) return 'the archive contains no backups';
  const named = window.backups.find(({ backup }) => backup.id === id);
  if (id !== null && named === undefined) return `backup ${id} does not exist in the archive`;
  if (named?.kind === 'unusable') return `could not use backup ${id ?? ''}: ${named.because}`;
  if (named !== undefined) {
    return `backup ${named.backup.id} ends after the recovery target (${describeRecoveryTarget(target)})`;
  }
  if (window.earliest !== null) {
    return `the recovery target (${describeRecoveryTarget(target)}) is before the end of the oldest usable backup`;
  }
  const because = newest.kind === 'unusable' ? newest.because : '';
  return `no backup can be used to recover to timeline ${window.timeline}. The newest backup is unusable because ${because}`;
}

/** Whether the target is known to lie after `untilLsn`. Otherwise, the WAL must be searched for it. */
function isKnownToBeBeyond(
  { point }: RestoreTarget,
  untilLsn: Lsn,
  lineage: TimelineHistory,
  { backups, milestones }: RestorableArchive,
): boolean {
  const end = positionAt(lineage, untilLsn);
  if (point.kind === 'lsn') {
    return !hasReached(end, positionAt(lineage, point.lsn), { diverged: false, unknown: false });
  }
  if (point.kind !== 'time') return false;
  const stops = backups.map(({ timeline, stopLsn: lsn, stoppedAtMs: atMs }) => ({
    timeline,
    lsn,
    atMs,
  }));
  return [...milestones, ...stops].some(
    (each) =>
      each.atMs <= Date.parse(point.time) &&
      isInTimelineHistory(each, lineage) &&
      !hasReached(end, each, { diverged: true, unknown: true }),
  );
}

function describeEnd(
  { untilLsn, missingSegments }: UsableBackup,
  { segmentBytes }: ArchiveContents,
): string {
  if (missingSegments === null) return `the archived WAL ends at ${untilLsn}`;
  return `replay ends at ${untilLsn} because the archive is missing ${describeSegmentRange(missingSegments, segmentBytes)}`;
}

/** Describes the start, end and gaps of a recovery window. */
function describeRecoveryWindow(
  { timeline, earliest, latestLsn, gaps }: RecoveryWindow,
  { segmentBytes }: ArchiveContents,
): string {
  if (earliest === null || latestLsn === null) {
    return `Point-in-time recovery is not possible on timeline ${timeline}`;
  }
  const moment = (atMs: number): string => new Date(atMs).toISOString();
  const holes = gaps.map(
    ({ fromLsn, toLsn, toMs, missingSegments }) =>
      `; there is a gap between ${fromLsn} and ${toLsn} (${moment(toMs)}) because ` +
      `the archive is missing ${describeSegmentRange(missingSegments, segmentBytes)}`,
  );
  return (
    `The recovery window on timeline ${timeline} starts at ${earliest.lsn} (${moment(earliest.atMs)}) ` +
    `and ends at ${latestLsn}${holes.join('')}`
  );
}
