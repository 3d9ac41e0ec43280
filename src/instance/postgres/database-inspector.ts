/**
 * Inspects the databases periodically and after a role change. They are also inspected after each
 * start, because the image may have changed, and after a change of the spec, which may name a new one.
 */
import { inspectDatabases } from '../../adapters/postgres/contents';
import { workerInterval } from '../workers/interval';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { RoleSchedule } from './role-schedule';
import { findOutdatedObjects } from '../../adapters/postgres/outdated-objects';
import { recordCarriedRelations } from '../major-upgrade/carried-relations';
import { type CarriedRelations } from '../../core/migration/major-upgrade/release-steps';
import { CARRIED_RELATIONS } from '../../adapters/stored/major-upgrade';
import { type ActionDependencies } from '../action-context';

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

type Dependencies = ActionDependencies<
  'directory' | 'environment' | 'log' | 'machine' | 'postgres' | 'state'
>;

export class DatabaseInspector implements Worker {
  readonly name = 'database-contents';
  readonly intervalMs = POLL_MS;
  readonly maxBackoffMs = CHECK_INTERVAL_MS;
  readonly #options: Dependencies;
  readonly #schedule: RoleSchedule;
  /** The spec generation at the last inspection. */
  #generation: number | undefined;
  #loggedColumns = '';

  constructor(options: Dependencies) {
    this.#options = options;
    this.#schedule = new RoleSchedule(options.postgres, INITIAL_DELAY_MS);
  }

  isEnabled(): boolean {
    return this.#schedule.isOpen();
  }

  isDue(): boolean {
    const generation = this.#options.state.values.assignment?.generation;
    return this.#schedule.isDue() || generation !== (this.#generation ?? generation);
  }

  async run({ progress, signal }: WorkerRunContext): Promise<void> {
    const { state, machine } = this.#options;
    const [role, beganAtMs] = [this.#schedule.role, performance.now()];
    this.#generation = state.values.assignment?.generation;
    const carried = await this.#findCarriedRelations(signal);
    const contents = await inspectDatabases(machine, progress);
    const outdated =
      carried === null
        ? null
        : await findOutdatedObjects(machine, carried, progress, (all) => this.#logColumns(all));
    state.set({ contents: outdated === null ? contents : { ...contents, outdated } });
    if (role !== this.#schedule.role) return;
    const problems = contents.collations.length + (outdated?.indexes.count ?? 0);
    const everyMs = problems > 0 ? PROBLEM_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS;
    this.#schedule.dueIn(Math.max(everyMs, PAUSE_FACTOR * (performance.now() - beganAtMs)));
  }

  /** A report names only the first few. */
  #logColumns(columns: readonly string[]): void {
    if (columns.join() === this.#loggedColumns) return;
    this.#loggedColumns = columns.join();
    this.#options.log.info('Found stored values from before the major upgrade', { columns });
  }

  /** Version 0.3.0 recorded nothing at an upgrade, so every relation counts as carried over. */
  async #findCarriedRelations(signal: AbortSignal): Promise<CarriedRelations | null> {
    const { state, directory, environment } = this.#options;
    const recorded = await CARRIED_RELATIONS.read(directory);
    const from = state.values.assignment?.upgradeFollowUp?.unrecordedFrom;
    if (recorded !== null || from === undefined) return recorded;
    return await recordCarriedRelations({ ...environment, directory }, from, signal);
  }
}
