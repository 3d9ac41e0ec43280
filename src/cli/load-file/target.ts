/** The steps that prepare and describe a file's temporary database, whatever the format. */
import { DATABASES_SQL } from '../../adapters/postgres/import/sql';
import { createLoadError, queryRows, runSql } from '../../adapters/postgres/load/client';
import {
  ADMIN_DATABASE,
  type Staging,
  type StagingOptions,
} from '../../adapters/postgres/load/staging';
import { CONTENTS_SUMMARY_SQL, UNREADABLE_TABLES_SQL } from '../../core/databases/dump-file/sql';
import { type SourceDatabase } from '../../core/migration/import/source';
import { quoteSqlIdentifier } from '../../core/databases/declared';

export interface LoadFileOptions extends StagingOptions {
  /** Receives the contents for which the file names no database. */
  readonly database: string;
  /** Whether the user chose `database`, which then also renames a file's only database. */
  readonly isDatabaseChosen: boolean;
  readonly keepsOwners: boolean;
  /** Whether the contents of template1 may be omitted. */
  readonly acceptsDataLoss?: boolean;
  readonly allowsSuperusers: boolean;
  /** The databases whose locale is declared in the cluster file. */
  readonly fixedLocales?: readonly string[];
  /** Receives the columns of each database whose values an earlier major version computed. */
  readonly onOutdatedColumns?: (names: readonly string[]) => void;
}

/**
 * A dump that selected no table, or only large objects, looks like that of an empty database. The
 * result of the load is therefore checked instead of the file.
 */
export async function assertKeepsTables(
  staged: string,
  staging: Staging,
  { runner, database }: LoadFileOptions,
): Promise<void> {
  const hasTables = async (name: string): Promise<boolean> =>
    (await queryRows<{ tables: number }>(runner, name, CONTENTS_SUMMARY_SQL))[0]?.tables !== 0;
  if (await hasTables(staged)) return;
  const databases = await queryRows<SourceDatabase>(runner, ADMIN_DATABASE, DATABASES_SQL);
  if (!databases.some(({ name, canConnect }) => name === database && canConnect)) return;
  if ((await staging.isEmpty(database)) || !(await hasTables(database))) return;
  throw createLoadError(
    `it has no tables, so it would remove all tables of database ${database}; check the options of pg_dump, or choose a new database with --database`,
  );
}

const describeLocale = ({ provider, locale, collate, encoding }: SourceDatabase): string =>
  `${provider === 'i' ? 'ICU ' : ''}locale ${locale ?? collate} and encoding ${encoding}`;

/** `because` says what chose the locale, and is null if nothing did. */
export async function noteSortOrder(
  staged: string,
  name: string,
  because: string | null,
  { runner, note }: LoadFileOptions,
): Promise<void> {
  const databases = await queryRows<SourceDatabase>(runner, ADMIN_DATABASE, DATABASES_SQL);
  const [after, before] = [staged, name].map((wanted) =>
    databases
      .filter((each) => each.name === wanted)
      .map(describeLocale)
      .join(),
  );
  const change = before === '' || before === after ? '' : `, instead of ${before}`;
  note(
    `${because ?? 'The file records no sort order'}, so database ${name} has ${after}${change}.`,
  );
}

export async function noteUnreadableTables(
  staged: string,
  { runner, note }: LoadFileOptions,
): Promise<void> {
  const tables = await queryRows<{ name: string; owner: string }>(
    runner,
    staged,
    UNREADABLE_TABLES_SQL,
  );
  const [first] = tables;
  if (first === undefined) return;
  const others = tables.length === 1 ? '' : ` and ${tables.length - 1} more`;
  note(
    `Role ${first.owner} cannot read table ${first.name}${others}, because postgres is the owner. To change that, load the file with --no-owner.`,
  );
}

const TABLE_OWNERS_SQL = `
select distinct rolname as name from pg_class c join pg_roles r on r.oid = relowner
 where relkind in ('r', 'p') and c.oid >= 16384 and not rolsuper`;

/** SQL without CREATE DATABASE names no owner, but only the owner can create tables in `public`. */
export async function adoptTableOwner(
  staged: string,
  { runner, note, owner, database }: LoadFileOptions,
): Promise<void> {
  const [only, ...others] = await queryRows<{ name: string }>(runner, staged, TABLE_OWNERS_SQL);
  if (only === undefined || others.length > 0 || only.name === owner) return;
  await runSql(
    runner,
    staged,
    `alter database ${staged} owner to ${quoteSqlIdentifier(only.name)}`,
  );
  note(
    `The file names no owner for database ${database}, so it belongs to ${only.name}, who owns its tables.`,
  );
}
