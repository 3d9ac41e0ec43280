/** Requests, awaits and cancels backups, loads, drills and previews. */
import {
  describeTaskRequest,
  findTask,
  getTaskKind,
  TASK_KINDS,
  type AnyTaskRequest,
  type TaskKind,
} from '../core/backups/tasks';
import { type ClusterView } from '../core/model/situation';
import { type ClusterState } from '../core/model/state';
import {
  findTaskResult,
  type RequestStates,
  type ResultOf,
} from '../core/reconcile/request-outcome';
import { recordTaskCancellation, recordTaskRequest } from '../core/reconcile/transitions/tasks';
import { type LoadedCluster } from './cluster';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';
import { assertHasPrimary, submitRequest } from './submit-request';
import { describeDiscardedRequest, waitForRequest } from './wait';

/** Returns the state that contains the request. */
export async function submitTask(
  ports: CliPorts,
  cluster: string,
  request: AnyTaskRequest,
): Promise<ClusterState> {
  const kind = getTaskKind(request);
  const { after } = await submitRequest(ports, cluster, {
    verb: TASK_KINDS[kind].command,
    message: `${ports.user} requested ${describeTaskRequest(request)}`,
    operation: { kind: TASK_KINDS[kind].operation },
    grant: (state) => {
      assertHasPrimary(state);
      // Only an automatic backup can be in progress here.
      const free = kind === 'backup' ? recordTaskCancellation(state, kind, request) : state;
      return recordTaskRequest(free, request);
    },
  });
  return after;
}

interface TaskWaitOptions {
  readonly wait: number;
  readonly goalDescription?: string;
  /** Ends the wait while the task is still in the record. */
  readonly isReady?: (view: ClusterView) => boolean;
}

/** Waits until the task that `submitted` contains has left the state record. */
export function waitForTask(
  ports: CliPorts,
  submitted: ClusterState,
  kind: TaskKind,
  { wait, goalDescription, isReady }: TaskWaitOptions,
): Promise<LoadedCluster & RequestStates> {
  const { noun, rulePrefix } = TASK_KINDS[kind];
  const at = findTask(submitted, kind)?.request.at;
  const isPending = (state: ClusterState): boolean => findTask(state, kind)?.request.at === at;
  return waitForRequest(ports, {
    cluster: submitted.cluster,
    seconds: wait,
    submitted,
    goalDescription: goalDescription ?? `the ${noun} to complete`,
    progressRule: `${rulePrefix}-waits`,
    isPending,
    isReached: ({ view }) => !isPending(view.state) || isReady?.(view) === true,
  });
}

const MISSING_RESULTS = {
  backup: ['BackupUnknown', 'Could not find the result of the backup.'],
  load: ['LoadUnknown', 'Could not determine whether the dump was loaded.'],
  drill: ['DrillCalledOff', 'Could not find the result of the restore drill.'],
  preview: ['PreviewEnded', 'Could not create the preview.'],
} as const;

/** Throws if the task has left the state record without a result. */
export function requireTaskResult<Kind extends TaskKind>(
  ended: RequestStates,
  kind: Kind,
): ResultOf<Kind> {
  const result = findTaskResult(ended, kind);
  if (result !== null) return result;
  const [reason, text] = MISSING_RESULTS[kind];
  const at = findTask(ended.pending, kind)?.request.at ?? '';
  const cause = describeDiscardedRequest(ended.current, TASK_KINDS[kind].operation, at);
  throw createCommandError(reason, `${text} ${cause}`);
}

const describeCancellation = (cluster: string): Readonly<Record<TaskKind, string>> => ({
  backup: 'Backup cancelled. Its partial files will be removed.',
  load: `The load is being cancelled. Unless it was already complete, no database is changed. See: pgswarm events ${cluster}`,
  drill: 'Restore drill cancelled. The temporary copy will be deleted.',
  preview: 'Preview ended. The temporary copy will be deleted.',
});

export async function cancelTask(ports: CliPorts, cluster: string, kind: TaskKind): Promise<void> {
  const { command, noun } = TASK_KINDS[kind];
  const request = { by: ports.user, at: ports.now().toISOString() };
  const { before, after } = await submitRequest(ports, cluster, {
    verb: command,
    message: `${ports.user} cancelled the ${noun}`,
    grant: (state) => recordTaskCancellation(state, kind, request),
  });
  const confirmation = describeCancellation(cluster)[kind];
  ports.output.print(before === after ? `No ${noun} is in progress.` : confirmation);
}
