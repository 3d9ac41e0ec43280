/**
 * Monitors the WAL summarizer, which incremental backups depend on (manual: "WAL Summarization").
 *
 * Promotion waits up to a minute for the summarizer to catch up. If it does not, promotion fails
 * and leaves the server partially promoted (`CleanupAfterArchiveRecovery` in xlog.c). An idle
 * summarizer sleeps for up to 30 s, and a stuck summarizer prevents all later WAL from being
 * removed. pgswarm therefore wakes the summarizer before a promotion, and disables it if it lags.
 */
import { type Lsn } from './lsn';
import { hasMoved, spanOf } from './position';

/** A sample of the summarizer's state. `pid` and `readLsn` are null if it is not running. */
export interface WalSummarizerState {
  readonly isOn: boolean;
  readonly pid: number | null;
  /**
   * Whether the summarizer is sleeping after an error. This sleep lasts 10 s, and the summarizer
   * cannot be woken from it by a signal.
   */
  readonly hasFailed: boolean;
  readonly readLsn: Lsn | null;
  /** The replay LSN on a standby, or the write LSN on a primary. */
  readonly walLsn: Lsn;
  /** The number of timelines with segments in pg_wal. */
  readonly timelines: number;
}

/**
 * The summarizer is considered caught up if it is within this many bytes of the end of the WAL. The
 * tolerance allows for a partially written WAL page. Once woken, the summarizer reads all complete
 * pages within milliseconds.
 */
const LAG_TOLERANCE_BYTES = 64 * 1024;

/**
 * Whether the summarizer is close enough to the end of the WAL that it will not delay a promotion.
 */
export function isSummarizerCaughtUp(state: WalSummarizerState): boolean {
  if (state.hasFailed || state.pid === null) return false;
  return (spanOf(state, 'readLsn', 'walLsn') ?? Infinity) <= LAG_TOLERANCE_BYTES;
}

/** Whether a lagging or failing summarizer made no progress between two wakeups. */
export function isSummarizerStuck(before: WalSummarizerState, now: WalSummarizerState): boolean {
  return (
    before.isOn &&
    now.isOn &&
    !isSummarizerCaughtUp(before) &&
    !isSummarizerCaughtUp(now) &&
    !hasMoved(before, now, 'readLsn')
  );
}

/**
 * Whether it is safe to start the summarizer, which requires that pg_wal contains only one
 * timeline. A new summarizer starts on the oldest timeline and gets stuck if the segment it needs
 * has been removed.
 */
export const canStartSummarizer = ({ timelines }: WalSummarizerState): boolean => timelines === 1;
