/**
 * Chooses the backup for a restore: the newest usable one that ends before the recovery target. Any
 * older backup needs the same segments and more. If the target is unreachable, the result explains
 * why and describes the recovery window.
 */
import { compareLsn, furthestLsn, type Lsn } from '../postgres/lsn';
import { newestLineage, lineageOf, isOnWay, type Histories } from '../replication/timelines';
import { describeTarget, type RestoreTarget } from '../restore/target';
import {
  endOfLast,
  inOrder,
  isUsable,
  type ArchiveContents,
  type BaseBackup,
  type UsableBackup,
} from './backups';
import { describeRange, intersect, type Inventory } from './inventory';
import { segmentEnd, segmentStart } from './wal-files';
import { segmentsOnWay } from './way';
import { windowOf, type RecoveryWindow } from './window';

export interface RestoreRequest {
  readonly target: RestoreTarget;
  /** The ID of the backup to restore, or null to choose automatically. */
  readonly backup: string | null;
}

export interface RestorableArchive extends ArchiveContents {
  readonly histories: Histories;
  /** Known WAL positions over time, in addition to the stop positions of the backups. */
  readonly milestones: readonly Milestone[];
}

/** Records that a timeline's WAL had reached at least `lsn` by `atMs`. */
export interface Milestone {
  readonly timeline: number;
  readonly lsn: Lsn;
  readonly atMs: number;
}

export type Choice =
  | {
      readonly kind: 'chosen';
      readonly backup: BaseBackup;
      /** PostgreSQL is always given a numeric timeline; see `newestLineage`. */
      readonly timeline: number;
      /** The archived segments that lead to the timeline. There may be gaps. */
      readonly segments: Inventory;
      /** WAL is known to extend at least to this LSN. */
      readonly walEndsAtLsn: Lsn | null;
      /** How far the backup can be replayed, and the gap that stops replay. */
      readonly reach: Pick<UsableBackup, 'untilLsn' | 'hole'>;
      /** Why recovery might not reach the target, or null if there is no known risk. */
      readonly caveat: string | null;
      /** Fallback backups, newest first, to try if recovery ends before the target. */
      readonly older: readonly BaseBackup[];
    }
  | { readonly kind: 'refused'; readonly because: string };

/**
 * Chooses the backup to restore.
 *
 * The LSN of a transaction or named restore point is not known in advance, so the newest backup is
 * tried first. If the target precedes the end of that backup, PostgreSQL replays all WAL and fails
 * with "recovery ended before configured recovery target was reached". The next older backup may
 * then succeed. Users can avoid this search by naming a backup.
 *
 * `latest` selects the highest timeline. A target on a timeline that an earlier restore abandoned
 * requires an explicit timeline number.
 */
export function chooseBackup(request: RestoreRequest, archive: RestorableArchive): Choice {
  const timeline = timelineOf(request, archive);
  const window = windowOf(archive, archive.histories, timeline);
  const usable = window.backups.filter(isUsable).toReversed();
  const before = usable.filter(({ backup }) => endsBefore(backup, request));
  const chosen =
    request.backup === null ? before[0] : before.find(({ backup }) => backup.id === request.backup);
  if (chosen === undefined) return refused(whyNone(request, window), window, archive);
  const verdict = judge(chosen, request, { archive, window });
  if (verdict.kind === 'unreachable') return refused(verdict.because, window, archive);
  const isSearched = request.backup === null && isUnknown(request);
  const older = isSearched ? before.slice(1).map(({ backup }) => backup) : [];
  const segments = segmentsTo(timeline, archive);
  const walEndsAtLsn = surelyUntil(segments, chosen, archive);
  const { caveat } = verdict;
  const { backup, untilLsn, hole } = chosen;
  const way = { timeline, segments, walEndsAtLsn, reach: { untilLsn, hole } };
  return { kind: 'chosen', backup, ...way, caveat, older };
}

/**
 * A lower bound for the end of WAL. An open segment does not count, because even its first record
 * may be incomplete.
 */
function surelyUntil(
  segments: Inventory,
  { backup, untilLsn }: UsableBackup,
  archive: RestorableArchive,
): Lsn | null {
  const last = segments.at(-1);
  if (last === undefined) return untilLsn;
  const { segmentBytes } = archive;
  const endLsn = segmentEnd(last.to, segmentBytes);
  if (endOfLast(last, archive) === endLsn) return furthestLsn([endLsn, untilLsn]);
  return furthestLsn([segmentStart(last.to, segmentBytes), backup.stopLsn]);
}

/**
 * Explains a target that proved unreachable after the backup was chosen, and describes the recovery
 * window.
 */
export function describeRefusal(
  because: string,
  request: RestoreRequest,
  archive: RestorableArchive,
): string {
  const window = windowOf(archive, archive.histories, timelineOf(request, archive));
  return `${because}. ${describeWindow(window, archive)}`;
}

/**
 * Resolves the target timeline. `current` is the timeline of the named backup, or else of the
 * newest backup.
 */
export function timelineOf(
  { target, backup: id }: RestoreRequest,
  archive: RestorableArchive,
): number {
  if (typeof target.timeline === 'number') return target.timeline;
  const newest = newestLineage(archive.histories).timeline;
  if (target.timeline === 'latest') return newest;
  const named = archive.backups.find((backup) => backup.id === id);
  return (named ?? inOrder(archive.backups).at(-1))?.timeline ?? newest;
}

function segmentsTo(to: number, archive: RestorableArchive): Inventory {
  const { histories, inventory, segmentBytes } = archive;
  const lineage = lineageOf(to, histories);
  return lineage === null ? [] : intersect(segmentsOnWay(lineage, segmentBytes), inventory);
}

/**
 * PostgreSQL rejects a target before the end of the backup with "requested recovery stop point is
 * before consistent recovery point".
 */
function endsBefore(backup: BaseBackup, { target }: RestoreRequest): boolean {
  const { point } = target;
  if (point.kind === 'time') return backup.stoppedAtMs <= Date.parse(point.time);
  return point.kind !== 'lsn' || compareLsn(backup.stopLsn, point.lsn) <= 0;
}

const isUnknown = ({ target }: RestoreRequest): boolean =>
  target.point.kind === 'xid' || target.point.kind === 'name';

function whyNone({ target, backup: id }: RestoreRequest, window: RecoveryWindow): string {
  const newest = window.backups.at(-1);
  if (newest === undefined) return 'the archive contains no backup';
  const named = window.backups.find(({ backup }) => backup.id === id);
  if (id !== null && named === undefined) return `backup ${id} does not exist in the archive`;
  if (named?.kind === 'unusable') return `could not use backup ${id ?? ''}: ${named.because}`;
  if (named !== undefined)
    return `backup ${named.backup.id} ends after the recovery target (${describeTarget(target)})`;
  if (window.earliest !== null) {
    return `the recovery target (${describeTarget(target)}) is before the end of the oldest usable backup`;
  }
  const because = newest.kind === 'unusable' ? newest.because : '';
  return `no backup can be recovered to timeline ${window.timeline}; the newest is unusable because ${because}`;
}

type Verdict =
  | { readonly kind: 'reachable'; readonly caveat: string | null }
  | { readonly kind: 'unreachable'; readonly because: string };

interface Archived {
  readonly archive: RestorableArchive;
  readonly window: RecoveryWindow;
}

const reachable = (caveat: string | null = null): Verdict => ({ kind: 'reachable', caveat });

/** Determines whether replay reaches the target before a gap or the end of WAL. */
function judge(reach: UsableBackup, { target }: RestoreRequest, around: Archived): Verdict {
  const { untilLsn, hole } = reach;
  const { point } = target;
  const asked = describeTarget(target);
  const end = describeEnd(reach, around.archive);
  const unreachable = {
    kind: 'unreachable',
    because: `the recovery target (${asked}) is unreachable: ${end}`,
  } as const;
  switch (point.kind) {
    case 'immediate':
      return reachable();
    case 'latest':
      return reachable(hole === null ? null : end);
    case 'lsn':
      // The WAL up to `untilLsn` is contiguous.
      return compareLsn(point.lsn, untilLsn) <= 0 ? reachable() : unreachable;
    case 'time':
      if (isBehind(Date.parse(point.time), untilLsn, around)) return unreachable;
      if (isBefore(Date.parse(point.time), untilLsn, around)) return reachable();
      return reachable(`the recovery target (${asked}) may be unreachable: ${end}`);
    case 'xid':
    case 'name':
      return reachable(`the recovery target (${asked}) may be unreachable: ${end}`);
  }
}

function describeEnd({ untilLsn, hole }: UsableBackup, { segmentBytes }: ArchiveContents): string {
  if (hole === null) return `the archived WAL ends at ${untilLsn}`;
  return `replay ends at ${untilLsn} because the archive is missing ${describeRange(hole, segmentBytes)}`;
}

/** Whether the WAL had certainly passed `lsn` by `atMs`. */
const isBehind = (atMs: number, lsn: Lsn, around: Archived): boolean =>
  milestonesOf(around).some((each) => each.atMs <= atMs && compareLsn(each.lsn, lsn) > 0);

/**
 * Whether the WAL had probably not passed `lsn` by `atMs`. This is not certain, because a milestone
 * recorded late or on a lagging standby understates the WAL position.
 */
const isBefore = (atMs: number, lsn: Lsn, around: Archived): boolean =>
  milestonesOf(around).some((each) => each.atMs >= atMs && compareLsn(each.lsn, lsn) <= 0);

/** The milestones in the target timeline's history, including the stop positions of backups. */
function milestonesOf({ archive, window }: Archived): readonly Milestone[] {
  const lineage = lineageOf(window.timeline, archive.histories);
  const ends = window.backups.map(({ backup: { timeline, stopLsn: lsn, stoppedAtMs: atMs } }) => ({
    timeline,
    lsn,
    atMs,
  }));
  return [...archive.milestones, ...ends].filter(
    (each) => lineage !== null && isOnWay(each, lineage),
  );
}

function refused(because: string, window: RecoveryWindow, archive: RestorableArchive): Choice {
  return { kind: 'refused', because: `${because}. ${describeWindow(window, archive)}` };
}

/** Describes the start, end and gaps of a recovery window. */
export function describeWindow(
  { timeline, earliest, latestLsn, gaps }: RecoveryWindow,
  { segmentBytes }: ArchiveContents,
): string {
  if (earliest === null || latestLsn === null) {
    return `No point on timeline ${timeline} is recoverable`;
  }
  const moment = (atMs: number): string => new Date(atMs).toISOString();
  const holes = gaps.map(
    ({ fromLsn, toLsn, toMs, hole }) =>
      `; there is a gap between ${fromLsn} and ${toLsn} (${moment(toMs)}) because ` +
      `the archive is missing ${describeRange(hole, segmentBytes)}`,
  );
  return (
    `The recovery window on timeline ${timeline} starts at ${earliest.lsn} (${moment(earliest.atMs)}) ` +
    `and ends at ${latestLsn}${holes.join('')}`
  );
}
