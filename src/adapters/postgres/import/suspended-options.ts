/**
 * An apply worker cannot write to a table that forces row-level security, and would fire a trigger with
 * ENABLE ALWAYS or ENABLE REPLICA a second time. The copy admits only superusers until the cutover, so
 * it does without these options, and keeps the statements that restore them in the import's schema.
 */
import { type SqlSession } from './session';

const OPTIONS_SQL = `
select format('alter table only %s no force row level security', c.oid::regclass) as suspend,
       format('alter table only %s force row level security', c.oid::regclass) as restore
  from pg_subscription_rel join pg_class c on c.oid = srrelid where relrowsecurity and relforcerowsecurity
union all
select format('alter table only %s enable trigger %I', tgrelid::regclass, tgname),
       format('alter table only %s enable %s trigger %I', tgrelid::regclass,
              case tgenabled when 'A' then 'always' else 'replica' end, tgname)
  from pg_trigger join pg_class c on c.oid = tgrelid where tgenabled in ('A', 'R') and relkind = 'r'`;

export async function suspendTableOptions(target: SqlSession, schema: string): Promise<void> {
  await target.query(`create table ${schema}.suspended as ${OPTIONS_SQL}`);
  await runStatements(target, `select suspend as sql from ${schema}.suspended`);
}

/** Can be repeated. Copies from before version 0.4.0 have no list. */
export async function restoreTableOptions(target: SqlSession, schema: string): Promise<void> {
  const table = `${schema}.suspended`;
  const missing = await target.query('select where to_regclass($1) is null', [table]);
  if (missing.length === 0) await runStatements(target, `select restore as sql from ${table}`);
}

async function runStatements(target: SqlSession, query: string): Promise<void> {
  const statements = await target.query<{ sql: string }>(query);
  await target.query(statements.map(({ sql }) => `${sql};`).join('\n'));
}
