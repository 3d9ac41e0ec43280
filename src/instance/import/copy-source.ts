/**
 * Fills a new data directory from a running PostgreSQL server. All checks run before the source is
 * read or changed, and a failure leaves nothing behind on either side.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { DatabaseError } from 'pg';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { type Log } from '../../adapters/log';
import { inspectSource, refuseImport } from '../../adapters/postgres/import/inspect';
import {
  dropPublication,
  dropSlot,
  replicationObjectName,
} from '../../adapters/postgres/import/replication';
import { SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { type NewDataDirectoryOptions } from '../../adapters/postgres/new-data-directory';
import { buildScramVerifier } from '../../adapters/postgres/scram';
import { errorMessage } from '../../core/base/errors';
import {
  buildCreateDatabaseStatement,
  buildDatabasePropertyStatements,
  buildSettingStatement,
  listImportedSettings,
} from '../../core/migration/import/database-statements';
import { listExclusions } from '../../core/migration/import/exclusions';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { buildCopiedColumnsSql } from '../../adapters/postgres/outdated-objects-sql';
import { truncateNames } from '../../core/migration/major-upgrade/recomputation';
import { buildImportNotes, estimateImportBytes } from '../../core/migration/import/notes';
import {
  chooseControlDatabase,
  findCopyObstacles,
  findFollowObstacles,
  findMissingExtensions,
  listSome,
} from '../../core/migration/import/obstacles';
import {
  buildImportedPasswordStatements,
  buildImportedRoleStatements,
  isImportedRole,
} from '../../core/migration/import/role-statements';
import { type ImportTarget, type InspectedSource } from '../../core/migration/import/source';
import { type ImportSpec } from '../../core/model/types/import';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { requireDiskSpace } from '../backup/disk-space';
import { copyDatabase, checkSchemaRestore, type CopyContext } from './copy-database';
import { IMPORT_MANIFEST, type FollowedSource } from '../../adapters/stored/import-manifest';
import { type SourceAccess } from './source-access';
import { findSourceChanges, type CopiedSnapshot } from './source-changes';
import { withStagingServer } from './staging-server';

export interface CopySourceOptions extends NewDataDirectoryOptions {
  readonly cluster: string;
  readonly spec: ImportSpec;
  readonly access: SourceAccess;
  readonly target: ImportTarget;
  readonly log: Log;
  /** Called when the checks have passed and the copy begins. */
  readonly onChecked: (notes: readonly string[]) => void;
}

const CLEANUP_TIMEOUT_MS = 20_000;
const SLOT_RELEASE_TIMEOUT_MS = 5000;

export async function copySource(options: CopySourceOptions): Promise<void> {
  const { directory, spec, target, signal } = options;
  const source = await checkSource(options);
  try {
    await withStagingServer(options, target.parameters, async (address) => {
      const inTarget = async <T>(use: (admin: SqlSession) => Promise<T>): Promise<T> =>
        await SessionFactory.use(
          signal,
          async (sessions) => await use(await sessions.openTarget(address, 'template1')),
        );
      await inTarget(async (admin) => await createGlobals(options, source, admin));
      const notes = buildImportNotes(source, target, spec);
      options.onChecked(notes);
      const grants = new Set<string>();
      const found = new Set<string>();
      const context = {
        ...options,
        server: source.server,
        target: address,
        onSkippedGrant: (reason: string) => grants.add(reason),
        onNotes: (texts: readonly string[]) => {
          for (const text of texts) found.add(text);
        },
      };
      for (const database of source.databases) {
        await checkSchemaRestore(context, database);
        await inTarget(async (admin) => {
          await admin.query(`drop database ${quoteSqlIdentifier(database.name)} with (force)`);
          await admin.query(buildCreateDatabaseStatement(database, chooseLocale(source, spec)));
        });
      }
      const databases = await copyDatabases(options, source, context);
      const outdated = await listOutdatedColumns(options, source, address);
      const skipped = await inTarget(async (admin) => await applyProperties(source, admin));
      const sourceChange = spec.follow
        ? null
        : await describeSourceChange(options, source, context, databases);
      await IMPORT_MANIFEST.write(directory, {
        sourceChange,
        notes: [...notes, ...skipped, ...describeSkippedGrants([...grants]), ...found],
        outdatedColumns: outdated.length === 0 ? null : truncateNames(outdated),
        followed: spec.follow ? describeFollowed(source, databases, options) : null,
      });
    });
  } catch (error) {
    if (spec.follow) await cleanUpSource(options, source);
    if (!signal.aborted) {
      for (const name of await readdir(directory)) await removeLargeTree(join(directory, name));
    }
    throw error;
  }
}

async function listOutdatedColumns(
  { target, signal }: CopySourceOptions,
  { server, databases }: InspectedSource,
  address: LocalPostgresAddress & { readonly majorVersion: number },
): Promise<readonly string[]> {
  const sql = buildCopiedColumnsSql(Math.floor(server.versionNumber / 10_000), target.majorVersion);
  const names: string[] = [];
  for (const { name: database } of databases) {
    const rows = await SessionFactory.use(signal, async (sessions) =>
      (await sessions.openTarget(address, database)).query<{ name: string }>(sql),
    );
    names.push(...rows.map(({ name }) => `${database}: ${name}`));
  }
  return names;
}

/** Returns null only if the source is known to be unchanged. An error does not discard the copy. */
async function describeSourceChange(
  options: CopySourceOptions,
  source: InspectedSource,
  context: CopyContext,
  snapshots: readonly CopiedSnapshot[],
): Promise<string | null> {
  const written = 'the source was written to during the copy';
  const listGlobals = ({ roles, databases }: InspectedSource): string =>
    JSON.stringify([
      roles.filter(({ name }) => isImportedRole(name)),
      databases.map(({ name }) => name),
    ]);
  try {
    options.onProgress('checking that the source has not changed');
    for (const snapshot of snapshots) {
      const changes = await SessionFactory.use(
        options.signal,
        async (sessions) => await findSourceChanges(context, sessions, snapshot),
      );
      if (changes.length > 0) {
        return `${written} (database ${snapshot.database.name}: ${listSome(changes)})`;
      }
    }
    const isSame = listGlobals(await inspect(options)) === listGlobals(source);
    return isSame ? null : `${written} (its roles or its list of databases)`;
  } catch (error) {
    options.signal.throwIfAborted();
    return `the source could not be checked for writes during the copy (${errorMessage(error)})`;
  }
}

const inspect = async ({
  cluster,
  spec,
  access,
  target,
  signal,
}: CopySourceOptions): Promise<InspectedSource> =>
  await SessionFactory.use(
    signal,
    async (sessions) =>
      await inspectSource(sessions, {
        address: access.address,
        targetVersion: target.majorVersion,
        databases: spec.databases,
        exclusions: listExclusions(spec),
        slotOf: (database) => replicationObjectName(cluster, database),
      }),
  );

async function checkSource(options: CopySourceOptions): Promise<InspectedSource> {
  const { spec, target, directory } = options;
  const source = await inspect(options);
  const obstacles = [
    ...findCopyObstacles(source),
    ...(spec.follow ? findFollowObstacles(source, target) : []),
  ];
  if (obstacles.length > 0) refuseImport(obstacles);
  await requireDiskSpace(directory, {
    errorPrefix: 'could not import the source',
    volumeLabel: 'the data volume',
    bytes: estimateImportBytes(source),
    hint: 'Enlarge the volume, or select fewer databases',
  });
  return source;
}

/** Creates the roles and the empty databases, which also shows whether the locales exist. */
async function createGlobals(
  { spec, target, access: { address } }: CopySourceOptions,
  source: InspectedSource,
  admin: SqlSession,
): Promise<void> {
  const { user: name, password } = address;
  const login = password === '' ? null : { name, verifier: buildScramVerifier(password) };
  for (const statement of [
    ...buildImportedRoleStatements(source, target),
    ...buildImportedPasswordStatements(source.roles, login, target.allowsMd5Passwords),
  ]) {
    await admin.query(statement);
  }
  const available = await admin.query<{ name: string }>('select name from pg_available_extensions');
  const obstacles = [
    ...findMissingExtensions(
      source,
      available.map((each) => each.name),
    ),
  ];
  const choice = chooseLocale(source, spec);
  for (const database of source.databases) {
    if (database.name === 'postgres') await admin.query('drop database postgres');
    const refusal = await tryStatement(admin, buildCreateDatabaseStatement(database, choice));
    if (refusal === null) continue;
    obstacles.push(
      `database ${database.name} cannot be created (${refusal}); add its locale to the image, or set bootstrap.import.locale`,
    );
  }
  if (obstacles.length > 0) refuseImport(obstacles);
}

const chooseLocale = ({ server }: InspectedSource, { locale }: ImportSpec) => ({
  usesMusl: server.usesMusl,
  locale,
});

const describeSkippedGrants = (reasons: readonly string[]): readonly string[] =>
  reasons.length === 0
    ? []
    : [
        `Privileges on objects of changed or excluded extensions are left out: ${listSome(reasons)}.`,
      ];

/** Returns PostgreSQL's error message if it rejects the statement. */
async function tryStatement(session: SqlSession, statement: string): Promise<string | null> {
  try {
    await session.query(statement);
    return null;
  } catch (error) {
    if (error instanceof DatabaseError && error.severity === 'ERROR') return error.message;
    throw error;
  }
}

async function copyDatabases(
  options: CopySourceOptions,
  source: InspectedSource,
  context: CopyContext,
): Promise<readonly CopiedSnapshot[]> {
  const { cluster, spec, signal } = options;
  if (spec.follow) await removeReplicationObjects(options, source, signal);
  const copied: CopiedSnapshot[] = [];
  for (const database of source.databases) {
    const name = replicationObjectName(cluster, database.name);
    copied.push(await copyDatabase(context, database, spec.follow ? name : null));
  }
  return copied;
}

/** Returns a note about the settings that the new server does not accept. */
async function applyProperties(
  source: InspectedSource,
  admin: SqlSession,
): Promise<readonly string[]> {
  for (const statement of source.databases.flatMap(buildDatabasePropertyStatements)) {
    await admin.query(statement);
  }
  const skipped: string[] = [];
  for (const setting of listImportedSettings(source)) {
    if ((await tryStatement(admin, buildSettingStatement(setting))) === null) continue;
    skipped.push(`${setting.name} (${setting.role ?? setting.database ?? 'all roles'})`);
  }
  return skipped.length === 0
    ? []
    : [`PostgreSQL rejected these role or database settings: ${listSome(skipped)}.`];
}

const describeFollowed = (
  source: InspectedSource,
  snapshots: readonly CopiedSnapshot[],
  { cluster, spec, target }: CopySourceOptions,
): FollowedSource => ({
  keepsMd5Passwords: target.allowsMd5Passwords,
  exclusions: listExclusions(spec),
  controlDatabase: chooseControlDatabase(source) ?? '',
  databases: snapshots.map(({ database: { name, excluded }, fingerprint }) => ({
    database: name,
    name: replicationObjectName(cluster, name),
    fingerprint,
    excluded: { schemas: excluded.schemas, extensions: excluded.extensions },
  })),
  knownDatabases: spec.databases === undefined ? source.connectable : null,
});

async function removeReplicationObjects(
  { cluster, access }: CopySourceOptions,
  { databases }: InspectedSource,
  signal: AbortSignal,
): Promise<void> {
  await SessionFactory.use(signal, async (sessions) => {
    for (const { name: database } of databases) {
      const name = replicationObjectName(cluster, database);
      const session = await sessions.openSource(access.address, database);
      await dropSlot(session, name, SLOT_RELEASE_TIMEOUT_MS);
      await dropPublication(session, name);
      session.close();
    }
  });
}

/** Also runs after an abort, because an unused slot would fill the source's disk with WAL. */
async function cleanUpSource(options: CopySourceOptions, source: InspectedSource): Promise<void> {
  try {
    await removeReplicationObjects(options, source, AbortSignal.timeout(CLEANUP_TIMEOUT_MS));
  } catch (error) {
    options.log.error('Could not remove the slots and publications from the import source', {
      error: errorMessage(error),
    });
  }
}
