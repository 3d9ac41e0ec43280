import pMap, { pMapStop } from 'p-map';

/**
 * The maximum number of concurrent downloads. It is limited because each download buffers one part
 * of a file in memory.
 */
const CONCURRENCY = 8;

/**
 * Runs `work` for every item. After a failure, no further calls are started. The error is thrown
 * only when the running calls have finished, so that the caller can safely retry or clean up.
 */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  // If the mapper rejected, `pMap` would not wait for the running calls.
  const errors: unknown[] = [];
  const run = (item: Item): unknown =>
    errors.length > 0 ? pMapStop : work(item).catch((error: unknown) => errors.push(error));
  await pMap(items, run, { concurrency: CONCURRENCY });
  if (errors.length > 0) throw errors[0];
}
