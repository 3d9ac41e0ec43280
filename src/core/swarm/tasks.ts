/** Whether Swarm reports that the container of a task has exited. */
import { type SwarmSeen } from '../observation';

/** Task states that a node reports when the container has ended (Docker API, `TaskState`). */
const ENDED = ['complete', 'shutdown', 'failed', 'rejected'];

/** By Swarm's word. */
export const hasEnded = (swarm: SwarmSeen | null, taskId: string | null): boolean =>
  swarm?.tasks.some(({ id, state }) => id === taskId && isEnd(state)) ?? false;

/** Of a task's states. */
export const isEnd = (state: string): boolean => ENDED.includes(state);
