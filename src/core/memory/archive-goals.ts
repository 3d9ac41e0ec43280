/**
 * Tracks how long each standby takes to replay the primary's archived WAL. Each standby is given a
 * goal, which is the LSN at the current end of the archive. When the standby reaches its goal, it
 * is given a new one. The goal of a standby that keeps up is therefore always recent, regardless of
 * WAL volume, whereas an old goal indicates a stuck standby.
 */
import { compareLsn, maxLsn, type Lsn } from '../postgres/lsn';
import { type Report } from '../protocol';
import { omitKey } from './streams';

export interface ArchiveReplayGoals {
  /** Keyed by server; no entry if the server has no goal. */
  readonly goals: Readonly<Record<string, { readonly lsn: Lsn; readonly sinceMs: number }>>;
  /** The primary's name and timeline. */
  readonly primary: string | null;
  readonly archivedLsn: Lsn | null;
}

export const NO_REPLAY_GOALS: ArchiveReplayGoals = { goals: {}, primary: null, archivedLsn: null };

export function updateReplayGoals(
  before: ArchiveReplayGoals,
  report: Report,
  nowMs: number,
): ArchiveReplayGoals {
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
 * Resets the goals when the primary changes, because WAL archived by the old primary may not be in
 * the new timeline history.
 */
function recordArchivedLsn(
  before: ArchiveReplayGoals,
  primary: string,
  archivedLsn: Lsn | null,
  server: string,
): ArchiveReplayGoals {
  const known = primary === before.primary ? before : NO_REPLAY_GOALS;
  return {
    primary,
    archivedLsn: maxLsn([known.archivedLsn, archivedLsn]),
    goals: omitKey(known.goals, server),
  };
}
