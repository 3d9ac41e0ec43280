import { Resolver } from 'node:dns/promises';

/** Resolves a host name to its addresses. The list is empty if none are found. */
export type HostResolver = (host: string) => Promise<readonly string[]>;

/**
 * Queries DNS directly, and rejects if the name is unknown. The system resolver (`lookup`) is
 * avoided because it blocks a thread in libuv's pool, so a few hanging lookups would stall all file
 * I/O. Each call creates a new resolver because a long-lived resolver can stop responding
 * permanently. Callers should still apply their own timeout.
 */
export async function queryDns(host: string, timeoutMs: number): Promise<readonly string[]> {
  return await new Resolver({ timeout: timeoutMs, tries: 1 }).resolve4(host);
}
