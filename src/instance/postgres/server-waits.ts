/** Polls for asynchronous PostgreSQL operations that do not signal their completion. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../../adapters/log';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { findWalReceivers, signalProcess } from '../../adapters/postgres/processes';
import {
  IS_STANDBY_SQL,
  CURRENT_SETTING_SQL,
  TERMINATE_REPLAY_BLOCKER_SQL,
} from '../../adapters/postgres/sql';
import { OperatingError } from '../../core/base/errors';

const POLL_MS = 2;
/**
 * The polling interval during a promotion. It is longer than `POLL_MS`, because polling competes
 * with the promotion for CPU time.
 */
const PROMOTED_POLL_MS = 8;
/** The longest time without progress. A promotion first replays all received WAL. */
const PROMOTION_TIMEOUT_MS = 60_000;
/** How long replay may stand still during a promotion before a conflicting session is terminated. */
const CONFLICT_PATIENCE_MS = 100;
export const QUERY_TIMEOUT_MS = 5000;
const SETTING_RELOAD_TIMEOUT_MS = 2000;
/** How long to wait for the WAL receiver to exit. It may be blocked on disk I/O or a DNS lookup. */
const WAL_RECEIVER_EXIT_TIMEOUT_MS = 5000;

/** Waits until the server accepts writes. `check` may throw to abort the wait. */
export async function waitForPromotion(
  connection: LocalConnection,
  log: Log,
  check: () => void,
): Promise<void> {
  let progressedAtMs = Infinity;
  let replayedLsn: string | null | undefined;
  for (;;) {
    const [row] = await connection.query<{ is_standby: boolean; replayed_lsn: string | null }>(
      IS_STANDBY_SQL,
      {
        timeoutMs: QUERY_TIMEOUT_MS,
      },
    );
    check();
    if (row?.is_standby === false) return;
    if (row?.replayed_lsn !== replayedLsn) progressedAtMs = performance.now();
    replayedLsn = row?.replayed_lsn;
    const stalledMs = performance.now() - progressedAtMs;
    if (stalledMs > CONFLICT_PATIENCE_MS) await terminateReplayBlocker(connection, log);
    if (stalledMs > PROMOTION_TIMEOUT_MS) {
      const message = `the promotion has made no progress for ${PROMOTION_TIMEOUT_MS / 1000} s`;
      throw new OperatingError('transient', 'PromotionSlow', message);
    }
    await sleep(PROMOTED_POLL_MS);
  }
}

/**
 * Even during a promotion, replay waits for a conflicting query for `max_standby_streaming_delay`, which
 * can be unlimited. It does not reload that parameter while it waits.
 */
async function terminateReplayBlocker(connection: LocalConnection, log: Log): Promise<void> {
  const rows = await connection.query<{ pid: number; usename: string }>(
    TERMINATE_REPLAY_BLOCKER_SQL,
    { timeoutMs: QUERY_TIMEOUT_MS },
  );
  for (const { pid, usename: user } of rows) {
    log.warn('Terminated a session that blocked the promotion', { pid, user });
    // Replay needs time to notice, and another session would be mistaken for the cause until then.
    await sleep(CONFLICT_PATIENCE_MS);
  }
}

export async function readSetting(
  connection: LocalConnection,
  name: string,
): Promise<string | undefined> {
  const options = { values: [name], timeoutMs: QUERY_TIMEOUT_MS };
  return (await connection.query<{ value: string }>(CURRENT_SETTING_SQL, options))[0]?.value;
}

/** Waits until a reloaded setting is visible to new statements. */
export async function waitForSetting(
  connection: LocalConnection,
  name: string,
  value: string,
): Promise<void> {
  const deadlineMs = performance.now() + SETTING_RELOAD_TIMEOUT_MS;
  for (;;) {
    const current = await readSetting(connection, name);
    if (current === value) return;
    if (performance.now() > deadlineMs) {
      const message = `parameter ${name} is still '${current ?? ''}' after a configuration reload (expected '${value}')`;
      throw new OperatingError('transient', 'SettingNotInForce', message);
    }
    await sleep(POLL_MS);
  }
}

/**
 * Terminates the WAL receiver and waits for it to exit. A configuration reload would also make the
 * startup process terminate it, but only after replaying all received WAL. No WAL is lost, because
 * the receiver flushes it on exit (walreceiver.c, `WalRcvDie`).
 */
export async function terminateWalReceiver(directory: string, abort: AbortSignal): Promise<void> {
  const deadlineMs = performance.now() + WAL_RECEIVER_EXIT_TIMEOUT_MS;
  const signalled = new Set<number>();
  for (;;) {
    const receivers = await findWalReceivers(directory);
    if (receivers.length === 0) return;
    for (const pid of receivers) if (!signalled.has(pid)) signalProcess(pid, 'SIGTERM');
    for (const pid of receivers) signalled.add(pid);
    if (performance.now() > deadlineMs) {
      const message = `timed out after ${WAL_RECEIVER_EXIT_TIMEOUT_MS / 1000} s waiting for the WAL receiver to exit`;
      throw new OperatingError('transient', 'StreamGoesOn', message);
    }
    await sleep(POLL_MS, undefined, { signal: abort });
  }
}
