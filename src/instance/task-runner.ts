/** Runs the attempts of one kind of task in the background, and keeps the progress of the last one. */
import { type Log } from '../adapters/log';
import { truncate } from '../core/base/truncate';
import { type TaskProgress } from '../core/model/types/task';

export type TaskStatus<Progress = TaskProgress> = Omit<Progress, 'id'>;
type RunningStatus = TaskStatus<TaskProgress<'running'>>;

export interface TaskRun<Status = TaskStatus> {
  readonly abort: AbortController;
  readonly signal: AbortSignal;
  readonly onProgress: (words: string) => void;
  readonly setStatus: (status: Status) => void;
}

/** A run updates only its own attempt, so it cannot overwrite the progress of a later one. */
interface Attempt<Order, Status> {
  readonly order: Order;
  readonly abort: AbortController;
  status: Status | RunningStatus;
  hasEnded: boolean;
}

export class TaskRunner<
  Order extends { readonly id: string },
  Status extends TaskStatus<TaskProgress<string>> = TaskStatus,
> {
  readonly #name: string;
  readonly #log: Log;
  #attempt: Attempt<Order, Status> | null = null;
  /** Settles when the last run has ended and removed its files. */
  #lastRun: Promise<void>;
  #isClosed = false;

  /** `name` begins the log messages. No task runs until `ready` is fulfilled. */
  constructor(name: string, log: Log, ready = Promise.resolve()) {
    this.#name = name;
    this.#log = log;
    this.#lastRun = ready;
  }

  get progress(): ({ readonly id: string } & (Status | RunningStatus)) | null {
    if (this.#attempt === null) return null;
    const { order, status } = this.#attempt;
    return { id: order.id, ...status, words: truncate(status.words) };
  }

  /** The order of the attempt that has not ended yet. */
  get running(): Order | null {
    return this.#attempt?.hasEnded === false ? this.#attempt.order : null;
  }

  /**
   * Runs an order once, however often it is received. A different order shows that the operator no
   * longer waits for the previous one, which is aborted and must end first. `work` returns the
   * final status, and must not throw.
   */
  start(order: Order, logFields: object, work: (run: TaskRun<Status>) => Promise<Status>): void {
    if (this.#isClosed || order.id === this.#attempt?.order.id) return;
    this.abort();
    const abort = new AbortController();
    const status = { state: 'running', words: 'starting' } as const;
    const attempt: Attempt<Order, Status> = { order, abort, status, hasEnded: false };
    const setStatus = (next: Status | RunningStatus): void => {
      if (!attempt.hasEnded) attempt.status = next;
    };
    const onProgress = (words: string): void => setStatus({ state: 'running', words });
    this.#attempt = attempt;
    this.#lastRun = this.#lastRun.then(async () => {
      this.#log.info(`${this.#name} started`, { id: order.id, ...logFields });
      attempt.status = await work({ abort, signal: abort.signal, onProgress, setStatus });
      attempt.hasEnded = true;
      const { state, words } = attempt.status;
      const level = state === 'failed' && !abort.signal.aborted ? 'error' : 'info';
      this.#log[level](`${this.#name} ended`, { id: order.id, ...logFields, state, words });
    });
  }

  /** Aborts the running attempt, which still reports how it ends. */
  abort(reason?: Error): void {
    if (this.running !== null) this.#attempt?.abort.abort(reason);
  }

  /** Aborts the running attempt and reports `status` for it. Resolves after its cleanup. */
  async abandon(status: Status): Promise<void> {
    if (this.#attempt?.hasEnded === false) {
      this.abort();
      this.#attempt = { ...this.#attempt, status, hasEnded: true };
    }
    await this.#lastRun;
  }

  /** Aborts the attempt and discards its progress, so that the same order would start over. */
  reset(): void {
    this.abort();
    this.#attempt = null;
  }

  /** The child processes of a task would keep the container running and the volume locked. */
  close(): void {
    this.#isClosed = true;
    this.abort();
  }
}
