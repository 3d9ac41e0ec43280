/**
 * Follows the databases of a dump by their OIDs. pg_dump connects by name, and a database can be
 * renamed, swapped with another, closed or dropped at any time.
 */
import { OperatingError } from '../../core/base/errors';
import { type DumpedDatabase } from '../../adapters/stored/dumped-databases';

export interface DatabaseRow extends DumpedDatabase {
  /** Why the database cannot be dumped, or null if it can. */
  readonly lacking: string | null;
}

export interface DatabaseDumper {
  readonly list: () => Promise<readonly DatabaseRow[]>;
  readonly dump: (database: DumpedDatabase) => Promise<void>;
  readonly discard: (database: DumpedDatabase) => Promise<void>;
  readonly onProgress: (share: number) => void;
}

const MAX_ATTEMPTS = 5;

/** Returns the outcome for each database that existed at the start. The dumped ones have distinct names. */
export async function dumpEachDatabase(dumper: DatabaseDumper): Promise<readonly DatabaseRow[]> {
  const initial = await dumper.list();
  const outcomes = new Map<string, DatabaseRow>();
  const queue = [...initial];
  const repeat = async (database: DatabaseRow): Promise<void> => {
    if (queue.filter(({ folder }) => folder === database.folder).length >= MAX_ATTEMPTS) {
      const message = `could not dump database ${database.name}: it was renamed repeatedly during the dump. Try again`;
      throw new OperatingError('transient', 'BackupFailed', message);
    }
    await dumper.discard(database);
    outcomes.delete(database.folder);
    queue.push(database);
  };
  for (const next of queue) {
    const database = await lookUp(next, dumper);
    if (database.lacking === null) {
      if (!(await tryDump(database, dumper))) {
        await repeat(database);
        continue;
      }
      const namesake = [...outcomes.values()].find(
        ({ name, lacking }) => lacking === null && name === database.name,
      );
      if (namesake !== undefined) await repeat(namesake);
    }
    outcomes.set(database.folder, database);
    dumper.onProgress(outcomes.size / initial.length);
  }
  return initial.flatMap(({ folder }) => outcomes.get(folder) ?? []);
}

const DROPPED = 'dropped during the dump';

const lookUp = async (database: DatabaseRow, { list }: DatabaseDumper): Promise<DatabaseRow> =>
  (await list()).find(({ folder }) => folder === database.folder) ?? {
    ...database,
    lacking: DROPPED,
  };

/** Returns false if a concurrent change caused a failure, or may have led pg_dump to a different database. */
async function tryDump(database: DatabaseRow, dumper: DatabaseDumper): Promise<boolean> {
  const [result] = await Promise.allSettled([dumper.dump(database)]);
  const { name, lacking } = await lookUp(database, dumper).catch((error: unknown) => {
    throw result.status === 'rejected' ? result.reason : error;
  });
  if (name !== database.name || lacking === DROPPED) return false;
  if (result.status === 'rejected' && lacking === null) throw result.reason;
  return result.status === 'fulfilled';
}
