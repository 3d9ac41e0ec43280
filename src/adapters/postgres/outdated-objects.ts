/** Finds and rebuilds what a major upgrade has outdated. See `core/migration/major-upgrade/release-steps.ts`. */
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  listChangedFeatures,
  type CarriedRelations,
} from '../../core/migration/major-upgrade/release-steps';
import { MAX_LISTED_NAMES } from '../../core/postgres/contents';
import { type OutdatedObjects, type TruncatedNameList } from '../../core/postgres/types';
import { OUTDATED_OBJECTS_SQL } from './outdated-objects-sql';
import { queryEachDatabase } from './contents';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';

/** The largest value that a timer accepts. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

const UNIQUE_VIOLATION = '23505';

interface OutdatedObject {
  readonly database: string;
  readonly kind: 'index' | 'column';
  readonly name: string;
  readonly isExclusion: boolean;
  readonly leftovers: readonly string[];
}

async function listOutdatedObjects(
  address: LocalPostgresAddress,
  { from, to, fileNumbers, nextOid }: CarriedRelations,
  onDatabase?: () => void,
): Promise<readonly OutdatedObject[]> {
  const features = listChangedFeatures(from, to);
  if (features.length === 0) return [];
  const values = [features, fileNumbers, nextOid];
  return await queryEachDatabase<OutdatedObject>(address, OUTDATED_OBJECTS_SQL, values, onDatabase);
}

export async function findOutdatedObjects(
  address: LocalPostgresAddress,
  carried: CarriedRelations,
  onDatabase?: () => void,
  onColumns?: (all: readonly string[]) => void,
): Promise<OutdatedObjects> {
  const objects = await listOutdatedObjects(address, carried, onDatabase);
  const listOf = (wanted: OutdatedObject['kind']): TruncatedNameList => {
    const names = objects.flatMap(({ kind, database, name }) =>
      kind === wanted ? `${database}: ${name}` : [],
    );
    if (wanted === 'column') onColumns?.(names);
    return { count: names.length, names: names.slice(0, MAX_LISTED_NAMES) };
  };
  return { indexes: listOf('index'), columns: listOf('column') };
}

/** Tries every index, and then throws if one failed. PostgreSQL builds an index as its table's owner. */
export async function rebuildOutdatedIndexes(
  address: LocalPostgresAddress,
  carried: CarriedRelations,
  { signal, progress }: { readonly signal: AbortSignal; readonly progress: () => void },
): Promise<void> {
  const failures: string[] = [];
  for (const index of await listOutdatedObjects(address, carried)) {
    if (index.kind !== 'index') continue;
    signal.throwIfAborted();
    await rebuild(address, index).catch((error: unknown) => {
      // The detail names a duplicate key, which is data and must not appear in the status.
      const isDuplicate = (error as { code?: string }).code === UNIQUE_VIOLATION;
      const hint = isDuplicate
        ? ". The new version regards two of its keys as equal; the primary's log names them"
        : '';
      failures.push(
        `could not rebuild index ${index.name} in database ${index.database}: ${errorMessage(error)}${hint}`,
      );
    });
    progress();
  }
  if (failures[0] !== undefined) {
    throw new OperatingError('transient', 'UpgradeFailed', failures[0]);
  }
}

/** The index of an exclusion constraint cannot be rebuilt concurrently. */
async function rebuild(
  address: LocalPostgresAddress,
  { database, name, isExclusion, leftovers }: OutdatedObject,
): Promise<void> {
  const statements = isExclusion
    ? ["set lock_timeout = '2s'", `reindex index ${name}`]
    : [
        'set lock_timeout = 0',
        ...leftovers.map((each) => `drop index concurrently if exists ${each}`),
        `reindex index concurrently ${name}`,
      ];
  await withLocalConnection({ ...address, database }, async (connection) => {
    for (const text of statements) await connection.query(text, { timeoutMs: NO_TIMEOUT_MS });
  });
}
