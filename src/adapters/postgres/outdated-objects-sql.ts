/**
 * Lists what a major upgrade may have outdated. The parameters are the changed features, the file
 * numbers that pg_upgrade carried over, and the first OID after it. The query takes no lock, so it does
 * not wait for a migration.
 */
import { listChangedFeatures } from '../../core/migration/major-upgrade/release-steps';

/** Some functions, such as that of `text @@ text`, take and return only ordinary types. */
const USES_TEXT_SEARCH = `(table searches) and (proname ~ '^ts_' or (proargtypes::oid[] || prorettype)
  && array['tsvector', 'tsquery', 'regconfig', 'regdictionary']::regtype[]::oid[])`;

/** `substring` with two text arguments and JSON paths take regular expressions. */
const USES_UNICODE = `'unicode' = any ($1) and (
  'jsonpath'::regtype = any (proargtypes) or proname = 'substring' and proargtypes[1] = 'text'::regtype
  or 'text'::regtype = any (proargtypes)
     and proname ~ '^(lower|upper|initcap|casefold|normalize|is_normalized|unicode_assigned)$|regex|icn?like')`;

/** The body of a user's function is unknown, so it may use any changed feature. */
const mayDiffer = (tree: string, usesUnicode = USES_UNICODE): string => `exists (
  select from regexp_matches(${tree}, ':(?:op|agg)?f(?:unc|no)id (\\d+) ', 'g') called
    join pg_proc p on p.oid = called[1]::oid
   where case when p.oid < 16384 then ${USES_TEXT_SEARCH} or ${usesUnicode}
              else p.oid in (select objid from member where is_changed)
                or (table searches) and p.oid not in (select objid from member) end)`;

const hasType = (relation: string, columns: string, family: string): string => `exists (
  select from pg_attribute where attrelid = ${relation} and ${columns}
     and atttypid in (select type from changed where family = '${family}'))`;

const COMMON_TABLES = `
carried as (select unnest($2::oid[]) as file), searches as (
  select 'text-search' = any ($1::text[])
      or 'unaccent' = any ($1) and exists (select from pg_extension where extname = 'unaccent')
), member as (
  select classid, objid, extname = any ($1) as is_changed
    from pg_depend join pg_extension e on e.oid = refobjid where deptype = 'e'
), changed (type, family) as (
  select objid, 'extension' from member where is_changed and classid = 'pg_type'::regclass
  union select unnest(array['tsvector', 'tsquery']::regtype[])::oid, 'search' where (table searches)
  union select around.type, family from changed, lateral (
    select oid from pg_type where changed.type in (typbasetype, typelem)
    union all select unnest(array[rngtypid, rngmultitypid]) from pg_range where rngsubtype = changed.type
    union all select reltype from pg_class r join pg_attribute on attrelid = r.oid
               where atttypid = changed.type and reltype <> 0
  ) around (type)
), old as (
  select * from pg_class where relkind in ('r', 'm', 'p') and relpersistence <> 't' and oid >= 16384
     and (oid < $3::oid or relfilenode in (select file from carried))
), read_rule (view, rule) as (
  select ev_class, r.oid from pg_rewrite r join old on old.oid = ev_class where relkind = 'm'
  union select view, r.oid from read_rule
    join pg_depend on (classid, objid, refclassid) = ('pg_rewrite'::regclass, rule, 'pg_class'::regclass)
    join pg_rewrite r on ev_class = refobjid and rulename = '_RETURN'
), affected as (
  select c.oid, relname, relfilenode, indrelid, indisvalid, indisexclusion, indclass, indkey
    from pg_index join pg_class c on c.oid = indexrelid
   where relkind = 'i' and c.oid >= 16384 and (
     exists (select from pg_depend used join member on (member.classid, member.objid) = (refclassid, refobjid)
              where (used.classid, used.objid) = ('pg_class'::regclass, c.oid) and is_changed)
     or ${hasType('c.oid', 'true', 'extension')} or ${mayDiffer('concat(indexprs, indpred)')})
)`;

/** `leftovers` are those of an interrupted REINDEX CONCURRENTLY. */
const INDEXES = `
select 'index' as kind, oid::regclass::text as name, indisexclusion as "isExclusion",
       to_json(array(
         select other.oid::regclass::text from affected other
          where other.indrelid = own.indrelid and not other.indisvalid and other.relname ~ '_ccnew\\d*$'
            and (other.indclass, other.indkey::text) = (own.indclass, own.indkey::text)
            and own.indrelid not in (select relid from pg_stat_progress_create_index))) as leftovers
  from affected own where indisvalid and relfilenode in (select file from carried)`;

/**
 * What the user must recompute. An index on such a column agrees with the column. A check of case or
 * of a pattern is common, and only accepts or rejects a few more characters.
 */
const STORED_VALUES = `
select c.oid::regclass || '.' || quote_ident(attname) from old c join pg_attribute on attrelid = c.oid
  left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) and attgenerated = 's'
 where relkind <> 'p' and (atttypid in (select type from changed where family = 'search') or ${mayDiffer('adbin::text')})
union all
select distinct 'materialized view ' || c.oid::regclass from old c
  join read_rule on view = c.oid join pg_rewrite r on r.oid = rule
 where relfilenode in (select file from carried) and ${mayDiffer('ev_action::text')}
union all
select 'the partition key of ' || c.oid::regclass from old c join pg_partitioned_table on partrelid = c.oid
 where ${hasType('c.oid', 'attnum = any (partattrs)', 'extension')} or ${mayDiffer('partexprs::text')}
union all
select format('constraint %I of %s', conname, c.oid::regclass) from old c join pg_constraint on conrelid = c.oid
 where contype = 'c' and coninhcount = 0 and ${mayDiffer('conbin::text', 'false')}
union all
select format('constraint %I of domain %s', conname, contypid::regtype) from pg_constraint
 where contypid >= 16384 and oid < $3::oid and ${mayDiffer('conbin::text', 'false')}
   and contypid not in (select objid from member)`;

const MAX_OID = 2 ** 32 - 1;

/**
 * Lists the outdated columns of a database that was copied from an earlier major version. A dump contains
 * their values, whereas everything else is computed again. The query has no parameters, so psql can run it.
 */
export function buildCopiedColumnsSql(from: number, to: number): string {
  const values = [`'{${listChangedFeatures(from, to).join()}}'::text[]`, "'{}'", `'${MAX_OID}'`];
  return `with recursive ${COMMON_TABLES.replaceAll(/\$(\d)/g, (_, number: string) => values[Number(number) - 1] ?? '')}
select c.oid::regclass || '.' || quote_ident(attname) as name from old c join pg_attribute on attrelid = c.oid
 where relkind = 'r' and attgenerated = '' and atttypid in (select type from changed where family = 'search')
 order by 1`;
}

export const OUTDATED_OBJECTS_SQL = `with recursive ${COMMON_TABLES} ${INDEXES}
union all select 'column', name, false, '[]' from (${STORED_VALUES}) stored (name)
order by 1, 2`;
