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
import { RoleSchedule } from './role-schedule';

const POLL_MS = 1000;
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
  readonly #schedule: RoleSchedule;

  constructor(options: DatabaseInspectorOptions) {
    this.#options = options;
    this.#schedule = new RoleSchedule(options.postgres, INITIAL_DELAY_MS);
  }

  isEnabled(): boolean {
    return this.#schedule.isOpen();
  }

  isDue(): boolean {
    return this.#schedule.isDue();
  }

  async run({ progress }: WorkerRunContext): Promise<void> {
    const { state, address } = this.#options;
    const [role, beganAtMs] = [this.#schedule.role, performance.now()];
    const contents = await inspectDatabases(address, progress);
    state.set({ contents });
    if (role !== this.#schedule.role) return;
    const everyMs = contents.collations.length > 0 ? PROBLEM_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS;
    this.#schedule.dueIn(Math.max(everyMs, PAUSE_FACTOR * (performance.now() - beganAtMs)));
  }
}
