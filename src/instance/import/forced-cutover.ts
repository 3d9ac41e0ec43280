/** Prepares a copy for clients although its source is lost. Following can still resume afterwards. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseError } from 'pg';
import { advanceSequences, markSequencesCurrent } from '../../adapters/postgres/import/sequences';
import { type SqlSession } from '../../adapters/postgres/import/session';
import { buildRefreshSql, MATERIALIZED_VIEWS_SQL } from '../../adapters/postgres/import/sql';
import { waitForStandbys } from '../../adapters/postgres/import/standbys';
import { restoreReferenceChecks } from '../../adapters/postgres/import/suspended-options';
import { OperatingError } from '../../core/base/errors';
import { listSome } from '../../core/migration/import/obstacles';
import { type Lsn } from '../../core/postgres/lsn';
import { type SourceContext } from './cutover';
import { openControlSession } from './following';

const WORKER_POLL_MS = 20;
/** The user must check each of these objects, but the lists are stored in the state record. */
const MAX_LISTED = 50;

const WORKER_SQL = 'select from pg_stat_subscription where subname = $1 and pid is not null';

const POSITION_SQL = `
select nullif(remote_lsn, '0/0') as lsn from pg_subscription s
  left join pg_replication_origin_status on external_id = 'pg_' || s.oid where subname = $1`;

const UNFOLLOWED_TABLES_SQL = `
select 'the large objects' as name, 0 as position where exists (select from pg_largeobject_metadata)
union all select c.oid::regclass::text, 1 from pg_class c
 where relkind = 'r' and c.oid >= 16384 and relnamespace::regnamespace::text <> $1
   and c.oid not in (select srrelid from pg_subscription_rel)
   and c.oid not in (select objid from pg_depend where classid = 'pg_class'::regclass and deptype = 'e')
 order by position, name`;

export interface ForcedCutover {
  readonly drainedLsn: Lsn;
  readonly missing: readonly string[];
}

export async function forceCutover(context: SourceContext): Promise<ForcedCutover> {
  await assertSourceIsLost(context);
  const { sessions, machine, followed } = context;
  const missing: string[] = [];
  for (const { database, name } of followed.databases) {
    const target = await sessions.openTarget(machine, database);
    await target.query(`alter subscription ${name} disable`);
    while ((await target.query(WORKER_SQL, [name])).length > 0) await sleep(WORKER_POLL_MS);
    const { lsn } = await target.one<{ lsn: string | null }>(POSITION_SQL, [name]);
    const tables = await target.query<{ name: string }>(UNFOLLOWED_TABLES_SQL, [name]);
    const sequences = await advanceSequences(target);
    await refreshPopulatedViews(target);
    await restoreReferenceChecks(target);
    await markSequencesCurrent(target, name);
    target.close();
    missing.push(
      ...describeMissing(database, lsn, { tables: tables.map((each) => each.name), sequences }),
    );
  }
  missing.push(
    'If the source returns, keep applications away from it, and drop its slots whose names start with pgswarm_import_.',
  );
  const drainedLsn = await waitForStandbys(await sessions.openTarget(machine, 'template1'));
  return { drainedLsn, missing };
}

async function assertSourceIsLost(context: SourceContext): Promise<void> {
  try {
    (await openControlSession(context)).close();
  } catch (error) {
    if (!(error instanceof OperatingError) || error.code !== 'ImportSourceUnreachable') throw error;
    // A running source can reject a new session, for example if it has no free connections.
    if (!(error.cause instanceof DatabaseError) || !(await isReplicating(context))) return;
    const message = `the source is still running and replicating, but ${error.message}. Correct that, and cut over without --accept-data-loss`;
    throw new OperatingError('refused', 'CutoverRefused', message, error);
  }
  const message = 'the source is reachable, so cut over without --accept-data-loss';
  throw new OperatingError('refused', 'CutoverRefused', message);
}

async function isReplicating({ sessions, machine, followed }: SourceContext): Promise<boolean> {
  const admin = await sessions.openTarget(machine, 'template1');
  const workers = await admin.query(
    'select from pg_stat_subscription where subname = any ($1) and received_lsn is not null',
    [followed.databases.map(({ name }) => name)],
  );
  admin.close();
  return workers.length > 0;
}

async function refreshPopulatedViews(target: SqlSession): Promise<void> {
  const views = await target.query<{ name: string; isPopulated: boolean }>(MATERIALIZED_VIEWS_SQL);
  for (const { name, isPopulated } of views) {
    if (isPopulated) await target.query(buildRefreshSql(name));
  }
}

function describeMissing(
  database: string,
  lsn: string | null,
  { tables, sequences }: Readonly<Record<'tables' | 'sequences', readonly string[]>>,
): readonly string[] {
  const since = lsn === null ? 'the first copy' : `its WAL position ${lsn}`;
  return [
    `Database ${database} lacks any transactions that the source committed after ${since}, and any changes to its schema and roles. Its sequences continue after the values in their columns, so they may repeat values of missing rows.`,
    ...(tables.length === 0
      ? []
      : [
          `In ${database}, these were not followed and may be as old as the first copy: ${listSome(tables, MAX_LISTED)}.`,
        ]),
    ...(sequences.length === 0
      ? []
      : [
          `In ${database}, these sequences belong to no column, so advance them yourself: ${listSome(sequences, MAX_LISTED)}.`,
        ]),
  ];
}
