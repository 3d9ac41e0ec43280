/**
 * Tracks how long each standby takes to replay the primary's archived WAL. Each standby is assigned
 * the latest archived LSN as a target, and gets a new target when it reaches that LSN. An old
 * target therefore indicates a stuck standby, regardless of how much WAL is being written.
 */
import { type Lsn } from '../../postgres/lsn';
import { hasReached, positionAt, type WalSource } from '../../postgres/position';
import { type Report, type StandbyReport } from '../../model/protocol';
import { parseWalFileName } from '../../backups/archive/wal-files';
import { omitKey } from '../../base/objects';

interface ReplayTarget {
  readonly lsn: Lsn;
  readonly timeline?: number | undefined;
}

export interface ArchiveReplayTargets {
  /** The target LSN for each standby that has one, keyed by server name. */
  readonly goals: Readonly<Record<string, ReplayTarget & { readonly sinceMs: number }>>;
  /** The primary's name and timeline. */
  readonly primary: string | null;
  readonly archivedLsn: Lsn | null;
  readonly archivedTimeline?: number | undefined;
}

export const EMPTY_ARCHIVE_REPLAY_TARGETS: ArchiveReplayTargets = {
  goals: {},
  primary: null,
  archivedLsn: null,
};

export function updateArchiveReplayTargets(
  before: ArchiveReplayTargets,
  report: Report,
  nowMs: number,
): ArchiveReplayTargets {
  const { server, postgres, restored } = report;
  if (restored !== null) return before;
  if (postgres.state === 'primary') return recordArchivedLsn(before, postgres, report);
  if (postgres.state !== 'standby') return before;
  const goal = before.goals[server];
  if (goal !== undefined && !hasReplayed(postgres, goal)) return before;
  if (before.archivedLsn === null) return { ...before, goals: omitKey(before.goals, server) };
  const next = { lsn: before.archivedLsn, timeline: before.archivedTimeline, sinceMs: nowMs };
  return { ...before, goals: { ...before.goals, [server]: next } };
}

/** A higher LSN on an earlier timeline belongs to a discarded history. */
function hasReplayed(standby: StandbyReport, { lsn, timeline = 0 }: ReplayTarget): boolean {
  // A standby that cannot be queried learns its timeline only at a restartpoint.
  const isOnPath = standby.timeline >= timeline || standby.isWarm === true;
  const target = isOnPath ? positionAt(standby, lsn) : { timeline, lsn };
  return hasReached(positionAt(standby, standby.replayedLsn), target, {
    diverged: false,
    unknown: false,
  });
}

/**
 * Records the latest archived LSN. Replay targets are reset when the primary changes, because WAL
 * archived by the old primary may not be in the new timeline's history.
 */
function recordArchivedLsn(
  before: ArchiveReplayTargets,
  postgres: WalSource,
  { server, archive }: Report,
): ArchiveReplayTargets {
  const primary = `${server} ${postgres.timeline}`;

  const known = primary === before.primary ? before : EMPTY_ARCHIVE_REPLAY_TARGETS;
  const next = { ...known, primary, goals: omitKey(known.goals, server) };
  const { file = '', endLsn } = archive?.last ?? {};
  const archivedTimeline = parseWalFileName(file)?.timeline;
  // After a restore, the last archived file can contain WAL that no standby will replay.
  const isEarlier = archivedTimeline !== undefined && archivedTimeline < postgres.timeline;
  if (endLsn === undefined || isEarlier) return next;
  const previous = known.archivedLsn === null ? null : positionAt(postgres, known.archivedLsn);
  return hasReached(positionAt(postgres, endLsn), previous, { diverged: true, unknown: true })
    ? { ...next, archivedLsn: endLsn, archivedTimeline }
    : next;
}
