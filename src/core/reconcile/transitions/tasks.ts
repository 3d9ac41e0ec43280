/** The state transitions that all tasks share. `backups.ts` records their results. */
import { type Interruption } from '../../backups/interruptions';
import {
  findTask,
  getAttemptId,
  type AnyTask,
  type AnyTaskRequest,
  type TaskKind,
} from '../../backups/tasks';
import { type ClusterState } from '../../model/state';
import { type TaskRequest } from '../../model/types/task';
import { recordBackupResult } from './backups';
import { cancelOperations } from './cancellation';

export function recordTaskRequest(state: ClusterState, request: AnyTaskRequest): ClusterState {
  if ('kind' in request) return { ...state, scratchRestore: { request, begun: null } };
  if ('method' in request) return { ...state, backup: { request, begun: null } };
  return { ...state, load: { request, begun: null, cancelledBy: null } };
}

/** Queues the request again. Only the attempts of a backup are counted. */
export function recordTaskInterruption(
  state: ClusterState,
  task: AnyTask,
  { prefersPrimary }: Interruption,
): ClusterState {
  const { request } = task;
  if (!('method' in request)) return recordTaskRequest(state, request);
  const interrupted = [...request.interrupted, getAttemptId(task)];
  return recordTaskRequest(state, {
    ...request,
    interrupted,
    ...(prefersPrimary && { prefersPrimary }),
  });
}

/** Cancels a task for a user. Returns `state` unchanged if there is none. */
export function recordTaskCancellation(
  state: ClusterState,
  kind: TaskKind,
  { by, at }: TaskRequest,
): ClusterState {
  const because = `${by} cancelled it`;
  if (kind === 'load') {
    // A running load stays in the record, because only the primary knows whether it has completed.
    return state.load?.begun == null
      ? cancelOperations(state, ['load', 'fileLoad'], because)
      : { ...state, load: { ...state.load, cancelledBy: by } };
  }
  const task = findTask(state, kind);
  if (task === null) return state;
  if (kind !== 'backup') return cancelOperations(state, ['drill'], because);
  // The result keeps the operator from requesting an automatic backup at once.
  const result = { id: getAttemptId(task), server: task.begun?.server ?? '-', at };
  return recordBackupResult(state, {
    ...result,
    problem: `called off by ${by}`,
    isCancelled: true,
  });
}
