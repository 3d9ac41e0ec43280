/** Generates the rules for the life cycle of a task. See `model/types/task.ts`. */
import { findOperationBlocker } from '../../availability/operations/active';
import { describeFutileWait, findTaskInterruption } from '../../backups/interruptions';
import {
  describeTask,
  findReportedFailure,
  findTaskProgress,
  findTaskServer,
  getAttemptId,
  type AnyTask,
  type ProgressIn,
  type TaskIn,
  type TaskSlot,
} from '../../backups/tasks';
import { type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { type RequestKind } from '../../model/types/operations';
import { type TaskResult } from '../../model/types/task';
import { chooseTaskServer, describeTaskWait } from '../task-servers';
import { recordTaskInterruption } from '../transitions/tasks';
import { rule, type Rule, type StateUpdate } from './rule';

export type TaskEnd = TaskResult & { readonly at: string };

export interface TaskDefinition<Slot extends TaskSlot> {
  readonly slot: Slot;
  readonly operation: RequestKind;
  readonly rulePrefix: string;
  /** Whether `findTaskInterruption` can ask for a repetition. */
  readonly isRepeatable: boolean;
  /** Names the task in the rule reference, as in `a backup`. */
  readonly subject: string;
  /** Returns a new attempt, or null if no server is available. */
  readonly assign: (view: ClusterView, task: TaskIn<Slot>) => TaskIn<Slot>['begun'];
  /** Ends a task although its server has reported no result. */
  readonly hasExpired?: (view: ClusterView, progress: ProgressIn<Slot>) => boolean;
  readonly recordEnd: (
    state: ClusterState,
    end: TaskEnd,
    progress: ProgressIn<Slot>,
  ) => ClusterState;
  /** Completes the sentence "TASK on SERVER …". */
  readonly describeSuccess: (task: TaskIn<Slot>, progress: ProgressIn<Slot>) => string;
}

type Change = StateUpdate & { readonly message: string; readonly because?: string };

export function buildTaskRules<Slot extends TaskSlot>(
  definition: TaskDefinition<Slot>,
): readonly Rule[] {
  const { slot, rulePrefix, subject } = definition;
  const build = (name: string, about: string, find: typeof findEnd<Slot>): Rule =>
    rule<Change>({
      id: `${rulePrefix}-${name}`,
      about,
      when: (view) => {
        const task = view.state[slot];
        return task === null ? null : find(view, task, definition);
      },
      because: ({ message, because = message }) => because,
      update: (change) => change,
    });
  const again = `Repeats ${subject} that was interrupted by a role change, by the failure of its server or by other work.`;
  return [
    { ...build('end', `Records the result of ${subject}.`, findEnd), actsWhilePaused: true },
    ...(definition.isRepeatable ? [build('again', again, findRepetition)] : []),
    build('begin', `Starts ${subject} once a suitable server is available.`, findStart),
    rule<AnyTask>({
      id: `${rulePrefix}-waits`,
      about: `Describes ${subject} that is running, or is waiting for a server or for a different operation.`,
      when: ({ state }) => state[slot],
      because: (task, view) => describeProgress(view, task, definition),
    }),
  ];
}

function findStart<Slot extends TaskSlot>(
  view: ClusterView,
  task: TaskIn<Slot>,
  { slot, operation, assign }: TaskDefinition<Slot>,
): Change | null {
  if (task.begun !== null || findOperationBlocker(view, operation) !== null) return null;
  const begun = assign(view, task);
  if (begun === null) return null;
  const started = { ...task, begun };
  const what = describeTask(started);
  return {
    next: { ...view.state, [slot]: started },
    because: `${begun.server} is available to run ${what}`,
    summary: `start ${what} on ${begun.server}`,
    message: `${begun.server} started ${what}, requested by ${task.request.by}`,
  };
}

function findRepetition(
  view: ClusterView,
  task: AnyTask,
  { slot }: { readonly slot: TaskSlot },
): Change | null {
  const interruption = findTaskInterruption(view, slot);
  if (task.begun === null || interruption?.isRepeated !== true) return null;
  const what = describeTask(task);
  const message = `${what} on ${task.begun.server} was interrupted and will be repeated: ${interruption.because}`;
  const next = recordTaskInterruption(view.state, task, interruption);
  return { next, summary: `repeat ${what}`, message };
}

function findEnd<Slot extends TaskSlot>(
  view: ClusterView,
  task: TaskIn<Slot>,
  { slot, operation, hasExpired, recordEnd, describeSuccess }: TaskDefinition<Slot>,
): Change | null {
  const interruption = findTaskInterruption(view, slot);
  // The report of an interrupted attempt says nothing about the task.
  const progress = interruption === null ? findTaskProgress(view, slot) : null;
  const server = task.begun?.server ?? getNamedServer(task);
  const abandonment =
    interruption?.isRepeated === false
      ? interruption.because
      : describeUnavailableServer(view, task, operation);
  const isReported = progress !== null && ['done', 'failed', 'ended'].includes(progress.state);
  const hasEnded = abandonment !== null || isReported || hasExpired?.(view, progress) === true;
  if (server === null || !hasEnded) return null;
  const problem = abandonment ?? findReportedFailure(progress);
  const end = { id: getAttemptId(task), server, at: view.situation.now, problem };
  const what = describeTask(task);
  return {
    next: recordEnd(view.state, end, progress),
    summary: `record the result of ${what}`,
    message: `${what} on ${server} ${problem === null ? describeSuccess(task, progress) : `failed: ${problem}`}`,
  };
}

const getNamedServer = ({ request }: AnyTask): string | null =>
  'server' in request ? request.server : null;

/** Only one request can be pending, so it must not wait indefinitely for the server that it names. */
function describeUnavailableServer(
  view: ClusterView,
  task: AnyTask,
  operation: RequestKind,
): string | null {
  const server = task.begun === null ? getNamedServer(task) : null;
  if (server === null || chooseTaskServer(view, { server }) !== null) return null;
  if (findOperationBlocker(view, operation) !== null) return null;
  const { schedules, drillSchedule } = view.state;
  const waiting = operation === 'drill' ? [drillSchedule] : Object.values(schedules);
  return describeFutileWait(view, server, waiting);
}

function describeProgress(
  view: ClusterView,
  task: AnyTask,
  { slot, operation }: Pick<TaskDefinition<TaskSlot>, 'slot' | 'operation'>,
): string {
  const { request, begun } = task;
  if (begun === null) {
    const wanted = 'server' in request ? request : { server: view.state.primary };
    return `${describeTask(task)} is waiting ${describeTaskWait(view, operation, wanted)}`;
  }
  const progress =
    findTaskServer(view, slot)?.report == null
      ? 'progress is unknown because the server is not reporting'
      : (findTaskProgress(view, slot)?.words ?? 'not started yet');
  return `${describeTask(task)} on ${begun.server}: ${progress} (requested at ${request.at})`;
}
