/** Detects schema changes on a followed source, so that they do not first appear at the cutover. */
import { listChanges, readFingerprint } from '../../adapters/postgres/import/checksums';
import { DIFFERENCE_HINT, type SourceContext } from './cutover';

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
  followed,
}: SourceContext): Promise<string | null> {
  for (const { database, fingerprint, excluded } of followed.databases) {
    const source = await sessions.openSource(address, database);
    const changes = listChanges(fingerprint, await readFingerprint(source, excluded));
    source.close();
    if (changes.length === 0) continue;
    return `database ${database} has changes that logical replication does not carry (${changes.join('; ')}). ${DIFFERENCE_HINT}`;
  }
  return null;
}
