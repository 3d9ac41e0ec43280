/** Copies what logical replication has not carried. The final pass runs while the source is closed. */
import {
  assertSameRows,
  computeTableChecksum,
  haveSameRows,
  type ComparedTable,
  type RowHash,
} from '../../adapters/postgres/import/checksums';
import { copyTable } from '../../adapters/postgres/import/copy-table';
import { syncLargeObjects } from '../../adapters/postgres/import/large-objects';
import { type SqlSession } from '../../adapters/postgres/import/session';
import { OperatingError } from '../../core/base/errors';

export interface LateCopy {
  readonly database: string;
  readonly source: SqlSession;
  readonly target: SqlSession;
  readonly hash: RowHash;
  /** The tables that the subscription does not write to. */
  readonly unfollowed: readonly ComparedTable[];
  /** The followed tables whose rows differ. They can be copied only after the last change has been applied. */
  readonly differing: readonly ComparedTable[];
  /** The source's snapshot at the last copy of each table. */
  readonly snapshots: Map<string, string>;
}

/** Copies what has changed so far, so that less remains for the final pass. */
export async function prepareLateCopy(late: LateCopy): Promise<void> {
  for (const table of late.unfollowed) await syncTable(late, table, false);
  await syncLargeObjects(late.source, late.target);
}

/** The source must be closed, and the subscription must have applied all its changes. */
export async function finishLateCopy(late: LateCopy): Promise<void> {
  const { source, target, database } = late;
  for (const table of [...late.unfollowed, ...late.differing]) await syncTable(late, table, true);
  if ((await syncLargeObjects(source, target)) === 0) return;
  if ((await syncLargeObjects(source, target)) === 0) return;
  const message = `could not verify the copy of the large objects in ${database}`;
  throw new OperatingError('refused', 'ImportDiffers', message);
}

async function syncTable(
  { source, target, hash, database, snapshots }: LateCopy,
  table: ComparedTable,
  isFinal: boolean,
): Promise<void> {
  // Most tables without a key only grow, so adding the new rows usually makes them equal.
  const since = isFinal && table.hasIndexFunctions !== true ? snapshots.get(table.name) : undefined;
  if (since !== undefined) await copyTable(source, target, table.name, since);
  const [expected, actual] = await Promise.all([
    computeTableChecksum(source, table, hash),
    computeTableChecksum(target, table, hash),
  ]);
  if (haveSameRows(expected, actual)) return;
  const snapshot = await copyTable(source, target, table.name);
  if (snapshot !== null) snapshots.set(table.name, snapshot);
  if (!isFinal) return;
  assertSameRows(
    `${table.name} in ${database}`,
    expected,
    await computeTableChecksum(target, table, hash),
  );
}
