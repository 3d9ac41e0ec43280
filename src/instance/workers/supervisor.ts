/** Runs the background workers of an instance manager independently and reports their health. */
import { type Log } from '../../adapters/log';
import { type WorkerReport } from '../../core/model/workers';
import { type Worker } from './worker';
import { SupervisedWorker } from './supervised-worker';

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
