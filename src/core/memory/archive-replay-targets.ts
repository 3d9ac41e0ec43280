/**
 * Tracks how long each standby takes to replay the primary's archived WAL. Each standby is assigned
 * the latest archived LSN as a target, and gets a new target when it reaches that LSN. An old
 * target therefore indicates a stuck standby, regardless of how much WAL is being written.
 */
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type Report } from '../protocol';
import { omitKey } from './streams';

export interface ArchiveReplayTargets {
  /** The target LSN for each standby that has one, keyed by server name. */
  readonly goals: Readonly<Record<string, { readonly lsn: Lsn; readonly sinceMs: number }>>;
  /** The primary's name and timeline. */
  readonly primary: string | null;
  readonly archivedLsn: Lsn | null;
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
    return recordArchivedLsn(
      before,
      `${server} ${postgres.timeline}`,
      archive?.last?.endLsn ?? null,
      server,
    );
  }
  if (postgres.state !== 'standby') return before;
  const goal = before.goals[server];
  if (goal !== undefined && compareLsn(postgres.replayedLsn, goal.lsn) < 0) return before;
  if (before.archivedLsn === null) return { ...before, goals: omitKey(before.goals, server) };
  const next = { lsn: before.archivedLsn, sinceMs: nowMs };
  return { ...before, goals: { ...before.goals, [server]: next } };
}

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
    primary,
    archivedLsn: maxLsn([known.archivedLsn, archivedLsn]),
    goals: omitKey(known.goals, server),
  };
}
