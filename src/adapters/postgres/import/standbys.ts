/** Makes the steps of an import survive a failover, even with asynchronous replication. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Lsn } from '../../../core/postgres/lsn';
import { type SqlSession } from './session';

const STANDBY_POLL_MS = 2;
const LAGGING_STANDBYS_SQL = `
select from pg_stat_replication join pg_replication_slots on active_pid = pid
 where slot_type = 'physical' and state in ('catchup', 'streaming') and flush_lsn < $1::pg_lsn`;

/** Waits until every connected standby has flushed the primary's WAL, and returns its end. */
export async function waitForStandbys(target: SqlSession): Promise<Lsn> {
  const { lsn } = await target.one<{ lsn: Lsn }>('select pg_current_wal_flush_lsn() as lsn');
  while ((await target.query(LAGGING_STANDBYS_SQL, [lsn])).length > 0) await sleep(STANDBY_POLL_MS);
  return lsn;
}
