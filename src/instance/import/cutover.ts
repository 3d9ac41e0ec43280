/**
 * Runs a cutover on the primary. The slow steps come first, while the source still serves clients.
 * See `core/model/types/import.ts` for the commit point.
 */
import { awaitWithTimeout } from '../../adapters/timeout';
import {
  chooseRowHash,
  computeTableChecksum,
  haveSameRows,
  listChanges,
  matchFloatFormat,
  readExtensionFingerprint,
  readFingerprint,
  type ComparedTable,
  type Fingerprint,
} from '../../adapters/postgres/import/checksums';
import { closeSource, lockFenceForCutover } from '../../adapters/postgres/import/fence';
import { inspectDatabase, readRoles, readServer } from '../../adapters/postgres/import/inspect';
import {
  assertPrimary,
  isSourceRolledBack,
  waitUntilApplied,
} from '../../adapters/postgres/import/replication';
import {
  markSequencesCurrent,
  readSequences,
  SEQUENCES_PER_QUERY,
} from '../../adapters/postgres/import/sequences';
import { type SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import {
  buildRefreshSql,
  DATABASES_SQL,
  FILE_NUMBERS_SQL,
  MATERIALIZED_VIEWS_SQL,
  PUBLISHED_TABLES_SQL,
  TABLES_SQL,
} from '../../adapters/postgres/import/sql';
import { waitForStandbys } from '../../adapters/postgres/import/standbys';
import { restoreReferenceChecks } from '../../adapters/postgres/import/suspended-options';
import { buildScramVerifier } from '../../adapters/postgres/scram';
import { OperatingError } from '../../core/base/errors';
import { listSome } from '../../core/migration/import/obstacles';
import { buildImportedPasswordStatements } from '../../core/migration/import/role-statements';
import { type SourceDatabase } from '../../core/migration/import/source';
import { type SourceAddress } from '../../core/migration/import/source-address';
import { type CutoverTask } from '../../core/model/types/import';
import { type Lsn } from '../../core/postgres/lsn';
import { finishLateCopy, prepareLateCopy, type LateCopy } from './late-copy';
import { type CopiedDatabase, type FollowedSource } from '../../adapters/stored/import-manifest';
import { type StagingAddress } from './staging-server';
import { catchUp, compareFollowedTable } from './verify-following';

export interface SourceContext {
  readonly sessions: SessionFactory;
  readonly address: SourceAddress;
  readonly machine: StagingAddress;
  readonly followed: FollowedSource;
  /** Returns a subscription's last error if it is recent. */
  readonly getRecentError: (subscription: string) => string | null;
}

/** A database with a session on each side. The one on the source outlasts the fence. */
interface ConnectedDatabase extends CopiedDatabase {
  readonly source: SqlSession;
  readonly target: SqlSession;
  readonly getRecentError: () => string | null;
}

export interface PreparedDatabase extends ConnectedDatabase, LateCopy {
  /** The followed tables that had the same rows on both sides. */
  readonly matching: readonly ComparedTable[];
  /** Each table's file on the source before the comparison. */
  readonly fileNumbers: ReadonlyMap<string, string>;
}

/** A source that has returned empty, or from an old backup, also lacks its slots and its tables. */
const LOST_SOURCE_HINT =
  'If the source has lost data, this cluster may have the only copy: stop the source, and cut over with --accept-data-loss';
const IMPORT_AGAIN = 'cancel the import, delete the cluster with its volumes, and import again';
export const DIFFERENCE_HINT = `${LOST_SOURCE_HINT}. If the source is intact and you cannot undo the difference, ${IMPORT_AGAIN}`;
export const RESTART_HINT = `${LOST_SOURCE_HINT}. If the source is intact, ${IMPORT_AGAIN}`;

export const describeRollback = (database: string): string =>
  `database ${database} was rolled back on the source, so the copy has transactions that the source lacks`;

/** Verifies the copy, and copies whatever does not have to wait until the source is closed. */
export async function prepareCutover(
  context: SourceContext,
  onProgress: (message: string) => void,
): Promise<readonly PreparedDatabase[]> {
  const { sessions, address, machine, followed } = context;
  const databases: PreparedDatabase[] = [];
  for (const copied of followed.databases) {
    const source = await sessions.openSource(address, copied.database);
    const target = await sessions.openTarget(machine, copied.database);
    await assertPrimary(source);
    const getRecentError = (): string | null => context.getRecentError(copied.name);
    const database = { ...copied, source, target, getRecentError };
    databases.push(await verifyDatabase(context, database, onProgress));
  }
  for (const database of databases) {
    const { source } = database;
    onProgress(`copying what cannot be followed in database ${database.database}`);
    await prepareLateCopy(database);
    onProgress(`refreshing the materialized views in database ${database.database}`);
    await refreshViews(database, true);
    assertUnchanged(database, await readFingerprint(source, database.excluded));
    assertUnchanged(database, await readExtensionFingerprint(source, database.excluded));
  }
  await syncGlobals(context);
  onProgress('catching up with the source');
  for (const database of databases) await catchUp(database);
  return databases;
}

async function verifyDatabase(
  { sessions, address }: SourceContext,
  database: ConnectedDatabase,
  onProgress: (message: string) => void,
): Promise<PreparedDatabase> {
  const { source, target } = database;
  const locker = await sessions.openSource(address, database.database);
  const reader = await sessions.openSource(address, database.database);
  const { versionNumber } = await readServer(source);
  for (const session of [source, reader, target]) await matchFloatFormat(session, versionNumber);
  assertUnchanged(database, await readFingerprint(source, database.excluded));
  if (await isSourceRolledBack(source, target, database.name)) {
    throw new OperatingError('refused', 'ImportDiffers', describeRollback(database.database));
  }
  const hash = await chooseRowHash(source, target);
  const all = await source.query<ComparedTable>(TABLES_SQL, [database.excluded]);
  const rows = await source.query<{ name: string }>(PUBLISHED_TABLES_SQL, [database.name]);
  const published = new Set(rows.map(({ name }) => name));
  const tables = all.filter(({ name }) => published.has(name));
  const fileNumbers = await readFileNumbers(source);
  const differing: ComparedTable[] = [];
  for (const [index, table] of tables.entries()) {
    onProgress(`verifying database ${database.database}: table ${index + 1} of ${tables.length}`);
    if (!(await compareFollowedTable({ ...database, locker, reader }, table, hash))) {
      differing.push(table);
    }
  }
  locker.close();
  reader.close();
  return {
    ...database,
    hash,
    differing,
    matching: tables.filter((table) => !differing.includes(table)),
    fileNumbers,
    snapshots: new Map(),
    unfollowed: all.filter(({ name }) => !published.has(name)),
  };
}

/** Populates the views that are populated on the source: all of them, or only those that are not yet. */
async function refreshViews(
  { source, target }: ConnectedDatabase,
  includesPopulated: boolean,
): Promise<void> {
  const list = async (session: SqlSession) =>
    await session.query<{ name: string; isPopulated: boolean }>(MATERIALIZED_VIEWS_SQL);
  const wanted = new Set(
    (await list(source)).flatMap(({ name, isPopulated }) => (isPopulated ? [name] : [])),
  );
  for (const { name, isPopulated } of await list(target)) {
    if (wanted.has(name) && (includesPopulated || !isPopulated)) {
      await target.query(buildRefreshSql(name));
    }
  }
}

/** Repeats the late copy to predict its duration, and refuses one that would outlast the timeout. */
export async function measureLateCopy(
  databases: readonly PreparedDatabase[],
  timeoutMs: number,
): Promise<number> {
  const beganAtMs = performance.now();
  await Promise.all(databases.map(prepareLateCopy));
  const elapsedMs = performance.now() - beganAtMs;
  if (elapsedMs < timeoutMs) return elapsedMs;
  const message = `copying what cannot be followed takes about ${Math.ceil(elapsedMs / 1000)} s, so the source was not closed. Raise --timeout to accept that pause`;
  throw new OperatingError('transient', 'CutoverRefused', message);
}

function assertUnchanged({ database, fingerprint }: CopiedDatabase, current: Fingerprint): void {
  const changes = listChanges(fingerprint, current);
  if (changes.length === 0) return;
  const message = `database ${database} has changes that logical replication does not carry (${changes.join('; ')})`;
  throw new OperatingError('refused', 'ImportDiffers', message);
}

/** An import of all databases leaves out `postgres` if it is empty at the time of the copy. */
async function isMissingFromCopy(
  { sessions, address, followed: { knownDatabases, databases, exclusions } }: SourceContext,
  database: SourceDatabase,
): Promise<boolean> {
  const { name, canConnect } = database;
  if (!canConnect || knownDatabases === null) return false;
  if (!knownDatabases.includes(name)) return true;
  const wasEmpty = name === 'postgres' && databases.every((each) => each.database !== name);
  if (!wasEmpty || exclusions === null) return false;
  const source = await sessions.openSource(address, name);
  const { isEmpty } = await inspectDatabase(source, database, exclusions);
  source.close();
  return !isEmpty;
}

/** Copies the passwords again, and checks for databases that were created after the copy. */
async function syncGlobals(context: SourceContext): Promise<void> {
  const { sessions, address, machine, followed } = context;
  const { keepsMd5Passwords } = followed;
  // Use the same databases as the copy did, because their encodings determine how names are read.
  const source = await sessions.openSource(address, address.database);
  const target = await sessions.openTarget(machine, 'template1');
  const added: string[] = [];
  for (const database of await source.query<SourceDatabase>(DATABASES_SQL)) {
    if (await isMissingFromCopy(context, database)) added.push(database.name);
  }
  if (added.length > 0) {
    const message = `the source has databases that were created or filled after the copy (${listSome(added)})`;
    throw new OperatingError('refused', 'ImportDiffers', message);
  }
  const roles = await readRoles(source, await readServer(source));
  // The URI's role already has its password as a SCRAM verifier.
  const { user: name, password } = address;
  const login =
    keepsMd5Passwords && password !== '' ? { name, verifier: buildScramVerifier(password) } : null;
  for (const statement of buildImportedPasswordStatements(roles, login, keepsMd5Passwords)) {
    await target.query(statement);
  }
  source.close();
  target.close();
}

/**
 * Closes the source and makes its final state durable on the target. `control` must stay open until
 * the cutover has been committed or abandoned. Returns the end of the target's WAL.
 */
export async function closeAndDrain(
  control: SqlSession,
  databases: readonly PreparedDatabase[],
  { id, timeoutMs }: Pick<CutoverTask, 'id' | 'timeoutMs'>,
): Promise<Lsn> {
  const pids: number[] = [];
  for (const { source } of databases) {
    pids.push((await source.one<{ pid: number }>('select pg_backend_pid() as pid')).pid);
  }
  await lockFenceForCutover(control, databases, id);
  const run = async (): Promise<Lsn> => {
    await closeSource(control, databases, pids);
    await Promise.all(databases.map(drain));
    // The source will not send its last changes again, so even asynchronous standbys must have them.
    return databases[0] === undefined ? '0/0' : await waitForStandbys(databases[0].target);
  };
  return await awaitWithTimeout(timeoutMs, run(), () => {
    const message = `the remaining changes were not applied and committed within ${timeoutMs / 1000} s`;
    return new OperatingError('transient', 'CutoverRefused', message);
  });
}

/** Performs the cutover's final waits beforehand, so that a missing standby causes no downtime. */
export async function assertCanCommit(target: SqlSession, timeoutMs: number): Promise<void> {
  const commit = async (): Promise<void> => {
    // Unlike an update, a message holds no lock that could block the subscription.
    await target.query(
      "set local synchronous_commit = on; select pg_logical_emit_message(true, 'pgswarm', '')",
    );
    await waitForStandbys(target);
  };
  await awaitWithTimeout(timeoutMs, commit(), () => {
    const message = `the standbys did not confirm a commit within ${timeoutMs / 1000} s, so the source was not closed`;
    return new OperatingError('transient', 'CutoverRefused', message);
  });
}

async function readFileNumbers(source: SqlSession): Promise<ReadonlyMap<string, string>> {
  const rows = await source.query<{ name: string; file: string }>(FILE_NUMBERS_SQL);
  return new Map(rows.map(({ name, file }) => [name, file]));
}

/**
 * `ALTER COLUMN … TYPE … USING` can change all rows without changing a definition, and is not
 * replicated. A comparison therefore holds only while the table keeps its file.
 */
async function findRewrittenTables({
  source,
  target,
  hash,
  matching,
  fileNumbers,
}: PreparedDatabase): Promise<readonly ComparedTable[]> {
  const current = await readFileNumbers(source);
  const differing: ComparedTable[] = [];
  for (const table of matching) {
    if (current.get(table.name) === fileNumbers.get(table.name)) continue;
    const [expected, actual] = await Promise.all([
      computeTableChecksum(source, table, hash),
      computeTableChecksum(target, table, hash),
    ]);
    if (!haveSameRows(expected, actual)) differing.push(table);
  }
  return differing;
}

async function drain(database: PreparedDatabase): Promise<void> {
  const { source, target, name } = database;
  assertUnchanged(database, await readFingerprint(source, database.excluded));
  assertUnchanged(database, await readExtensionFingerprint(source, database.excluded));
  await waitUntilApplied(database, Infinity);
  await restoreReferenceChecks(target);
  const differing = [...database.differing, ...(await findRewrittenTables(database))];
  await finishLateCopy({ ...database, differing });
  // A view that was refreshed earlier may have been computed from the differing rows.
  await refreshViews(database, differing.length > 0);
  const sequences = await readSequences(source, database.excluded);
  for (let from = 0; from < sequences.length; from += SEQUENCES_PER_QUERY) {
    await target.query(
      'select setval(name::regclass, value::int8, is_called) from json_to_recordset($1) s (name text, value text, is_called bool)',
      [JSON.stringify(sequences.slice(from, from + SEQUENCES_PER_QUERY))],
    );
  }
  // This commit flushes the earlier ones, and waits for the synchronous standbys if there are any.
  await markSequencesCurrent(target, name);
}
