/**
 * Gives tables a replica identity for the duration of an import. Each change is recorded in the same
 * transaction, in a table of the import's schema, which the copy receives with the dump.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseError } from 'pg';
import { OperatingError } from '../../../core/base/errors';
import { type IdentityChange } from '../../../core/migration/import/obstacles';
import { quoteSqlLiteral } from '../../../core/databases/declared';
import { type SqlSession } from './session';

const LOCK_NOT_AVAILABLE = '55P03';
/** Long enough to cancel an autovacuum. The application's queries wait behind the lock request. */
const LOCK_TIMEOUT_MS = 1500;
const RETRY_MS = 2000;
const MAX_ATTEMPTS = 15;

export async function changeReplicaIdentities(
  source: SqlSession,
  schema: string,
  changes: readonly IdentityChange[],
): Promise<void> {
  if (changes.length === 0) return;
  await source.query(`create table ${schema}.identities (relation regclass, previous "char")`);
  for (const { table, identity } of changes) {
    await alterIdentity(
      source,
      { table, identity },
      `insert into ${schema}.identities select oid, relreplident from pg_class where oid = ${quoteSqlLiteral(table)}::regclass`,
    );
  }
}

/** The tables must no longer be published, because their updates would then fail. */
export async function revertReplicaIdentities(session: SqlSession, schema: string): Promise<void> {
  const record = `${schema}.identities`;
  if ((await session.query('select where to_regclass($1) is null', [record])).length > 0) return;
  const changes = await session.query<IdentityChange>(
    `select relation::text as table, case previous when 'd' then 'default' else 'nothing' end as identity
       from ${record} join pg_class c on c.oid = relation`,
  );
  for (const change of changes) {
    const forget = `delete from ${record} where relation = ${quoteSqlLiteral(change.table)}::regclass`;
    await alterIdentity(session, change, forget);
  }
}

async function alterIdentity(
  session: SqlSession,
  { table, identity }: IdentityChange,
  bookkeeping: string,
): Promise<void> {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    try {
      await session.query(`set local lock_timeout = ${LOCK_TIMEOUT_MS}; ${bookkeeping};
        alter table only ${table} replica identity ${identity}`);
      return;
    } catch (error) {
      if (!(error instanceof DatabaseError) || error.code !== LOCK_NOT_AVAILABLE) throw error;
    }
    await sleep(RETRY_MS);
  }
  const message = `could not change the replica identity of ${table}, because a long transaction is using it`;
  throw new OperatingError('transient', 'ImportCopyFailed', message);
}
