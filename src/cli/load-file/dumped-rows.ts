/** Adds the rows of a data-only dump to the copy of a database. */
import { UNVALIDATED_DOMAINS_SQL } from '../../adapters/postgres/import/copy-table';
import { queryRows, runSql } from '../../adapters/postgres/load/client';
import { errorMessage } from '../../core/base/errors';
import { type LoadFileOptions } from './target';

/**
 * A dump's rows already show the effects of its triggers and rules. ALTER TABLE would fire event triggers,
 * and TimescaleDB refuses it for some tables. A dump with `--disable-triggers` ends by enabling all triggers.
 */
const TRIGGERS = `
select format('update pg_trigger set tgenabled = %L where oid = %s', 'D', oid) as before,
       format('update pg_trigger set tgenabled = %L where oid = %s', tgenabled, oid) as after
  from pg_trigger where not tgisinternal
union all
select format('update pg_rewrite set ev_enabled = %L where oid = %s', 'D', r.oid),
       format('update pg_rewrite set ev_enabled = %L where oid = %s', ev_enabled, r.oid)
  from pg_rewrite r join pg_class c on c.oid = ev_class where relkind in ('r', 'p')`;

/**
 * No order of the tables satisfies a cycle of foreign keys, so those keys are checked at the end. A dump
 * may contain old rows that violate a NOT VALID constraint.
 */
const CONSTRAINTS = `
with recursive link as (select conrelid as child, confrelid as parent from pg_constraint where contype = 'f'),
  reach as (select * from link union select reach.child, link.parent from reach join link on link.child = reach.parent)
select format('alter table %s drop constraint %I', conrelid::regclass, conname) as before,
       format('alter table %1$s add constraint %2$I %3$s; comment on constraint %2$I on %1$s is %4$L',
         conrelid::regclass, conname, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint')) as after
  from pg_constraint
 where contype in ('c', 'f', 'n') and conrelid <> 0 and conparentid = 0 and coninhcount = 0
   and (not convalidated or (confrelid, conrelid) in (select * from reach))
union all ${UNVALIDATED_DOMAINS_SQL}`;

/**
 * The dump's `setval` must not move a sequence back among the values that existing rows use. The view
 * shows no value for a sequence that has not been used since it was restarted.
 */
const SEQUENCES = `
select '' as before,
       format('select setval(%L, %s, %L) from %s where last_value %s %2$s or last_value = %2$s and not is_called',
         name, coalesce(last_value, setval(name, nextval(name), false)), last_value is not null, name,
         case when increment_by > 0 then '<' else '>' end) as after
  from pg_sequences, format('%I.%I', schemaname, sequencename) name
 where not cycle`;

const EMPTY_VIEWS =
  "select oid::regclass::text as name from pg_class where relkind = 'm' and not relispopulated order by oid";

/** The database's own event triggers must not see these statements. */
const UNNOTICED = 'set session_replication_role = replica';

export async function addDumpedRows<T>(
  staged: string,
  options: LoadFileOptions,
  load: () => Promise<T>,
): Promise<T> {
  const { runner } = options;
  const steps: { readonly before: string; readonly after: string }[] = [];
  for (const sql of [TRIGGERS, CONSTRAINTS, SEQUENCES]) {
    steps.push(...(await queryRows<(typeof steps)[number]>(runner, staged, sql)));
  }
  const run = (when: 'before' | 'after'): Promise<string> =>
    runSql(runner, staged, [UNNOTICED, ...steps.map((step) => step[when])].join(';\n'));
  await run('before');
  const result = await load();
  await run('after');
  await populateViews(staged, options);
  return result;
}

/** Neither a schema-only nor a data-only dump refreshes materialized views. */
async function populateViews(staged: string, { runner, note }: LoadFileOptions): Promise<void> {
  for (const { name } of await queryRows<{ name: string }>(runner, staged, EMPTY_VIEWS)) {
    const sql = `${UNNOTICED}; reset search_path; refresh materialized view ${name}`;
    await runSql(runner, staged, sql).then(
      () => note(`Materialized view ${name} was unpopulated, and has been refreshed.`),
      (error: unknown) =>
        note(`Materialized view ${name} remains unpopulated: ${errorMessage(error)}`),
    );
  }
}
