/**
 * Compares a followed database with its source while applications keep writing. Writes to one table
 * at a time are paused just long enough to take snapshots with the same contents on both sides.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseError } from 'pg';
import {
  computeTableChecksum,
  haveSameRows,
  type ComparedTable,
  type RowHash,
} from '../../adapters/postgres/import/checksums';
import { waitUntilApplied } from '../../adapters/postgres/import/replication';
import { type SqlSession } from '../../adapters/postgres/import/session';
import { OperatingError } from '../../core/base/errors';
import { quoteSqlLiteral } from '../../core/databases/declared';

export interface ComparisonSessions {
  readonly database: string;
  readonly name: string;
  readonly source: SqlSession;
  readonly target: SqlSession;
  /** Returns the subscription's last error if it is recent. */
  readonly getRecentError: () => string | null;
  /** Further sessions on the source, which hold the table's lock and its snapshot. */
  readonly locker: SqlSession;
  readonly reader: SqlSession;
}

const LOCK_NOT_AVAILABLE = '55P03';
const MAX_ATTEMPTS = 30;
const RETRY_MS = 1000;
const LOCK_TIMEOUT_MS = 200;
/** PostgreSQL cancels an autovacuum only for a lock request that has waited for a second. */
const LONG_LOCK_TIMEOUT_MS = 1500;
const LONG_LOCK_EVERY = 5;
const LOCKED_CATCH_UP_MS = 500;
/** Gives a failed apply worker time to restart, in case its error was transient. */
const WORKER_RESTART_MS = 8000;
const CATCH_UP_TIMEOUT_MS = 10 * 60_000;

export async function catchUp(
  sessions: Omit<ComparisonSessions, 'locker' | 'reader'>,
): Promise<void> {
  const check = (waitedMs: number): void => {
    const error = waitedMs < WORKER_RESTART_MS ? null : sessions.getRecentError();
    if (error === null) return;
    const message = `could not replicate database ${sessions.database}: ${error}`;
    throw new OperatingError('transient', 'CutoverRefused', message);
  };
  if (await waitUntilApplied(sessions, CATCH_UP_TIMEOUT_MS, check)) return;
  const message = `database ${sessions.database} did not catch up with the source within ${CATCH_UP_TIMEOUT_MS / 60_000} minutes`;
  throw new OperatingError('transient', 'CutoverRefused', message);
}

/** Returns whether both sides have the same rows. */
export async function compareFollowedTable(
  sessions: ComparisonSessions,
  table: ComparedTable,
  hash: RowHash,
): Promise<boolean> {
  const { database, reader, target } = sessions;
  for (let attempt = 1; ; attempt += 1) {
    await catchUp(sessions);
    const timeoutMs = attempt % LONG_LOCK_EVERY === 0 ? LONG_LOCK_TIMEOUT_MS : LOCK_TIMEOUT_MS;
    if (await takeMatchingSnapshots(sessions, table, timeoutMs)) break;
    if (attempt === MAX_ATTEMPTS) {
      const message = `could not compare ${table.name} in ${database}, because a long transaction is writing to it or replication is too slow`;
      throw new OperatingError('transient', 'CutoverRefused', message);
    }
    await sleep(RETRY_MS);
  }
  const [expected, actual] = await Promise.all([
    computeTableChecksum(reader, table, hash),
    computeTableChecksum(target, table, hash),
  ]);
  await Promise.all([reader.query('commit'), target.query('commit')]);
  return haveSameRows(expected, actual);
}

async function takeMatchingSnapshots(
  sessions: ComparisonSessions,
  { name }: ComparedTable,
  lockTimeoutMs: number,
): Promise<boolean> {
  const { locker, reader, target } = sessions;
  // The lock needs a privilege that the owner of an append-only table has revoked from itself. The
  // grant is never committed.
  const privileged = await locker.query(
    `select 1 where has_table_privilege(${quoteSqlLiteral(name)}, 'update, delete, truncate')`,
  );
  const grant = privileged.length > 0 ? '' : `grant update on ${name} to current_user;`;
  try {
    // The source releases the lock automatically if this process hangs.
    await locker.query(`begin; set local lock_timeout = ${lockTimeoutMs};
      set local idle_in_transaction_session_timeout = '5s'; ${grant} lock table only ${name} in share mode`);
  } catch (error) {
    if (!(error instanceof DatabaseError) || error.code !== LOCK_NOT_AVAILABLE) throw error;
    await locker.query('rollback');
    return false;
  }
  const isApplied = await waitUntilApplied(sessions, LOCKED_CATCH_UP_MS);
  if (isApplied) {
    const begin = `begin isolation level repeatable read, read only; lock table only ${name} in access share mode; select`;
    await Promise.all([reader.query(begin), target.query(begin)]);
  }
  await locker.query('rollback');
  return isApplied;
}
