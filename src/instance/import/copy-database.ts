/** Copies one database from a snapshot of the source, and verifies every table against it. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../../adapters/abort';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import {
  guardDump,
  TABLE_FILES_SQL,
  watchVerboseDump,
  type DumpGuard,
} from '../../adapters/postgres/dump-guard';
import { describeFunctionPaths } from '../../adapters/postgres/function-paths';
import {
  chooseRowHash,
  matchFloatFormat,
  type TableChecksum,
} from '../../adapters/postgres/import/checksums';
import { inspectDatabase, refuseImport } from '../../adapters/postgres/import/inspect';
import { changeReplicaIdentities } from '../../adapters/postgres/import/replica-identity';
import {
  createMarker,
  createPublication,
  createSlot,
  dropOtherImports,
  dropPublication,
} from '../../adapters/postgres/import/replication';
import { suspendTableOptions } from '../../adapters/postgres/import/suspended-options';
import { SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { runProgram } from '../../adapters/postgres/programs';
import { listRewrittenTables, type TableFile } from '../../core/backups/rewritten-tables';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { formatMegabytes } from '../../core/base/quantities';
import { buildExclusionArguments, isExcludedEntry } from '../../core/migration/import/exclusions';
import {
  canFollow,
  findReplicationObstacles,
  listIdentityChanges,
  type FollowedVersions,
} from '../../core/migration/import/obstacles';
import { type InspectedDatabase } from '../../core/migration/import/source';
import { quoteSqlLiteral } from '../../core/databases/declared';
import { restoreDatabase, type RestoreDatabaseOptions } from '../backup/restore-database';
import { type SourceAccess } from './source-access';
import { readSourceFingerprint, type CopiedSnapshot } from './source-changes';
import { computeChecksums, verifyCopy, type VerificationContext } from './verify-copy';

export interface CopyContext extends VerificationContext {
  readonly access: SourceAccess;
  readonly onSkippedGrant: (reason: string) => void;
}

interface Snapshot {
  /** The session that keeps the snapshot valid. */
  readonly session: SqlSession;
  readonly id: string;
  readonly xmin: string;
  /** The database as it was when its tables were published. */
  readonly published: InspectedDatabase;
}

const COPY_HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /does not exist[^]*(CONTEXT|QUERY): /,
    '. If a function uses unqualified names, run ALTER FUNCTION … SET search_path on the source',
  ],
  [
    /does not exist/,
    '. The object depends on something that is excluded, or that this PostgreSQL version lacks. Change it on the source, or list its schema in bootstrap.import.excludeSchemas',
  ],
  [
    /unrecognized parameter "/,
    '. The source may run a later minor release than the image. Rebuild the image',
  ],
  [
    /pg_restore: .*permission denied/,
    ". If the object's owner relies on being a superuser, set postgres.networkSuperuser",
  ],
];
const DUMP_DIRECTORY = 'pgswarm-import.dump';
const PROGRESS_INTERVAL_MS = 2000;
const LOCK_WAIT_TIMEOUT_MS = 5 * 60_000;

/**
 * `replicationName` is null for a plain copy. Otherwise, the source gets a slot that continues
 * exactly where the snapshot ends, and the target a disabled subscription to it.
 */
export async function copyDatabase(
  context: CopyContext,
  database: InspectedDatabase,
  replicationName: string | null,
): Promise<CopiedSnapshot> {
  const failed = new AbortController();
  const signal = AbortSignal.any([context.signal, failed.signal]);
  try {
    return await SessionFactory.use(
      signal,
      async (sessions) => await copy({ ...context, signal }, sessions, database, replicationName),
    );
  } catch (error) {
    throw explainFailure(context, database, error);
  } finally {
    failed.abort();
  }
}

/** Restores only the definitions, so that a problem with them appears before any rows are read. */
export async function checkSchemaRestore(
  context: CopyContext,
  database: InspectedDatabase,
): Promise<void> {
  const directory = join(context.directory, DUMP_DIRECTORY);
  try {
    const quiet = { ...context, onProgress: () => undefined, check: () => Promise.resolve() };
    context.onProgress(`trying the schema of database ${database.name}`);
    await dump(quiet, database, '--schema-only', directory);
    await restoreDatabase(directory, { ...restoreOptions(context, database), withRows: false });
    await removeLargeTree(directory);
  } catch (error) {
    throw explainFailure(context, database, error);
  }
}

function explainFailure(
  { signal }: CopyContext,
  { name }: InspectedDatabase,
  error: unknown,
): unknown {
  if (signal.aborted || (error instanceof OperatingError && error.kind === 'refused')) return error;
  const cause = errorMessage(error);
  const hint = COPY_HINTS.find(([pattern]) => pattern.test(cause))?.[1] ?? '';
  const message = `could not copy database ${name}: ${cause}${hint}`;
  return new OperatingError('transient', 'ImportCopyFailed', message, error);
}

async function copy(
  context: CopyContext,
  sessions: SessionFactory,
  database: InspectedDatabase,
  replicationName: string | null,
): Promise<CopiedSnapshot> {
  const { access, onProgress } = context;
  const { excluded } = database;
  onProgress(`taking a snapshot of database ${database.name} on the source`);
  const snapshot = await takeSnapshot(context, sessions, database, replicationName);
  const fingerprint = await readSourceFingerprint(snapshot.session, database, context.spec);
  const copied = await inspectDatabase(snapshot.session, database, excluded);
  if (replicationName !== null) assertStillPublished(context, snapshot.published, copied);

  const directory = join(context.directory, DUMP_DIRECTORY);
  const findRewritten = async (): Promise<readonly string[]> => {
    // A subscription replays a TRUNCATE, and the cutover copies a rewritten table again.
    if (replicationName !== null) return [];
    const current = await sessions.openSource(access.address, database.name);
    const after = await current.query<TableFile>(
      `${TABLE_FILES_SQL} and format('%I.%I', nspname, relname) = any ($1)`,
      [copied.tables.map(({ name }) => name)],
    );
    current.close();
    return listRewrittenTables(await snapshot.session.query<TableFile>(TABLE_FILES_SQL), after);
  };
  await guardDump(context.signal, findRewritten, async (guard) => {
    await dump({ ...context, ...guard }, copied, `--snapshot=${snapshot.id}`, directory);
  });
  const target = await sessions.openTarget(context.target, database.name);
  const hash = await chooseRowHash(snapshot.session, target);
  const readSource = async (): Promise<ReadonlyMap<string, TableChecksum>> => {
    const checksums = await computeChecksums(context, copied.tables, hash, async () => {
      const session = await sessions.openSource(access.address, database.name);
      await importSnapshot(session, snapshot.id);
      return session;
    });
    // Release the snapshot early, because it keeps VACUUM from removing rows on the source.
    snapshot.session.close();
    return checksums;
  };
  const [expected] = await Promise.all([readSource(), restore(context, target, copied, directory)]);
  await removeLargeTree(directory);

  await verifyCopy(context, sessions, copied, { hash, expected });
  await dropOtherImports(target, replicationName);
  if (replicationName !== null) {
    await subscribe(target, replicationName, access.conninfo(database.name));
  }
  return { database: copied, fingerprint, xmin: snapshot.xmin, hash, expected };
}

async function takeSnapshot(
  context: CopyContext,
  sessions: SessionFactory,
  database: InspectedDatabase,
  replicationName: string | null,
): Promise<Snapshot> {
  const { address } = context.access;
  const session = await sessions.openSource(address, database.name);
  await matchFloatFormat(session, context.server.versionNumber);
  let published = database;
  if (replicationName === null) await session.query(BEGIN_SNAPSHOT);
  else {
    const replication = await sessions.connectToSource(address, database.name, {
      isReplication: true,
    });
    // The publication must be older than the slot, because decoding uses the catalog of its time.
    published = await publish(context, session, database, replicationName);
    await importSnapshot(session, await createSlot(replication, replicationName));
    replication.close();
  }
  const { id, xmin } = await session.one<Pick<Snapshot, 'id' | 'xmin'>>(
    'select pg_export_snapshot() as id, txid_snapshot_xmin(txid_current_snapshot())::text as xmin',
  );
  return { session, id, xmin, published };
}

const versionsOf = ({ server, target }: CopyContext): FollowedVersions => ({
  source: server.versionNumber,
  target: target.majorVersion,
});

async function publish(
  context: CopyContext,
  source: SqlSession,
  database: InspectedDatabase,
  name: string,
): Promise<InspectedDatabase> {
  const versions = versionsOf(context);
  const inspect = async (): Promise<InspectedDatabase> =>
    await inspectDatabase(source, database, database.excluded);
  await dropPublication(source, name);
  await createMarker(source, name);
  if (context.spec.changeReplicaIdentity === true) {
    const { tables } = await inspect();
    await changeReplicaIdentities(source, name, listIdentityChanges(tables, versions));
  }
  const published = await inspect();
  const tables = published.tables.filter((table) => canFollow(table, versions));
  await createPublication(source, name, tables);
  return published;
}

const BEGIN_SNAPSHOT = 'begin isolation level repeatable read, read only';

async function importSnapshot(session: SqlSession, id: string): Promise<void> {
  await session.query(`${BEGIN_SNAPSHOT}; set transaction snapshot ${quoteSqlLiteral(id)}`);
}

/** The schema may have changed between the checks and the snapshot. */
function assertStillPublished(
  context: CopyContext,
  published: InspectedDatabase,
  copied: InspectedDatabase,
): void {
  const versions = versionsOf(context);
  const followed = new Map(
    published.tables.map((table) => [table.name, canFollow(table, versions)]),
  );
  const obstacles = [
    ...findReplicationObstacles(copied, context.server),
    ...copied.tables
      .filter((table) => followed.get(table.name) !== canFollow(table, versions))
      .map(({ name }) => `table ${name} was created or altered while the import was starting`),
  ];
  if (obstacles.length > 0) refuseImport(obstacles);
}

async function dump(
  {
    access,
    binDirectory,
    signal,
    check,
    spec: { jobs },
    machine,
    onProgress,
  }: CopyContext & DumpGuard,
  { name, tables, excluded, encoding }: InspectedDatabase,
  selection: string,
  directory: string,
): Promise<void> {
  let started = 0;
  const report = (): void =>
    onProgress(
      `dumping database ${name}: table ${Math.min(started, tables.length)} of ${tables.length}`,
    );
  report();
  await runProgram(
    'pg_dump',
    [
      ...['--format=directory', `--file=${directory}`, `--jobs=${jobs}`, selection],
      ...buildExclusionArguments(excluded),
      `--compress=${machine.majorVersion >= 16 ? 'lz4' : '1'}`,
      // The default is the source's `client_encoding`, which may not represent every value.
      `--encoding=${encoding}`,
      `--lock-wait-timeout=${LOCK_WAIT_TIMEOUT_MS}`,
      ...['--no-subscriptions', '--no-sync', '--no-password', '--verbose'],
      `--dbname=${access.conninfo(name)}`,
    ],
    {
      binDirectory,
      ...watchVerboseDump({ signal, check }, (line) => {
        if (!line.startsWith('pg_dump: dumping contents of table')) return;
        started += 1;
        report();
      }),
    },
  );
}

const restoreOptions = (
  { target: address, binDirectory, signal, spec: { jobs }, onSkippedGrant, onNotes }: CopyContext,
  { name, excluded }: InspectedDatabase,
): RestoreDatabaseOptions => ({
  address,
  binDirectory,
  signal,
  jobs,
  database: name,
  onSkippedGrant,
  onFunctionPaths: (paths) => onNotes(describeFunctionPaths(paths)),
  shouldCreate: false,
  withRows: true,
  omitsTablespaces: true,
  reassignsEventTriggers: true,
  omitsEntry: (entry) => isExcludedEntry(entry, excluded),
});

async function restore(
  context: CopyContext,
  target: SqlSession,
  database: InspectedDatabase,
  directory: string,
): Promise<void> {
  const { name, bytes } = database;
  const restored = new AbortController();
  const showProgress = async (): Promise<void> => {
    while (!restored.signal.aborted) {
      const { size } = await target.one<{ size: number }>(
        'select pg_database_size(current_database()) as size',
      );
      context.onProgress(
        `restoring database ${name}: ${formatMegabytes(size)} of about ${formatMegabytes(bytes)}`,
      );
      await sleep(PROGRESS_INTERVAL_MS, undefined, { signal: restored.signal }).catch(
        ignoreAbortError,
      );
    }
  };
  await Promise.all([
    restoreDatabase(directory, restoreOptions(context, database)).finally(() => restored.abort()),
    showProgress(),
  ]);
}

/**
 * The subscription connects at once to learn its tables. If it were created without connecting, its
 * worker could start before the tables are known, and would then skip their changes.
 */
async function subscribe(target: SqlSession, name: string, conninfo: string): Promise<void> {
  await target.query(`drop publication ${name}`);
  await target.query(
    `create subscription ${name} connection ${quoteSqlLiteral(conninfo)} publication ${name}
       with (create_slot = false, slot_name = ${name}, copy_data = false, enabled = false, streaming = off)`,
  );
  await suspendTableOptions(target, name);
}
