/** The SQL work before and after pg_upgrade. */
import { runPostgresClient } from '../../adapters/postgres/clients';
import { inspectDatabases } from '../../adapters/postgres/contents';
import {
  withLocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  describeLogicalSlotObstacle,
  findCollationObstacle,
} from '../../core/migration/major-upgrade/readiness';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { type InstanceSettings } from '../../core/model/protocol';
import { truncate } from '../../core/base/truncate';

const QUERY_MAX_MS = 60_000;
const UPDATE_MAX_MS = 3_600_000;
const MAX_WARNINGS = 5;
/** From this version on, pg_upgrade carries over most planner statistics. */
const KEEPS_STATISTICS_SINCE = 18;

const OBSTACLES: readonly (readonly [query: string, describe: (name: string) => string])[] = [
  [
    'select subname as name from pg_subscription',
    (name) => `subscription ${name} would miss changes if the upgrade were undone. Drop it`,
  ],
  [
    "select slot_name as name from pg_replication_slots where slot_type = 'logical'",
    describeLogicalSlotObstacle,
  ],
];

const DATABASES_SQL = 'select datname as name from pg_database where datallowconn order by 1';
const OUTDATED_EXTENSIONS_SQL = `
select name from pg_available_extensions where installed_version <> default_version order by 1`;

/** Uses a new session, because TimescaleDB can be updated only by a session's first statement. */
async function queryNames(
  address: LocalPostgresAddress,
  text: string,
  timeoutMs = QUERY_MAX_MS,
): Promise<readonly string[]> {
  return await withLocalConnection(address, async (connection) => {
    return (await connection.query<{ name: string }>(text, { timeoutMs })).map(({ name }) => name);
  });
}

/** Throws if the server has objects that pgswarm cannot carry through an upgrade and its undo. */
export async function rejectUnsupportedObjects(address: LocalPostgresAddress): Promise<void> {
  for (const [query, describe] of OBSTACLES) {
    const [name] = await queryNames(address, query);
    if (name !== undefined) throw new OperatingError('refused', 'UpgradeFailed', describe(name));
  }
  const obstacle = findCollationObstacle((await inspectDatabases(address)).collations);
  if (obstacle !== null) throw new OperatingError('refused', 'UpgradeFailed', obstacle);
}

/** Updates the extensions whose version the spec does not fix. Returns the failures. */
export async function updateExtensions(
  server: LocalPostgresAddress,
  { databases = [] }: Pick<InstanceSettings, 'databases'>,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { socketDirectory, port } = server;
  const warnings: string[] = [];
  for (const database of await queryNames(server, DATABASES_SQL)) {
    const address = { socketDirectory, port, database };
    const declared = databases.find(({ name }) => name === database)?.extensions ?? [];
    for (const name of await queryNames(address, OUTDATED_EXTENSIONS_SQL)) {
      signal.throwIfAborted();
      if (declared.some((each) => each.startsWith(`${name}=`))) continue;
      const statement = `alter extension ${quoteSqlIdentifier(name)} update`;
      await queryNames(address, statement, UPDATE_MAX_MS).catch((error: unknown) => {
        const text = `could not update extension ${name} in database ${database}: ${errorMessage(error)}`;
        warnings.push(truncate(text));
      });
    }
  }
  const omitted = warnings.length - MAX_WARNINGS;
  if (omitted <= 0) return warnings;
  return [...warnings.slice(0, MAX_WARNINGS), `${omitted} more extensions could not be updated`];
}

/** Rebuilds the statistics, as described in the manual of pg_upgrade. Returns the failures. */
export async function refreshStatistics(
  { socketDirectory, port, majorVersion }: LocalPostgresAddress & { readonly majorVersion: number },
  options: { readonly binDirectory: string; readonly signal: AbortSignal },
): Promise<readonly string[]> {
  const server = ['--host', socketDirectory, '--port', String(port), '--username', 'postgres'];
  const passes =
    majorVersion >= KEEPS_STATISTICS_SINCE
      ? [['--analyze-in-stages', '--missing-stats-only'], ['--analyze-only']]
      : [['--analyze-in-stages']];
  // No standby may exist yet, so commits must not wait for one.
  const settings = { synchronous_commit: 'local' };
  try {
    for (const pass of passes) {
      await runPostgresClient('vacuumdb', [...server, '--all', ...pass], { ...options, settings });
    }
    return [];
  } catch (error) {
    options.signal.throwIfAborted();
    // If the server has stopped, this query throws, and the caller can retry.
    await queryNames({ socketDirectory, port }, DATABASES_SQL);
    return [truncate(`could not refresh the statistics; run ANALYZE: ${errorMessage(error)}`)];
  }
}
