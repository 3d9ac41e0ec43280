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
      /** Why recovery might not reach the target, or null if there is no known risk. */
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
  const lineage = findTimelineHistory(timeline, archive.histories) ?? window;
  const before = usable.filter(({ backup }) => endsBefore(backup, request, lineage));
  const chosen =
    request.backup === null ? before[0] : before.find(({ backup }) => backup.id === request.backup);
  if (chosen === undefined) return rejectTarget(noBackupReason(request, window), window, archive);
  const verdict = checkReachability(chosen, request, { archive, window, lineage });
  if (verdict.kind === 'unreachable') return rejectTarget(verdict.because, window, archive);
  const isSearched = request.backup === null && hasUnknownPosition(request);
  const fallbacks = isSearched ? before.slice(1).map(({ backup }) => backup) : [];
  const segments = segmentsTo(timeline, archive);
  const walEndsAtLsn = walEndLowerBound(segments, chosen, archive);
  const { caveat } = verdict;
  const { backup, untilLsn, missingSegments } = chosen;
  const replayPath = {
    timeline,
    segments,
    walEndsAtLsn,
    replayRange: { untilLsn, missingSegments },
  };
  return { kind: 'chosen', backup, ...replayPath, caveat, fallbacks };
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
  const window = computeRecoveryWindow(
    archive,
    archive.histories,
    resolveTargetTimeline(request, archive),
  );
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

function segmentsTo(to: number, archive: RestorableArchive): SegmentInventory {
  const { histories, inventory, segmentBytes } = archive;
  const lineage = findTimelineHistory(to, histories);
  return lineage === null
    ? []
    : intersectSegmentInventories(
        filterSegmentsByTimelineHistory(lineage, segmentBytes),
        inventory,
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

type Verdict =
  | { readonly kind: 'reachable'; readonly caveat: string | null }
  | { readonly kind: 'unreachable'; readonly because: string };

interface ArchiveContext {
  readonly archive: RestorableArchive;
  readonly window: RecoveryWindow;
  readonly lineage: WalSource;
}

const reachable = (caveat: string | null = null): Verdict => ({ kind: 'reachable', caveat });

/** Determines whether replay reaches the target before a gap or the end of WAL. */
function checkReachability(
  reach: UsableBackup,
  { target }: RestoreRequest,
  context: ArchiveContext,
): Verdict {
  const { untilLsn, missingSegments } = reach;
  const { point } = target;
  const targetText = describeRecoveryTarget(target);
  const end = describeEnd(reach, context.archive);
  const unreachable = {
    kind: 'unreachable',
    because: `the recovery target (${targetText}) is unreachable: ${end}`,
  } as const;
  switch (point.kind) {
    case 'immediate':
      return reachable();
    case 'latest':
      return reachable(missingSegments === null ? null : end);
    case 'lsn':
      // A target at or before `untilLsn` is reachable, because the WAL has no gaps up to that
      // point.
      return hasReached(
        positionAt(context.lineage, untilLsn),
        positionAt(context.lineage, point.lsn),
        { diverged: false, unknown: false },
      )
        ? reachable()
        : unreachable;
    case 'time':
      if (hadPassedLsn(Date.parse(point.time), untilLsn, context)) return unreachable;
      if (hadNotPassedLsn(Date.parse(point.time), untilLsn, context)) return reachable();
      return reachable(`the recovery target (${targetText}) may be unreachable: ${end}`);
    case 'xid':
    case 'name':
      return reachable(`the recovery target (${targetText}) may be unreachable: ${end}`);
  }
}

function describeEnd(
  { untilLsn, missingSegments }: UsableBackup,
  { segmentBytes }: ArchiveContents,
): string {
  if (missingSegments === null) return `the archived WAL ends at ${untilLsn}`;
  return `replay ends at ${untilLsn} because the archive is missing ${describeSegmentRange(missingSegments, segmentBytes)}`;
}

/** Whether the WAL is known to have advanced beyond `lsn` by time `atMs`. */
const hadPassedLsn = (atMs: number, lsn: Lsn, context: ArchiveContext): boolean =>
  collectMilestones(context).some(
    (each) =>
      each.atMs <= atMs &&
      !hasReached(positionAt(context.lineage, lsn), each, { diverged: true, unknown: true }),
  );

/**
 * Estimates whether the end of WAL was still at or before `lsn` at time `atMs`. The result can be
 * wrong, because an LSN recorded late or on a lagging standby understates how far the WAL had
 * advanced.
 */
const hadNotPassedLsn = (atMs: number, lsn: Lsn, context: ArchiveContext): boolean =>
  collectMilestones(context).some(
    (each) =>
      each.atMs >= atMs &&
      hasReached(positionAt(context.lineage, lsn), each, { diverged: false, unknown: false }),
  );

/**
 * Collects the timestamped WAL positions in the target timeline's history, including the backups'
 * stop positions.
 */
function collectMilestones({ archive, window }: ArchiveContext): readonly TimestampedWalPosition[] {
  const lineage = findTimelineHistory(window.timeline, archive.histories);
  const ends = window.backups.map(({ backup: { timeline, stopLsn: lsn, stoppedAtMs: atMs } }) => ({
    timeline,
    lsn,
    atMs,
  }));
  return [...archive.milestones, ...ends].filter(
    (each) => lineage !== null && isInTimelineHistory(each, lineage),
  );
}

function rejectTarget(
  because: string,
  window: RecoveryWindow,
  archive: RestorableArchive,
): BackupSelection {
  return { kind: 'refused', because: `${because}. ${describeRecoveryWindow(window, archive)}` };
}

/** Describes the start, end and gaps of a recovery window. */
export function describeRecoveryWindow(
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
