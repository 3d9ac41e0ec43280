/** Sequences are not replicated. The copy's marker records whether a cutover has set them. */
import { type Exclusions } from '../../../core/migration/import/source';
import { quoteSqlLiteral } from '../../../core/databases/declared';
import { GUARD_OWNER_FUNCTIONS_SQL } from '../owner-functions';
import { type SqlSession } from './session';
import { SEQUENCES_SQL } from './sql';

/** A transaction keeps a lock on every sequence that it uses. */
export const SEQUENCES_PER_QUERY = 500;
const CURRENT = "token = 'drained'";

/** Lists each sequence with the numeric columns that own it or use it in their default. */
const SEQUENCE_COLUMNS_SQL = `
select seqrelid::regclass::text as name, seqincrement > 0 as ascends, seqmin::text as min, seqmax::text as max,
       (select coalesce(json_agg(json_build_object('table', attrelid::regclass, 'column', quote_ident(attname))), '[]')
          from pg_attribute join pg_type t on t.oid = atttypid join pg_class c on c.oid = attrelid
         where typcategory = 'N' and relkind in ('r', 'p') and (attrelid, attnum) in (
           select refobjid, refobjsubid from pg_depend
            where classid = 'pg_class'::regclass and objid = seqrelid and deptype in ('a', 'i')
           union all
           select adrelid, adnum from pg_attrdef f join pg_depend on objid = f.oid
            where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass and refobjid = seqrelid)
       ) as columns
  from pg_sequence order by 1`;

interface SequenceUse {
  readonly name: string;
  readonly ascends: boolean;
  readonly min: string;
  readonly max: string;
  readonly columns: readonly { readonly table: string; readonly column: string }[];
}

interface SequenceValue {
  readonly name: string;
  readonly value: string;
  readonly is_called: boolean;
}

export async function readSequences(
  source: SqlSession,
  excluded: Exclusions,
): Promise<readonly SequenceValue[]> {
  const reads = (await source.query<{ name: string }>(SEQUENCES_SQL, [excluded])).map(
    ({ name }) =>
      `select ${quoteSqlLiteral(name)}::text as name, last_value::text as value, is_called from ${name}`,
  );
  const values: SequenceValue[] = [];
  while (reads.length > 0) {
    const sql = reads.splice(0, SEQUENCES_PER_QUERY).join(' union all ');
    values.push(...(await source.query<SequenceValue>(sql)));
  }
  return values;
}

/** Moves each sequence past the values in its columns, and returns those that have no column. */
export async function advanceSequences(target: SqlSession): Promise<readonly string[]> {
  const sequences = await target.query<SequenceUse>(SEQUENCE_COLUMNS_SQL);
  // The rollback removes the guard, but does not undo setval().
  await target.query(`begin; ${GUARD_OWNER_FUNCTIONS_SQL}`);
  for (const { name, ascends, min, max, columns } of sequences) {
    const [furthest, beyond] = ascends ? ['max', '>='] : ['min', '<='];
    for (const { table, column } of columns) {
      await target.query(
        `select setval($1, used::int8) from (
           select ${furthest}(${column}) from ${table} where ${column} between (${min}) and (${max})
         ) found (used), ${name} where used ${beyond} last_value`,
        [name],
      );
    }
  }
  await target.query('rollback');
  return sequences.filter(({ columns }) => columns.length === 0).map(({ name }) => name);
}

export async function markSequencesCurrent(target: SqlSession, schema: string): Promise<void> {
  await target.query(`set local synchronous_commit = on; update ${schema}.marker set ${CURRENT}`);
}

export async function markSequencesOutdated(target: SqlSession, schema: string): Promise<void> {
  // A replicated update, which may be waiting for a standby, also replaces the token.
  await target.query(`update ${schema}.marker set token = ''
    where id in (select id from ${schema}.marker where ${CURRENT} for update skip locked)`);
}

/** A user can force the promotion of a standby that lacks the cutover. */
export async function advanceOutdatedSequences(target: SqlSession, schema: string): Promise<void> {
  const marker = `${schema}.marker`;
  if ((await target.query('select where to_regclass($1) is null', [marker])).length > 0) return;
  if ((await target.query(`select from ${marker} where ${CURRENT}`)).length > 0) return;
  await advanceSequences(target);
}
