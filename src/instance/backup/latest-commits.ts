/** Ensures that a backup or dump of a standby contains every commit that preceded its request. */
import {
  withLocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { CHECKPOINT_SQL, IS_STANDBY_SQL } from '../../adapters/postgres/sql';
import { describeMissingCommits } from '../../core/backups/restore/drill-position';
import { OperatingError } from '../../core/base/errors';
import { type WalPosition } from '../../core/postgres/replication-types';
import { type TimelineHistory } from '../../core/postgres/timelines';
import { retryUntilCaughtUp } from '../restore/catch-up';

/** A restartpoint can be slow after heavy writes. */
const QUERY = { timeoutMs: 60 * 60_000 };

const MIN_RECOVERY_POINT_SQL = `
select min_recovery_end_timeline as timeline, min_recovery_end_lsn as lsn from pg_control_recovery()`;

interface CommitSource {
  readonly machine: LocalPostgresAddress;
  /** Asks the primary. Its WAL switch also flushes the commits of `synchronous_commit = off`. */
  readonly walSwitcher: { position(): Promise<WalPosition> };
  readonly findTimelineHistory: (timeline: number) => TimelineHistory | null;
}

/**
 * Waits until this server is the primary, or has replayed all that the primary has written by now.
 *
 * A standby's backup ends at its minimum recovery point (`do_pg_backup_stop`), which can be far
 * behind its replay position. CHECKPOINT advances that point, and it never moves back.
 */
export async function awaitLatestCommits(
  { machine, walSwitcher, findTimelineHistory }: CommitSource,
  signal: AbortSignal,
  timeoutMs?: number,
): Promise<void> {
  let primary: WalPosition | undefined;
  const check = (): Promise<void> =>
    withLocalConnection(machine, async (connection) => {
      const [role] = await connection.query<{ is_standby: boolean }>(IS_STANDBY_SQL, QUERY);
      if (role?.is_standby === false) return;
      primary ??= await walSwitcher.position();
      await connection.query(CHECKPOINT_SQL, QUERY);
      const [end] = await connection.query<WalPosition>(MIN_RECOVERY_POINT_SQL, QUERY);
      if (end === undefined) throw new Error('PostgreSQL did not return its recovery position');
      const missing = describeMissingCommits(end, primary, findTimelineHistory(end.timeline));
      if (missing === null) return;
      const message = `the standby has not replayed the latest commits: its data ${missing}`;
      throw new OperatingError('transient', 'RestoreIncomplete', message);
    });
  await retryUntilCaughtUp(check, signal, timeoutMs);
}
