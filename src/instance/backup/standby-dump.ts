/** A standby lacks unlogged rows, which makes a dump of them fail. */
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { OperatingError } from '../../core/base/errors';
import { formatNameList, MAX_LISTED_NAMES } from '../../core/postgres/contents';
import { type TruncatedNameList } from '../../core/postgres/types';
import { type BackupSource } from './backup-context';

const TIMEOUT_MS = 30_000;

const UNLOGGED_RELATIONS_SQL = `
select count(*)::int as count, to_json((array_agg(name order by name))[1:$1]) as names
  from (select format('%I.%I', nspname, relname) as name
          from pg_class join pg_namespace on pg_namespace.oid = relnamespace
         where relkind in ('r', 'S') and relpersistence = 'u') relations
having count(*) > 0`;

/** On a standby, pg_dump silently skips the data of unlogged relations. */
export async function assertNoUnloggedRelations(
  { machine }: BackupSource,
  database: string,
): Promise<void> {
  const [found] = await withLocalConnection({ ...machine, database }, (connection) =>
    connection.query<TruncatedNameList>(UNLOGGED_RELATIONS_SQL, {
      values: [MAX_LISTED_NAMES],
      timeoutMs: TIMEOUT_MS,
    }),
  );
  if (found === undefined) return;
  const message = `a standby has no data for the unlogged relations in database ${database} (${formatNameList(found)}). Take the dump on the primary, by omitting --server or the schedule's server`;
  throw new OperatingError('refused', 'BackupFailed', message);
}
