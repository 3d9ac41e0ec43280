/** Replaces the rows of a table in the copy with those on the source. */
import { pipeline } from 'node:stream/promises';
import { quoteSqlLiteral } from '../../../core/postgres/declared';
import { buildCopyOutSql } from './checksums';
import { type SqlSession } from './session';

interface TargetTable {
  readonly owner: string;
  readonly encoding: string;
  readonly isReferenced: boolean;
  readonly forcesRowSecurity: boolean;
  readonly columns: readonly { readonly name: string; readonly type: string }[];
}

const TARGET_TABLE_SQL = `
select relowner::regrole::text as owner, current_setting('server_encoding') as encoding,
       exists (select from pg_constraint where confrelid = c.oid) as "isReferenced",
       relforcerowsecurity as "forcesRowSecurity",
       (select coalesce(json_agg(json_build_object('name', quote_ident(attname), 'type', format_type(atttypid, atttypmod))
                                 order by attnum), '[]')
          from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
  from pg_class c where oid = $1::regclass`;

/** The target must suspend triggers and foreign keys. After an error, close both sessions. */
export async function copyTable(
  source: SqlSession,
  target: SqlSession,
  name: string,
): Promise<void> {
  const table = await target.one<TargetTable>(TARGET_TABLE_SQL, [name]);
  const names = table.columns.map((column) => column.name).join(', ');
  // Without a conversion, even invalid text in a SQL_ASCII database is copied.
  const options = `(encoding ${quoteSqlLiteral(table.encoding)})`;
  await Promise.all([
    source.query('begin read only; set local extra_float_digits = 3'),
    target.query(
      `begin; create temporary table late (${table.columns.map((column) => `${column.name} text`).join(', ')})`,
    ),
  ]);
  await pipeline(
    source.copyOut(buildCopyOutSql(name, names, table.encoding)),
    target.copyIn(`copy pg_temp.late from stdin ${options}`),
  );
  await Promise.all([source.query('commit'), target.query(buildInsertSql(name, table))]);
}

/**
 * Constraints and index expressions can call the owner's code. In a SECURITY DEFINER function, that
 * code cannot return to the superuser's role. Whatever it leaves in the session is then discarded.
 */
function buildInsertSql(
  name: string,
  { owner, columns, isReferenced, forcesRowSecurity }: TargetTable,
): string {
  const list = columns.length === 0 ? '' : `(${columns.map((column) => column.name).join(', ')})`;
  const values = columns.map((column) => `${column.name}::${column.type}`).join(', ');
  const body = `begin
    insert into ${name} ${list} overriding system value select ${values} from pg_temp.late;
    set constraints all immediate;
  end`;
  const force = (prefix: string): string =>
    forcesRowSecurity ? `alter table ${name} ${prefix} force row level security;` : '';
  return `${force('no')}
    ${isReferenced ? 'delete from' : 'truncate'} only ${name};
    grant select on pg_temp.late to ${owner};
    create function pg_temp.fill() returns void language plpgsql security definer
      set search_path = public set xmloption = content as ${quoteSqlLiteral(body)};
    alter function pg_temp.fill() owner to ${owner};
    select pg_temp.fill();
    set search_path = pg_catalog; close all; ${force('')}
    commit; discard temp`;
}
