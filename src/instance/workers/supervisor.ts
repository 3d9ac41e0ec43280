/** Runs the background workers of an instance manager independently and reports their health. */
import { createActor, type Actor } from 'xstate';
import { type Log } from '../../adapters/log';
import { type WorkerReport } from '../../core/workers';
import { type Worker } from './worker';
import { workerMachine } from './worker-machine';

/** A clock with unreferenced timers, so that waiting workers do not keep the process alive. */
const clock = {
  setTimeout: (callback: () => void, ms: number): NodeJS.Timeout =>
    setTimeout(callback, ms).unref(),
  clearTimeout: (timer: NodeJS.Timeout): void => clearTimeout(timer),
};

export class SupervisedWorker {
  readonly #actor: Actor<typeof workerMachine>;

  constructor(worker: Worker, log: Log) {
    this.#actor = createActor(workerMachine, { input: { worker, log }, clock }).start();
  }

  /**
   * Runs the worker immediately, skipping any remaining delay. If it is already running, queues one
   * more run.
   */
  wake(): void {
    this.#send('WAKE');
  }

  /** Aborts the current run and discards earlier results, because the configuration has changed. */
  restart(): void {
    this.#send('RESTART');
  }

  stop(): void {
    this.#send('STOP');
  }

  /**
   * Returns the worker's status. The result is null if the worker is disabled, unless an earlier
   * run is still hung.
   */
  report(): WorkerReport | null {
    const snapshot = this.#actor.getSnapshot();
    const { worker, failure, lastSuccessAtMs } = snapshot.context;
    if (snapshot.status === 'done') return null;
    if (worker.isEnabled?.() === false && !snapshot.matches({ running: 'stalled' })) return null;
    const ageMs = (atMs: number): number => Math.round(performance.now() - atMs);
    return {
      name: worker.name,
      lastSuccessAgeMs: lastSuccessAtMs === null ? null : ageMs(lastSuccessAtMs),
      failure:
        failure === null
          ? null
          : { reason: failure.reason, message: failure.message, forMs: ageMs(failure.sinceMs) },
    };
  }

  #send(type: 'WAKE' | 'RESTART' | 'STOP'): void {
    if (this.#actor.getSnapshot().status === 'active') this.#actor.send({ type });
  }
}

export class WorkerSupervisor {
  readonly #log: Log;
  readonly #workers: SupervisedWorker[] = [];

  constructor(log: Log) {
    this.#log = log;
  }

  /**
   * Starts a worker. Its first run is deferred to a later turn of the event loop, so that the
   * caller can finish initializing.
   */
  start(worker: Worker): SupervisedWorker {
    const supervised = new SupervisedWorker(worker, this.#log);
    this.#workers.push(supervised);
    return supervised;
  }

  /** Aborts all runs without waiting for them, so that a hung worker cannot delay a shutdown. */
  stop(): void {
    for (const worker of this.#workers) worker.stop();
  }

  report(): readonly WorkerReport[] {
    return this.#workers.flatMap((worker) => worker.report() ?? []);
  }
}
