/**
 * Resolves `--before-drop` to a position. The WAL is searched one backup at a time, newest first. A
 * temporary server that pauses before and after each candidate shows what the transaction did.
 */
import { createCommitReader } from '../../adapters/postgres/commit-records';
import { detectPostgresMajorVersion } from '../../adapters/postgres/new-data-directory';
import {
  type BaseBackup,
  selectBaseBackups,
  sortByStopLsn,
} from '../../core/backups/archive/backups';
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { segmentNumberBeforeLsn } from '../../core/backups/archive/wal-files';
import { DropCandidates, type DropCandidate } from '../../core/backups/restore/drop-candidates';
import { judgeDrop, type NamedRelation } from '../../core/backups/restore/drop-verdict';
import { formatTableName, withLatestRecoveryTarget } from '../../core/backups/restore/target';
import { hasErrorKind, OperatingError } from '../../core/base/errors';
import { type DroppedTable } from '../../core/model/types/restore';
import { byTimelineThenLsn, positionAt } from '../../core/postgres/position';
import { withPausedCopy, type Pause, type Query, type PausedCopyOptions } from './paused-copy';
import { type RestorePlan } from './plan';
import { withWalReader } from './wal-records';

export interface DropSearchOptions extends PausedCopyOptions {
  /** A plan for all WAL must have a caveat if the last commits may be missing. */
  readonly plan: (request: RestoreRequest) => Promise<RestorePlan>;
}

interface Search extends DropSearchOptions, DroppedTable {
  readonly candidates: DropCandidates;
  /** The qualified names of all relations that were seen with the name. */
  readonly names: Set<string>;
  found?: DropCandidate & NamedRelation & { readonly verdict: string };
}

export const refuseDrop = (message: string): OperatingError =>
  new OperatingError('refused', 'TargetNotReached', message);

/** Passes any other target to `options.plan`. */
export async function planWithDrop(
  { target, backup }: RestoreRequest,
  options: DropSearchOptions,
): Promise<RestorePlan> {
  const table = target.point.kind === 'name' ? target.point.drop : undefined;
  if (table === undefined) return await options.plan({ target, backup });
  const latest = await options.plan({ target: withLatestRecoveryTarget(target), backup });
  if (latest.caveat !== null) throw refuseDrop(`could not search all WAL: ${latest.caveat}`);
  const search: Search = {
    ...options,
    ...table,
    candidates: new DropCandidates(),
    names: new Set(),
  };
  const all = selectBaseBackups((await options.catalogue.list()).backups);
  let oldest: BaseBackup | undefined;
  for (const each of sortByStopLsn(all).toReversed()) {
    // Outside `public`, an unqualified name may also stand for a table that was dropped earlier.
    if (search.found?.schema === (table.schema ?? 'public')) break;
    if (each.id !== (backup ?? each.id)) continue;
    const plan = await options.plan({ ...latest, backup: each.id }).catch((error: unknown) => {
      // The backup belongs to a different history, or precedes a gap in the WAL.
      if (!hasErrorKind(error, 'refused')) throw error;
    });
    if (plan?.caveat !== null) continue;
    // Replay can pause only at a record, and none may follow the backup of an idle standby.
    if (byTimelineThenLsn(plan.expected, positionAt(plan.wal, each.stopLsn)) <= 0) continue;
    await searchFrom(search, plan, each, oldest?.stopLsn);
    oldest = each;
  }
  const { found, names } = search;
  if (names.size > 1) throw refuseDrop(`the name is ambiguous. Specify ${[...names].join(' or ')}`);
  const since =
    oldest && ` since ${new Date(oldest.stoppedAtMs).toISOString()} (backup ${oldest.id})`;
  const missing = `no table ${formatTableName(table)} was dropped or truncated in database ${table.database}${since ?? ''}. Check the name and --database. If rows were deleted, use --time`;
  if (found === undefined) throw refuseDrop(missing);
  const note = `table ${formatTableName(found)} was ${found.verdict} at ${new Date(found.atMs).toISOString()} by transaction ${found.xid}`;
  const doubt = `${note}, which also rewrote it. To stop before it, use --xid ${found.xid} --exclusive`;
  if (found.verdict === 'possibly truncated') throw refuseDrop(doubt);
  const before = { point: { kind: 'lsn', lsn: found.lsn }, isExclusive: true } as const;
  const plan = await options.plan({ target: { ...latest.target, ...before }, backup });
  return { ...plan, caveat: [note, plan.caveat ?? []].flat().join('; ') };
}

/** `until` is the end of the backup that was searched last. The first search reads the catalog. */
async function searchFrom(search: Search, plan: RestorePlan, backup: BaseBackup, until?: string) {
  const scan = () => listCandidates(search, plan, backup, until ?? plan.wal.endLsn);
  // The first pass learns of the schemas that were dropped before the catalog was read.
  let pending = until === undefined ? undefined : await scan().then(scan);
  // Replay cannot go back, so each batch of candidates needs a new copy.
  for (let size = 4; ; size *= 4) {
    const { found, names, schema } = search;
    // Once the drop is found, an earlier one matters only if it makes the name ambiguous.
    if (found) pending = pending?.filter((each) => !schema && each.isOutside(found.schemaOid));
    if (pending?.length === 0 || names.size > 1) return;
    await withPausedCopy(search, plan, async (pause) => {
      pending ??= await readCatalog(search, await pause(backup.stopLsn, true)).then(scan);
      for (const commit of pending?.splice(-size) ?? []) await examine(search, commit, pause);
    });
    if (found) search.found = found;
  }
}

/** Reads all databases, because the table's database may later be renamed or copied from one. */
async function readCatalog(search: Search, query: Query): Promise<void> {
  const { candidates, database, name, schema } = search;
  for (const { oid, datname } of await query('databases')) {
    candidates.addSchemas(await query('schemas', datname, [name, schema]));
    if (datname === database) await listRelations(search, query, []);
    else candidates.otherDatabases.add(oid);
  }
}

async function listRelations(search: Search, query: Query, oids: readonly number[]) {
  const { database, name, schema, names } = search;
  const rows = await query('relations', database, [name, schema, oids]);
  for (const row of rows) if (row.hasName) names.add(formatTableName(row));
  return rows;
}

/** Reading begins at the backup's checkpoint, which logs the locks that are already held. */
async function listCandidates(search: Search, plan: RestorePlan, from: BaseBackup, until: string) {
  const read = createCommitReader(await detectPostgresMajorVersion(search.binDirectory));
  const numberOf = (lsn: string): number => segmentNumberBeforeLsn(lsn, plan.wal.segmentBytes);
  const found: DropCandidate[] = [];
  await withWalReader({ ...search, scratch: search.root }, async (records) => {
    for (let number = numberOf(from.startLsn); number <= numberOf(until); number += 1) {
      search.signal.throwIfAborted();
      search.onProgress(`searching ${numberOf(until) - number + 1} WAL segments for the drop`);
      const segment = await records.readSegment(plan.wal, number);
      // The archive may lack WAL that the backup includes.
      if (segment === null && number <= numberOf(from.stopLsn)) continue;
      if (segment === null) throw refuseDrop('could not search all WAL: a segment is damaged');
      for (const commit of read(segment, number)) found.push(...search.candidates.select(commit));
    }
  });
  const end = positionAt(plan.wal, from.stopLsn);
  return found.filter(({ lsn }) => byTimelineThenLsn(positionAt(plan.wal, lsn), end) >= 0);
}

async function examine(search: Search, commit: DropCandidate, pause: Pause): Promise<void> {
  const query = await pause(commit.lsn, true);
  const databases = await query('databases');
  if (databases.find(({ oid }) => oid === commit.database)?.datname !== search.database) return;
  const relations = await listRelations(search, query, commit.named);
  const before = await query('storage', search.database);
  await pause(commit.lsn, false);
  const after = await query('storage', search.database);
  for (const relation of relations) {
    const verdict = judgeDrop(relation, commit, [before, after]);
    if (verdict !== 'kept') search.found = { ...commit, ...relation, verdict };
  }
}
