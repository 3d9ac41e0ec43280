/**
 * Inspects the databases periodically and after a role change. They are also inspected after each
 * start, because the image may have changed.
 */
import { inspectDatabases } from '../../adapters/postgres/contents';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { type PostgresReport } from '../../core/protocol';
import { type LocalState } from '../local-state';
import { workerInterval } from '../workers/interval';
import { type Worker, type WorkerRunContext } from '../workers/worker';

const POLL_MS = 1000;
/**
 * The delay before the first inspection after a start or promotion, which lets more urgent work
 * finish first.
 */
const INITIAL_DELAY_MS = workerInterval(5000);
const CHECK_INTERVAL_MS = workerInterval(60_000);
/**
 * A shorter interval used while there is a collation problem, so that a fix is detected quickly.
 */
const PROBLEM_CHECK_INTERVAL_MS = workerInterval(10_000);
/**
 * The pause after an inspection is at least this multiple of its duration. This limits the load
 * when there are many databases or the machine is busy.
 */
const PAUSE_FACTOR = 10;

export interface DatabaseInspectorOptions {
  readonly state: LocalState;
  readonly postgres: { readonly report: PostgresReport };
  readonly address: LocalPostgresAddress;
}

export class DatabaseInspector implements Worker {
  readonly name = 'database-contents';
  readonly intervalMs = POLL_MS;
  readonly maxBackoffMs = CHECK_INTERVAL_MS;
  readonly #options: DatabaseInspectorOptions;
  #role: PostgresReport['state'] = 'stopped';
  #dueAtMs = 0;

  constructor(options: DatabaseInspectorOptions) {
    this.#options = options;
  }

  isEnabled(): boolean {
    const { report } = this.#options.postgres;
    if (report.state !== this.#role) {
      this.#role = report.state;
      this.#dueAtMs = performance.now() + INITIAL_DELAY_MS;
    }
    return report.state === 'primary' || (report.state === 'standby' && report.isWarm !== true);
  }

  isDue(): boolean {
    return performance.now() >= this.#dueAtMs;
  }

  async run({ progress }: WorkerRunContext): Promise<void> {
    const { state, address } = this.#options;
    const [role, beganAtMs] = [this.#role, performance.now()];
    const contents = await inspectDatabases(address, progress);
    state.set({ contents });
    if (role !== this.#role) return;
    const nowMs = performance.now();
    const everyMs = contents.collations.length > 0 ? PROBLEM_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS;
    this.#dueAtMs = nowMs + Math.max(everyMs, PAUSE_FACTOR * (nowMs - beganAtMs));
  }
}
