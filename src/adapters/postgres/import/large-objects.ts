/** Makes the large objects of the copy equal to those on the source. */
import { createHash } from 'node:crypto';
import { type SqlSession } from './session';

interface LargeObject {
  readonly id: string;
  readonly checksum: string;
  readonly owner: string;
  /** What follows the word GRANT, for roles other than the owner. Null if there are none. */
  readonly grants: readonly string[] | null;
  readonly grantees: readonly string[] | null;
}

const OBJECTS_PER_QUERY = 5000;
const CHUNK_BYTES = 8 * 1024 ** 2;
const [INV_WRITE, INV_READ] = [0x20000, 0x40000];
const LAST_ID = '4294967295';

const GRANTEE = "case grantee when 0 then 'public' else grantee::regrole::text end";
/** Hashes in chunks, because an object can be larger than the largest value. */
const LIST_SQL = `
select m.oid::text as id, lomowner::regrole::text as owner,
       (select md5(string_agg(md5(lo_get(m.oid, at, ${CHUNK_BYTES})), '' order by at))
          from generate_series(0, lo_lseek64(lo_open(m.oid, ${INV_READ}), 0, 2), ${CHUNK_BYTES}) at) as checksum,
       (select json_agg(distinct (format('%s on large object %s to %s', privilege_type, m.oid, ${GRANTEE})
                 || case when is_grantable then ' with grant option' else '' end) collate "C")
          from aclexplode(nullif(lomacl, '{}')) where grantee <> lomowner) as grants,
       (select json_agg(distinct ${GRANTEE} collate "C") from aclexplode(nullif(lomacl, '{}')) where grantee <> lomowner) as grantees
  from (select oid, lomowner, lomacl from pg_largeobject_metadata where oid > $1 and oid <= $2
         order by oid limit $3) m order by m.oid`;

/** Covers the IDs and contents of all objects. */
export async function hashLargeObjects(session: SqlSession): Promise<string> {
  const hash = createHash('sha1');
  for (let after: string | undefined = '0'; after !== undefined;) {
    const objects: readonly LargeObject[] = await session.query(LIST_SQL, [
      after,
      LAST_ID,
      OBJECTS_PER_QUERY,
    ]);
    for (const { id, checksum } of objects) hash.update(`${id} ${checksum} `);
    after = objects.at(-1)?.id;
  }
  return hash.digest('hex');
}

/** Returns the number of objects that differed. */
export async function syncLargeObjects(source: SqlSession, target: SqlSession): Promise<number> {
  let changed = 0;
  for (let after = '0'; after !== LAST_ID;) {
    await source.query('begin isolation level repeatable read, read only');
    const wanted = await source.query<LargeObject>(LIST_SQL, [after, LAST_ID, OBJECTS_PER_QUERY]);
    const last = wanted.length < OBJECTS_PER_QUERY ? LAST_ID : (wanted.at(-1)?.id ?? LAST_ID);
    const found = await target.query<LargeObject>(LIST_SQL, [after, last, null]);
    const present = new Map(found.map((each) => [each.id, each]));
    for (const object of wanted) {
      const existing = present.get(object.id);
      present.delete(object.id);
      if (JSON.stringify(existing) === JSON.stringify(object)) continue;
      await copyObject(source, target, object, existing);
      changed += 1;
    }
    for (const id of present.keys()) await target.query('select lo_unlink($1)', [id]);
    await source.query('commit');
    changed += present.size;
    after = last;
  }
  return changed;
}

async function copyObject(
  source: SqlSession,
  target: SqlSession,
  { id, owner, grants }: LargeObject,
  existing: LargeObject | undefined,
): Promise<void> {
  await target.query(
    `begin; select ${existing === undefined ? `lo_create(${id})` : `lo_truncate64(lo_open(${id}, ${INV_WRITE}), 0)`}`,
  );
  for (let at = 0, length = CHUNK_BYTES; length === CHUNK_BYTES; at += length) {
    const { hex } = await source.one<{ hex: string }>(
      "select encode(lo_get($1, $2, $3), 'hex') as hex",
      [id, at, CHUNK_BYTES],
    );
    await target.query("select lo_put($1, $2, decode($3, 'hex'))", [id, at, hex]);
    length = hex.length / 2;
  }
  await target.query(
    [
      ...(existing?.grantees ?? []).map(
        (role) => `revoke all on large object ${id} from ${role} cascade`,
      ),
      `alter large object ${id} owner to ${owner}`,
      ...(grants ?? []).map((grant) => `grant ${grant}`),
      'commit',
    ].join(';'),
  );
}
