/**
 * Selects the commits that may have dropped or truncated a table. A commit record contains no names,
 * but it has the catalog cache's hash of the name and schema of each changed relation (catcache.c).
 */
import { type CatalogRows } from './drop-verdict';

export interface CatalogCommit {
  readonly lsn: string;
  readonly xid: number;
  readonly atMs: number;
  readonly database: number;
  /** The deleted file nodes, in reverse order of their deletion. */
  readonly files: readonly number[];
  readonly locked: readonly number[];
  readonly changed: readonly number[];
  readonly messages: readonly (readonly [id: number, value: number])[];
}

export interface DropCandidate extends Omit<CatalogCommit, 'messages'> {
  /** The changed relations that had the name at some point of the transaction. */
  readonly named: readonly number[];
  readonly isOutside: (schema: number) => boolean;
}

export class DropCandidates {
  readonly #nameHashes = new Set<number>();
  readonly otherDatabases = new Set<number>();
  /** The hashes of the schemas that may contain the table, and of the changed databases. */
  readonly #containers = new Set<number>();
  /** Maps the hash of each relation that has had the name to the hash of its schema. */
  readonly #schemaOf = new Map<number, number>();

  addSchemas(rows: readonly CatalogRows['schemas'][]): void {
    for (const { schema, relation, hash } of rows) {
      this.#nameHashes.add(hash);
      this.#containers.add(hashOid(schema));
      this.#schemaOf.set(hashOid(relation), hashOid(schema));
    }
  }

  /** Must see every commit, to learn of the schemas and tables that the catalog did not have. */
  select({ messages, ...commit }: CatalogCommit): readonly DropCandidate[] {
    const [latest, matches] = [new Map<number, number>(), new Set<number>()];
    for (const [id, value] of messages) {
      // This range includes `DATABASEOID` and `NAMESPACEOID`, whose IDs vary between versions.
      if (id >= 21 && id <= 45) this.#containers.add(value);
      // A `RELNAMENSP` message follows the `RELOID` message of its relation, which has the next ID.
      const relation = latest.set(id, value).get(id + 1);
      for (const name of this.#nameHashes) {
        const schema = (((value ^ name) >>> 8) | ((value ^ name) << 24)) >>> 0;
        if (relation === undefined || !this.#containers.has(schema)) continue;
        this.#schemaOf.set(relation, schema);
        matches.add(relation);
      }
    }
    const { database, files, changed, locked } = commit;
    if (this.otherDatabases.has(database) && !this.#containers.has(hashOid(database))) return [];
    const named = changed.filter((oid) => matches.has(hashOid(oid)));
    // TRUNCATE locks a partitioned table, but changes only its partitions.
    const schemas = [...named, ...locked].flatMap((oid) => this.#schemaOf.get(hashOid(oid)) ?? []);
    const isOutside = (schema: number): boolean => schemas.some((each) => each !== hashOid(schema));
    return files.length > 0 && schemas.length > 0 ? [{ ...commit, named, isOutside }] : [];
  }
}

/** `murmurhash32` in common/hashfn.h. */
function hashOid(oid: number): number {
  const first = Math.imul(oid ^ (oid >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
