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
  const queue = items.values();
  const errors: unknown[] = [];
  const drain = async (): Promise<void> => {
    for (const item of queue) {
      if (errors.length > 0) return;
      await work(item).catch((error: unknown) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, drain));
  if (errors.length > 0) throw errors[0];
}
