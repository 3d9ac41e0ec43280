/** The kinds of task, and how to find a task's attempt and progress. See `model/types/task.ts`. */
import { type Report } from '../model/protocol';
import { type ClusterView, type ServerView } from '../model/situation';
import { type ClusterState } from '../model/state';
import { describeDumpLoad } from './load';
import { describeScratchRestore } from './restore/scratch-restore';

/** A field of the state record, an assignment and a report. It holds one task at a time. */
export type TaskSlot = 'backup' | 'load' | 'scratchRestore';
export type TaskIn<Slot extends TaskSlot> = NonNullable<ClusterState[Slot]>;
export type ProgressIn<Slot extends TaskSlot> = NonNullable<Report[Slot]> | null;
export type AnyTask = TaskIn<TaskSlot>;
export type AnyTaskRequest = AnyTask['request'];
export type TaskKind = keyof typeof TASK_KINDS;

export const SCRATCH_RESTORES = {
  slot: 'scratchRestore',
  operation: 'drill',
  // Events and programs depend on these rule IDs, which predate the rehearsals of major upgrades.
  rulePrefix: 'rehearsal',
} as const;

export const TASK_KINDS = {
  backup: {
    slot: 'backup',
    operation: 'backup',
    rulePrefix: 'backup',
    noun: 'backup',
    command: 'backup',
    result: 'lastBackup',
  },
  load: {
    slot: 'load',
    operation: 'load',
    rulePrefix: 'load',
    noun: 'load',
    command: 'load',
    result: 'lastLoad',
  },
  drill: { ...SCRATCH_RESTORES, noun: 'restore drill', command: 'drill', result: 'lastDrill' },
  preview: { ...SCRATCH_RESTORES, noun: 'preview', command: 'restore', result: 'lastPreview' },
} as const;

export const getTaskKind = (request: AnyTaskRequest): TaskKind =>
  'kind' in request ? request.kind : 'method' in request ? 'backup' : 'load';

export function findTask(state: ClusterState, kind: TaskKind): AnyTask | null {
  const task = state[TASK_KINDS[kind].slot];
  return task !== null && getTaskKind(task.request) === kind ? task : null;
}

/** The ID of the current or last attempt. The only attempt of a load is named after its request. */
export function getAttemptId({ request, begun }: AnyTask): string {
  if (begun !== null && 'order' in begun) return begun.order.id;
  if ('database' in request) return request.at;
  return ('method' in request ? request.interrupted.at(-1) : null) ?? 'not begun';
}

/** Returns the server of the current attempt, unless it has left the spec. */
export const findTaskServer = (view: ClusterView, slot: TaskSlot): ServerView | undefined =>
  view.servers.find(({ name }) => name === view.state[slot]?.begun?.server);

/** Ignores outdated reports, and reports about earlier attempts. */
export function findTaskProgress<Slot extends TaskSlot>(
  view: ClusterView,
  slot: Slot,
): ProgressIn<Slot> {
  const task = view.state[slot];
  const progress = findTaskServer(view, slot)?.report?.[slot] ?? null;
  return task !== null && progress?.id === getAttemptId(task) ? progress : null;
}

export function findReportedFailure(progress: ProgressIn<TaskSlot>): string | null {
  if (progress === null) return null;
  if ('outcome' in progress) return progress.outcome?.problem?.message ?? null;
  return progress.state === 'failed' ? progress.words : null;
}

/** Returns a phrase such as `a base backup` or `a preview of 2026-11-21T17:14:59Z`. */
export function describeTaskRequest(request: AnyTaskRequest): string {
  if ('kind' in request) return describeScratchRestore(request);
  if ('method' in request) return `a ${request.method} backup`;
  return `a load of ${describeDumpLoad(request)}`;
}

/** Like `describeTaskRequest`, but names a backup once it has an ID. */
export function describeTask({ request, begun }: AnyTask): string {
  const order = begun !== null && 'order' in begun ? begun.order : null;
  if (order === null || !('method' in order)) return describeTaskRequest(request);
  const { id, method, parent } = order;
  return `${method} backup ${id}${parent === null ? '' : ` (incremental, based on ${parent})`}`;
}
