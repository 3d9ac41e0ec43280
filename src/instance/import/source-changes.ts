/**
 * Detects writes to a source that is not followed, by comparing it with the copied snapshot.
 * Statistics counters would be cheaper, but they are flushed late, can be reset or disabled, and do
 * not count the changes that a standby replays.
 */
import { createHash } from 'node:crypto';
import {
  haveSameRows,
  listChanges,
  matchFloatFormat,
  readExtensionFingerprint,
  readFingerprint,
  type Fingerprint,
} from '../../adapters/postgres/import/checksums';
import { hashLargeObjects } from '../../adapters/postgres/import/large-objects';
import { readSequences } from '../../adapters/postgres/import/sequences';
import { type SessionFactory, type SqlSession } from '../../adapters/postgres/import/session';
import { type InspectedDatabase } from '../../core/migration/import/source';
import { type SourceAccess } from './source-access';
import { computeChecksums, type SourceChecksums, type VerificationContext } from './verify-copy';

/** What a database contained when it was copied. */
export interface CopiedSnapshot extends SourceChecksums {
  readonly database: InspectedDatabase;
  readonly fingerprint: Fingerprint;
  /** Every transaction with a lower ID had ended before the snapshot. */
  readonly xmin: string;
}

/** The sequence of pg_cron's log advances all the time. */
const IGNORED_SEQUENCE = 'cron.runid_seq';

/** Any role can read these locks. Autovacuum has no user, and a prepared transaction no process. */
const UNCOMMITTED_WRITES_SQL = `
with locks as (select * from pg_locks)
select distinct relation::regclass::text as name from locks
 where database = (select oid from pg_database where datname = current_database())
   and relation in (select to_regclass(name) from unnest($1::text[]) name)
   and mode in ('RowExclusiveLock', 'AccessExclusiveLock')
   and virtualtransaction in (select virtualtransaction from locks where locktype = 'transactionid')
   and (pid is null or pid in (select pid from pg_stat_activity where usesysid is not null))`;

const NO_TRANSACTION_ENDED_SQL = 'select where txid_snapshot_xmax(txid_current_snapshot()) = $1';

/** Sequences ignore snapshots, so this must precede the dump. */
export async function readSourceFingerprint(
  session: SqlSession,
  { excluded }: InspectedDatabase,
  { follow }: VerificationContext['spec'],
): Promise<Fingerprint> {
  const fingerprint = {
    ...(await readFingerprint(session, excluded)),
    ...(await readExtensionFingerprint(session, excluded)),
  };
  if (follow) return fingerprint;
  const values = (await readSequences(session, excluded))
    .filter(({ name }) => name !== IGNORED_SEQUENCE)
    .map((each) => JSON.stringify(each));
  const checksum = createHash('sha1').update(values.toSorted().join()).digest('hex');
  return { ...fingerprint, 'sequence values': checksum };
}

/** Names what has changed since the snapshot. The list is complete only if it is empty. */
export async function findSourceChanges(
  context: VerificationContext & { readonly access: SourceAccess },
  sessions: SessionFactory,
  { database, fingerprint, xmin, hash, expected }: CopiedSnapshot,
): Promise<readonly string[]> {
  const { tables } = database;
  const open = async (): Promise<SqlSession> =>
    await sessions.openSource(context.access.address, database.name);
  const source = await open();
  await matchFloatFormat(source, context.server.versionNumber);
  // This comes first, so that the comparison sees a transaction that commits in the meantime.
  const locked = await source.query<{ name: string }>(UNCOMMITTED_WRITES_SQL, [
    ['pg_largeobject', ...tables.map(({ name }) => name)],
  ]);
  if (locked.length > 0) return locked.map(({ name }) => `uncommitted rows of ${name}`);
  const kinds = listChanges(
    fingerprint,
    await readSourceFingerprint(source, database, context.spec),
  );
  if (kinds.length > 0) return kinds;
  if ((await source.query(NO_TRANSACTION_ENDED_SQL, [xmin])).length > 0) return [];

  // The transactions may have been those of ANALYZE, or of a database that is not imported.
  const target = await sessions.openTarget(context.target, database.name);
  const [current, copied] = await Promise.all([source, target].map(hashLargeObjects));
  if (current !== copied) return ['large objects'];
  return [...(await computeChecksums(context, tables, hash, open))].flatMap(([name, actual]) => {
    const before = expected.get(name);
    return before !== undefined && haveSameRows(before, actual) ? [] : [`the rows of ${name}`];
  });
}
