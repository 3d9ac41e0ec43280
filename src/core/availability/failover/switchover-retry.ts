/** Decides whether and when an aborted switchover is retried. */
import { backoffMs } from '../../base/backoff';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type AbortedSwitchover } from '../../model/state';
import { type SwitchoverBlocker } from './switchover-blocker';

/** The initial retry delay after an aborted switchover. It doubles each time, up to an hour. */
export const INITIAL_SWITCHOVER_RETRY_DELAY_MS = 60_000;
const MAX_SWITCHOVER_RETRY_DELAY_MS = 3_600_000;

/** The delay before an aborted switchover is retried for the same spec generation. */
export function switchoverRetryDelayMs(attempts: number): number {
  return backoffMs(attempts, INITIAL_SWITCHOVER_RETRY_DELAY_MS, MAX_SWITCHOVER_RETRY_DELAY_MS);
}

/**
 * After an attempt that interrupted writes, switchovers to any server wait for a user. A spec
 * change or `pgswarm promote` ends the wait. A first attempt that met a failure is repeated once,
 * because a second failure at that moment is unlikely unless the switchover itself causes it.
 */
export function findDowntimeObstacle(
  { state: { abortedSwitchover: aborted, cluster }, generation, situation }: ClusterView,
  target: ServerView,
): SwitchoverBlocker | null {
  if (aborted?.generation !== generation || aborted.hasCausedDowntime !== true) return null;
  if (aborted.isDueToFailure === true && aborted.attempts === 1) {
    return findRetryWait(aborted, situation.now);
  }
  const { writeGapMs } = aborted;
  const duration = writeGapMs === undefined ? '' : ` for up to ${Math.ceil(writeGapMs / 1000)} s`;
  const because = `the last attempt was aborted: ${aborted.because}. It interrupted writes${duration}, so it will not be retried automatically. To retry, change the spec or run: pgswarm promote ${cluster} ${target.name}`;
  return { reason: 'SwitchoverGivenUp', because };
}

/** The delay begins when writes have resumed, which can be long after the abort. */
export function findRetryWait(aborted: AbortedSwitchover, now: string): SwitchoverBlocker | null {
  const { at: abortedAt, stoppedAt = abortedAt, writeGapMs = 0, attempts } = aborted;
  const endedMs = Math.max(Date.parse(abortedAt), Date.parse(stoppedAt) + writeGapMs);
  const nextMs = endedMs + switchoverRetryDelayMs(attempts);
  if (Date.parse(now) >= nextMs) return null;
  const at = new Date(nextMs).toISOString();
  const because = `the last attempt was aborted: ${aborted.because}. The switchover will be retried at ${at}, or sooner if the spec changes`;
  return { reason: 'SwitchoverGivenUp', because };
}
