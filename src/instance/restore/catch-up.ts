/**
 * Lets a restore drill or a backup wait for the primary's latest WAL, which is archived, uploaded
 * and replayed asynchronously.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { OperatingError } from '../../core/base/errors';
import { type TimelineHistoryFiles } from '../../core/postgres/timelines';
import { verifyDrillEndLsn } from '../../core/backups/restore/drill-position';
import { type Reason } from '../../core/base/reasons';

const GRACE_MS = 60_000;
const FIRST_DELAY_MS = 250;
const DELAY_MAX_MS = 8000;
const RETRIED: ReadonlySet<Reason> = new Set([
  'PositionUnknown',
  'RestoreIncomplete',
  'WalMissing',
]);

export const isBehindPrimary = (error: unknown): boolean =>
  error instanceof OperatingError && RETRIED.has(error.code);

/**
 * Retries until the primary's latest WAL is available. The grace period starts at the first
 * failure, because the initial download can take hours.
 */
export async function retryUntilCaughtUp<T>(
  attempt: () => Promise<T>,
  signal: AbortSignal,
  graceMs = GRACE_MS,
): Promise<T> {
  let deadlineMs: number | undefined;
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(2 * delayMs, DELAY_MAX_MS)) {
    try {
      return await attempt();
    } catch (error) {
      deadlineMs ??= performance.now() + graceMs;
      if (!isBehindPrimary(error) || performance.now() >= deadlineMs) throw error;
    }
    await sleep(delayMs, undefined, { signal });
  }
}

export function assertCaughtUpWithPrimary(
  reached: WalEndPosition,
  primary: WalEndPosition,
  histories: TimelineHistoryFiles,
): void {
  const problem = verifyDrillEndLsn(reached, primary, histories);
  if (problem !== null) throw new OperatingError('refused', problem.reason, problem.message);
}
