/**
 * The recovery window: the points on a timeline that can be restored from the archive. Replay
 * starts at a backup and stops at the first missing segment, so everything from there to the end of
 * the next backup is unrecoverable.
 */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { historyFile, lineageOf, type Histories, type Lineage } from '../replication/timelines';
import {
  isUsable,
  reachOf,
  type ArchiveContents,
  type BackupReach,
  type UsableBackup,
} from './backups';
import { fromNumber, type Inventory, type SegmentRange } from './inventory';
import { segmentAt, segmentBefore } from './wal-files';
import { segmentsOnWay } from './way';

export interface RecoveryWindow {
  readonly timeline: number;
  /** The end of the oldest usable backup, or null if there is none. */
  readonly earliest: { readonly lsn: Lsn; readonly atMs: number } | null;
  /** The end of the last segment that replay can reach. */
  readonly latestLsn: Lsn | null;
  /** Unrecoverable ranges between `earliest` and `latestLsn`. */
  readonly gaps: readonly WindowGap[];
  /** The missing segments that stop replay at `latestLsn`, or null if there is no later WAL. */
  readonly hole: SegmentRange | null;
  /** All backups, ordered by stop LSN. */
  readonly backups: readonly BackupReach[];
}

export interface WindowGap {
  readonly fromLsn: Lsn;
  /** The stop LSN and stop time of the first backup after the gap. */
  readonly toLsn: Lsn;
  readonly toMs: number;
  /** The missing segments. */
  readonly hole: SegmentRange;
  /** No later WAL is archived: the backup, with its included WAL, is ahead of the archive. */
  readonly isAtEnd: boolean;
}

/** Computes the recovery window for a target timeline, across timeline switches. */
export function windowOf(
  contents: ArchiveContents,
  histories: Histories,
  timeline: number,
): RecoveryWindow {
  const lineage = lineageOf(timeline, histories);
  const backups = reachOn(contents, lineage, timeline);
  const usable = backups.filter(isUsable);
  const last = furthest(usable);
  const oldest = usable[0]?.backup;
  return {
    timeline,
    earliest: oldest === undefined ? null : { lsn: oldest.stopLsn, atMs: oldest.stoppedAtMs },
    latestLsn: last?.untilLsn ?? null,
    gaps: lineage === null ? [] : gapsOf(usable, lineage, contents.segmentBytes),
    hole: last?.hole ?? null,
    backups,
  };
}

/** No backup is usable without the target timeline's history. */
function reachOn(
  contents: ArchiveContents,
  lineage: Lineage | null,
  timeline: number,
): readonly BackupReach[] {
  if (lineage !== null) return reachOf(contents, lineage);
  const because = `the history of timeline ${timeline} is unknown: ${historyFile(timeline)} is missing from the archive`;
  return contents.backups.map((backup) => ({ kind: 'unusable', backup, because }));
}

/**
 * Backups are ordered by stop LSN. There is a gap wherever no earlier backup can be replayed to the
 * next one.
 */
function gapsOf(
  usable: readonly UsableBackup[],
  lineage: Lineage,
  segmentBytes: number,
): readonly WindowGap[] {
  const onWay = segmentsOnWay(lineage, segmentBytes);
  return usable.flatMap(({ backup: { stopLsn: toLsn, stoppedAtMs: toMs } }, index): WindowGap[] => {
    const before = furthest(usable.slice(0, index));
    if (before === null || compareLsn(before.untilLsn, toLsn) >= 0) return [];
    const { untilLsn: fromLsn } = before;
    const between = {
      from: segmentAt(fromLsn, segmentBytes),
      to: segmentBefore(toLsn, segmentBytes),
    };
    const hole = before.hole ?? firstOf(onWay, between);
    return hole === null ? [] : [{ fromLsn, toLsn, toMs, hole, isAtEnd: before.hole === null }];
  });
}

/** The part of an inclusive range of segment numbers that lies on its first timeline. */
function firstOf(
  onWay: Inventory,
  { from, to }: Pick<SegmentRange, 'from' | 'to'>,
): SegmentRange | null {
  const [first] = fromNumber(onWay, from);
  return first === undefined ? null : { ...first, to: Math.min(first.to, to) };
}

const furthest = (usable: readonly UsableBackup[]): UsableBackup | null =>
  usable.reduce<UsableBackup | null>(
    (far, each) => (far === null || compareLsn(each.untilLsn, far.untilLsn) > 0 ? each : far),
    null,
  );
