/**
 * The instance manager's reconciliation loop, which repeatedly chooses and runs an action. Every
 * decision is based on current observations, so the loop holds no PostgreSQL state that could
 * become stale.
 */
import { backoffMs } from '../core/base/backoff';
import { assign, fromPromise, setup } from 'xstate';
import { OperatingError, errorMessage } from '../core/base/errors';
import { type ServerProblem } from '../core/model/protocol';
import { type InstanceAction } from './next-action/action';
import { type ActionDecision } from './next-action/next-action';

export interface LifecyclePorts {
  decide(heldBack: readonly InstanceAction['kind'][]): ActionDecision;
  /**
   * Runs an action. Rejects with an AbortError if `signal` is aborted before the action completes.
   */
  perform(action: InstanceAction, signal: AbortSignal): Promise<void>;
  /** Aborts work in progress and shuts PostgreSQL down within the grace period. */
  shutDown(): Promise<void>;
  isSuperseded(action: InstanceAction): boolean;
  /** Reports the problem that blocks the task, or null if there is none. */
  reportProblem(problem: ServerProblem | null): void;
  monotonicMs(): number;
}

export type LifecycleEvent =
  /** The local state may have changed, so the next action must be re-evaluated. */
  | { readonly type: 'LOOK' }
  /** The assignment changed, so failed actions can be retried immediately. */
  | { readonly type: 'ASSIGNED' }
  | { readonly type: 'TERMINATE' };

interface ActionBackoff {
  readonly failures: number;
  readonly untilMs: number;
  readonly problem: ServerProblem;
}

interface LifecycleContext {
  readonly ports: LifecyclePorts;
  readonly action: InstanceAction | null;
  readonly problem: ServerProblem | null;
  /**
   * The action that just completed, which is used to detect actions that have no effect. It is
   * cleared when the machine becomes idle.
   */
  readonly done: InstanceAction | null;
  readonly abortController: AbortController;
  readonly backoffs: Readonly<Partial<Record<InstanceAction['kind'], ActionBackoff>>>;
}

/** Initial delay before retrying a failed action. It doubles with each consecutive failure. */
const RETRY_MS = 1000;
const RETRY_MAX_MS = 30_000;
/**
 * The WAL divergence check has a lower backoff limit, because it is cheap and a rejoin cannot start
 * without it.
 */
const RETRY_MAX_MS_BY_ACTION: Readonly<Partial<Record<InstanceAction['kind'], number>>> = {
  compare: 2000,
};
/**
 * The polling interval for detecting changes that raised no event. It is slightly longer than the
 * interval at which PostgreSQL's state is polled.
 */
const POLL_INTERVAL_MS = 1200;

export const lifecycleMachine = setup({
  types: {
    context: {} as LifecycleContext,
    events: {} as LifecycleEvent,
    input: {} as LifecyclePorts,
  },
  actors: {
    perform: fromPromise<
      true,
      { ports: LifecyclePorts; action: InstanceAction; abortController: AbortController }
    >(async ({ input }) => {
      await input.ports.perform(input.action, input.abortController.signal);
      return true;
    }),
    shutDown: fromPromise<true, LifecyclePorts>(async ({ input }) => {
      await input.shutDown();
      return true;
    }),
  },
  guards: {
    hasAction: ({ context }) => context.action !== null,
    isSuperseded: ({ context }) =>
      context.action !== null && context.ports.isSuperseded(context.action),
    wasAborted: ({ context }) => context.abortController.signal.aborted,
  },
  actions: {
    decide: assign(({ context }) => {
      const abortController = new AbortController();
      const { action, problem } = context.ports.decide(heldBack(context));
      if (action === null || !isSameAction(action, context.done)) {
        return { action, problem, abortController };
      }
      const withHeld = { ...context, backoffs: held(context, new NoEffectError(action)) };
      return {
        ...context.ports.decide(heldBack(withHeld)),
        backoffs: withHeld.backoffs,
        abortController,
      };
    }),
    reportProblem: ({ context }) =>
      context.ports.reportProblem(context.problem ?? heldProblem(context)),
    abort: ({ context }) => context.abortController.abort(),
    hold: assign(({ context }, { error }: { error: unknown }) => ({
      backoffs: held(context, error),
    })),
    release: assign(({ context }) => ({
      done: context.action,
      backoffs: Object.fromEntries(
        Object.entries(context.backoffs).filter(([kind]) => kind !== context.action?.kind),
      ),
    })),
    releaseAll: assign({ backoffs: {} }),
    forgetDone: assign({ done: null }),
  },
  delays: {
    untilNextLook: ({ context }) => {
      const nowMs = context.ports.monotonicMs();
      const waits = Object.values(context.backoffs).map(({ untilMs }) => untilMs - nowMs);
      return Math.max(0, Math.min(POLL_INTERVAL_MS, ...waits.filter((ms) => ms > 0)));
    },
  },
}).createMachine({
  id: 'life',
  context: ({ input }) => ({
    ports: input,
    action: null,
    problem: null,
    done: null,
    abortController: new AbortController(),
    backoffs: {},
  }),
  initial: 'looking',
  on: { TERMINATE: '.ending' },
  states: {
    looking: {
      entry: ['decide', 'reportProblem'],
      always: [{ guard: 'hasAction', target: 'acting' }, { target: 'resting' }],
    },
    acting: {
      invoke: {
        src: 'perform',
        input: ({ context }) => {
          if (context.action === null) {
            throw new Error('entered the "acting" state with no action selected');
          }
          return {
            ports: context.ports,
            action: context.action,
            abortController: context.abortController,
          };
        },
        onDone: { target: 'looking', actions: 'release' },
        onError: [
          { guard: 'wasAborted', target: 'looking' },
          {
            target: 'looking',
            actions: { type: 'hold', params: ({ event }) => ({ error: event.error }) },
          },
        ],
      },
      on: {
        ASSIGNED: [
          { guard: 'isSuperseded', actions: ['releaseAll', 'abort'] },
          { actions: 'releaseAll' },
        ],
      },
    },
    resting: {
      entry: 'forgetDone',
      on: { LOOK: 'looking', ASSIGNED: { target: 'looking', actions: 'releaseAll' } },
      after: { untilNextLook: 'looking' },
    },
    ending: {
      entry: 'abort',
      invoke: {
        src: 'shutDown',
        input: ({ context }) => context.ports,
        onDone: 'ended',
        onError: 'ended',
      },
      on: { TERMINATE: undefined },
    },
    ended: { type: 'final' },
  },
});

/**
 * Raised when an action succeeds but is immediately selected again. Treating this as a failure
 * avoids a busy loop.
 */
class NoEffectError extends OperatingError {
  constructor(action: InstanceAction) {
    super('transient', 'WithoutEffect', `action ${action.kind} completed but had no effect`);
  }
}

const isSameAction = (a: InstanceAction, b: InstanceAction | null): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

function heldBack({ backoffs, ports }: LifecycleContext): readonly InstanceAction['kind'][] {
  const nowMs = ports.monotonicMs();
  return Object.entries(backoffs)
    .filter(([, { untilMs }]) => untilMs > nowMs)
    .map(([kind]) => kind as InstanceAction['kind']);
}

/** Returns the problem reported by a failed action that is backing off or being retried. */
function heldProblem(context: LifecycleContext): ServerProblem | null {
  const kinds = [...heldBack(context), context.action?.kind];
  const failed = kinds.find((kind) => kind !== undefined && context.backoffs[kind] !== undefined);
  return failed === undefined ? null : (context.backoffs[failed]?.problem ?? null);
}

function held(
  { action, backoffs: before, ports }: LifecycleContext,
  error: unknown,
): LifecycleContext['backoffs'] {
  if (action === null) return before;
  const failures = (before[action.kind]?.failures ?? 0) + 1;
  const delayMaxMs = RETRY_MAX_MS_BY_ACTION[action.kind] ?? RETRY_MAX_MS;
  const delayMs = backoffMs(failures, RETRY_MS, delayMaxMs);
  const problem = {
    reason: error instanceof OperatingError ? error.code : 'ActionFailed',
    message: errorMessage(error),
  };
  return {
    ...before,
    [action.kind]: { failures, untilMs: ports.monotonicMs() + delayMs, problem },
  };
}
