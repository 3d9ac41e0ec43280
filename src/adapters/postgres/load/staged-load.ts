/**
 * The steps that the loads of files and of backups share. A failure or a crash at any point leaves
 * either all of the existing databases or all of the loaded ones.
 */
import { errorMessage } from '../../../core/base/errors';
import {
  PREVIOUS_DATABASES_SQL,
  type PreviousDatabase,
} from '../../../core/databases/dump-file/previous';
import { END_TIMESCALEDB_RESTORE_SQL } from '../../../core/databases/timescaledb';
import { IMPORT_OBJECT_PREFIX } from '../import/sql';
import { createLoadError, queryRows, runSql, type ClientRunner } from './client';
import { ADMIN_DATABASE, Staging, type StagingOptions } from './staging';

/**
 * `fill` loads the temporary databases, and maps their names to the final ones. Returns the names
 * of the loaded databases.
 */
export async function loadWithStaging(
  options: StagingOptions,
  fill: (staging: Staging) => Promise<ReadonlyMap<string, string>>,
): Promise<readonly string[]> {
  const { note } = options;
  const staging = await Staging.begin(options);
  try {
    const targets = await fill(staging);
    for (const [name, target] of targets) await assertNotImporting(name, target, options);
    await staging.commit(targets);
    for (const name of targets.values()) await restartJobs(name, options);
    return [...targets.values()];
  } finally {
    if (!staging.hasSwapBegun) note('The existing databases were not changed.');
    await staging.cleanUp().catch((error: unknown) => {
      note(
        `The primary will clean up after this load within a few minutes, because the command could not: ${errorMessage(error)}`,
      );
    });
  }
}

export const listPreviousDatabases = async (
  runner: ClientRunner,
): Promise<readonly PreviousDatabase[]> =>
  await queryRows<PreviousDatabase>(runner, ADMIN_DATABASE, PREVIOUS_DATABASES_SQL);

export async function undoLoad(
  previous: readonly PreviousDatabase[],
  options: Omit<StagingOptions, 'replace'>,
): Promise<void> {
  const replacing = { ...options, replace: true };
  const staging = await Staging.begin(replacing);
  await staging.reinstate(previous);
  for (const { formerName } of previous) await restartJobs(formerName, replacing);
  await staging.cleanUp();
}

/**
 * A cluster that follows an import's source receives the sequence values only at the cutover. The
 * source has the import's schema too, but also a publication with the same name.
 */
async function assertNotImporting(
  database: string,
  target: string,
  { runner }: StagingOptions,
): Promise<void> {
  const sql = `select nspname from pg_namespace where starts_with(nspname, '${IMPORT_OBJECT_PREFIX}')
    except select pubname from pg_publication`;
  if ((await queryRows(runner, database, sql)).length === 0) return;
  throw createLoadError(
    `the dump of database ${target} was taken before an import's cutover, so it lacks the source's sequence values. Load a dump that was taken after the cutover`,
    'BeforeCutover',
  );
}

/** The swap terminates TimescaleDB's job scheduler, which does not restart automatically. */
async function restartJobs(database: string, { runner, note }: StagingOptions): Promise<void> {
  await runSql(runner, database, END_TIMESCALEDB_RESTORE_SQL).catch((error: unknown) => {
    note(
      `Could not connect to the loaded database ${database}. If it uses TimescaleDB, run timescaledb_post_restore() to start its jobs: ${errorMessage(error)}`,
    );
  });
}
