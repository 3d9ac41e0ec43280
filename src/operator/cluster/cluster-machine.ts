/**
 * The control loop of one cluster: observe, decide, apply, repeat. The state machine is independent
 * of PostgreSQL and Swarm; it sees only whether there are steps and whether they succeeded. Docker
 * events and reports merely trigger the next iteration.
 */
import { backoffMs } from '../../core/base/backoff';
import { assign, fromPromise, setup } from 'xstate';
import { type ErrorKind } from '../../core/base/errors';

/** The operations of the loop, implemented by the cluster's controller. */
export interface ClusterReconcileLoop {
  /** Refreshes the observed cluster state. */
  observe(): Promise<ReconcileStepResult>;
  /** Evaluates the rules against the observation and returns whether there are steps to apply. */
  decide(): { readonly hasSteps: boolean };
  /** Applies the decision's steps in order. */
  apply(): Promise<ReconcileStepResult>;
  /** Records a failure for the status and classifies it. `inARow` counts consecutive failures. */
  failed(error: unknown, inARow: number): ErrorKind;
}

/**
 * The result of `observe` and `apply`. It is an explicit value, so that an accidental `undefined`
 * is not mistaken for a result.
 */
export type ReconcileStepResult = 'done';

/** Interval between iterations when no event arrives. */
const IDLE_INTERVAL_MS = 2_000;
/** Initial retry delay. It doubles after each failure, up to the maximum. */
const BACKOFF_MS = 500;
const BACKOFF_MAX_MS = 10_000;
/** The number of consecutive `stale` errors after which retries start to back off. */
export const MAX_CONSECUTIVE_STALE_ERRORS = 5;

interface Context {
  readonly hasSteps: boolean;
  /** True if `decide` threw an exception. */
  readonly hasDecisionFailed: boolean;
  readonly failures: number;
  readonly failure: ErrorKind | null;
  /** True if an event arrived while the loop was busy. */
  readonly isReconcilePending: boolean;
}

type Events = { readonly type: 'LOOK' };

/**
 * Runs `decide` and catches exceptions. An uncaught exception would crash this operator and then
 * every operator that takes over from it, leaving all clusters unmanaged.
 */
function tryDecide(loop: ClusterReconcileLoop, failures: number): Partial<Context> {
  try {
    return { hasSteps: loop.decide().hasSteps, hasDecisionFailed: false };
  } catch (error) {
    const failure = loop.failed(error, failures + 1);
    return { hasSteps: false, hasDecisionFailed: true, failure, failures: failures + 1 };
  }
}

export function createClusterStateMachine(loop: ClusterReconcileLoop) {
  return setup({
    types: { context: {} as Context, events: {} as Events },
    actors: {
      observe: fromPromise<ReconcileStepResult>(() => loop.observe()),
      apply: fromPromise<ReconcileStepResult>(() => loop.apply()),
    },
    guards: {
      hasDecisionFailed: ({ context }) => context.hasDecisionFailed,
      hasSteps: ({ context }) => context.hasSteps,
      isReconcilePending: ({ context }) => context.isReconcilePending,
      isStale: ({ context }) =>
        context.failure === 'stale' && context.failures < MAX_CONSECUTIVE_STALE_ERRORS,
    },
    actions: {
      decide: assign(({ context }) => tryDecide(loop, context.failures)),
      noteFailure: assign(({ context, event }) => ({
        failure: loop.failed('error' in event ? event.error : event, context.failures + 1),
        failures: context.failures + 1,
      })),
      noteSuccess: assign({ failures: 0, failure: null }),
      wantLook: assign({ isReconcilePending: true }),
      clearLook: assign({ isReconcilePending: false }),
    },
    delays: {
      rest: IDLE_INTERVAL_MS,
      backoff: ({ context }) => backoffMs(context.failures, BACKOFF_MS, BACKOFF_MAX_MS),
    },
  }).createMachine({
    id: 'cluster',
    initial: 'observing',
    context: {
      hasSteps: false,
      hasDecisionFailed: false,
      failures: 0,
      failure: null,
      isReconcilePending: false,
    },
    on: { LOOK: { actions: 'wantLook' } },
    states: {
      observing: {
        entry: 'clearLook',
        invoke: {
          src: 'observe',
          onDone: 'deciding',
          onError: { target: 'failed', actions: 'noteFailure' },
        },
      },
      deciding: {
        entry: 'decide',
        always: [
          { guard: 'hasDecisionFailed', target: 'failed' },
          { guard: 'hasSteps', target: 'applying' },
          { target: 'resting', actions: 'noteSuccess' },
        ],
      },
      applying: {
        invoke: {
          src: 'apply',
          onDone: { target: 'observing', actions: 'noteSuccess' },
          onError: { target: 'failed', actions: 'noteFailure' },
        },
      },
      failed: {
        always: [{ guard: 'isStale', target: 'observing' }, { target: 'backingOff' }],
      },
      resting: {
        always: { guard: 'isReconcilePending', target: 'observing' },
        on: { LOOK: 'observing' },
        after: { rest: 'observing' },
      },
      backingOff: {
        after: { backoff: 'observing' },
      },
    },
  });
}
