/** Maps the relation files of an old data directory to those of the upgraded one. Paths are relative. */

const RELATION_FILE = /^((?:base|pg_tblspc\/\d+\/PG_\w+)\/\d+\/\d+)(_fsm|_vm)?(\.\d+)?$/;

/** Returns the path of a relation's first file, or null for an init fork and any other file. */
const relationOf = (path: string): string | null => RELATION_FILE.exec(path)?.[1] ?? null;

/** pg_upgrade preserves the OIDs and file numbers in a path, but not a tablespace's subdirectory. */
const withoutVersion = (path: string): string => path.replace(/\/PG_\w+\//, '/');

export interface UpgradedEntry {
  readonly path: string;
  /** Whether the entry is a file that the old data directory shares. */
  readonly isLinked: boolean;
}

/**
 * Divides an upgraded directory into the entries that a standby needs a copy of, and the relations
 * that it already has. Of an unlogged relation, a standby has only the init fork.
 */
export function divideUpgradedEntries(entries: readonly UpgradedEntry[]): {
  readonly copied: readonly string[];
  readonly relations: readonly string[];
} {
  const paths = new Set(entries.map(({ path }) => path));
  const [copied, relations] = [[] as string[], new Set<string>()];
  for (const { path, isLinked } of entries) {
    const relation = relationOf(path);
    if (relation !== null && paths.has(`${relation}_init`)) continue;
    if (relation !== null && isLinked) relations.add(relation);
    else copied.push(path);
  }
  return {
    copied: copied.filter((path) => !relations.has(relationOf(path) ?? '')),
    relations: [...relations],
  };
}

/**
 * Lists the links for every fork and segment that the standby itself has, which can differ from the
 * primary's. Throws if a relation is missing.
 */
export function planStandbyLinks(
  own: readonly string[],
  relations: readonly string[],
): readonly { readonly from: string; readonly to: string }[] {
  const present = new Set(own.map(withoutVersion));
  const missing = relations.find((path) => !present.has(withoutVersion(path)));
  if (missing !== undefined) throw new Error(`the standby has no file for the relation ${missing}`);
  const targets = new Map(relations.map((path) => [withoutVersion(path), path]));
  return own.flatMap((from) => {
    const relation = relationOf(from) ?? '';
    const target = targets.get(withoutVersion(relation));
    return target === undefined ? [] : { from, to: target + from.slice(relation.length) };
  });
}

const FIRST_USER_OID = 16_384;

/** Lists the file numbers (`relfilenode`) of the relations that users have created. */
export const listFileNumbers = (paths: readonly string[]): readonly number[] =>
  [...new Set(paths.map((path) => Number(relationOf(path)?.split('/').at(-1))))].filter(
    (number) => number >= FIRST_USER_OID,
  );
