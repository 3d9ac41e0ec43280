/**
 * Dumps all databases and roles. A dump is slower to restore than a physical backup, but works
 * across PostgreSQL versions and allows restoring a single database. Layout of `data`:
 *
 *     globals.sql       roles and server-wide settings (pg_dumpall)
 *     databases.json    maps directories to database names
 *     <oid>/            one database, in pg_dump's directory format
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { runPostgresClient, localConnectionArguments } from '../../adapters/postgres/clients';
import { dumpLocalDatabase, watchVerboseDump } from '../../adapters/postgres/dump-guard';
import {
  CLOSED_DATABASE,
  DATABASES_TO_DUMP_SQL,
  IS_STANDBY_SQL,
} from '../../adapters/postgres/sql';
import {
  buildPgDumpArguments,
  chooseDumpCompression,
  DUMP_PARALLEL_JOBS,
  LOCK_WAIT_TIMEOUT_MS,
  type DumpPlan,
} from '../../core/backups/dump';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { BACKUP_DATA_DIRECTORY } from './catalogue';
import { type BackupOutput, type BackupContext } from './backup-context';
import { assertNoUnloggedRelations } from './standby-dump';
import { dumpEachDatabase, type DatabaseRow } from './dump-databases';
import { DUMPED_DATABASES } from '../../adapters/stored/dumped-databases';

export const DUMP_GLOBALS_FILE = 'globals.sql';
const QUERY = { timeoutMs: 30_000 };

/**
 * Writes a dump. Each database is dumped from its own snapshot, so the dumps are not consistent
 * across databases.
 */
export async function writeDump(directory: string, context: BackupContext): Promise<BackupOutput> {
  const { source, order, signal, onProgress } = context;
  const { binDirectory, machine } = source;
  const data = join(directory, BACKUP_DATA_DIRECTORY);
  await mkdir(data, { mode: 0o700 });
  const globals = [
    '--globals-only',
    `--file=${join(data, DUMP_GLOBALS_FILE)}`,
    ...localConnectionArguments(machine),
  ];
  await runPostgresClient('pg_dumpall', globals, { binDirectory, signal });
  const { majorVersion } = machine;
  const compression = chooseDumpCompression(order.compression, majorVersion);
  const [role] = await source.connection.query<{ is_standby: boolean }>(IS_STANDBY_SQL, QUERY);
  const isStandby = role?.is_standby !== false;
  const list = async (): Promise<readonly DatabaseRow[]> => {
    signal.throwIfAborted();
    return await source.connection.query<DatabaseRow>(DATABASES_TO_DUMP_SQL, QUERY);
  };
  assertNoneClosed(await list());
  const seen = await dumpEachDatabase({
    list,
    dump: async ({ folder, name }) => {
      const plan = { directory: join(data, folder), database: name, jobs: DUMP_PARALLEL_JOBS };
      if (isStandby) await assertNoUnloggedRelations(source, name);
      await dumpDatabase({ ...plan, compression, majorVersion }, context).finally(() =>
        signal.throwIfAborted(),
      );
      // A table may have been created before pg_dump took its snapshot.
      if (isStandby) await assertNoUnloggedRelations(source, name);
    },
    discard: async ({ folder }) => await removeLargeTree(join(data, folder)),
    onProgress: (share) => onProgress(Math.floor(share * 100)),
  });
  assertNoneClosed(seen);
  const dumped = seen.flatMap(({ folder, name, lacking }) =>
    lacking === null ? { folder, name } : [],
  );
  await DUMPED_DATABASES.write(data, dumped);
  await syncDirectory(data);
  const skipped = seen.flatMap(({ name, lacking }) =>
    lacking === null ? [] : [`${name} (${lacking})`],
  );
  return {
    wal: null,
    format: 'plain',
    compression,
    known: new Map(),
    omittedUnlogged: [],
    ...(skipped.length > 0 && { remark: `skipped databases: ${skipped.join(', ')}` }),
  };
}

/** A dump without a database's rows would let retention delete the dumps that have them. */
function assertNoneClosed(databases: readonly DatabaseRow[]): void {
  const names = databases.flatMap(({ name, lacking }) => (lacking === CLOSED_DATABASE ? name : []));
  if (names.length === 0) return;
  const message = `the dump would omit databases that do not allow connections (${names.join(', ')}). Take a base backup, or admit only superusers with ALTER DATABASE … ALLOW_CONNECTIONS true CONNECTION LIMIT 0`;
  throw new OperatingError('refused', 'BackupFailed', message);
}

/**
 * A parallel dump fails if a session requests an exclusive lock before a worker has locked the same
 * table (manual: "pg_dump", `--jobs`). A single job holds all of its locks from the start.
 */
async function dumpDatabase(plan: DumpPlan, { source, signal }: BackupContext): Promise<void> {
  const { binDirectory, machine } = source;
  const address = { ...machine, database: plan.database };
  const dump = { address, signal, lockTimeoutMs: LOCK_WAIT_TIMEOUT_MS };
  const run = async (jobs: number): Promise<void> =>
    await dumpLocalDatabase(dump, async (guard, dumpArguments) => {
      await removeLargeTree(plan.directory);
      await runPostgresClient(
        'pg_dump',
        [
          ...buildPgDumpArguments({ ...plan, jobs }),
          ...localConnectionArguments(machine),
          ...dumpArguments,
          '--verbose',
        ],
        { binDirectory, ...watchVerboseDump(guard) },
      );
    });
  try {
    await run(plan.jobs);
  } catch (error) {
    if (!errorMessage(error).includes('could not obtain lock on relation')) throw error;
    await run(1);
  }
}
