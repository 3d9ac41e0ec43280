import { setTimeout as pause } from 'node:timers/promises';

const TIMEOUT_MS = 100_000;
const RETRY_AFTER_MS = 200;

/**
 * Retries until the attempt succeeds or times out. Use this for asynchronous changes in a Swarm.
 */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  const giveUpAtMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > giveUpAtMs) throw error;
      await pause(RETRY_AFTER_MS);
    }
  }
}
