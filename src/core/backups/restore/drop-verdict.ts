/** Decides what a transaction did to a table, from the catalog just before and after its commit. */

export interface CatalogRows {
  readonly databases: { readonly oid: number; readonly datname: string };
  readonly storage: Readonly<Record<'oid' | 'file' | 'tablespace', number>>;
  readonly schemas: Readonly<Record<'schema' | 'relation' | 'hash', number>>;
  readonly relations: NamedRelation;
}

export interface NamedRelation {
  readonly oid: number;
  readonly schema: string;
  readonly schemaOid: number;
  readonly name: string;
  readonly hasName: boolean;
  readonly isTable: boolean;
  /** The table itself or its partitions, each with the files of its indexes and its TOAST table. */
  readonly parts: readonly { readonly id: number; readonly dependents: readonly number[] }[];
}

/** These queries read only catalogs, because the transaction still holds its locks. */
export const SQL = {
  databases: 'select oid, datname from pg_database where datallowconn and datconnlimit <> -2',
  storage: 'select oid, relfilenode as file, reltablespace as tablespace from pg_class',
  // The hash depends on the database's encoding. `pg_catalog` ensures that there is a row.
  schemas: `select n.oid as schema, coalesce(r.oid, 0) as relation, hashname($1) as hash
    from pg_namespace n left join pg_class r on relnamespace = n.oid and relname = $1
    where nspname in (coalesce($2, nspname), 'pg_catalog')`,
  relations: `select r.oid, nspname as schema, n.oid as "schemaOid", relname as name,
      relname = $1 as "hasName", relkind in ('r', 'p') as "isTable", to_json(array(
      with recursive tree(id) as (select r.oid union all
        select inhrelid from tree join pg_inherits on inhparent = id and r.relkind = 'p')
      select json_build_object('id', id::int8, 'dependents', array(select relfilenode::int8 from pg_class
        where oid = any(p.reltoastrelid || array(select indexrelid from pg_index where indrelid = id))))
      from tree join pg_class p on p.oid = id and p.relkind = 'r')) as parts
    from pg_class r join pg_namespace n on n.oid = relnamespace
    where (relname = $1 or r.oid = any($3)) and nspname = coalesce($2, nspname)
      and relkind in ('r', 'p', 'v', 'm', 'f', 'S') and relpersistence <> 't'`,
};

export function judgeDrop(
  { oid, isTable, hasName, parts }: NamedRelation,
  { files, changed }: Readonly<Record<'files' | 'changed', readonly number[]>>,
  catalogs: readonly (readonly CatalogRows['storage'][])[],
): 'kept' | 'dropped' | 'truncated' | 'possibly truncated' {
  const [before, after] = catalogs.map((rows) => new Map(rows.map((row) => [row.oid, row])));
  // The transaction may have given the table the name before dropping it.
  if (isTable && after?.has(oid) === false) return 'dropped';
  const known = new Set([...changed, ...(catalogs[0] ?? []).map(({ file }) => file)]);
  const verdicts = parts.flatMap(({ id, dependents }) => {
    const [old, now] = [before?.get(id), after?.get(id)];
    if (old === undefined || now === undefined) return [];
    if (!hasName || now.file === old.file) return 'kept';
    // A rewrite fills a transient relation, whose OID becomes the file node (`make_new_heap`).
    if (!changed.includes(now.file) && now.tablespace === old.tablespace) return 'truncated';
    // A file that existed only during the transaction may be from a TRUNCATE before the rewrite.
    // TRUNCATE deletes the table's file before those of its dependents, and a rewrite after them.
    const isLast = dependents.every((each) => files.indexOf(each) > files.indexOf(old.file));
    const isRewrite = (dependents.length > 0 && isLast) || files.every((each) => known.has(each));
    return isRewrite ? 'kept' : 'possibly truncated';
  });
  if (verdicts.length === 0 || verdicts.includes('kept')) return 'kept';
  return verdicts.includes('possibly truncated') ? 'possibly truncated' : 'truncated';
}
