/** Finds the reasons why a source cannot be imported or followed, before anything is changed. */
import { replicationOriginLimit } from '../../postgres/limits';
import {
  type ImportTarget,
  type InspectedDatabase,
  type InspectedSource,
  type SourceServer,
  type SourceTable,
} from './source';

const MAX_LISTED = 5;

export const listSome = (names: readonly string[], limit = MAX_LISTED): string =>
  names.slice(0, limit).join(', ') +
  (names.length > limit ? ` and ${names.length - limit} more` : '');

const when = (isSo: boolean, text: string): readonly string[] => (isSo ? [text] : []);

function tablesWhere(
  { name: database, tables }: InspectedDatabase,
  matches: (table: SourceTable) => boolean,
  describe: (names: string) => string,
): readonly string[] {
  const names = tables.filter(matches).map(({ name }) => name);
  return when(names.length > 0, `in database ${database}, ${describe(listSome(names))}`);
}

/** Checks the version first, because the other queries need PostgreSQL 10. */
export function findVersionObstacle(versionNumber: number, targetVersion: number): string | null {
  const major = Math.floor(versionNumber / 10_000);
  if (major < 10) return 'the source is older than PostgreSQL 10';
  return major > targetVersion
    ? `the source runs PostgreSQL ${major}, which is newer than postgres.version (${targetVersion})`
    : null;
}

export const findCopyObstacles = ({ server, databases }: InspectedSource): readonly string[] => [
  ...when(databases.length === 0, 'the source has no database to import'),
  ...databases.flatMap((database) => [
    ...tablesWhere(
      database,
      ({ isReadable }) => !isReadable,
      (names) =>
        `${server.user} cannot read all rows of ${names}; use a role that has SELECT and is not subject to row-level security, or list their schemas in bootstrap.import.excludeSchemas`,
    ),
    ...tablesWhere(
      database,
      ({ isUnlogged }) => isUnlogged && server.isStandby,
      (names) => `a standby has no rows of unlogged tables (${names}); import from its primary`,
    ),
    ...tablesWhere(
      database,
      ({ hasOids }) => hasOids,
      (names) => `the OIDs of ${names} would be lost; run ALTER TABLE … SET WITHOUT OIDS first`,
    ),
    ...when(
      database.extensions.includes('timescaledb'),
      `database ${database.name} uses TimescaleDB, which cannot be imported; leave the database out, and load a dump of it with pgswarm load`,
    ),
  ]),
];

export function findMissingExtensions(
  { databases }: InspectedSource,
  available: readonly string[],
): readonly string[] {
  return databases.flatMap(({ name, extensions }) => {
    const missing = extensions.filter((extension) => !available.includes(extension));
    return when(
      missing.length > 0,
      `database ${name} uses extensions that the image lacks (${listSome(missing)}); add them with pgswarm image build --extensions if they exist for this PostgreSQL version, or list them in bootstrap.import.excludeExtensions`,
    );
  });
}

/**
 * Returns the database from which the imported ones are closed and reopened. PostgreSQL cannot
 * disallow connections to the current database.
 */
export function chooseControlDatabase({ connectable, databases }: InspectedSource): string | null {
  const others = connectable.filter((name) => databases.every((each) => each.name !== name));
  return ['postgres', 'template1', ...others].find((name) => others.includes(name)) ?? null;
}

export const findSynchronousObstacles = (server: SourceServer): readonly string[] =>
  when(
    server.synchronousStandbyNames.includes('*'),
    "the source would count the import as a synchronous standby, so a failover of the source could lose commits; replace * in synchronous_standby_names with the standbys' names",
  );

export function findFollowObstacles(
  source: InspectedSource,
  { parameters, majorVersion }: ImportTarget,
): readonly string[] {
  const { server, databases } = source;
  const count = databases.length;
  const origins = replicationOriginLimit(majorVersion);
  const limit = (name: string, fallback: number, spare: number): readonly string[] =>
    when(
      Number(parameters[name] ?? fallback) < count + spare,
      `following ${count} databases requires ${name} of at least ${count + spare} in postgres.parameters`,
    );
  return [
    ...when(server.isStandby, 'following requires the source to be a primary'),
    ...when(
      server.walLevel !== 'logical',
      'following requires wal_level = logical on the source, which takes a restart',
    ),
    ...findSynchronousObstacles(server),
    ...when(
      server.freeSlots < count,
      `following requires ${count} free replication slots on the source; raise max_replication_slots`,
    ),
    ...when(
      chooseControlDatabase(source) === null,
      `following requires that ${server.user} can connect to a database that is not imported, such as template1`,
    ),
    ...limit('max_logical_replication_workers', 4, 0),
    ...limit('max_worker_processes', 8, 1),
    ...limit(origins.name, origins.byDefault, 0),
    ...databases.flatMap((database) => findReplicationObstacles(database, server)),
  ];
}

export interface FollowedVersions {
  /** The source's `server_version_num`. */
  readonly source: number;
  /** The cluster's major version. */
  readonly target: number;
}

/**
 * Whether logical replication carries a table's changes without breaking its updates. The other tables
 * are copied during the cutover. Following suspends forced row-level security, which would reveal
 * rows to the owner's materialized views. Before PostgreSQL 16, an apply worker would call the owner's
 * functions as a superuser.
 */
export const canFollow = (table: SourceTable, { source, target }: FollowedVersions): boolean =>
  table.hasReplicaIdentity &&
  !table.isUnlogged &&
  !table.hasUnvalidatedDomain &&
  !table.hasIncomparableIdentity &&
  !(table.forcesRowSecurity && table.hasOwnerWithViews) &&
  !(table.hasGeneratedIdentity && source >= 180_000) &&
  !(table.callsUserFunctions && target < 16);

export interface IdentityChange {
  readonly table: string;
  /** Completes `ALTER TABLE … REPLICA IDENTITY`. */
  readonly identity: string;
}

/** A smaller table adds less than a second to the cutover. */
const MIN_BYTES_FOR_IDENTITY = 8 * 1024 ** 2;

/** Lists the large tables that lack only a replica identity to be followed. */
export const listIdentityChanges = (
  tables: readonly SourceTable[],
  versions: FollowedVersions,
): readonly IdentityChange[] =>
  tables.flatMap((table) =>
    table.possibleIdentity !== null &&
    table.bytes >= MIN_BYTES_FOR_IDENTITY &&
    canFollow({ ...table, hasReplicaIdentity: true }, versions)
      ? [{ table: table.name, identity: table.possibleIdentity }]
      : [],
  );

export const findReplicationObstacles = (
  database: InspectedDatabase,
  { user }: SourceServer,
): readonly string[] => [
  ...when(!database.isOwned, `following requires ${user} to own database ${database.name}`),
  ...when(
    database.publishesAllTables,
    `database ${database.name} has a publication FOR ALL TABLES, whose subscribers would fail on the table that following adds`,
  ),
  ...tablesWhere(
    database,
    ({ isOwned }) => !isOwned,
    (names) => `following requires ${user} to own ${names}`,
  ),
];
