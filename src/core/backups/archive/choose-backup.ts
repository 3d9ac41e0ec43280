/**
 * Chooses the backup for a restore: the newest usable backup that ends before the target's position.
 * An older backup would not help, because it needs all the same WAL segments plus earlier ones. If
 * the target is unreachable, the result explains why and describes the recovery window.
 */
import { type Lsn } from '../../postgres/lsn';
import { precedes } from '../../postgres/position';
import {
  newestTimelineHistory,
  findTimelineHistory,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import { type RecoveryStart, type ReplayRange } from '../restore/replay-range';
import { describeRecoveryTarget } from '../restore/target';
import { extendToFork } from '../restore/timeline-end';
import { type RestorePoint, type RestoreTarget } from '../../model/types/restore';
import {
  sortByStopLsn,
  isUsableBackup,
  type ArchiveContents,
  type BaseBackup,
  type UsableBackup,
} from './backups';
import { describeSegmentRange } from './inventory';
import { computeRecoveryWindow, type RecoveryWindow } from './window';

export interface RestoreRequest {
  readonly target: RestoreTarget;
  /** The ID of the backup to restore, or null to choose automatically. */
  readonly backup: string | null;
}

export interface RestorableArchive extends ArchiveContents {
  readonly histories: TimelineHistoryFiles;
}

export type BackupSelection =
  | (RecoveryStart & {
      readonly kind: 'chosen';
      /**
       * The target timeline. It is always passed to PostgreSQL as a number rather than as `latest`;
       * see `newestTimelineHistory`.
       */
      readonly timeline: number;
      /** Fallback backups, newest first, in case the target precedes the chosen one. */
      readonly fallbacks: readonly BaseBackup[];
    })
  | { readonly kind: 'refused'; readonly because: string };

/** The targets whose position only a search of the WAL reveals. */
const SEARCHED: readonly RestorePoint['kind'][] = ['time', 'xid', 'name'];

/** The same request, with a position as its target. */
export const withPosition = (request: RestoreRequest, lsn: Lsn): RestoreRequest => ({
  backup: request.backup,
  target: { ...request.target, point: { kind: 'lsn', lsn } },
});

/**
 * Chooses the backup to restore. If the target has no position yet, the result lists the candidates,
 * and the caller must choose again with the position that it finds in their WAL.
 */
export function chooseBackup(request: RestoreRequest, archive: RestorableArchive): BackupSelection {
  const { target } = request;
  const { point } = target;
  const { window, wal } = surveyTimeline(request, archive);
  const { timeline } = window;
  const refuse = (because: string): BackupSelection => ({
    kind: 'refused',
    because: `${because}. ${describeRecoveryWindow(window, archive)}`,
  });
  const [chosen, ...older] = window.backups
    .filter(isUsableBackup)
    .filter(({ backup }) => backup.id === (request.backup ?? backup.id))
    .filter(({ backup }) => point.kind !== 'lsn' || !precedes(window, point.lsn, backup.stopLsn))
    .toReversed();
  if (chosen === undefined || wal === null) return refuse(noBackupReason(request, window));
  const { backup, untilLsn, missingSegments } = chosen;
  if (point.kind === 'lsn' && precedes(window, untilLsn, point.lsn)) {
    return refuse(describeWalEnd(target, chosen, archive));
  }
  const fallbacks = SEARCHED.includes(point.kind) ? older.map((each) => each.backup) : [];
  const replayRange = { untilLsn, missingSegments };
  return { kind: 'chosen', backup, timeline, wal, replayRange, fallbacks };
}

function surveyTimeline(
  request: RestoreRequest,
  archive: RestorableArchive,
): { readonly window: RecoveryWindow; readonly wal: ReplayRange | null } {
  const { histories } = archive;
  const timeline = resolveTargetTimeline(request, archive);
  const lineage = findTimelineHistory(timeline, histories);
  const { contents = archive, wal = null } = lineage
    ? extendToFork(lineage, archive, histories)
    : {};
  return { window: computeRecoveryWindow(contents, histories, timeline), wal };
}

/**
 * Builds the error message for a target that a search of the WAL showed to be unreachable. A null
 * reason means that all candidates end after it. The message includes the recovery window.
 */
export function describeUnreachableRecoveryTarget(
  because: string | null,
  request: RestoreRequest,
  archive: RestorableArchive,
): string {
  const { window } = surveyTimeline(request, archive);
  return `${because ?? noBackupReason(request, window)}. ${describeRecoveryWindow(window, archive)}`;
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
  if (target.timeline === 'latest') return newest;
  const named = archive.backups.find((backup) => backup.id === id);
  return (named ?? sortByStopLsn(archive.backups).at(-1))?.timeline ?? newest;
}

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

/** Explains that a target lies after the end of a backup's replay range. */
export function describeWalEnd(
  target: RestoreTarget,
  { untilLsn, missingSegments }: Pick<UsableBackup, 'untilLsn' | 'missingSegments'>,
  { segmentBytes }: Pick<ArchiveContents, 'segmentBytes'>,
): string {
  const end =
    missingSegments === null
      ? `the archived WAL ends at ${untilLsn}`
      : `replay ends at ${untilLsn} because the archive is missing ${describeSegmentRange(missingSegments, segmentBytes)}`;
  return `the recovery target (${describeRecoveryTarget(target)}) is unreachable: ${end}`;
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
