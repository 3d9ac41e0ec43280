/**
 * Keeps subscriptions from running after a primary has restarted, until its synchronous standbys have
 * caught up. An apply worker resumes after its last local commit and confirms that position to the
 * publisher, even if no standby has the commit, so a failover would lose the rows for good. PostgreSQL
 * cannot suspend apply workers without a write, so pgswarm withholds their password files instead.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ServerEnvironment } from '../../core/databases/settings';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';

const QUERY_TIMEOUT_MS = 5000;
const CATCH_UP_WAIT_MS = 500;
const CATCH_UP_POLL_MS = 20;

/** pgswarm sets `synchronous_standby_names` to an empty string or to the form `ANY 1 (...)`. */
const IS_CONFIRMED_SQL = `
select count(*) >= coalesce(substring(current_setting('synchronous_standby_names') from '\\d+')::int, 0) as "isConfirmed"
  from pg_stat_replication
 where sync_state in ('sync', 'quorum') and flush_lsn >= $1::pg_lsn`;

export const subscriptionPassfilePath = (passfile: string, slot: string): string =>
  `${passfile}.${slot}`;

export const importPassfilePath = (runDirectory: string): string =>
  join(runDirectory, 'import.pgpass');

/** Removes the password files of an import, and of the subscriptions that use these slots. */
export async function removeApplyWorkerPassfiles(
  { passfile, socketDirectory }: Pick<ServerEnvironment, 'passfile' | 'socketDirectory'>,
  slots: readonly string[],
): Promise<void> {
  const declared = slots.map((slot) => subscriptionPassfilePath(passfile, slot));
  for (const path of [importPassfilePath(socketDirectory), ...declared]) {
    await rm(path, { force: true });
  }
}

/** Whether enough synchronous standbys have flushed all of the primary's WAL. */
export async function haveSynchronousStandbysCaughtUp(
  address: LocalPostgresAddress,
): Promise<boolean> {
  return await withLocalConnection(address, async (connection) => {
    const [end] = await connection.query<{ lsn: string }>(
      'select pg_current_wal_flush_lsn() as lsn',
      { timeoutMs: QUERY_TIMEOUT_MS },
    );
    const deadlineMs = performance.now() + CATCH_UP_WAIT_MS;
    do {
      const [row] = await connection.query<{ isConfirmed: boolean }>(IS_CONFIRMED_SQL, {
        values: [end?.lsn],
        timeoutMs: QUERY_TIMEOUT_MS,
      });
      if (row?.isConfirmed === true) return true;
      await sleep(CATCH_UP_POLL_MS);
    } while (performance.now() < deadlineMs);
    return false;
  });
}
