/**
 * An apply worker cannot write to a table that forces row-level security. The copy admits only
 * superusers until the cutover, so it does without that option, and lists the tables in the import's schema.
 */
import { type SqlSession } from './session';

const alter = (tables: readonly string[], option: 'force' | 'no force'): string =>
  tables.map((table) => `alter table only ${table} ${option} row level security;`).join('\n');

export async function liftForcedRowSecurity(target: SqlSession, schema: string): Promise<void> {
  await target.query(`create table ${schema}.forced as
    select srrelid::regclass as relation from pg_subscription_rel join pg_class c on c.oid = srrelid
     where relrowsecurity and relforcerowsecurity`);
  await target.query(alter(await listLifted(target, schema), 'no force'));
}

/** Can be repeated. Copies from before version 0.4.0 have no list. */
export async function restoreForcedRowSecurity(target: SqlSession, schema: string): Promise<void> {
  const missing = await target.query('select where to_regclass($1) is null', [`${schema}.forced`]);
  if (missing.length === 0) await target.query(alter(await listLifted(target, schema), 'force'));
}

async function listLifted(target: SqlSession, schema: string): Promise<readonly string[]> {
  const sql = `select relation::text as name from ${schema}.forced join pg_class c on c.oid = relation`;
  return (await target.query<{ name: string }>(sql)).map(({ name }) => name);
}
