/** Status reports for the instance manager's background workers. */
import { type Reason } from '../base/reasons';

/**
 * The status of one background worker. Durations are measured on the instance manager's monotonic
 * clock when the report is created.
 */
export interface WorkerReport {
  /** Stable name in kebab case, used as a metric label. */
  readonly name: string;
  /**
   * Time since the last successful run; null if no run has succeeded since the instance manager
   * started.
   */
  readonly lastSuccessAgeMs: number | null;
  readonly failure: WorkerFailure | null;
}

export interface WorkerFailure {
  /**
   * The failure code: `WorkerStalled` if the worker is stalled, the error's code if it threw an
   * `OperatingError`, and `WorkerFailed` for any other error.
   */
  readonly reason: Reason;
  readonly message: string;
  /**
   * How long the worker has been failing or, if it is stalled, how long ago it last made progress.
   */
  readonly forMs: number;
}

export const WORKER_STALLED_CODE = 'WorkerStalled';
export const WORKER_FAILED_CODE = 'WorkerFailed';
