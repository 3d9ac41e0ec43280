/**
 * Queries a subscription's publisher. The query uses psql so that it connects exactly as the
 * subscription does, with the same host name resolution and the same protection against disclosing
 * the password to a spoofed server.
 */
import { OperatingError } from '../../core/errors';
import { quoteSqlLiteral } from '../../core/postgres/declared';
import { type ObservedPublisher } from '../../core/postgres/subscriptions';
import { runProgram } from './programs';

const TIMEOUT_MS = 30_000;

export interface PublisherQuery {
  readonly connection: string;
  readonly publications: readonly string[];
  readonly slot: string;
}

export async function queryPublisher(
  { connection, publications, slot }: PublisherQuery,
  binDirectory: string,
): Promise<ObservedPublisher> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = ['-X', '-A', '-t', '-q', '-w', '-v', 'ON_ERROR_STOP=1'];
  try {
    const text = await runProgram(
      'psql',
      [...options, '-c', buildQuery(publications, slot), '-d', connection],
      { binDirectory, signal, variables: { PGCLIENTENCODING: 'UTF8' } },
    );
    return JSON.parse(text) as ObservedPublisher;
  } catch (error) {
    if (!signal.aborted) throw error;
    const message = `the query to the publisher timed out after ${TIMEOUT_MS / 1000} s`;
    throw new OperatingError('transient', 'PublisherSilent', message);
  }
}

function buildQuery(publications: readonly string[], slot: string): string {
  const names = [...publications, ''].map(quoteSqlLiteral).join(',');
  return `
select json_build_object(
  'version', current_setting('server_version_num')::int,
  'startedAt', extract(epoch from pg_postmaster_start_time())::text,
  'publications', (select coalesce(json_agg(pubname), '[]') from pg_publication where pubname in (${names})),
  'tables', (
    select coalesce(json_agg(distinct jsonb_build_object('schema', schemaname, 'table', tablename)), '[]')
      from pg_publication_tables where pubname in (${names})),
  'restricted', (
    select coalesce(json_agg(distinct jsonb_build_object('schema', schemaname, 'table', tablename)), '[]')
      from pg_publication_tables join pg_namespace n on nspname = schemaname
      join pg_class c on relnamespace = n.oid and relname = tablename
     where pubname in (${names}) and row_security_active(c.oid)),
  'slot', (
    select json_build_object(
        'isActive', active,
        'isLost', coalesce(to_jsonb(slot) ->> 'wal_status' = 'lost', false),
        'lagBytes', greatest(pg_wal_lsn_diff(pg_current_wal_lsn(), confirmed_flush_lsn), 0)::float8)
      from pg_replication_slots slot where slot_name = ${quoteSqlLiteral(slot)}))`;
}
