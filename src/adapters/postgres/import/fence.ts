/**
 * Closes and reopens the source's databases. A read-only default would not stop a client that
 * overrides it, and connection limits do not apply to superusers, so connections are disallowed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { OperatingError } from '../../../core/base/errors';
import { quoteSqlIdentifier } from '../../../core/databases/declared';
import { readSlot } from './replication';
import { type SqlSession } from './session';

export interface FollowedDatabase {
  readonly database: string;
  /** The name of the slot, the publication, the marker's schema and the subscription. */
  readonly name: string;
}

const SESSION_POLL_MS = 3;
const CUTOVER_SESSION_PREFIX = 'pgswarm cutover ';

/**
 * Takes a lock for the rest of the session. It keeps a former primary from reopening the source
 * during a cutover, and orders a reopening after the statements of an interrupted cutover.
 */
export async function lockFence(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
): Promise<void> {
  await control.query('select pg_advisory_lock(hashtext($1))', [databases[0]?.name ?? '']);
}

/** Takes the lock for a cutover, under a name by which a later primary can find the session. */
export async function lockFenceForCutover(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
  cutoverId: string,
): Promise<void> {
  await control.query("select set_config('application_name', $1, false)", [
    CUTOVER_SESSION_PREFIX + cutoverId,
  ]);
  await lockFence(control, databases);
}

/**
 * Terminates the session of a cutover that the operator has ended, or of any cutover if the ID
 * is null. A hung primary still answers TCP keepalives, and would otherwise hold the lock forever.
 */
export async function terminateCutoverSession(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
  cutoverId: string | null,
): Promise<void> {
  await control.query(
    `select pg_terminate_backend(pid) from pg_locks join pg_stat_activity using (pid)
      where locktype = 'advisory' and objid = hashtext($1)::oid and pid <> pg_backend_pid()
        and application_name like $2::text || coalesce($3::text, '%')`,
    [databases[0]?.name ?? '', CUTOVER_SESSION_PREFIX, cutoverId],
  );
}

/** Commits with the source's own durability, so that the change also survives its failover. */
async function allowConnections(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
  isAllowed: boolean,
): Promise<void> {
  const statements = databases.map(
    ({ database }) =>
      `alter database ${quoteSqlIdentifier(database)} allow_connections ${isAllowed}`,
  );
  await control.query(['set local synchronous_commit to default', ...statements].join('; '));
}

/** A session that is still starting holds this lock, and is not in `pg_stat_activity` yet. */
const STARTING_SQL = `
select from pg_locks where locktype = 'object' and classid = 'pg_database'::regclass
   and mode = 'RowExclusiveLock' and objid in (select oid from pg_database where datname = any ($1))`;

/** Autovacuum workers have no user. */
const OTHER_SESSIONS_SQL = `pg_stat_activity
 where datname = any ($1) and usesysid is not null and pid <> all ($2::int[])
   and pid not in (select active_pid from pg_replication_slots where slot_name = any ($3) and active)`;

const TERMINATE_SQL = `select pg_terminate_backend(pid) from ${OTHER_SESSIONS_SQL}`;

/** Applies the privilege check of `pg_terminate_backend`, without sending a signal. */
const PROTECTED_SESSION_SQL = `
select pid, usename::text as role, datname::text as database, current_user::text as self
  from ${OTHER_SESSIONS_SQL} and not current_setting('is_superuser')::bool
   and (usesysid in (select oid from pg_roles where rolsuper)
        or not (pg_has_role(usesysid, 'usage') or pg_has_role('pg_signal_backend', 'usage')))
 limit 1`;

/** Disallows connections, and returns once only `ownPids` and the WAL senders are connected. */
export async function closeSource(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
  ownPids: readonly number[],
): Promise<void> {
  const names = databases.map(({ database }) => database);
  const slots = databases.map(({ name }) => name);
  await assertNoPreparedTransactions(control, names);
  await assertCanTerminate(control, [names, ownPids, slots]);
  await allowConnections(control, databases, false);
  for (;;) {
    const starting = await control.query(STARTING_SQL, [names]);
    const running = await control.query(TERMINATE_SQL, [names, ownPids, slots]);
    if (starting.length + running.length === 0) break;
    await sleep(SESSION_POLL_MS);
  }
  await assertNoPreparedTransactions(control, names);
}

async function assertCanTerminate(control: SqlSession, parameters: unknown[]): Promise<void> {
  const [session] = await control.query<Record<'pid' | 'role' | 'database' | 'self', string>>(
    PROTECTED_SESSION_SQL,
    parameters,
  );
  if (session === undefined) return;
  const { pid, role, database, self } = session;
  const message = `${self} is not allowed to terminate process ${pid} of role ${role} in database ${database} on the source; end that session, or grant pg_signal_backend to ${self} if ${role} is not a superuser`;
  throw new OperatingError('refused', 'CutoverRefused', message);
}

async function assertNoPreparedTransactions(
  control: SqlSession,
  databases: readonly string[],
): Promise<void> {
  const [prepared] = await control.query<{ gid: string; database: string }>(
    'select gid, database::text from pg_prepared_xacts where database = any ($1) limit 1',
    [databases],
  );
  if (prepared === undefined) return;
  const message = `database ${prepared.database} on the source has the prepared transaction ${prepared.gid}; commit it or roll it back`;
  throw new OperatingError('refused', 'CutoverRefused', message);
}

/**
 * Allows connections again, and returns whether all databases now accept them. A successful cutover
 * drops the slots, so nothing is reopened if a slot is missing, unless the import is cancelled.
 */
export async function reopenSource(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
  isCancelled = false,
): Promise<boolean> {
  await lockFence(control, databases);
  if (await isSourceOpen(control, databases)) return true;
  for (const { name } of isCancelled ? [] : databases) {
    if ((await readSlot(control, name)) === undefined) return false;
  }
  await allowConnections(control, databases, true);
  return true;
}

export async function isSourceOpen(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
): Promise<boolean> {
  const closed = await control.query(
    'select from pg_database where datname = any ($1) and not datallowconn',
    [databases.map(({ database }) => database)],
  );
  return closed.length === 0;
}

/** Whether no database accepts connections. */
export async function isSourceClosed(
  control: SqlSession,
  databases: readonly FollowedDatabase[],
): Promise<boolean> {
  const open = await control.query(
    'select from pg_database where datname = any ($1) and datallowconn',
    [databases.map(({ database }) => database)],
  );
  return open.length === 0;
}
