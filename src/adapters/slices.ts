import { setImmediate as nextTurn } from 'node:timers/promises';

const SLICE_LENGTH = 5000;

/** Visits a long sequence, yielding to the event loop so that lease renewals are not delayed. */
export async function forEachInSlices<T>(
  values: Iterable<T>,
  visit: (value: T) => void,
): Promise<void> {
  let count = 0;
  for (const value of values) {
    visit(value);
    if (++count % SLICE_LENGTH === 0) await nextTurn();
  }
}
