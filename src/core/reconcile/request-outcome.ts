/**
 * Determines what became of a request that has left the state record. Its absence does not prove
 * that it was carried out, because a major upgrade, a rollback or a user may have discarded it. The
 * results in the record do not name their requests, so the evidence comes from the events, which
 * the operators of all releases record.
 */
import { type BackupResult } from '../model/types/backup';
import { type ScratchRestoreResult } from '../model/types/restore';
import { type ClusterEvent, type ClusterState } from '../model/state';
import { hasCancelledPendingWork } from './transitions/rollback';

export interface RequestStates {
  /** The latest known state that contained the request. */
  readonly pending: ClusterState;
  /** A later state, which no longer contains the request. */
  readonly current: ClusterState;
}

/**
 * Lists the events of the given rules or commands that follow `pending`, for as long as the request
 * cannot have been discarded without such an event.
 */
function listLaterEvents(
  { pending, current }: RequestStates,
  rules: readonly string[],
  lastTerm = pending.term,
): readonly ClusterEvent[] {
  if (hasCancelledPendingWork(pending, current)) return [];
  const isRelevant = ({ rule }: ClusterEvent): boolean => rules.includes(rule);
  const last = pending.events.findLast(isRelevant);
  const position = current.events.findLastIndex(
    ({ at, rule, message }) => at === last?.at && rule === last.rule && message === last.message,
  );
  if (position < 0) return [];
  // A major upgrade and its undo both start a new term.
  return current.events
    .slice(position + 1)
    .filter((event) => isRelevant(event) && event.term >= pending.term && event.term <= lastTerm);
}

/** Returns the result of the backup that was pending, or null if the state does not contain it. */
export function findBackupResult(states: RequestStates): BackupResult | null {
  const result = states.current.lastBackup;
  const { backup } = states.pending;
  if (result === null || backup === null) return null;
  const { request, begun } = backup;
  if (result.requestedAt === request.at) return result;
  if (begun !== null) return result.id === begun.order.id ? result : null;
  const [first, ...others] = listLaterEvents(states, ['backup', 'backup-end']);
  const isOwn =
    first?.rule === 'backup'
      ? result.isCancelled === true && others.length === 0
      : first?.at === result.at;
  return isOwn ? result : null;
}

/** Like `findBackupResult`, but for a restore drill or preview. */
export function findScratchRestoreResult(states: RequestStates): ScratchRestoreResult | null {
  const { pending, current } = states;
  const isDrill = pending.scratchRestore?.request.kind === 'drill';
  const result = isDrill ? current.lastDrill : current.lastPreview;
  if (result === null) return null;
  // A different ID proves nothing, because an interrupted attempt is repeated under a new ID.
  if (result.id === pending.scratchRestore?.begun?.order.id) return result;
  const [first] = listLaterEvents(states, [isDrill ? 'drill' : 'restore', 'rehearsal-end']);
  return first?.rule === 'rehearsal-end' && first.at === result.at ? result : null;
}

/** Whether the rolling restart that was pending has reached all of its remaining servers. */
export function hasRestartCompleted(states: RequestStates): boolean {
  const { term, restart } = states.pending;
  const lastTerm = restart?.rollout?.primary === 'switchover' ? term + 1 : term;
  const events = listLaterEvents(states, ['restart', 'restart-next'], lastTerm);
  const remaining = restart?.servers ?? [];
  return remaining.every((_, index) => events[index]?.rule === 'restart-next');
}
