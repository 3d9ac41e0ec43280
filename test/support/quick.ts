import { expect } from 'chai';

/**
 * A busy machine can delay any one attempt, but rarely three in a row. Code that waits
 * unnecessarily is slow on every attempt.
 */
const ATTEMPTS = 3;

/** Asserts that at least one measurement is below `maxMs`. */
export async function expectQuick(maxMs: number, measure: () => Promise<number>): Promise<void> {
  const measured: number[] = [];
  while (measured.length < ATTEMPTS) {
    measured.push(await measure());
    if (measured.at(-1)! < maxMs) return;
  }
  expect(Math.min(...measured), `of ${measured.map(Math.round).join(', ')} ms`).to.be.below(maxMs);
}

/** Returns the duration of `work` in milliseconds. */
export async function msOf(work: () => unknown): Promise<number> {
  const beganAtMs = performance.now();
  await work();
  return performance.now() - beganAtMs;
}
