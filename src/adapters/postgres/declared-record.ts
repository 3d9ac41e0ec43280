/** Applies the record of declared objects: locks removed roles and detects missing databases. */
import { join } from 'node:path';
import { errorMessage } from '../../core/base/errors';
import { type ObservedDatabase, type ObservedRole } from '../../core/databases/declared';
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
  type RecordedDatabase,
} from '../../core/databases/declared-record';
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

export interface DropSearchOptions {
  /** The location of pg_waldump, which finds the point at which a database was dropped. */
  readonly binDirectory?: string;
  /** For the OID of each dropped database, the WAL segment at which the last search started. */
  readonly dropWatch?: Map<number, string>;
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
  options: DropSearchOptions,
): Promise<readonly MissingDatabase[]> {
  const { roles, record: before } = await readRecord(connection, cluster);
  const observed = await queryRows<ObservedDatabase>(connection, LIST_DATABASES_SQL);
  const exists = (name: string): boolean => observed.some((each) => each.name === name);
  const databases = [];
  for (const name of new Set([cluster.database, ...declared])) {
    const entry = findRecordedDatabase(name, before, observed, cluster);
    if (entry === null) continue;
    if (exists(name) || entry.oid === null || entry.dropLsn === null) {
      databases.push(entry);
      continue;
    }
    const others = before.databases.filter((each) => each.name !== name);
    const found = await findDropLsn(connection, entry, others, options).catch((error: unknown) => {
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

const TIMELINE_DIGITS = 8;

/** Lists the newest segments first, without those that are reserved for future use. */
const RECENT_SEGMENTS_SQL = `
select current_setting('data_directory') as directory, name from pg_ls_waldir()
 where name ~ '^[0-9A-F]{24}$'
   and substr(name, 9) <= substr(pg_walfile_name(pg_current_wal_flush_lsn()), 9) collate "C"
 order by name collate "C" desc limit 64`;

/**
 * Finds the record with which DROP DATABASE removed the files. A recovery to that record stops just
 * before the command (`backups/restore/stop-point.ts`), and so includes the database's last commit.
 *
 * The WAL does not name the database, which may have been recreated under an unknown OID and dropped
 * again. The result is therefore null unless all later WAL has been read, and drops only `others`.
 */
async function findDropLsn(
  connection: LocalConnection,
  { oid, dropLsn }: RecordedDatabase,
  others: readonly RecordedDatabase[],
  { binDirectory, dropWatch }: DropSearchOptions,
): Promise<Lsn | null> {
  const segments = await queryRows<{ directory: string; name: string }>(
    connection,
    RECENT_SEGMENTS_SQL,
  );
  const newest = segments[0]?.name;
  if (oid === null || binDirectory === undefined || newest === undefined) return null;
  const watched = dropWatch?.get(oid);
  dropWatch?.delete(oid);
  for (const { directory, name } of segments) {
    const drops = await listDrops(join(directory, 'pg_wal', name), binDirectory);
    const last = drops.findLast((drop) => others.every((other) => other.oid !== drop.oid));
    if (last !== undefined && last.oid !== oid) return null;
    const isWatched = name === watched && name.startsWith(newest.slice(0, TIMELINE_DIGITS));
    const found = last?.lsn ?? (isWatched ? dropLsn : null);
    if (found == null) continue;
    dropWatch?.set(oid, newest);
    return found;
  }
  return null;
}

interface Drop {
  readonly oid: number;
  readonly lsn: Lsn;
}

async function listDrops(segment: string, binDirectory: string): Promise<readonly Drop[]> {
  const drops: Drop[] = [];
  await runPgWaldump(['--rmgr=Database', segment], { binDirectory }, (line) => {
    const [, lsn, oid] =
      /lsn: ([0-9A-F]+\/[0-9A-F]+),.* desc: DROP dir \d+\/(\d+)/.exec(line) ?? [];
    if (lsn !== undefined) drops.push({ oid: Number(oid), lsn: normalizeLsn(lsn) });
  });
  return drops;
}
