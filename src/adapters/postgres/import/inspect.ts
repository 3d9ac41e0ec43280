/** Reads what an import needs to know about its source. Nothing is modified. */
import { OperatingError } from '../../../core/base/errors';
import { findVersionObstacle } from '../../../core/migration/import/obstacles';
import {
  type ExcludedObjects,
  type Exclusions,
  type InspectedDatabase,
  type InspectedSource,
  type SourceContents,
  type SourceDatabase,
  type SourceMembership,
  type SourceRole,
  type SourceServer,
  type SourceSetting,
  type SourceTable,
} from '../../../core/migration/import/source';
import { type SourceAddress } from '../../../core/migration/import/source-address';
import { type SessionFactory, type SqlSession } from './session';
import {
  buildRolesSql,
  CONTENTS_SQL,
  DATABASES_SQL,
  EXCLUDED_OBJECTS_SQL,
  MEMBERSHIPS_SQL,
  PARAMETERS_SQL,
  SERVER_SQL,
  SETTINGS_SQL,
  TABLES_SQL,
} from './sql';

export interface InspectionRequest {
  readonly address: SourceAddress;
  readonly targetVersion: number;
  /** Undefined to select all databases. */
  readonly databases: readonly string[] | undefined;
  readonly exclusions: Exclusions;
  /** Returns a database's slot name. A slot from an earlier attempt counts as free. */
  readonly slotOf: (database: string) => string;
}

/** PostgreSQL's templates, and the internal databases of managed services. */
const SKIPPED_DATABASE = /^(template[01]|rdsadmin|cloudsqladmin|azure_(maintenance|sys))$/;

export function refuseImport(obstacles: readonly string[]): never {
  const message = `could not import the source: ${obstacles.join('. Also, ')}`;
  throw new OperatingError('refused', 'ImportRefused', message);
}

export async function inspectSource(
  sessions: SessionFactory,
  { address, targetVersion, databases: wanted, exclusions, slotOf }: InspectionRequest,
): Promise<InspectedSource> {
  // An unconfigured session is needed to see the server's own settings.
  const plain = await sessions.connectToSource(address, address.database);
  const { version } = await plain.one<{ version: number }>(
    "select pg_catalog.current_setting('server_version_num')::int as version",
  );
  const obstacle = findVersionObstacle(version, targetVersion);
  if (obstacle !== null) refuseImport([obstacle]);
  const parameters = await plain.query<{ name: string; value: string }>(PARAMETERS_SQL);
  plain.close();

  const session = await sessions.openSource(address, address.database);
  const all = await session.query<SourceDatabase>(DATABASES_SQL);
  const selected = selectDatabases(all, wanted);
  const server = await readServer(
    session,
    selected.map(({ name }) => slotOf(name)),
  );
  const globals = {
    roles: await readRoles(session, server),
    memberships: await session.query<SourceMembership>(MEMBERSHIPS_SQL),
    settings: await session.query<SourceSetting>(SETTINGS_SQL),
  };
  session.close();
  const databases: InspectedDatabase[] = [];
  for (const database of selected) {
    const inside = await sessions.openSource(address, database.name);
    const inspected = await inspectDatabase(inside, database, exclusions);
    inside.close();
    const isUnused = wanted === undefined && database.name === 'postgres' && inspected.isEmpty;
    if (!isUnused) databases.push(inspected);
  }
  const connectable = all.filter(({ canConnect }) => canConnect).map(({ name }) => name);
  return { server, ...globals, parameters, databases, connectable };
}

function selectDatabases(
  all: readonly SourceDatabase[],
  wanted: readonly string[] | undefined,
): readonly SourceDatabase[] {
  const usable = all.filter(({ name }) => !SKIPPED_DATABASE.test(name));
  const selected = usable.filter(({ name }) => wanted?.includes(name) ?? true);
  const obstacles = [
    ...(wanted ?? [])
      .filter((name) => usable.every((each) => each.name !== name))
      .map((name) => `database ${name} does not exist on the source or cannot be imported`),
    ...selected
      .filter(({ canConnect }) => !canConnect)
      .map(
        ({ name }) =>
          `database ${name} does not accept connections from this role; allow them, or list the other databases in bootstrap.import.databases`,
      ),
  ];
  return obstacles.length === 0 ? selected : refuseImport(obstacles);
}

export const readServer = async (
  session: SqlSession,
  ownSlots: readonly string[] = [],
): Promise<SourceServer> => await session.one(SERVER_SQL, [ownSlots]);

export const readRoles = async (
  session: SqlSession,
  { canReadPasswords }: SourceServer,
): Promise<readonly SourceRole[]> => await session.query(buildRolesSql(canReadPasswords));

export async function inspectDatabase(
  session: SqlSession,
  database: SourceDatabase,
  exclusions: Exclusions,
): Promise<InspectedDatabase> {
  const excluded = await session.one<ExcludedObjects>(EXCLUDED_OBJECTS_SQL, [exclusions]);
  return {
    ...database,
    ...(await session.one<SourceContents>(CONTENTS_SQL, [excluded])),
    tables: await session.query<SourceTable>(TABLES_SQL, [excluded]),
    excluded,
  };
}
