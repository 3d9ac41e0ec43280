/** Finds and rebuilds what a major upgrade has outdated. See `core/major-upgrade/release-steps.ts`. */
import { errorMessage, OperatingError } from '../../core/errors';
import { listChangedFeatures, type CarriedRelations } from '../../core/major-upgrade/release-steps';
import {
  MAX_LISTED_NAMES,
  type TruncatedNameList,
  type OutdatedObjects,
} from '../../core/postgres/contents';
import { queryEachDatabase } from './contents';
import { LocalConnection, type LocalPostgresAddress } from './local-connection';

/** The largest value that a timer accepts. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

/** Built-in functions whose results depend on the version of Unicode. */
const UNICODE_FUNCTION = `'text'::regtype = any (proargtypes) and proname ~
  '^(lower|upper|initcap|casefold|normalize|is_normalized|unicode_assigned)$|regex|icn?like'`;

/**
 * Whether an expression tree may now have a different result. The body of a user's function is unknown,
 * so it may use any changed feature. A tree names types by OID: 3614 is tsvector, and 3615 tsquery.
 */
const mayDiffer = (tree: string, changedFunction = 'false'): string => `(table searches) and (
  ${tree} ~ ':funcresulttype 361[45] ' or exists (
    select from regexp_matches(${tree}, ':(?:op)?funcid (\\d+) ', 'g') called join pg_proc p on p.oid = called[1]::oid
     where case when p.oid < 16384 then ${changedFunction} else not exists (
       select from pg_depend where classid = 'pg_proc'::regclass and objid = p.oid and deptype = 'e') end))`;

/**
 * An index on a stored column agrees with that column, so only the column is outdated. The query takes
 * no lock, so it does not wait for a migration. `leftovers` are those of an interrupted REINDEX
 * CONCURRENTLY.
 */
const OUTDATED_OBJECTS = `
with carried as (select unnest($2::oid[]) as file), searches as (
  select 'text-search' = any ($1::text[])
      or 'unaccent' = any ($1) and exists (select from pg_extension where extname = 'unaccent')
), dependent as (
  select used.objid from pg_depend used
    join pg_depend member on (member.classid, member.objid) = (used.refclassid, used.refobjid)
    join pg_extension e on e.oid = member.refobjid and member.deptype = 'e'
   where used.classid = 'pg_class'::regclass and extname = any ($1)
), affected as (
  select c.oid, relname, relfilenode, indrelid, indisvalid, indisexclusion, indclass, indkey
    from pg_index join pg_class c on c.oid = indexrelid
   where relkind = 'i' and (c.oid in (select objid from dependent)
      or ${mayDiffer('concat(indexprs, indpred)', `'unicode' = any ($1) and ${UNICODE_FUNCTION}`)})
)
select 'index' as kind, oid::regclass::text as name, indisexclusion as "isExclusion",
       to_json(array(
         select other.oid::regclass::text from affected other
          where other.indrelid = own.indrelid and not other.indisvalid and other.relname ~ '_ccnew\\d*$'
            and (other.indclass, other.indkey::text) = (own.indclass, own.indkey::text)
            and own.indrelid not in (select relid from pg_stat_progress_create_index))) as leftovers
  from affected own where indisvalid and relfilenode in (select file from carried)
union all
select 'column', c.oid::regclass || '.' || quote_ident(attname), false, '[]'
  from pg_attribute join pg_class c on c.oid = attrelid join pg_type t on t.oid = atttypid
  left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) and attgenerated = 's'
 where ((table searches) and array[t.oid, typbasetype, typelem] && array[3614, 3615]::oid[]
        or adbin is not null and ${mayDiffer('adbin::text')})
   and relkind in ('r', 'm') and relpersistence <> 't'
   and (c.oid < $3::oid or relfilenode in (select file from carried))
order by 1, 2`;

interface OutdatedObject {
  readonly database: string;
  readonly kind: 'index' | 'column';
  readonly name: string;
  readonly isExclusion: boolean;
  readonly leftovers: readonly string[];
}

async function listOutdatedObjects(
  address: LocalPostgresAddress,
  { from, to, fileNumbers, nextOid }: CarriedRelations,
  onDatabase?: () => void,
): Promise<readonly OutdatedObject[]> {
  const features = listChangedFeatures(from, to);
  if (features.length === 0) return [];
  const values = [features, fileNumbers, nextOid];
  const found = await queryEachDatabase<Omit<OutdatedObject, 'database'>>(
    address,
    OUTDATED_OBJECTS,
    values,
    onDatabase,
  );
  return found.map(({ database, row }) => ({ ...row, database }));
}

export async function findOutdatedObjects(
  address: LocalPostgresAddress,
  carried: CarriedRelations,
  onDatabase?: () => void,
): Promise<OutdatedObjects> {
  const objects = await listOutdatedObjects(address, carried, onDatabase);
  const listOf = (wanted: OutdatedObject['kind']): TruncatedNameList => {
    const names = objects.flatMap(({ kind, database, name }) =>
      kind === wanted ? `${database}: ${name}` : [],
    );
    return { count: names.length, names: names.slice(0, MAX_LISTED_NAMES) };
  };
  return { indexes: listOf('index'), columns: listOf('column') };
}

/** Tries every index, and then throws if one failed. PostgreSQL builds an index as its table's owner. */
export async function rebuildOutdatedIndexes(
  address: LocalPostgresAddress,
  carried: CarriedRelations,
  { signal, progress }: { readonly signal: AbortSignal; readonly progress: () => void },
): Promise<void> {
  const failures: string[] = [];
  for (const index of await listOutdatedObjects(address, carried)) {
    if (index.kind !== 'index') continue;
    signal.throwIfAborted();
    await rebuild(address, index).catch((error: unknown) => {
      failures.push(
        `could not rebuild index ${index.name} in database ${index.database}: ${errorMessage(error)}`,
      );
    });
    progress();
  }
  if (failures[0] !== undefined) {
    throw new OperatingError('transient', 'UpgradeFailed', failures[0]);
  }
}

/** The index of an exclusion constraint cannot be rebuilt concurrently. */
async function rebuild(
  address: LocalPostgresAddress,
  { database, name, isExclusion, leftovers }: OutdatedObject,
): Promise<void> {
  const statements = isExclusion
    ? ["set lock_timeout = '2s'", `reindex index ${name}`]
    : [
        'set lock_timeout = 0',
        ...leftovers.map((each) => `drop index concurrently if exists ${each}`),
        `reindex index concurrently ${name}`,
      ];
  const connection = new LocalConnection({ ...address, database });
  try {
    for (const text of statements) await connection.query(text, { timeoutMs: NO_TIMEOUT_MS });
  } finally {
    connection.close();
  }
}
