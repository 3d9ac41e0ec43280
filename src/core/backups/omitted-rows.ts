/** Finds the rows that pg_dump would silently omit from `pgswarm dump`. */
import { formatNameList, MAX_LISTED_NAMES } from '../postgres/contents';

/** A table whose data may be missing from a dump that selects it. */
export interface OmissionRisk {
  readonly kind: 'unlogged' | 'hypertable' | 'partition' | 'largeObjects';
  readonly oid: string;
  readonly name: string;
  /** The OID and schema of a child table in a different schema. */
  readonly child: string | null;
  readonly schema: string | null;
}

export const buildOmissionRisksSql = (isRestored: boolean): string => `
select coalesce(json_agg(risk order by name, schema), '[]') from (
  select kind, id::text as oid, id::regclass::text as name, child::text, schema from (
    select case when c.relname ~ '^_hyper_[0-9]+_[0-9]+_chunk$' then 'hypertable' else 'partition' end as kind,
           p.oid as id, min(c.oid) as child, c.relnamespace::regnamespace::text as schema
      from pg_inherits join pg_class p on p.oid = inhparent join pg_class c on c.oid = inhrelid
     where c.relnamespace <> p.relnamespace and c.relkind in ('r', 'p') and c.relpersistence <> 't'
     group by 1, 2, 4
    union select 'unlogged', oid, null, null from pg_class
     where relkind = 'r' and relpersistence = 'u' and (${isRestored} or pg_is_in_recovery())
       and oid not in (select objid from pg_depend where classid = 'pg_class'::regclass and deptype = 'e'
                       except select unnest(extconfig) from pg_extension)
    union select 'largeObjects', attrelid, null, null from pg_attribute join pg_type t on t.oid = atttypid
     where attrelid >= 16384 and attnum > 0 and 'oid'::regtype in (t.oid, typbasetype, typelem)
       and exists (select from pg_largeobject_metadata)) found) risk`;

const OMISSIONS: Readonly<Record<OmissionRisk['kind'], (tables: string) => string>> = {
  unlogged: (tables) =>
    `the rows of unlogged tables (${tables}), which standbys and restored copies do not contain`,
  hypertable: (tables) =>
    `the metadata and any compressed rows of hypertables (${tables}), unless you dump the whole database`,
  partition: (tables) =>
    `the rows of partitions in other schemas (${tables}), unless you add those schemas with --schema`,
  largeObjects: (tables) =>
    `any large objects that oid columns refer to (${tables}), unless you dump the whole database`,
};

/** `selectedOids` is null for a whole database. Returns null if the dump is complete. */
export function describeOmittedRows(
  risks: readonly OmissionRisk[],
  selectedOids: readonly string[] | null,
): string | null {
  const selected = new Set<string | null>(selectedOids);
  const omitted = risks.filter(({ kind, oid, child }) =>
    selectedOids === null
      ? kind === 'unlogged'
      : selected.has(oid) && !(kind === 'partition' && selected.has(child)),
  );
  const omissions = Object.entries(OMISSIONS).flatMap(([wanted, describe]) => {
    const names = omitted
      .filter(({ kind }) => kind === wanted)
      .map(({ kind, name, schema }) =>
        kind === 'partition' ? `${name} in ${schema ?? ''}` : name,
      );
    const list = formatNameList({ count: names.length, names: names.slice(0, MAX_LISTED_NAMES) });
    return names.length === 0 ? [] : [describe(list)];
  });
  return omissions.length === 0
    ? null
    : `the dump would omit ${omissions.join(', and ')}. To accept the omission, add --accept-data-loss`;
}
