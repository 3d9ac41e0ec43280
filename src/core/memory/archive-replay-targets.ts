/**
 * Tracks how long each standby takes to replay the primary's archived WAL. Each standby is assigned
 * the latest archived LSN as a target, and gets a new target when it reaches that LSN. An old
 * target therefore indicates a stuck standby, regardless of how much WAL is being written.
 */
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type Report, type StandbyReport } from '../protocol';
import { omitKey } from './streams';
import { parseWalFileName } from '../archive/wal-files';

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
  const { server, postgres, archive, restored } = report;
  if (restored !== null) return before;
  if (postgres.state === 'primary') {
    const { file = '', endLsn = null } = archive?.last ?? {};
    const next = recordArchivedLsn(before, `${server} ${postgres.timeline}`, endLsn, server);
    const isLatest = endLsn !== null && endLsn === next.archivedLsn;
    return isLatest ? { ...next, archivedTimeline: parseWalFileName(file)?.timeline } : next;
  }
  if (postgres.state !== 'standby') return before;
  const goal = before.goals[server];
  if (goal !== undefined && !hasReached(postgres, goal)) return before;
  if (before.archivedLsn === null) return { ...before, goals: omitKey(before.goals, server) };
  const next = { lsn: before.archivedLsn, timeline: before.archivedTimeline, sinceMs: nowMs };
  return { ...before, goals: { ...before.goals, [server]: next } };
}

/** A higher LSN on an earlier timeline belongs to a discarded history. */
const hasReached = (standby: StandbyReport, { lsn, timeline = 0 }: ReplayTarget): boolean =>
  compareLsn(standby.replayedLsn, lsn) >= 0 &&
  // A standby that cannot be queried learns its timeline only at a restartpoint.
  (standby.timeline >= timeline || standby.isWarm === true);

/**
 * Records the latest archived LSN. Replay targets are reset when the primary changes, because WAL
 * archived by the old primary may not be in the new timeline's history.
 */
function recordArchivedLsn(
  before: ArchiveReplayTargets,
  primary: string,
  archivedLsn: Lsn | null,
  server: string,
): ArchiveReplayTargets {
  const known = primary === before.primary ? before : EMPTY_ARCHIVE_REPLAY_TARGETS;
  return {
    ...known,
    primary,
    archivedLsn: maxLsn([known.archivedLsn, archivedLsn]),
    goals: omitKey(known.goals, server),
  };
}
