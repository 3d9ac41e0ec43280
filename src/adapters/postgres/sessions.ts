/** Lists the oldest transactions and the sessions that block others. */
import { type ClientSession } from '../../core/swarm/endpoint/clients';
import { type ServerActivity } from '../../core/model/protocol';
import { queryOne } from './activity';
import { type LocalConnection } from './local-connection';

/** Shorter than the operator's timeout for the request. */
const TIMEOUT_MS = 2500;
/** The limit for each kind of session. The brief list is part of every report. */
const LIMITS = { brief: 3, detailed: 15 } as const;
const QUERY_CHARACTERS = 1000;

/**
 * `pg_blocking_pids` locks the whole lock table, so it is called only for the listed sessions. Before
 * PostgreSQL 18, a session that waits during its login is missing from `pg_stat_activity`.
 */
const buildQuery = (hasQueries: boolean): string => `
with sessions as materialized (
  select pid, usename, datname, application_name, backend_type, state, state_change, xact_start, query,
         wait_event_type is not distinct from 'Lock' as is_waiting
    from pg_stat_activity where pid <> pg_backend_pid()
  union all
  select pid, null, (select datname from pg_database where oid = database), null, 'client backend',
         'starting', waitstart, null, null, true
    from pg_locks where not granted and pid not in (select pid from pg_stat_activity)),
clients as (select * from sessions where backend_type = 'client backend' and state is not null),
waiting as materialized (
  select pid, (pg_blocking_pids(pid))[1:5] as blockers
    from (select pid from sessions where is_waiting order by state_change limit $1) longest),
listed as (
  (select pid from clients where xact_start is not null order by xact_start limit $1)
  union select pid from waiting
  union (select pid from sessions where pid in (select unnest(blockers) from waiting)
          order by is_waiting, xact_start limit $1))
select
  (select coalesce(json_object_agg(state, count), '{}')
     from (select state, count(*) from clients group by state) counts) as states,
  (select coalesce(json_agg(json_build_object(
            'pid', pid, 'role', usename, 'database', datname,
            'application', coalesce(nullif(application_name, ''), nullif(backend_type, 'client backend')),
            'state', state, 'transactionSeconds', floor(extract(epoch from now() - xact_start)),
            'blockedBy', coalesce(blockers, case when is_waiting then (pg_blocking_pids(pid))[1:5] else '{}' end)
            ${hasQueries ? `, 'query', left(query, ${QUERY_CHARACTERS})` : ''})
          order by xact_start, pid), '[]')
     from sessions join listed using (pid) left join waiting using (pid)) as sessions`;

type SessionList = Omit<ServerActivity, 'transactionsPerSecond'>;

/** Only the detailed list contains query text. */
export async function listSessions(
  connection: LocalConnection,
  extent: keyof typeof LIMITS,
): Promise<SessionList> {
  const options = { values: [LIMITS[extent]], timeoutMs: TIMEOUT_MS };
  const row = await queryOne<SessionList>(connection, buildQuery(extent === 'detailed'), options);
  if (row === undefined) throw new Error('the query for the sessions returned no rows');
  return row;
}

/** Lists the sessions to which `postgres.hba` applies. */
export const listClientSessions = async (
  connection: LocalConnection,
): Promise<readonly ClientSession[]> =>
  await connection.query<ClientSession>(
    `select usename as role, datname as database, host(client_addr) as address, client_port as port,
            ssl as "isEncrypted"
       from pg_stat_activity join pg_stat_ssl using (pid)
      where client_addr is not null and datname is not null and not starts_with(usename, 'pgswarm_')`,
    { timeoutMs: 1000 },
  );
