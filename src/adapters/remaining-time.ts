import { describeRemainingTime, type TransferSample } from '../core/base/remaining-time';

/** Returns a function that records a transfer's progress and describes the time that remains. */
export function createRemainingTimeEstimator(): (done: number, total: number) => string {
  let first: TransferSample | null = null;
  return (done, total) => {
    const now = { done, total, atMs: performance.now() };
    // Start over if the transfer did, and ignore the time before any data arrived.
    if (first === null || done <= first.done) first = now;
    return describeRemainingTime(first, now);
  };
}
