/** Replaces the rows of a table in the copy with those on the source. */
import { pipeline } from 'node:stream/promises';
import { quoteSqlLiteral } from '../../../core/databases/declared';
import { buildCopyOutSql } from './checksums';
import { type SqlSession } from './session';

interface TargetTable {
  readonly owner: string;
  readonly encoding: string;
  readonly isReferenced: boolean;
  readonly rejectsDuplicates: boolean;
  readonly forcesRowSecurity: boolean;
  readonly columns: readonly { readonly name: string; readonly type: string }[];
}

const TARGET_TABLE_SQL = `
select relowner::regrole::text as owner, current_setting('server_encoding') as encoding,
       exists (select from pg_constraint where confrelid = c.oid) as "isReferenced",
       exists (select from pg_index where indrelid = c.oid and (indisunique or indisexclusion)) as "rejectsDuplicates",
       relforcerowsecurity as "forcesRowSecurity",
       (select coalesce(json_agg(json_build_object('name', quote_ident(attname), 'type', format_type(atttypid, atttypmod))
                                 order by attnum), '[]')
          from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
  from pg_class c where oid = $1::regclass`;

const UNVALIDATED_DOMAINS_SQL = `
select format('alter domain %s drop constraint %I;', contypid::regtype, conname),
       format('alter domain %1$s add constraint %2$I %3$s; comment on constraint %2$I on domain %1$s is %4$L;',
         contypid::regtype, conname, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint'))
  from pg_constraint where contypid <> 0 and not convalidated`;

/**
 * Old rows may violate a NOT VALID constraint. An inherited one cannot be dropped, so the table is
 * marked as having no checks instead. No other transaction sees these changes.
 */
const UNVALIDATED_CHECKS_SQL = `
select format('update pg_class set relchecks = 0 where oid = %s;', oid) as before,
       format('update pg_class set relchecks = %s where oid = %s;', relchecks, oid) as after
  from pg_class where oid = $1::regclass
   and oid in (select conrelid from pg_constraint where contype = 'c' and not convalidated)
union all
select format(statement, 'false', conrelid, conkey[1]), format(statement, 'true', conrelid, conkey[1])
  from pg_constraint, concat('update pg_attribute set attnotnull = %s where attrelid = %s and attnum = %s;') statement
 where conrelid = $1::regclass and contype = 'n' and not convalidated
union all ${UNVALIDATED_DOMAINS_SQL}`;

type Suspension = Readonly<Record<'before' | 'after', string>>;

/** Only a guess: it misses deletions, and misjudges subtransactions and rows of other epochs. */
const buildNewRowsSql = (name: string, columns: string, snapshot: string): string =>
  `(select ${columns} from only ${name}
     where not pg_catalog.txid_visible_in_snapshot(
       pg_catalog.int8pl(${(BigInt(parseInt(snapshot, 10)) >> 32n) << 32n}, xmin::pg_catalog.text::pg_catalog.int8),
       ${quoteSqlLiteral(snapshot)}))`;

/**
 * The target must suspend triggers and foreign keys. After an error, close both sessions. Returns the
 * source's snapshot, unless the table rejects duplicates. With such a snapshot as `since`, only newer
 * rows are added, and the caller must compare the tables.
 */
export async function copyTable(
  source: SqlSession,
  target: SqlSession,
  name: string,
  since?: string,
): Promise<string | null> {
  const table = await target.one<TargetTable>(TARGET_TABLE_SQL, [name]);
  const checks = await target.query<Suspension>(UNVALIDATED_CHECKS_SQL, [name]);
  const names = table.columns.map((column) => column.name).join(', ');
  // Without a conversion, even invalid text in a SQL_ASCII database is copied.
  const options = `(encoding ${quoteSqlLiteral(table.encoding)})`;
  await Promise.all([
    source.query(
      'begin isolation level repeatable read read only; set local extra_float_digits = 3',
    ),
    target.query(
      `begin; create temporary table late (${table.columns.map((column) => `${column.name} text`).join(', ')})`,
    ),
  ]);
  const { snapshot } = await source.one<{ snapshot: string }>(
    'select pg_catalog.txid_current_snapshot() as snapshot',
  );
  const [rows, columns] =
    since === undefined ? [name, names] : [buildNewRowsSql(name, names, since), ''];
  await pipeline(
    source.copyOut(buildCopyOutSql(rows, columns, table.encoding)),
    target.copyIn(`copy pg_temp.late from stdin ${options}`),
  );
  await Promise.all([
    source.query('commit'),
    target.query(buildInsertSql(name, table, checks, since === undefined)),
  ]);
  return table.rejectsDuplicates ? null : snapshot;
}

/**
 * Constraints and index expressions can call the owner's code. In a SECURITY DEFINER function, that
 * code cannot return to the superuser's role. Whatever it leaves in the session is then discarded.
 */
function buildInsertSql(
  name: string,
  { owner, columns, isReferenced, forcesRowSecurity }: TargetTable,
  checks: readonly Suspension[],
  replacesRows: boolean,
): string {
  const list = columns.length === 0 ? '' : `(${columns.map((column) => column.name).join(', ')})`;
  const values = columns.map((column) => `${column.name}::${column.type}`).join(', ');
  const body = `begin
    insert into ${name} ${list} overriding system value select ${values} from pg_temp.late;
    set constraints all immediate;
  end`;
  const force = (prefix: string): string =>
    forcesRowSecurity ? `alter table ${name} ${prefix} force row level security;` : '';
  const clear = `${isReferenced ? 'delete from' : 'truncate'} only ${name};`;
  return `${force('no')}
    ${replacesRows ? clear : ''}
    ${checks.map(({ before }) => before).join('')}
    grant select on pg_temp.late to ${owner};
    create function pg_temp.fill() returns void language plpgsql security definer
      set search_path = public set xmloption = content as ${quoteSqlLiteral(body)};
    alter function pg_temp.fill() owner to ${owner};
    select pg_temp.fill();
    set search_path = pg_catalog; close all;
    ${checks.map(({ after }) => after).join('')} ${force('')}
    commit; discard temp`;
}
