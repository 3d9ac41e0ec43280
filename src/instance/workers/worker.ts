/** A periodic background task, which is run by `WorkerSupervisor`. */

export interface Worker {
  /** Stable name in kebab case. It appears in logs, conditions and metric labels. */
  readonly name: string;
  /** Delay between the end of a successful run and the next run. */
  readonly intervalMs: number;
  /** A run that reports no progress for this long is aborted and reported. Default: two minutes. */
  readonly stallAfterMs?: number;
  /** Upper limit of the exponential backoff after failures. Default: 30 seconds. */
  readonly maxBackoffMs?: number;
  /**
   * Whether the task currently applies to this server. A disabled worker does not run or report
   * failures.
   */
  isEnabled?(): boolean;
  /**
   * Whether the worker has anything to do now. A skipped run does not count as a success. After a
   * failure, the run is retried even if this method returns false.
   */
  isDue?(): boolean;
  /** Runs one iteration of the task, and throws if any part of it fails. */
  run(run: WorkerRunContext): Promise<void>;
}

export interface WorkerRunContext {
  /** Aborted when the run stalls, or when the worker is restarted or stopped. */
  readonly signal: AbortSignal;
  /** Restarts the stall timeout. It is cheap enough to call for every chunk of a transfer. */
  readonly progress: () => void;
}
