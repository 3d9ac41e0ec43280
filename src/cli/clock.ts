/** The clock that commands use for polling and timeouts. */
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { ignoreAbortError } from '../adapters/abort';

export interface CliClock {
  monotonicMs(): number;
  /** Sleeps for `ms`. Returns false if interrupted by Ctrl-C. */
  pause(ms: number): Promise<boolean>;
}

/** Creates a clock that uses real time. Sleeps end early when `signal` is aborted by Ctrl-C. */
export const createClock = (signal: AbortSignal): CliClock => ({
  monotonicMs: () => performance.now(),
  pause: async (ms) => {
    try {
      await setTimeout(ms, undefined, { signal });
      return true;
    } catch (error) {
      ignoreAbortError(error);
      return false;
    }
  },
});
