/**
 * The life cycle of one background worker. Runs never overlap: an aborted run may be blocked in the
 * kernel and still write later, so the next run starts only after it has settled.
 */
import { type Log } from '../../adapters/log';
import { backoffMs } from '../../core/base/backoff';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  WORKER_FAILED_CODE,
  WORKER_STALLED_CODE,
  type WorkerReport,
} from '../../core/model/workers';
import { type Reason } from '../../core/base/reasons';
import { type Worker } from './worker';
import { alignDelay } from '../../adapters/align-delay';

const STALL_AFTER_MS = 120_000;
const FIRST_BACKOFF_MS = 1000;
const MAX_BACKOFF_MS = 30_000;
/**
 * The maximum length of a failure message. It is limited because failures are sent with every
 * heartbeat.
 */
const MESSAGE_MAX_LENGTH = 1000;

interface Failure {
  readonly reason: Reason;
  readonly message: string;
  readonly sinceMs: number;
  readonly attempts: number;
}

interface Run {
  readonly abort: AbortController;
  progressAtMs: number;
  isStalled: boolean;
  isRerunRequested: boolean;
}

export class SupervisedWorker {
  readonly #worker: Worker;
  readonly #log: Log;
  #run: Run | null = null;
  #failure: Failure | null = null;
  #lastSuccessAtMs: number | null = null;
  /** Starts the next run, or checks the current one for a stall. */
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(worker: Worker, log: Log) {
    this.#worker = worker;
    this.#log = log;
    this.#schedule(0);
  }

  /**
   * Runs the worker immediately, skipping any remaining delay. If it is already running, queues one
   * more run.
   */
  wake(): void {
    if (this.#isStopped) return;
    if (this.#run !== null) {
      this.#run.isRerunRequested = true;
      return;
    }
    const worker = this.#worker;
    if (worker.isEnabled?.() === false) this.#failure = null;
    else if (worker.isDue?.() !== false || this.#failure !== null) {
      void this.#runOnce();
      return;
    }
    this.#schedule(alignDelay(worker.intervalMs));
  }

  /** Aborts the current run and discards earlier results, because the configuration has changed. */
  restart(): void {
    // A restart cannot stop a hung run, and would hide the stall.
    if (this.#run?.isStalled === true) return;
    this.#failure = null;
    this.#lastSuccessAtMs = null;
    if (this.#run === null) this.wake();
    else this.#run.abort.abort();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#run?.abort.abort();
  }

  /**
   * Returns the worker's status. The result is null if the worker is disabled, unless an earlier
   * run is still hung.
   */
  report(): WorkerReport | null {
    if (this.#isStopped) return null;
    if (this.#worker.isEnabled?.() === false && this.#run?.isStalled !== true) return null;
    const ageMs = (atMs: number): number => Math.round(performance.now() - atMs);
    const failure = this.#failure;
    return {
      name: this.#worker.name,
      lastSuccessAgeMs: this.#lastSuccessAtMs === null ? null : ageMs(this.#lastSuccessAtMs),
      failure:
        failure === null
          ? null
          : { reason: failure.reason, message: failure.message, forMs: ageMs(failure.sinceMs) },
    };
  }

  /** A waiting worker does not keep the process alive. */
  #schedule(delayMs: number, act = (): void => this.wake()): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(act, delayMs).unref();
  }

  async #runOnce(): Promise<void> {
    const abort = new AbortController();
    const run = {
      abort,
      progressAtMs: performance.now(),
      isStalled: false,
      isRerunRequested: false,
    };
    this.#run = run;
    this.#watchForStall(run);
    let thrown: { readonly error: unknown } | null = null;
    try {
      await this.#worker.run({
        signal: abort.signal,
        progress: () => void (run.progressAtMs = performance.now()),
      });
    } catch (error) {
      thrown = { error };
    }
    this.#run = null;
    if (this.#isStopped) return;
    // An aborted run may have returned early, so it is neither a success nor a new failure.
    if (abort.signal.aborted) this.#backOff();
    else if (thrown === null) this.#succeed(run);
    // Ignore the error if the worker became disabled, for example because PostgreSQL was stopped.
    else if (this.#worker.isEnabled?.() === false) this.wake();
    else {
      this.#recordFailure(thrown.error, performance.now());
      this.#backOff();
    }
  }

  #watchForStall(run: Run): void {
    const limitMs = this.#worker.stallAfterMs ?? STALL_AFTER_MS;
    const leftMs = run.progressAtMs + limitMs - performance.now();
    if (leftMs > 0) {
      this.#schedule(Math.ceil(leftMs), () => this.#watchForStall(run));
      return;
    }
    run.isStalled = true;
    const message = `timed out after ${limitMs / 1000} s without progress`;
    this.#recordFailure(
      new OperatingError('transient', WORKER_STALLED_CODE, message),
      run.progressAtMs,
    );
    run.abort.abort();
  }

  #succeed({ isRerunRequested }: Run): void {
    if (this.#failure !== null) {
      this.#log.info('Background task recovered', { worker: this.#worker.name });
    }
    this.#failure = null;
    this.#lastSuccessAtMs = performance.now();
    this.#schedule(isRerunRequested ? 0 : alignDelay(this.#worker.intervalMs));
  }

  #backOff(): void {
    const longestMs = this.#worker.maxBackoffMs ?? MAX_BACKOFF_MS;
    this.#schedule(backoffMs(this.#failure?.attempts ?? 0, FIRST_BACKOFF_MS, longestMs));
  }

  /** Consecutive failures are logged only when the reason changes. */
  #recordFailure(error: unknown, atMs: number): void {
    const before = this.#failure;
    const reason = error instanceof OperatingError ? error.code : WORKER_FAILED_CODE;
    const message = errorMessage(error).slice(0, MESSAGE_MAX_LENGTH);
    this.#log.log(
      before?.reason === reason ? 'debug' : 'warn',
      'Background task failed; retrying',
      {
        worker: this.#worker.name,
        reason,
        error: message,
      },
    );
    const attempts = (before?.attempts ?? 0) + 1;
    this.#failure = { reason, message, sinceMs: before?.sinceMs ?? atMs, attempts };
  }
}
