/** Whether Swarm reports that the container of a task has exited. */
import { type SwarmSeen } from '../observation';

/** Task states that a node reports when the container has ended (Docker API, `TaskState`). */
const ENDED = ['complete', 'shutdown', 'failed', 'rejected'];

export const hasEnded = (swarm: SwarmSeen | null, taskId: string | null): boolean =>
  swarm?.tasks.some(({ id, state }) => id === taskId && isEnd(state)) ?? false;

/** Whether a task state means that the container has exited. */
export const isEnd = (state: string): boolean => ENDED.includes(state);
