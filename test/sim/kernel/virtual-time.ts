/**
 * Runs production code in simulated time. During an event, all timers and clocks belong to the
 * simulated process. Outside events, they behave normally.
 */
import timersPromises from 'node:timers/promises';
import * as clockModule from '../../../src/adapters/clock';
import { type SimProcess } from './process';
import { type Scheduler, type SimEvent } from './scheduler';

const real = {
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
  setInterval: globalThis.setInterval,
  clearInterval: globalThis.clearInterval,
  setImmediate: globalThis.setImmediate,
  now: performance.now.bind(performance),
  Date: globalThis.Date,
  pause: timersPromises.setTimeout,
};

/** The active scheduler. Only one simulation runs at a time. */
let world: Scheduler | null = null;

/** Returns the running process, or null outside an event. */
export const currentProcess = (): SimProcess | null => world?.current ?? null;

export function enterWorld(scheduler: Scheduler): void {
  world = scheduler;
}

/** Implements the subset of Node's `Timeout` that pgswarm uses. */
class SimTimer {
  readonly #process: SimProcess;
  readonly #act: () => void;
  readonly #everyMs: number | null;
  #event: SimEvent;

  constructor(process: SimProcess, act: () => void, delayMs: number, isRepeated: boolean) {
    this.#process = process;
    this.#act = act;
    this.#everyMs = isRepeated ? delayMs : null;
    this.#event = this.#arm(delayMs);
  }

  cancel(): void {
    this.#event.isCancelled = true;
    this.#isCancelled = true;
  }

  unref(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  #isCancelled = false;

  #arm(delayMs: number): SimEvent {
    // As in Node.js, the minimum delay is one millisecond.
    const trueMs = this.#process.clock.trueMs(Math.max(1, Number.isNaN(delayMs) ? 1 : delayMs));
    return this.#process.after(trueMs, () => {
      if (this.#isCancelled) return;
      if (this.#everyMs !== null) this.#event = this.#arm(this.#everyMs);
      this.#act();
    });
  }
}

type Callback = (...args: unknown[]) => void;

const timer =
  (isRepeated: boolean, otherwise: typeof real.setTimeout) =>
  (callback: Callback, delayMs = 0, ...args: unknown[]): unknown => {
    const process = currentProcess();
    if (process === null) return otherwise(callback, delayMs, ...args);
    return new SimTimer(process, () => callback(...args), delayMs, isRepeated);
  };

const cancel =
  (otherwise: (timer: NodeJS.Timeout | undefined) => void) =>
  (timer: unknown): void => {
    if (timer instanceof SimTimer) timer.cancel();
    else otherwise(timer as NodeJS.Timeout | undefined);
  };

class AbortError extends Error {
  override readonly name = 'AbortError';
}

function pause<T>(
  delayMs = 0,
  value?: T,
  { signal }: { readonly signal?: AbortSignal } = {},
): Promise<T> {
  const process = currentProcess();
  if (process === null) return real.pause<T>(delayMs, value, { signal });
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new AbortError('The operation was aborted'));
    if (signal?.aborted === true) {
      fail();
      return;
    }
    const timer = new SimTimer(
      process,
      () => {
        signal?.removeEventListener('abort', abort);
        resolve(value as T);
      },
      delayMs,
      false,
    );
    const abort = (): void => {
      timer.cancel();
      fail();
    };
    signal?.addEventListener('abort', abort, { once: true });
  });
}

class SimDate extends real.Date {
  /** Without arguments, the date is taken from the calling process's wall clock. */
  constructor(...given: readonly (string | number)[]) {
    super(...((given.length > 0 ? given : [SimDate.now()]) as [number]));
  }

  static override now(): number {
    return currentProcess()?.clock.wallMs() ?? real.Date.now();
  }
}

/** Runs the callback after the process's events that are already due. */
const immediately = (callback: Callback, ...args: unknown[]): unknown => {
  const process = currentProcess();
  if (process === null) return real.setImmediate(callback, ...args);
  return process.after(0, () => callback(...args));
};

/** Replaces the global timers and clocks. Code outside simulated events is unaffected. */
export function installVirtualTime(): void {
  Object.assign(globalThis, {
    setTimeout: timer(false, real.setTimeout),
    setInterval: timer(true, real.setInterval as typeof real.setTimeout),
    clearTimeout: cancel(real.clearTimeout),
    clearInterval: cancel(real.clearInterval),
    setImmediate: immediately,
    Date: SimDate,
  });
  const { elapsedMs, totalSuspendedMs } = clockModule;
  Object.assign(clockModule, {
    elapsedMs: () => currentProcess()?.clock.boottimeMs() ?? elapsedMs(),
    totalSuspendedMs: (): number => {
      const clock = currentProcess()?.clock;
      return clock === undefined ? totalSuspendedMs() : clock.boottimeMs() - clock.monotonicMs();
    },
  } satisfies Partial<Record<keyof typeof clockModule, unknown>>);
  performance.now = () => currentProcess()?.clock.monotonicMs() ?? real.now();
  Object.assign(timersPromises, { setTimeout: pause });
}
