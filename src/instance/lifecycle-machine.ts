/**
 * The instance's reconciliation loop: decide, act, repeat. It knows nothing about PostgreSQL.
 * `nextAction` makes every decision from observed facts, so no state here can diverge from the
 * server.
 */
import { backoffMs } from '../core/backoff';
import { assign, fromPromise, setup } from 'xstate';
import { OperatingError, messageOf } from '../core/errors';
import { type Problem } from '../core/protocol';
import { type Action } from './next-action/action';
import { type Decision } from './next-action/next-action';

export interface LifecyclePorts {
  decide(heldBack: readonly Action['kind'][]): Decision;
  /** Rejects with an AbortError if `signal` is aborted before the action completes. */
  perform(action: Action, signal: AbortSignal): Promise<void>;
  /** Aborts work in progress and shuts PostgreSQL down within the grace period. */
  stopForGood(): Promise<void>;
  isSuperseded(action: Action): boolean;
  /** Reports the problem that blocks the task, or null if there is none. */
  tell(problem: Problem | null): void;
  monotonicMs(): number;
}

export type LifecycleEvent =
  /** The facts may have changed. */
  | { readonly type: 'LOOK' }
  /** The assignment changed, so failed actions can be retried immediately. */
  | { readonly type: 'ASSIGNED' }
  | { readonly type: 'TERMINATE' };

interface Held {
  readonly failures: number;
  readonly untilMs: number;
  readonly problem: Problem;
}

interface LifeContext {
  readonly ports: LifecyclePorts;
  readonly action: Action | null;
  readonly problem: Problem | null;
  /** The action that just completed, used to detect actions without effect. Cleared when idle. */
  readonly done: Action | null;
  readonly aborter: AbortController;
  readonly held: Readonly<Partial<Record<Action['kind'], Held>>>;
}

/** Initial delay before retrying a failed action. It doubles with each consecutive failure. */
const RETRY_MS = 1000;
const RETRY_MAX_MS = 30_000;
/** `compare` is retried sooner, because it is cheap and a rejoin cannot start without it. */
const RETRY_MAX_OF: Readonly<Partial<Record<Action['kind'], number>>> = { compare: 2000 };
/**
 * Fallback poll for changes that raised no event. Slightly longer than the observation interval.
 */
const LOOK_EVERY_MS = 1200;

export const lifecycleMachine = setup({
  types: {
    context: {} as LifeContext,
    events: {} as LifecycleEvent,
    input: {} as LifecyclePorts,
  },
  actors: {
    perform: fromPromise<true, { ports: LifecyclePorts; action: Action; aborter: AbortController }>(
      async ({ input }) => {
        await input.ports.perform(input.action, input.aborter.signal);
        return true;
      },
    ),
    stopForGood: fromPromise<true, LifecyclePorts>(async ({ input }) => {
      await input.stopForGood();
      return true;
    }),
  },
  guards: {
    hasAction: ({ context }) => context.action !== null,
    isSuperseded: ({ context }) =>
      context.action !== null && context.ports.isSuperseded(context.action),
    wasAborted: ({ context }) => context.aborter.signal.aborted,
  },
  actions: {
    decide: assign(({ context }) => {
      const aborter = new AbortController();
      const { action, problem } = context.ports.decide(heldBack(context));
      if (action === null || !isSameAction(action, context.done)) {
        return { action, problem, aborter };
      }
      const withHeld = { ...context, held: held(context, new WithoutEffect(action)) };
      return { ...context.ports.decide(heldBack(withHeld)), held: withHeld.held, aborter };
    }),
    tell: ({ context }) => context.ports.tell(context.problem ?? heldProblem(context)),
    abort: ({ context }) => context.aborter.abort(),
    hold: assign(({ context }, { error }: { error: unknown }) => ({
      held: held(context, error),
    })),
    release: assign(({ context }) => ({
      done: context.action,
      held: Object.fromEntries(
        Object.entries(context.held).filter(([kind]) => kind !== context.action?.kind),
      ),
    })),
    releaseAll: assign({ held: {} }),
    forgetDone: assign({ done: null }),
  },
  delays: {
    untilNextLook: ({ context }) => {
      const nowMs = context.ports.monotonicMs();
      const waits = Object.values(context.held).map(({ untilMs }) => untilMs - nowMs);
      return Math.max(0, Math.min(LOOK_EVERY_MS, ...waits.filter((ms) => ms > 0)));
    },
  },
}).createMachine({
  id: 'life',
  context: ({ input }) => ({
    ports: input,
    action: null,
    problem: null,
    done: null,
    aborter: new AbortController(),
    held: {},
  }),
  initial: 'looking',
  on: { TERMINATE: '.ending' },
  states: {
    looking: {
      entry: ['decide', 'tell'],
      always: [{ guard: 'hasAction', target: 'acting' }, { target: 'resting' }],
    },
    acting: {
      invoke: {
        src: 'perform',
        input: ({ context }) => {
          if (context.action === null)
            throw new Error('entered the "acting" state with no action selected');
          return { ports: context.ports, action: context.action, aborter: context.aborter };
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
        src: 'stopForGood',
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
 * An action succeeded but is immediately needed again. Treating this as a failure avoids a busy
 * loop.
 */
class WithoutEffect extends OperatingError {
  constructor(action: Action) {
    super('transient', 'WithoutEffect', `action ${action.kind} completed but had no effect`);
  }
}

const isSameAction = (a: Action, b: Action | null): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

function heldBack({ held, ports }: LifeContext): readonly Action['kind'][] {
  const nowMs = ports.monotonicMs();
  return Object.entries(held)
    .filter(([, { untilMs }]) => untilMs > nowMs)
    .map(([kind]) => kind as Action['kind']);
}

/** The problem of a failed action that is backing off or being retried. */
function heldProblem(context: LifeContext): Problem | null {
  const kinds = [...heldBack(context), context.action?.kind];
  const failed = kinds.find((kind) => kind !== undefined && context.held[kind] !== undefined);
  return failed === undefined ? null : (context.held[failed]?.problem ?? null);
}

function held({ action, held: before, ports }: LifeContext, error: unknown): LifeContext['held'] {
  if (action === null) return before;
  const failures = (before[action.kind]?.failures ?? 0) + 1;
  const delayMaxMs = RETRY_MAX_OF[action.kind] ?? RETRY_MAX_MS;
  const delayMs = backoffMs(failures, RETRY_MS, delayMaxMs);
  const problem = {
    reason: error instanceof OperatingError ? error.code : 'ActionFailed',
    message: messageOf(error),
  };
  return {
    ...before,
    [action.kind]: { failures, untilMs: ports.monotonicMs() + delayMs, problem },
  };
}
