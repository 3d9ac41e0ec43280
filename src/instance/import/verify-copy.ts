/** Compares a copied database with the source's snapshot, and prepares it for queries. */
import { runPostgresClient } from '../../adapters/postgres/clients';
import {
  assertSameRows,
  computeTableChecksum,
  matchFloatFormat,
  type ComparedTable,
  type RowHash,
  type TableChecksum,
} from '../../adapters/postgres/import/checksums';
import { type SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { type NewDataDirectoryOptions } from '../../adapters/postgres/new-data-directory';
import { describeUnreadableTables } from '../../core/migration/import/notes';
import { type InspectedDatabase, type SourceServer } from '../../core/migration/import/source';
import { renderConninfo } from '../../core/migration/import/source-address';
import { type ImportSpec } from '../../core/model/types/import';
import { type StagingAddress } from './staging-server';

export interface VerificationContext extends NewDataDirectoryOptions {
  readonly server: SourceServer;
  readonly target: StagingAddress;
  readonly spec: ImportSpec;
  readonly onNotes: (notes: readonly string[]) => void;
}

export interface SourceChecksums {
  readonly hash: RowHash;
  readonly expected: ReadonlyMap<string, TableChecksum>;
}

const UNREADABLE_TABLES_SQL = `select name from unnest($1::text[]) name, pg_roles r
  where rolname = $2 and not has_table_privilege(r.oid, name, 'select') order by 1`;

export async function verifyCopy(
  context: VerificationContext,
  sessions: SessionFactory,
  copied: InspectedDatabase,
  { hash, expected }: SourceChecksums,
): Promise<void> {
  context.onProgress(`verifying and analyzing database ${copied.name}`);
  const openTarget = async (): Promise<SqlSession> =>
    await sessions.openTarget(context.target, copied.name);
  const [actual] = await Promise.all([
    computeChecksums(context, copied.tables, hash, openTarget),
    freezeAndAnalyze(context, copied.name),
  ]);
  for (const { name } of copied.tables) {
    assertSameRows(`${name} in ${copied.name}`, expected.get(name), actual.get(name));
  }
  const target = await openTarget();
  const objects = await target.one<TableChecksum>(
    "select count(*) as rows, '' as checksum from pg_largeobject_metadata",
  );
  assertSameRows(
    `the large objects in ${copied.name}`,
    { rows: copied.largeObjects, checksum: '' },
    objects,
  );
  const { user } = context.server;
  const unreadable = await target.query<{ name: string }>(UNREADABLE_TABLES_SQL, [
    copied.tables.map(({ name }) => name),
    user,
  ]);
  context.onNotes(
    describeUnreadableTables(
      user,
      unreadable.map(({ name }) => name),
    ),
  );
}

export async function computeChecksums(
  { spec: { jobs }, server }: VerificationContext,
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
  { target, binDirectory, signal, spec: { jobs } }: VerificationContext,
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
