import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { type SinonFakeTimers, type SinonSandbox } from 'sinon';

/** Keeps timeouts from expiring until the test advances the clock. I/O continues. */
export const freezeTimeouts = (sandbox: SinonSandbox): SinonFakeTimers =>
  sandbox.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldClearNativeTimers: true });

/** Whether the promise is still pending after the callbacks that are already due have run. */
async function isPending(promise: Promise<unknown>): Promise<boolean> {
  const pending = Symbol('pending');
  const wait = async (): Promise<symbol> => {
    for (let turns = 0; turns < 20; turns += 1) await turn();
    return pending;
  };
  return (await Promise.race([promise, wait()])) === pending;
}

/** Asserts that `result` is pending until the clock has advanced by `ms`, and then returns it. */
export async function resultAfter<T>(
  clock: SinonFakeTimers,
  ms: number,
  result: Promise<T>,
): Promise<T> {
  clock.tick(ms - 1);
  expect(await isPending(result), `pending after ${ms - 1} ms`).to.equal(true);
  clock.tick(1);
  return await result;
}
