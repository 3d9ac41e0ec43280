/**
 * An apply worker cannot write to a table that forces row-level security, and would fire a trigger with
 * ENABLE ALWAYS or ENABLE REPLICA a second time. The copy admits only superusers until the cutover, so
 * it does without these options, and lists them in the import's schema.
 */
import { type SqlSession } from './session';

/** `trigger` is null for row-level security. */
const OPTIONS_SQL = `
select c.oid::regclass as relation, null::name as trigger, 'force' as mode
  from pg_subscription_rel join pg_class c on c.oid = srrelid where relrowsecurity and relforcerowsecurity
union all
select tgrelid, tgname, case tgenabled when 'A' then 'always' else 'replica' end
  from pg_trigger join pg_class c on c.oid = tgrelid where tgenabled in ('A', 'R') and relkind = 'r'`;

export async function suspendTableOptions(target: SqlSession, schema: string): Promise<void> {
  await target.query(`create table ${schema}.suspended as ${OPTIONS_SQL}`);
  await setModes(target, schema, "case when trigger is null then 'no force' else '' end");
}

/** Can be repeated. Copies from before version 0.4.0 have no list. */
export async function restoreTableOptions(target: SqlSession, schema: string): Promise<void> {
  await restoreReferenceChecks(target);
  const table = `${schema}.suspended`;
  const missing = await target.query('select where to_regclass($1) is null', [table]);
  if (missing.length > 0) return;
  await setModes(target, schema, 'mode');
  await target.query(`drop table ${table}`);
}

/** Skips the tables and triggers that a user has dropped. `mode` is an SQL expression. */
async function setModes(target: SqlSession, schema: string, mode: string): Promise<void> {
  const statements = await target.query<{ sql: string }>(
    `select case when trigger is null then format('alter table only %s %s row level security;', relation, ${mode})
                 else format('alter table only %s enable %s trigger %I;', relation, ${mode}, trigger) end as sql
       from ${schema}.suspended join pg_class c on c.oid = relation
      where trigger is null or exists (select from pg_trigger where tgrelid = relation and tgname = trigger)`,
  );
  await target.query(statements.map(({ sql }) => sql).join('\n'));
}

/**
 * A replicated TRUNCATE names only the subscribed tables, so it fails if an unfollowed or partitioned
 * table references one of them. PostgreSQL skips that check for a table that is marked as having no
 * triggers. Dropping the foreign keys instead would make the cutover validate them again.
 */
export async function suspendReferenceChecks(target: SqlSession): Promise<void> {
  await target.query(`update pg_class set relhastriggers = false
    where relhastriggers and oid in (select srrelid from pg_subscription_rel) and oid in (
      select confrelid from pg_constraint where conrelid not in (select srrelid from pg_subscription_rel))`);
}

/** Must precede the cutover's last commit, so that no data that can be opened lacks its triggers. */
export async function restoreReferenceChecks(target: SqlSession): Promise<void> {
  await target.query(
    'update pg_class set relhastriggers = true where not relhastriggers and oid in (select tgrelid from pg_trigger)',
  );
}
