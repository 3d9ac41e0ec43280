/** Uses Swarm task states to determine whether a container has exited. */
import { type ObservedSwarm, type ObservedTask } from '../observation';

/** Task states indicating that the container has exited (Docker API, `TaskState`). */
const TERMINAL_STATES = ['complete', 'shutdown', 'failed', 'rejected'];

export const isTaskTerminated = (swarm: ObservedSwarm | null, taskId: string | null): boolean =>
  swarm?.tasks.some(({ id, state }) => id === taskId && isTerminalTaskState(state)) ?? false;

/** Whether a task state means that the container has exited. */
export const isTerminalTaskState = (state: string): boolean => TERMINAL_STATES.includes(state);

export function findNewestTask(tasks: readonly ObservedTask[]): ObservedTask | null {
  return tasks.toSorted((a, b) => a.createdAt.localeCompare(b.createdAt)).at(-1) ?? null;
}

/**
 * Returns the error of the last task that Docker has tried to start. That is rarely the newest task,
 * because Swarm creates the next one as soon as a start has failed.
 */
export function findLastStartError(
  swarm: ObservedSwarm | null,
  name: string | undefined,
): string | null {
  const tried = (swarm?.tasks ?? []).filter(
    ({ service, state }) => service === name && (state === 'running' || isTerminalTaskState(state)),
  );
  return findNewestTask(tried)?.error ?? null;
}

/** Returns the most recent task error, or null if the newest task is running. */
export function findTaskError(tasks: readonly ObservedTask[]): string | null {
  const latest = findNewestTask(tasks);
  if (latest === null || latest.state === 'running') return null;
  return latest.error ?? findNewestTask(tasks.filter(({ error }) => error !== null))?.error ?? null;
}
