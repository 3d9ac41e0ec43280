/**
 * Determines what became of a request that has left the state record. Its absence does not prove
 * that it was carried out, because a major upgrade, a rollback or a user may have discarded it. The
 * results in the record do not name their requests, so the evidence comes from the events, which
 * the operators of all releases record.
 */
import { type ClusterEvent, type ClusterState } from '../model/state';
import { hasCancelledPendingWork } from './transitions/rollback';
import { findCancellation } from './transitions/cancellation';
import {
  findTask,
  getAttemptId,
  getTaskKind,
  TASK_KINDS,
  type AnyTask,
  type TaskKind,
} from '../backups/tasks';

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

export type ResultOf<Kind extends TaskKind> = NonNullable<
  ClusterState[(typeof TASK_KINDS)[Kind]['result']]
>;

/** Returns the result of the task that was pending, or null if the state does not contain it. */
export function findTaskResult<Kind extends TaskKind>(
  states: RequestStates,
  kind: Kind,
): ResultOf<Kind> | null {
  const field: (typeof TASK_KINDS)[Kind]['result'] = TASK_KINDS[kind].result;
  const task = findTask(states.pending, kind);
  const result: ResultOf<Kind> | null = states.current[field] ?? null;
  return task !== null && result !== null && isResultOf(task, result, states) ? result : null;
}

function isResultOf(task: AnyTask, result: ResultOf<TaskKind>, states: RequestStates): boolean {
  // The ID of a load is known from the start.
  if (!('at' in result)) return result.id === getAttemptId(task);
  if (task.begun !== null && result.id === getAttemptId(task)) return true;
  if ('requestedAt' in result && result.requestedAt === task.request.at) return true;
  // A different ID proves nothing, because an interrupted attempt is repeated under a new ID.
  const { operation, command, rulePrefix } = TASK_KINDS[getTaskKind(task.request)];
  if (findCancellation(states.current, operation, task.request.at) !== null) return false;
  const [first, ...others] = listLaterEvents(states, [command, `${rulePrefix}-end`]);
  if (first?.rule !== command) return first?.at === result.at;
  return 'isCancelled' in result && others.length === 0;
}

/** Whether the rolling restart that was pending has reached all of its remaining servers. */
export function hasRestartCompleted(states: RequestStates): boolean {
  const { term, restart } = states.pending;
  const lastTerm = restart?.rollout?.primary === 'switchover' ? term + 1 : term;
  const events = listLaterEvents(states, ['restart', 'restart-next'], lastTerm);
  const remaining = restart?.servers ?? [];
  return remaining.every((_, index) => events[index]?.rule === 'restart-next');
}
