/**
 * The life cycle of one background worker. Runs never overlap: an aborted run may be blocked in the
 * kernel and still write later, so the next run starts only after it has settled.
 */
import { assign, fromPromise, setup } from 'xstate';
import { type Log } from '../../adapters/log';
import { backoffMs } from '../../core/backoff';
import { errorMessage, OperatingError } from '../../core/errors';
import { WORKER_FAILED_CODE, WORKER_STALLED_CODE } from '../../core/workers';
import { type Reason } from '../../core/reasons';
import { type Worker } from './worker';

const STALL_AFTER_MS = 120_000;
const FIRST_BACKOFF_MS = 1000;
const MAX_BACKOFF_MS = 30_000;
/**
 * The maximum length of a failure message. It is limited because failures are sent with every
 * heartbeat.
 */
const MESSAGE_MAX_LENGTH = 1000;

interface WorkerInput {
  readonly worker: Worker;
  readonly log: Log;
}

interface Failure {
  readonly reason: Reason;
  readonly message: string;
  readonly sinceMs: number;
  readonly attempts: number;
}

interface Attempt {
  readonly abort: AbortController;
  /**
   * When the run last made progress. This field is mutated directly, because sending an event for
   * every transferred chunk would be too expensive.
   */
  progressAtMs: number;
}

interface WorkerContext extends WorkerInput {
  readonly attempt: Attempt;
  readonly failure: Failure | null;
  readonly lastSuccessAtMs: number | null;
  /** Another run was requested during the current one. */
  readonly isRerunRequested: boolean;
}

type WorkerEvent = { readonly type: 'WAKE' | 'RESTART' | 'STOP' };

const newAttempt = (): Attempt => ({
  abort: new AbortController(),
  progressAtMs: performance.now(),
});

const stallLimitMs = (worker: Worker): number => worker.stallAfterMs ?? STALL_AFTER_MS;

const untilStallMs = ({ worker, attempt }: WorkerContext): number =>
  attempt.progressAtMs + stallLimitMs(worker) - performance.now();

/** Records a failure. Consecutive failures are logged only when the reason changes. */
function failed(context: WorkerContext, error: unknown, atMs = performance.now()): Failure {
  const { worker, log, failure } = context;
  const reason = error instanceof OperatingError ? error.code : WORKER_FAILED_CODE;
  const message = errorMessage(error).slice(0, MESSAGE_MAX_LENGTH);
  const level = failure?.reason === reason ? 'debug' : 'warn';
  log.log(level, 'Background task failed; retrying', {
    worker: worker.name,
    reason,
    error: message,
  });
  const attempts = (failure?.attempts ?? 0) + 1;
  return { reason, message, sinceMs: failure?.sinceMs ?? atMs, attempts };
}

export const workerMachine = setup({
  types: { input: {} as WorkerInput, context: {} as WorkerContext, events: {} as WorkerEvent },
  actors: {
    run: fromPromise<undefined, WorkerContext>(async ({ input: { worker, attempt } }) => {
      const progress = (): void => {
        attempt.progressAtMs = performance.now();
      };
      await worker.run({ signal: attempt.abort.signal, progress });
      return undefined;
    }),
  },
  delays: {
    interval: ({ context }) => (context.isRerunRequested ? 0 : context.worker.intervalMs),
    backoff: ({ context: { worker, failure } }) =>
      backoffMs(failure?.attempts ?? 0, FIRST_BACKOFF_MS, worker.maxBackoffMs ?? MAX_BACKOFF_MS),
    stallTimeout: ({ context }) => Math.max(1, untilStallMs(context)),
  },
  guards: {
    isDisabled: ({ context }) => context.worker.isEnabled?.() === false,
    isDue: ({ context }) => context.worker.isDue?.() !== false || context.failure !== null,
    hasStalled: ({ context }) => untilStallMs(context) <= 0,
    wasAborted: ({ context }) => context.attempt.abort.signal.aborted,
  },
  actions: {
    begin: assign({ attempt: newAttempt, isRerunRequested: false }),
    abort: ({ context }) => context.attempt.abort.abort(),
    requestRun: assign({ isRerunRequested: true }),
    forgetRequest: assign({ isRerunRequested: false }),
    forgetFailure: assign({ failure: null }),
    forgetResults: assign({ failure: null, lastSuccessAtMs: null }),
    recordSuccess: assign(({ context: { worker, log, failure } }) => {
      if (failure !== null) log.info('Background task recovered', { worker: worker.name });
      return { failure: null, lastSuccessAtMs: performance.now() };
    }),
    recordFailure: assign({
      failure: ({ context }, { error }: { error: unknown }) => failed(context, error),
    }),
    recordStall: assign({
      failure: ({ context }) => {
        const message = `timed out after ${stallLimitMs(context.worker) / 1000} s without progress`;
        const error = new OperatingError('transient', WORKER_STALLED_CODE, message);
        return failed(context, error, context.attempt.progressAtMs);
      },
    }),
  },
}).createMachine({
  id: 'worker',
  context: ({ input }) => ({
    ...input,
    attempt: newAttempt(),
    failure: null,
    lastSuccessAtMs: null,
    isRerunRequested: true,
  }),
  initial: 'idle',
  on: {
    RESTART: { target: '.checking', actions: 'forgetResults' },
    STOP: { target: '.stopped', actions: 'abort' },
  },
  states: {
    idle: { after: { interval: 'checking' }, on: { WAKE: 'checking' } },
    checking: {
      entry: 'forgetRequest',
      always: [
        { guard: 'isDisabled', target: 'idle', actions: 'forgetFailure' },
        { guard: 'isDue', target: 'running' },
        { target: 'idle' },
      ],
    },
    running: {
      entry: 'begin',
      invoke: {
        src: 'run',
        input: ({ context }) => context,
        // An aborted run may have returned early, so it is neither a success nor a new failure.
        onDone: [
          { guard: 'wasAborted', target: 'backingOff' },
          { target: 'idle', actions: 'recordSuccess' },
        ],
        onError: [
          { guard: 'wasAborted', target: 'backingOff' },
          // Ignore the error if the worker became disabled during the run, for example because
          // PostgreSQL was stopped.
          { guard: 'isDisabled', target: 'checking' },
          {
            target: 'backingOff',
            actions: { type: 'recordFailure', params: ({ event }) => ({ error: event.error }) },
          },
        ],
      },
      on: { WAKE: { actions: 'requestRun' } },
      initial: 'working',
      states: {
        working: {
          after: {
            stallTimeout: [
              { guard: 'hasStalled', target: 'stalled' },
              { target: 'working', reenter: true },
            ],
          },
          on: { RESTART: { actions: ['abort', 'forgetResults'] } },
        },
        // Ignore restart requests, because they cannot stop a hung run and would hide the stall.
        stalled: { entry: ['recordStall', 'abort'], on: { RESTART: {} } },
      },
    },
    backingOff: { after: { backoff: 'checking' }, on: { WAKE: 'checking' } },
    stopped: { type: 'final' },
  },
});
