/** A supervised worker whose next run can be requested and awaited. */
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type Worker } from '../workers/worker';

export class AwaitableWorker {
  readonly supervised: SupervisedWorker;
  readonly #waiting: (() => void)[] = [];

  constructor(supervisor: WorkerSupervisor, worker: Omit<Worker, 'isDue'>) {
    this.supervised = supervisor.start({
      ...worker,
      isEnabled: () => {
        const isEnabled = worker.isEnabled?.() ?? true;
        if (!isEnabled) for (const resolve of this.#waiting.splice(0)) resolve();
        return isEnabled;
      },
      run: async (run) => {
        const waiting = this.#waiting.splice(0);
        try {
          await worker.run(run);
        } finally {
          for (const resolve of waiting) resolve();
          // If a new run was requested during a failed run, start it without waiting for the
          // backoff.
          setImmediate(() => {
            if (this.#waiting.length > 0) this.supervised.wake();
          });
        }
      },
    });
  }

  /**
   * Requests a new run and resolves when that run ends or the worker is disabled. The promise never
   * rejects, because the supervisor reports failures. Aborting `signal` ends the wait, but not the
   * run.
   */
  async runOnce(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted === true) return;
    await new Promise<void>((resolve) => {
      const finish = (): void => {
        signal?.removeEventListener('abort', finish);
        resolve();
      };
      signal?.addEventListener('abort', finish);
      this.#waiting.push(finish);
      this.supervised.wake();
    });
  }
}
