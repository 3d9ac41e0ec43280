/**
 * Queries a subscription's publisher. The query uses psql so that it connects exactly as the
 * subscription does, with the same host name resolution and the same protection against disclosing
 * the password to a spoofed server.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { OperatingError } from '../../core/base/errors';
import { quoteSqlLiteral } from '../../core/databases/declared';
import {
  findSwitchPosition,
  maySwitchPublications,
  type DesiredSubscription,
  type ObservedPublisher,
  type ObservedSubscription,
} from '../../core/databases/subscriptions';
import { runProgram } from './programs';

const TIMEOUT_MS = 30_000;
const CATCH_UP_TIMEOUT_MS = 5000;
const CATCH_UP_POLL_MS = 250;
/** Compiling the query could take longer than running it. This prints nothing, and works without the setting. */
const DISABLE_JIT =
  "select name from pg_settings where case name when 'jit' then set_config(name, 'off', false) is null end";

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
      [...options, '-c', DISABLE_JIT, '-c', buildQuery(publications, slot), '-d', connection],
      { binDirectory, signal, variables: { PGCLIENTENCODING: 'UTF8' } },
    );
    return JSON.parse(text) as ObservedPublisher;
  } catch (error) {
    if (!signal.aborted) throw error;
    const message = `the query to the publisher timed out after ${TIMEOUT_MS / 1000} s`;
    throw new OperatingError('transient', 'PublisherSilent', message);
  }
}

/** Returns the state of the current publications if they must be kept for now, and otherwise null. */
export async function awaitPublicationSwitch(
  binDirectory: string,
  wanted: DesiredSubscription,
  observed: ObservedSubscription | undefined,
  publisher: ObservedPublisher,
): Promise<ObservedPublisher | null> {
  if (observed === undefined) return null;
  const position = findSwitchPosition(wanted, observed, publisher);
  if (position === null) return null;
  const untilMs = performance.now() + CATCH_UP_TIMEOUT_MS;
  for (;;) {
    const current = await queryPublisher(
      { ...wanted, publications: observed.publications },
      binDirectory,
    );
    if (maySwitchPublications(observed, current, position)) return null;
    if (performance.now() >= untilMs) return current;
    await sleep(CATCH_UP_POLL_MS);
  }
}

/** Reads `pg_depend`, because `pg_publication_namespace` exists only since PostgreSQL 15. */
const MEMBERSHIPS = `
with recursive ancestor as (
  select pubname, schemaname, tablename, c.oid as relation, c.oid as id, relnamespace, relispartition
    from pg_publication_tables join pg_namespace n on nspname = schemaname
    join pg_class c on relnamespace = n.oid and relname = tablename
  union all
  select pubname, schemaname, tablename, relation, c.oid, c.relnamespace, c.relispartition
    from ancestor a join pg_inherits on inhrelid = id and a.relispartition join pg_class c on c.oid = inhparent),
path as (select *, unnest(array[0::oid, id, relnamespace]) as object from ancestor),
listed as (
  select pubname, 0::oid as object, oid as entry from pg_publication where puballtables
  union
  select pubname, member.refobjid, objid from pg_publication p
    join pg_depend own on (own.refclassid, own.refobjid) = ('pg_publication'::regclass, p.oid)
    join pg_depend member using (classid, objid))
select distinct pubname as publication, schemaname as schema, tablename as "table", relation::text,
       concat(current_setting('server_version_num')::int / 10000, '/', object) as via, entry::text
  from path join listed using (pubname, object)`;

function buildQuery(publications: readonly string[], slot: string): string {
  const names = [...publications, ''].map(quoteSqlLiteral).join(',');
  return `
select json_build_object(
  'version', current_setting('server_version_num')::int,
  'startedAt', extract(epoch from pg_postmaster_start_time())::text,
  'walBytes', pg_wal_lsn_diff(pg_current_wal_lsn(), '0/0'),
  'synchronousStandbyNames', current_setting('synchronous_standby_names'),
  'publications', (select coalesce(json_agg(pubname), '[]') from pg_publication where pubname in (${names})),
  'tables', (
    select coalesce(json_agg(distinct jsonb_build_object('schema', schemaname, 'table', tablename)), '[]')
      from pg_publication_tables where pubname in (${names})),
  'restricted', (
    select coalesce(json_agg(distinct jsonb_build_object('schema', schemaname, 'table', tablename)), '[]')
      from pg_publication_tables join pg_namespace n on nspname = schemaname
      join pg_class c on relnamespace = n.oid and relname = tablename
     where pubname in (${names}) and row_security_active(c.oid)),
  'memberships', (select coalesce(json_agg(m order by entry), '[]') from (${MEMBERSHIPS}) m),
  'slot', (
    select json_build_object(
        'isActive', active,
        'isLost', coalesce(to_jsonb(slot) ->> 'wal_status' = 'lost', false),
        'confirmedBytes', pg_wal_lsn_diff(confirmed_flush_lsn, '0/0'),
        'lagBytes', greatest(pg_wal_lsn_diff(pg_current_wal_lsn(), confirmed_flush_lsn), 0)::float8)
      from pg_replication_slots slot where slot_name = ${quoteSqlLiteral(slot)}))`;
}
