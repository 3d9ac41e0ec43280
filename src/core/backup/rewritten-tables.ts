/**
 * pg_dump takes its snapshot before it locks the tables. A table that is rewritten, truncated or
 * replaced in between is silently dumped as empty (manual: "Concurrency Control", "Caveats").
 */
export interface TableFile {
  readonly oid: string;
  readonly name: string;
  readonly file: string;
}

/** `selectedOids` is undefined for a dump of all tables. */
export function listRewrittenTables(
  before: readonly TableFile[],
  after: readonly TableFile[],
  selectedOids?: readonly string[],
): readonly string[] {
  const earlier = new Map(before.map((table) => [table.name, table]));
  return after.flatMap(({ oid, name, file }) => {
    const old = earlier.get(name);
    if (old === undefined || old.file === file) return [];
    return (selectedOids?.some((each) => each === oid || each === old.oid) ?? true) ? [name] : [];
  });
}
