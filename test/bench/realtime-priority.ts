/**
 * Benchmark clients represent separate machines, so they must not compete with the servers for CPU
 * time. On two cores running a whole Swarm, that would delay responses by up to 170 ms.
 */
import { run } from '../lab/shell';

/** Gives this process, but not its children, real-time priority. Requires root. */
export async function useRealtimePriority(): Promise<void> {
  await run(['chrt', '--reset-on-fork', '--fifo', '--all-tasks', '--pid', '1', `${process.pid}`]);
}
