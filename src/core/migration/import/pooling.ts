/**
 * Recognizes a pooler that shares server connections between clients. An import changes session
 * settings, and so does pg_dump. Such a pooler would pass them on to the source's application.
 */

/** An index into a pair of clients. */
export type ProbeClient = 0 | 1;

/**
 * The order in which two clients ask for their server process. A pool that reuses its latest
 * connection gives both clients the same process, and one that rotates gives a client two different
 * ones in a row. The repetitions cover pools that are busy or that choose at random.
 */
export const POOLING_PROBES: readonly ProbeClient[] = Array.from(
  { length: 8 },
  () => [0, 0, 1, 1] as const,
).flat();

/** Whether each client had one server process to itself, given the process IDs that each saw. */
export const hasDedicatedSessions = (
  pids: readonly [readonly number[], readonly number[]],
): boolean => pids.every((each) => new Set(each).size === 1) && new Set(pids.flat()).size === 2;
