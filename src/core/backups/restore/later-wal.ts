/**
 * Decides whether a restore to "latest" would omit commits. PostgreSQL treats the first missing file
 * as the end of the WAL and reports success, so the archive is checked for signs of later WAL.
 */
import { type BaseBackup } from '../archive/backups';
import { type WalEndPosition } from '../archive/archive-lag';
import {
  chooseBackup,
  type BackupSelection,
  type RestorableArchive,
  type RestoreRequest,
} from '../archive/choose-backup';
import {
  containsSegment,
  describeSegmentRange,
  mergeSegmentInventories,
} from '../archive/inventory';
import {
  parseWalSegmentName,
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentNumberBeforeLsn,
  segmentEndLsn,
  segmentStartLsn,
  type WalFile,
} from '../archive/wal-files';
import { isPhysicalBackup } from '../backup';
import { type Backup } from '../../model/types/backup';
import { advanceLsn, type Lsn } from '../../postgres/lsn';
import {
  along,
  comparePositions,
  hasReached,
  type Position,
  positionAt,
} from '../../postgres/position';
import {
  timelineHistoryFileName,
  findTimelineHistory,
  type TimelineHistoryFiles,
  listAbandonedTimelines,
  listForks,
} from '../../postgres/timelines';
import { withLatestRecoveryTarget } from './target';

/** Proof that a timeline existed, and that its WAL extended at least to `lsn`. */
export interface KnownWalPosition extends WalEndPosition {
  readonly description: string;
}

export interface ArchiveWithKnownPositions extends RestorableArchive {
  /**
   * Evidence of additional WAL, derived from files that are not in the segment inventory (such as
   * unreadable files).
   */
  readonly evidence?: readonly KnownWalPosition[];
}

export type SelectedBackup = Extract<BackupSelection, { kind: 'chosen' }>;

const UNKNOWN_POSITION: Lsn = '0/0';

/**
 * Infers from a WAL file's name how far the WAL extended. For a segment, `bytes` is the number of
 * bytes known to have been written to it.
 */
export function walPositionFromFile(
  file: WalFile,
  description: string,
  bytes: number,
): KnownWalPosition {
  // Ignore the position of a `.partial` file. An in-place restore can archive a recycled segment
  // under such a name, so the file does not prove that WAL was written at that position.
  const hasPosition = file.kind === 'segment' || file.kind === 'label';
  const segment = hasPosition ? parseWalSegmentName(file.segment, DEFAULT_WAL_SEGMENT_BYTES) : null;
  const offset = file.kind === 'label' ? file.offsetBytes : bytes;
  const lsn =
    segment === null
      ? UNKNOWN_POSITION
      : advanceLsn(segmentStartLsn(segment.number, DEFAULT_WAL_SEGMENT_BYTES), offset);
  return { timeline: file.timeline, lsn, description };
}

/**
 * Infers from each backup's end LSN how far the WAL extended. Damaged and incomplete backups count
 * too.
 */
export const walPositionsFromBackups = (backups: readonly Backup[]): readonly KnownWalPosition[] =>
  backups.flatMap(({ id, method, wal }) => {
    if (wal === null || !isPhysicalBackup(method)) return [];
    const { timeline, stopLsn: lsn } = wal;
    return { timeline, lsn, description: `backup ${id} ends at ${lsn} on timeline ${timeline}` };
  });

/**
 * Adds any backup timelines whose history files are missing from the archive, treating them as
 * having no ancestors. Recovery can still follow these timelines, because each backup contains its
 * own history file.
 */
export function withBackupTimelines(
  known: TimelineHistoryFiles,
  backups: readonly BaseBackup[],
): TimelineHistoryFiles {
  const missing = backups.filter(({ timeline }) => findTimelineHistory(timeline, known) === null);
  return { ...known, ...Object.fromEntries(missing.map(({ timeline }) => [timeline, []])) };
}

/**
 * Looks for evidence that WAL exists beyond the point that the restore would reach. Returns a
 * description of the evidence, or null if there is none.
 */
export function findUnreachableWalPosition(
  { target }: RestoreRequest,
  { timeline, replayRange: { untilLsn, missingSegments } }: SelectedBackup,
  archive: ArchiveWithKnownPositions,
): string | null {
  const followsNewest = target.timeline === 'latest';
  const isUnreached = (position: Position): boolean =>
    !hasReached({ timeline, lsn: untilLsn }, position, { diverged: false, unknown: false });
  // Ignore lower timelines. They are either abandoned or ancestors of the target timeline, and an
  // ancestor's WAL is already accounted for by the target timeline's fork LSN.
  const later = collectEvidence(archive).find((each) =>
    each.timeline === timeline ? isUnreached(each) : each.timeline > timeline && followsNewest,
  );
  const signs = later === undefined ? [] : [later.description];
  if (later !== undefined && later.timeline > timeline) {
    signs.push(`${timelineHistoryFileName(later.timeline)} is missing or unusable`);
  }
  const fork = listForks(timeline, archive.histories).find(({ lsn }) =>
    isUnreached({ timeline, lsn }),
  );
  if (fork !== undefined) signs.push(`timeline ${timeline} continued to ${fork.lsn}`);
  if (missingSegments !== null) {
    signs.push(
      `later WAL exists after a gap (${describeSegmentRange(missingSegments, archive.segmentBytes)})`,
    );
  }
  return signs.length === 0 ? null : signs.join(', and ');
}

function collectEvidence(archive: ArchiveWithKnownPositions): readonly KnownWalPosition[] {
  const { evidence = [], inventory, histories, segmentBytes } = archive;
  return [
    ...evidence,
    ...listAbandonedTimelines(histories).flatMap(({ timeline, endLsn: lsn }) =>
      lsn === null
        ? []
        : { timeline, lsn, description: `timeline ${timeline} continued to ${lsn}` },
    ),
    ...inventory.map((range) => ({
      timeline: range.timeline,
      lsn: UNKNOWN_POSITION,
      description: `timeline ${range.timeline} has ${describeSegmentRange(range, segmentBytes)}`,
    })),
    ...Object.entries(histories).map(([timeline, history]) => {
      const forkLsn = history.at(-1)?.endLsn ?? UNKNOWN_POSITION;
      const description = `timeline ${timeline} starts at ${forkLsn}`;
      return { timeline: Number(timeline), lsn: advanceLsn(forkLsn, 1), description };
    }),
  ];
}

/**
 * Returns the furthest point that can be restored. If WAL is missing near a timeline switch,
 * recovery may get further on the parent timeline than on the target timeline.
 */
export function furthestRecoverablePoint(
  request: RestoreRequest,
  choice: SelectedBackup,
  archive: RestorableArchive,
): WalEndPosition {
  const { untilLsn } = choice.replayRange;
  const ancestors = findTimelineHistory(choice.timeline, archive.histories)?.history ?? [];
  const lineage = { timeline: choice.timeline, history: ancestors };
  const compareWith = (position: Position, lsn: Lsn): number =>
    comparePositions(position, positionAt(lineage, lsn), { diverged: -1, unknown: -1 });
  let best = { timeline: choice.timeline, lsn: untilLsn };
  for (const { timeline, endLsn } of ancestors) {
    const fork = { timeline, lsn: endLsn };
    if (compareWith(fork, untilLsn) < 0) continue;
    const target = { ...withLatestRecoveryTarget(request.target), timeline };
    const other = chooseBackup({ target, backup: choice.backup.id }, archive);
    if (other.kind === 'refused') continue;
    const reached = { timeline, lsn: other.replayRange.untilLsn };
    const end = hasReached(reached, fork, { diverged: false, unknown: false }) ? fork : reached;
    const order = compareWith(end, best.lsn);
    if (order > 0 || (order === 0 && best.timeline === choice.timeline)) best = end;
  }
  return best;
}

/**
 * Returns an error message with a hint if a restore to the end of the WAL would omit commits.
 * Returns null if the restore can proceed.
 */
export function incompleteRestoreReason(
  request: RestoreRequest,
  choice: SelectedBackup,
  archive: ArchiveWithKnownPositions,
): string | null {
  const sign = findUnreachableWalPosition(request, choice, archive);
  if (sign === null || mayBridgeGap(request, choice, archive)) return null;
  const point = furthestRecoverablePoint(request, choice, archive);
  return `replay would end at ${point.lsn} on timeline ${point.timeline}, but ${sign}. ${formatAcceptDataLossHint(point)}`;
}

/**
 * Whether the WAL included in the backup might fill a gap in the archive. If the archive lacks only
 * the backup's last segment, the backup may contain a complete copy of that segment. The only way
 * to find out is to run recovery. Doing so is safe, because the restore fails if replay does not
 * reach the next complete segment.
 */
function mayBridgeGap(
  request: RestoreRequest,
  choice: SelectedBackup,
  archive: ArchiveWithKnownPositions,
): boolean {
  const { segmentBytes } = archive;
  const { missingSegments } = choice.replayRange;
  const last = segmentNumberBeforeLsn(choice.backup.stopLsn, segmentBytes);
  if (
    missingSegments?.to !== last ||
    containsSegment(archive.inventory, { ...missingSegments, number: last })
  ) {
    return false;
  }
  const nextEnd = segmentEndLsn(last + 1, segmentBytes);
  if (along(choice).compare(choice.wal.endLsn, nextEnd) < 0) return false;
  const bridged = {
    ...archive,
    inventory: mergeSegmentInventories(archive.inventory, [missingSegments]),
  };
  const other = chooseBackup(request, bridged);
  return other.kind === 'chosen' && findUnreachableWalPosition(request, other, bridged) === null;
}

/** Builds a hint that shows how to accept the data loss and restore to a reachable point. */
export function formatAcceptDataLossHint(
  { lsn, timeline }: { readonly lsn: Lsn; readonly timeline: number | string },
  isExclusive = true,
): string {
  const [field, flag] = isExclusive ? [', exclusive: true', ' --exclusive'] : ['', ''];
  return (
    'To accept the loss of later commits, restore with ' +
    `\`target: { lsn: ${lsn}, timeline: ${timeline}${field} }\` ` +
    `(in place: --lsn ${lsn} --timeline ${timeline}${flag})`
  );
}
