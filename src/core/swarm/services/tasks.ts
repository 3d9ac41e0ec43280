/** Uses Swarm task states to determine whether a container has exited. */
import { type ObservedSwarm, type ObservedTask } from '../../model/observation';

/** Task states indicating that the container has exited (Docker API, `TaskState`). */
const TERMINAL_STATES = ['complete', 'shutdown', 'failed', 'rejected'];

/** Whether a task state means that the container has exited. */
export const isTerminalTaskState = (state: string): boolean => TERMINAL_STATES.includes(state);

export function findNewestTask(tasks: readonly ObservedTask[]): ObservedTask | null {
  return tasks.toSorted((a, b) => a.createdAt.localeCompare(b.createdAt)).at(-1) ?? null;
}

/**
 * Returns the error of the last task that Docker has tried to start. That is rarely the newest task,
 * because Swarm creates the next one as soon as a start has failed. After a timeout, however, Docker
 * retries the same task indefinitely.
 */
export function findLastStartError(
  swarm: ObservedSwarm | null,
  name: string | undefined,
): string | null {
  const tried = (swarm?.tasks ?? []).filter(
    ({ service, state, error }) =>
      service === name &&
      (state === 'running' ||
        isTerminalTaskState(state) ||
        (error !== null && ['preparing', 'starting'].includes(state))),
  );
  return findNewestTask(tried)?.error ?? null;
}

/**
 * Swarm stops scheduling a pending task once its service has been updated. If the update changed only
 * labels, it creates no new task either, so the service stays down until an update is forced.
 */
export const ABANDONED_TASK = 'pending task abandoned by Swarm';

/** Returns `ABANDONED_TASK` as a difference from the desired service, if it applies. */
export function listTaskDifferences(swarm: ObservedSwarm | null, name: string): readonly string[] {
  const tasks = (swarm?.tasks ?? []).filter(
    ({ service, error }) => service === name && error === ABANDONED_TASK,
  );
  return tasks.length === 0 ? [] : [ABANDONED_TASK];
}

/** Returns the most recent task error, or null if the newest task is running. */
export function findTaskError(tasks: readonly ObservedTask[]): string | null {
  const latest = findNewestTask(tasks);
  if (latest === null || latest.state === 'running') return null;
  return latest.error ?? findNewestTask(tasks.filter(({ error }) => error !== null))?.error ?? null;
}
