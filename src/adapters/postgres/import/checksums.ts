/** Compares the rows and definitions of an import's source and target. */
import { createHash } from 'node:crypto';
import { OperatingError } from '../../../core/base/errors';
import { NO_EXCLUSIONS } from '../../../core/migration/import/exclusions';
import { type SourceTable } from '../../../core/migration/import/source';
import { type SqlSession } from './session';
import { buildChecksumSql, EXTENSION_TABLES_SQL, FINGERPRINT_SQL } from './sql';

export type ComparedTable = Pick<SourceTable, 'name' | 'columns'> &
  Partial<Pick<SourceTable, 'hasIndexFunctions'>>;

export interface TableChecksum {
  readonly rows: number;
  readonly checksum: string;
}

/** Checksums of a database's definitions, by kind of object. */
export type Fingerprint = Readonly<Record<string, string>>;

/**
 * Makes a session print floating-point numbers as the source does. Before PostgreSQL 12, only the
 * rounded format matches that of later versions.
 */
export async function matchFloatFormat(session: SqlSession, sourceVersion: number): Promise<void> {
  await session.query(`set extra_float_digits = ${sourceVersion >= 120_000 ? 1 : 0}`);
}

const ROW_HASHES = {
  md5: buildChecksumSql,
  native: (text: string) =>
    `coalesce(pg_catalog.sum(pg_catalog.hashtextextended(${text} collate pg_catalog."C", 0::bigint)), 0)::pg_catalog.text`,
};

export type RowHash = keyof typeof ROW_HASHES;

const HAS_NATIVE_HASH_SQL = "select where to_regproc('hashtextextended') is not null";
const NATIVE_HASH_SAMPLE_SQL = `
select ${ROW_HASHES.native('repeat(n::text, n)')} as checksum from generate_series(1, 30) n`;

/**
 * PostgreSQL's own 64-bit hash is much cheaper than MD5. However, PostgreSQL 10 lacks it, and its
 * result depends on the CPU's byte order, so both servers must first agree on a sample.
 */
export async function chooseRowHash(source: SqlSession, target: SqlSession): Promise<RowHash> {
  if ((await source.query(HAS_NATIVE_HASH_SQL)).length === 0) return 'md5';
  const sample = async (session: SqlSession): Promise<string> =>
    (await session.one<{ checksum: string }>(NATIVE_HASH_SAMPLE_SQL)).checksum;
  return (await sample(source)) === (await sample(target)) ? 'native' : 'md5';
}

export async function computeTableChecksum(
  session: SqlSession,
  table: ComparedTable,
  hash: RowHash,
): Promise<TableChecksum> {
  const { name, columns, hasIndexFunctions } = table;
  if (hasIndexFunctions === true) return await hashCopiedRows(session, table);
  return await session.one<TableChecksum>(
    `select pg_catalog.count(*) as rows, ${ROW_HASHES[hash](`row(${columns})::pg_catalog.text`)} as checksum from only ${name}`,
  );
}

/** Reads a table without the planner, which calls the functions in its indexes as the current role. */
export const buildCopyOutSql = (name: string, columns: string, encoding: string): string =>
  `copy ${name} ${columns === '' ? '' : `(${columns})`} to stdout (encoding '${encoding}')`;

const LINE_FEED = 10;

async function hashCopiedRows(
  session: SqlSession,
  { name, columns }: ComparedTable,
): Promise<TableChecksum> {
  let [rows, sum, row] = [0, 0n, createHash('sha1')];
  const chunks: AsyncIterable<Buffer> = session.copyOut(
    buildCopyOutSql(name, columns, 'SQL_ASCII'),
  );
  for await (const chunk of chunks) {
    let start = 0;
    for (let end = chunk.indexOf(LINE_FEED); end >= 0; end = chunk.indexOf(LINE_FEED, start)) {
      sum += row.update(chunk.subarray(start, end)).digest().readBigUInt64BE();
      [rows, start, row] = [rows + 1, end + 1, createHash('sha1')];
    }
    row.update(chunk.subarray(start));
  }
  return { rows, checksum: String(sum) };
}

export const haveSameRows = (source: TableChecksum, target: TableChecksum): boolean =>
  source.rows === target.rows && source.checksum === target.checksum;

export function assertSameRows(
  subject: string,
  source: TableChecksum | undefined,
  target: TableChecksum | undefined,
): void {
  if (source === undefined || target === undefined) throw new Error(`${subject} was not compared`);
  if (haveSameRows(source, target)) return;
  const difference =
    source.rows === target.rows
      ? 'its rows differ from those on the source'
      : `it has ${target.rows} rows, but ${source.rows} on the source`;
  const message = `could not verify the copy of ${subject}: ${difference}`;
  throw new OperatingError('refused', 'ImportDiffers', message);
}

export const readFingerprint = async (
  session: SqlSession,
  excluded = NO_EXCLUSIONS,
): Promise<Fingerprint> => await session.one(FINGERPRINT_SQL, [excluded]);

/** Computes checksums of the extensions' own tables, whose changes are not replicated. */
export async function readExtensionFingerprint(
  session: SqlSession,
  excluded = NO_EXCLUSIONS,
): Promise<Fingerprint> {
  const entries: (readonly [string, string])[] = [];
  for (const table of await session.query<ComparedTable>(EXTENSION_TABLES_SQL, [excluded])) {
    // Fingerprints are stored, so they always use the same hash.
    const { checksum } = await computeTableChecksum(session, table, 'md5');
    entries.push([`the rows of ${table.name}`, checksum]);
  }
  return Object.fromEntries(entries);
}

/** Returns the kinds of objects in `current` that differ from `copied`. */
export const listChanges = (copied: Fingerprint, current: Fingerprint): readonly string[] =>
  Object.keys(current).filter((kind) => copied[kind] !== current[kind]);
