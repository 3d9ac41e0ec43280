/** Applies the record of declared objects: locks removed roles and detects missing databases. */
import { join } from 'node:path';
import { errorMessage } from '../../core/errors';
import { type ObservedDatabase, type ObservedRole } from '../../core/postgres/declared';
import {
  buildRecordStatements,
  findRecordedDatabase,
  listLockedLogins,
  listMissingDatabases,
  planRoleRemovals,
  readDeclarationRecord,
  SUPERUSER,
  type DeclarationRecord,
  type DeclaringCluster,
} from '../../core/postgres/declared-record';
import { normalizeLsn, type Lsn } from '../../core/postgres/lsn';
import { type MissingDatabase } from '../../core/postgres/types';
import { type LocalConnection } from './local-connection';
import { LIST_DATABASES_SQL, LIST_ROLES_SQL } from './sql';
import { queryRows, StatementRunner } from './statement-runner';
import { runPgWaldump } from './waldump';

export interface RecordSession {
  readonly connection: LocalConnection;
  readonly changes: StatementRunner;
  readonly cluster: DeclaringCluster;
}

async function readRecord(
  connection: LocalConnection,
  cluster: DeclaringCluster,
): Promise<{ readonly roles: readonly ObservedRole[]; readonly record: DeclarationRecord }> {
  const roles = await queryRows<ObservedRole>(connection, LIST_ROLES_SQL);
  return { roles, record: readDeclarationRecord(roles, cluster) };
}

/** Must run before the declared roles are created, so that none exists without being recorded. */
export async function lockRemovedRoles(
  { connection, changes, cluster }: RecordSession,
  declared: readonly string[],
): Promise<DeclarationRecord> {
  const { roles, record: before } = await readRecord(connection, cluster);
  const { statements, record } = planRoleRemovals(before, declared, roles, cluster);
  await changes.runInTransaction([...statements, ...buildRecordStatements(record, roles)]);
  await endLockedSessions(connection, cluster);
  return record;
}

/** pgswarm's own sessions as the superuser use the Unix socket. */
const END_SESSIONS_SQL = `
select pg_terminate_backend(pid) from pg_stat_activity
 where usename = any ($1::name[]) and (usename <> '${SUPERUSER}' or client_addr is not null)`;

/** Also works on a standby. A pooler cannot replace the sessions, because that requires a login. */
export async function endLockedSessions(
  connection: LocalConnection,
  cluster: DeclaringCluster,
): Promise<void> {
  const { roles, record } = await readRecord(connection, cluster);
  const logins = listLockedLogins(record, roles);
  if (logins.length > 0) await queryRows(connection, END_SESSIONS_SQL, [logins]);
}

/** Whether the database is absent although it should have contents, and so must not be created. */
export async function isDatabaseMissing(
  connection: LocalConnection,
  cluster: DeclaringCluster,
): Promise<boolean> {
  const observed = await queryRows<ObservedDatabase>(connection, LIST_DATABASES_SQL);
  if (observed.some(({ name }) => name === cluster.database)) return false;
  const { record } = await readRecord(connection, cluster);
  return findRecordedDatabase(cluster.database, record, observed, cluster) !== null;
}

/** Records the declared databases that exist, and returns those that are missing. */
export async function recordDatabases(
  { connection, changes, cluster }: RecordSession,
  declared: readonly string[],
  binDirectory: string | undefined,
): Promise<readonly MissingDatabase[]> {
  const { roles, record: before } = await readRecord(connection, cluster);
  const observed = await queryRows<ObservedDatabase>(connection, LIST_DATABASES_SQL);
  const exists = (name: string): boolean => observed.some((each) => each.name === name);
  const databases = [];
  for (const name of new Set([cluster.database, ...declared])) {
    const entry = findRecordedDatabase(name, before, observed, cluster);
    if (entry === null) continue;
    const { oid, dropLsn } = entry;
    if (exists(name) || oid === null || dropLsn !== undefined || binDirectory === undefined) {
      databases.push(entry);
      continue;
    }
    const found = await findDropLsn(connection, oid, binDirectory).catch((error: unknown) => {
      changes.problems.push(`could not find the drop of database ${name}: ${errorMessage(error)}`);
      return null;
    });
    databases.push({ ...entry, dropLsn: found });
  }
  const hadInitialDatabase = before.hadInitialDatabase || exists(cluster.database);
  const record = { ...before, databases, hadInitialDatabase };
  const unlogged = new StatementRunner(connection, { problems: changes.problems });
  await unlogged.runEach(buildRecordStatements(record, roles));
  return listMissingDatabases(record, observed);
}

/** Lists the newest segments first, without those that are reserved for future use. */
const RECENT_SEGMENTS_SQL = `
select current_setting('data_directory') as directory, name from pg_ls_waldir()
 where name ~ '^[0-9A-F]{24}$'
   and substr(name, 9) <= substr(pg_walfile_name(pg_current_wal_flush_lsn()), 9) collate "C"
 order by name collate "C" desc limit 64`;

/**
 * Finds the record with which DROP DATABASE removed the files. A recovery to that record stops just
 * before the command (`restore/stop-point.ts`), and so includes the database's last commit.
 */
async function findDropLsn(
  connection: LocalConnection,
  oid: number,
  binDirectory: string,
): Promise<Lsn | null> {
  const pattern = new RegExp(`lsn: ([0-9A-F]+/[0-9A-F]+),.* desc: DROP dir .*/${oid}\\b`);
  const segments = await queryRows<{ directory: string; name: string }>(
    connection,
    RECENT_SEGMENTS_SQL,
  );
  for (const { directory, name } of segments) {
    const found: string[] = [];
    const options = ['--rmgr=Database', join(directory, 'pg_wal', name)];
    await runPgWaldump(options, { binDirectory }, (line) => {
      found.push(...(pattern.exec(line)?.slice(1) ?? []));
    });
    const last = found.at(-1);
    if (last !== undefined) return normalizeLsn(last);
  }
  return null;
}
