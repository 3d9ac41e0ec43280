/** A standby lacks recent commits, which a dump records, and unlogged rows, which make it fail. */
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { OperatingError } from '../../core/base/errors';
import { formatNameList, MAX_LISTED_NAMES } from '../../core/postgres/contents';
import { type TruncatedNameList } from '../../core/postgres/types';
import { type BackupSource } from './backup-context';

const TIMEOUT_MS = 30_000;

const REPLAY_POSITION_SQL = `
select pg_last_wal_replay_lsn() as lsn,
  to_char(pg_last_xact_replay_timestamp() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') as at
 where pg_is_in_recovery()`;

const UNLOGGED_RELATIONS_SQL = `
select count(*)::int as count, to_json((array_agg(name order by name))[1:$1]) as names
  from (select format('%I.%I', nspname, relname) as name
          from pg_class join pg_namespace on pg_namespace.oid = relnamespace
         where relkind in ('r', 'S') and relpersistence = 'u') relations
having count(*) > 0`;

/** Describes a standby's replay position. Returns null on a primary. */
export async function describeStandbyPosition({
  connection,
}: BackupSource): Promise<string | null> {
  const [row] = await connection.query<{ lsn: string; at: string | null }>(REPLAY_POSITION_SQL, {
    timeoutMs: TIMEOUT_MS,
  });
  if (row === undefined) return null;
  const time = row.at === null ? '' : ` (last transaction at ${row.at})`;
  return `taken on a standby that had replayed up to ${row.lsn}${time}`;
}

/** On a standby, pg_dump silently skips the data of unlogged relations. */
export async function assertNoUnloggedRelations(
  { machine: { socketDirectory, port } }: BackupSource,
  database: string,
): Promise<void> {
  const [found] = await withLocalConnection({ socketDirectory, port, database }, (connection) =>
    connection.query<TruncatedNameList>(UNLOGGED_RELATIONS_SQL, {
      values: [MAX_LISTED_NAMES],
      timeoutMs: TIMEOUT_MS,
    }),
  );
  if (found === undefined) return;
  const message = `a standby has no data for the unlogged relations in database ${database} (${formatNameList(found)}). Take the dump on the primary, by omitting --server or the schedule's server`;
  throw new OperatingError('refused', 'BackupFailed', message);
}
