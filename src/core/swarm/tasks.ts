/** Uses Swarm task states to determine whether a container has exited. */
import { type ObservedSwarm } from '../observation';

/** Task states indicating that the container has exited (Docker API, `TaskState`). */
const TERMINAL_STATES = ['complete', 'shutdown', 'failed', 'rejected'];

export const isTaskTerminated = (swarm: ObservedSwarm | null, taskId: string | null): boolean =>
  swarm?.tasks.some(({ id, state }) => id === taskId && isTerminalTaskState(state)) ?? false;

/** Whether a task state means that the container has exited. */
export const isTerminalTaskState = (state: string): boolean => TERMINAL_STATES.includes(state);
