/** Copies one database from a snapshot of the source, and verifies every table against it. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../../adapters/abort';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { runPostgresClient } from '../../adapters/postgres/clients';
import {
  assertSameRows,
  chooseRowHash,
  computeTableChecksum,
  matchFloatFormat,
  readExtensionFingerprint,
  readFingerprint,
  type ComparedTable,
  type Fingerprint,
  type RowHash,
  type TableChecksum,
} from '../../adapters/postgres/import/checksums';
import { inspectDatabase, refuseImport } from '../../adapters/postgres/import/inspect';
import {
  createPublication,
  createSlot,
  dropPublication,
} from '../../adapters/postgres/import/replication';
import { SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { type NewDataDirectoryOptions } from '../../adapters/postgres/new-data-directory';
import { runProgram } from '../../adapters/postgres/programs';
import { errorMessage, OperatingError } from '../../core/errors';
import { formatMegabytes } from '../../core/spec/quantities';
import { canFollow, findReplicationObstacles } from '../../core/import/obstacles';
import { type InspectedDatabase, type SourceServer } from '../../core/import/source';
import { renderConninfo } from '../../core/import/source-address';
import { quoteSqlLiteral } from '../../core/postgres/declared';
import { restoreDatabase } from '../backup/restore-database';
import { type SourceAccess } from './source-access';
import { type StagingAddress } from './staging-server';

export interface CopyContext extends NewDataDirectoryOptions {
  readonly access: SourceAccess;
  readonly server: SourceServer;
  readonly target: StagingAddress;
  readonly jobs: number;
}

interface Snapshot {
  /** The session that keeps the snapshot valid. */
  readonly session: SqlSession;
  readonly id: string;
}

const COPY_HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /(function|type|relation) .* does not exist/,
    '. If a function uses unqualified names, run ALTER FUNCTION … SET search_path on the source',
  ],
  [
    /pg_restore: .*permission denied/,
    ". If the object's owner relies on being a superuser, set postgres.networkSuperuser",
  ],
];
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
): Promise<Fingerprint> {
  const failed = new AbortController();
  const signal = AbortSignal.any([context.signal, failed.signal]);
  try {
    return await SessionFactory.use(
      signal,
      async (sessions) => await copy({ ...context, signal }, sessions, database, replicationName),
    );
  } catch (error) {
    if (context.signal.aborted || (error instanceof OperatingError && error.kind === 'refused')) {
      throw error;
    }
    const cause = errorMessage(error);
    const hint = COPY_HINTS.find(([pattern]) => pattern.test(cause))?.[1] ?? '';
    const message = `could not copy database ${database.name}: ${cause}${hint}`;
    throw new OperatingError('transient', 'ImportCopyFailed', message, error);
  } finally {
    failed.abort();
  }
}

async function copy(
  context: CopyContext,
  sessions: SessionFactory,
  database: InspectedDatabase,
  replicationName: string | null,
): Promise<Fingerprint> {
  const { access, server, onProgress } = context;
  onProgress(`taking a snapshot of database ${database.name} on the source`);
  const snapshot = await takeSnapshot(context, sessions, database, replicationName);
  const fingerprint =
    replicationName === null
      ? {}
      : {
          ...(await readFingerprint(snapshot.session)),
          ...(await readExtensionFingerprint(snapshot.session)),
        };
  const copied = await inspectDatabase(snapshot.session, database);
  if (replicationName !== null) assertStillPublished(database, copied, server);

  const directory = join(context.directory, 'pgswarm-import.dump');
  await dump(context, copied, snapshot.id, directory);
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

  onProgress(`verifying and analyzing database ${database.name}`);
  const openTarget = async (): Promise<SqlSession> =>
    await sessions.openTarget(context.target, database.name);
  const [actual] = await Promise.all([
    computeChecksums(context, copied.tables, hash, openTarget),
    freezeAndAnalyze(context, database.name),
  ]);
  for (const { name } of copied.tables) {
    assertSameRows(`${name} in ${database.name}`, expected.get(name), actual.get(name));
  }
  const objects = await target.one<TableChecksum>(
    "select count(*) as rows, '' as checksum from pg_largeobject_metadata",
  );
  assertSameRows(
    `the large objects in ${database.name}`,
    { rows: copied.largeObjects, checksum: '' },
    objects,
  );
  if (replicationName !== null) {
    await subscribe(target, replicationName, access.conninfo(database.name));
  }
  return fingerprint;
}

async function takeSnapshot(
  { access: { address }, server }: CopyContext,
  sessions: SessionFactory,
  database: InspectedDatabase,
  replicationName: string | null,
): Promise<Snapshot> {
  const session = await sessions.openSource(address, database.name);
  await matchFloatFormat(session, server.versionNumber);
  if (replicationName === null) await session.query(BEGIN_SNAPSHOT);
  else {
    const replication = await sessions.connectToSource(address, database.name, {
      isReplication: true,
    });
    // The publication must be older than the slot, because decoding uses the catalog of its time.
    await dropPublication(session, replicationName);
    await createPublication(
      session,
      replicationName,
      database.tables.filter((table) => canFollow(table, server)),
    );
    await importSnapshot(session, await createSlot(replication, replicationName));
    replication.close();
  }
  const { id } = await session.one<{ id: string }>('select pg_export_snapshot() as id');
  return { session, id };
}

const BEGIN_SNAPSHOT = 'begin isolation level repeatable read, read only';

async function importSnapshot(session: SqlSession, id: string): Promise<void> {
  await session.query(`${BEGIN_SNAPSHOT}; set transaction snapshot ${quoteSqlLiteral(id)}`);
}

/** The schema may have changed between the checks and the snapshot. */
function assertStillPublished(
  published: InspectedDatabase,
  copied: InspectedDatabase,
  server: SourceServer,
): void {
  const followed = new Map(published.tables.map((table) => [table.name, canFollow(table, server)]));
  const obstacles = [
    ...findReplicationObstacles(copied, server),
    ...copied.tables
      .filter((table) => followed.get(table.name) !== canFollow(table, server))
      .map(({ name }) => `table ${name} was created or altered while the import was starting`),
  ];
  if (obstacles.length > 0) refuseImport(obstacles);
}

async function dump(
  { access, binDirectory, signal, jobs, machine, onProgress }: CopyContext,
  { name, tables }: InspectedDatabase,
  snapshot: string,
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
      ...['--format=directory', `--file=${directory}`, `--jobs=${jobs}`, `--snapshot=${snapshot}`],
      `--compress=${machine.majorVersion >= 16 ? 'lz4' : '1'}`,
      `--lock-wait-timeout=${LOCK_WAIT_TIMEOUT_MS}`,
      ...['--no-subscriptions', '--no-sync', '--no-password', '--verbose'],
      `--dbname=${access.conninfo(name)}`,
    ],
    {
      binDirectory,
      signal,
      omitted: /^pg_dump: (?!error|detail|hint)/,
      onLine: (line) => {
        if (!line.startsWith('pg_dump: dumping contents of table')) return;
        started += 1;
        report();
      },
    },
  );
}

async function restore(
  { target: address, binDirectory, signal, jobs, onProgress }: CopyContext,
  target: SqlSession,
  { name, bytes }: InspectedDatabase,
  directory: string,
): Promise<void> {
  const restored = new AbortController();
  const showProgress = async (): Promise<void> => {
    while (!restored.signal.aborted) {
      const { size } = await target.one<{ size: number }>(
        'select pg_database_size(current_database()) as size',
      );
      onProgress(
        `restoring database ${name}: ${formatMegabytes(size)} of about ${formatMegabytes(bytes)}`,
      );
      await sleep(PROGRESS_INTERVAL_MS, undefined, { signal: restored.signal }).catch(
        ignoreAbortError,
      );
    }
  };
  const options = { address, binDirectory, signal, jobs, database: name, omitsTablespaces: true };
  await Promise.all([
    restoreDatabase(directory, {
      ...options,
      shouldCreate: false,
      withRows: true,
      reassignsEventTriggers: true,
    }).finally(() => restored.abort()),
    showProgress(),
  ]);
}

async function computeChecksums(
  { jobs, server }: CopyContext,
  tables: readonly ComparedTable[],
  hash: RowHash,
  open: () => Promise<SqlSession>,
): Promise<ReadonlyMap<string, TableChecksum>> {
  const checksums = new Map<string, TableChecksum>();
  const remaining = tables.values();
  const work = async (): Promise<void> => {
    const session = await open();
    await matchFloatFormat(session, server.versionNumber);
    for (const table of remaining) {
      checksums.set(table.name, await computeTableChecksum(session, table, hash));
    }
    session.close();
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return checksums;
}

/**
 * Freezing is cheap on the staging server. Left to autovacuum, it would send an image of every page
 * through the WAL to all standbys and archives.
 */
async function freezeAndAnalyze(
  { target, binDirectory, signal, jobs }: CopyContext,
  dbname: string,
): Promise<void> {
  const { socketDirectory: host, port } = target;
  const conninfo = renderConninfo({ host, port: String(port), user: 'postgres', dbname });
  await runPostgresClient(
    'vacuumdb',
    // Parallel index vacuuming would need more shared memory than a container may have.
    ['--freeze', '--analyze', '--parallel=0', `--jobs=${jobs}`, `--dbname=${conninfo}`],
    {
      binDirectory,
      signal,
    },
  );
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
}
