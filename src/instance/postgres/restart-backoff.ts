/** Restarts immediately after one crash, and with exponential backoff in a crash loop. */
import { backoffMs } from '../../core/base/backoff';

/** A crash after this much uptime is not part of a crash loop. */
const STEADY_MS = 10_000;
const DELAY_MS = 1000;
const DELAY_MAX_MS = 30_000;

/** The delay before the next start, given the number of consecutive crashes. */
export const restartDelayMs = (crashes: number): number =>
  backoffMs(crashes - 1, DELAY_MS, DELAY_MAX_MS);

/**
 * Returns the updated count of consecutive crashes, given that the server crashed after running for
 * `ranMs`.
 */
export const countConsecutiveCrashes = (before: number, ranMs: number): number =>
  ranMs >= STEADY_MS ? 1 : before + 1;
