/**
 * pg_dump takes its snapshot before it locks the tables. A table that is rewritten, truncated or
 * replaced in between is silently dumped as empty (manual: "Concurrency Control", "Caveats").
 */
export interface TableFile {
  readonly oid: string;
  /** Qualified, quoted, and then encoded in the escape format of `bytea`. */
  readonly name: string;
  readonly file: string;
}

export function listRewrittenTables(
  before: readonly TableFile[],
  after: readonly TableFile[],
): readonly string[] {
  const earlier = new Map(before.map(({ name, file }) => [name, file]));
  // A new table's first file is named after its OID. A partitioned table has no file.
  return after
    .filter(({ name, file, oid }) => file !== (earlier.get(name) ?? (file === '0' ? file : oid)))
    .map(({ name }) => name);
}

/**
 * Returns the current tables of a partial dump, whose OIDs were read between the two lists. An OID in
 * neither list could have belonged to any table that was replaced in the meantime.
 */
export function findSelectedTables(
  before: readonly TableFile[],
  selectedOids: readonly string[],
  after: readonly TableFile[],
): readonly TableFile[] {
  const names = new Map([...before, ...after].map(({ oid, name }) => [oid, name]));
  const hasUnknown = selectedOids.some((oid) => !names.has(oid));
  const earlier = new Map(before.map(({ name, oid }) => [name, oid]));
  const selected = new Set(selectedOids);
  return after.filter(({ name, oid }) => {
    const old = earlier.get(name) ?? '';
    return selected.has(oid) || selected.has(old) || (hasUnknown && old !== oid);
  });
}

/** Converts the escape format of `bytea` to a string of bytes. */
export const decodeEscapes = (text: string): string =>
  text.replaceAll(/\\(\\|\d{3})/g, (_, code: string) =>
    code === '\\' ? code : String.fromCodePoint(Number.parseInt(code, 8)),
  );

/** Returns a string of bytes. The order is that of pg_dump, so that there are no additional deadlocks. */
export const buildLockSql = (tables: readonly TableFile[]): string =>
  tables
    .toSorted((one, other) => Number(one.oid) - Number(other.oid))
    .map(({ name }) => `lock table ${decodeEscapes(name)} in access share mode;`)
    .join('');
