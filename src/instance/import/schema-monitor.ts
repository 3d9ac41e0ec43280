/** Detects harmful changes on a followed source, so that they do not first appear at the cutover. */
import { listChanges, readFingerprint } from '../../adapters/postgres/import/checksums';
import { readServer } from '../../adapters/postgres/import/inspect';
import { isSourceRolledBack } from '../../adapters/postgres/import/replication';
import { findSynchronousObstacles } from '../../core/migration/import/obstacles';
import { describeRollback, DIFFERENCE_HINT, type SourceContext } from './cutover';

const MIN_INTERVAL_MS = 30_000;
/** Limits the checks to 2% of the time, because the source is a production server. */
const INTERVAL_FACTOR = 50;

export class SchemaMonitor {
  #dueAtMs = 0;
  #problem: string | null = null;

  /** Describes the changes found by the latest check, and repeats the check if it is due. */
  async findProblem(context: SourceContext): Promise<string | null> {
    const startMs = performance.now();
    if (startMs < this.#dueAtMs) return this.#problem;
    this.#problem = await describeChanges(context);
    const endMs = performance.now();
    this.#dueAtMs = endMs + Math.max(MIN_INTERVAL_MS, (endMs - startMs) * INTERVAL_FACTOR);
    return this.#problem;
  }
}

async function describeChanges({
  sessions,
  address,
  machine,
  followed,
}: SourceContext): Promise<string | null> {
  const problems: string[] = [];
  for (const { database, name, fingerprint, excluded } of followed.databases) {
    const source = await sessions.openSource(address, database);
    const target = await sessions.openTarget(machine, database);
    const changes = listChanges(fingerprint, await readFingerprint(source, excluded));
    if (changes.length > 0) {
      problems.push(
        `database ${database} has changes that logical replication does not carry (${changes.join('; ')}). ${DIFFERENCE_HINT}`,
      );
    }
    if (await isSourceRolledBack(source, target, name)) {
      problems.unshift(`${describeRollback(database)}. ${DIFFERENCE_HINT}`);
    }
    problems.push(...findSynchronousObstacles(await readServer(source)));
    source.close();
    target.close();
  }
  return problems[0] ?? null;
}
