/** Prepares a copy for clients although its source is lost. Following can still resume afterwards. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseError } from 'pg';
import { type SqlSession } from '../../adapters/postgres/import/session';
import { buildRefreshSql, MATERIALIZED_VIEWS_SQL } from '../../adapters/postgres/import/sql';
import { waitForStandbys } from '../../adapters/postgres/import/standbys';
import { restoreReferenceChecks } from '../../adapters/postgres/import/suspended-options';
import { GUARD_OWNER_FUNCTIONS_SQL } from '../../adapters/postgres/owner-functions';
import { OperatingError } from '../../core/errors';
import { listSome } from '../../core/import/obstacles';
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

/** Lists each sequence with the numeric columns that own it or use it in their default. */
const SEQUENCE_COLUMNS_SQL = `
select seqrelid::regclass::text as name, seqincrement > 0 as ascends, seqmin::text as min, seqmax::text as max,
       (select coalesce(json_agg(json_build_object('table', attrelid::regclass, 'column', quote_ident(attname))), '[]')
          from pg_attribute join pg_type t on t.oid = atttypid join pg_class c on c.oid = attrelid
         where typcategory = 'N' and relkind in ('r', 'p') and (attrelid, attnum) in (
           select refobjid, refobjsubid from pg_depend
            where classid = 'pg_class'::regclass and objid = seqrelid and deptype in ('a', 'i')
           union all
           select adrelid, adnum from pg_attrdef f join pg_depend on objid = f.oid
            where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass and refobjid = seqrelid)
       ) as columns
  from pg_sequence order by 1`;

interface SequenceUse {
  readonly name: string;
  readonly ascends: boolean;
  readonly min: string;
  readonly max: string;
  readonly columns: readonly { readonly table: string; readonly column: string }[];
}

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
    await target.query(`set local synchronous_commit = on; update ${name}.marker set token = ''`);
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

/** Moves each sequence past the values in its columns, and returns those that have no column. */
async function advanceSequences(target: SqlSession): Promise<readonly string[]> {
  const sequences = await target.query<SequenceUse>(SEQUENCE_COLUMNS_SQL);
  // The rollback removes the guard, but does not undo setval().
  await target.query(`begin; ${GUARD_OWNER_FUNCTIONS_SQL}`);
  for (const { name, ascends, min, max, columns } of sequences) {
    const [furthest, beyond] = ascends ? ['max', '>='] : ['min', '<='];
    for (const { table, column } of columns) {
      await target.query(
        `select setval($1, used::int8) from (
           select ${furthest}(${column}) from ${table} where ${column} between (${min}) and (${max})
         ) found (used), ${name} where used ${beyond} last_value`,
        [name],
      );
    }
  }
  await target.query('rollback');
  return sequences.filter(({ columns }) => columns.length === 0).map(({ name }) => name);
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
