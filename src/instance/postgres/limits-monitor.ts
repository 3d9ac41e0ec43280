/**
 * A standby cannot lower a parameter such as `max_connections` until it has replayed the same
 * change from the primary. This worker detects when that has happened and causes the settings to be
 * reapplied. The standby then reports a pending restart.
 *
 * A standby that is behind can also reach WAL that was written with a higher limit than the spec now has.
 * PostgreSQL then pauses replay until it is restarted with that limit.
 */
import { CURRENT_SETTING_SQL } from '../../adapters/postgres/sql';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { type ServerEnvironment, getRequiredStandbyLimits } from '../../core/databases/settings';
import { isReplayPaused } from '../../core/availability/replication/paused-replay';
import { type LocalPostgres } from './local-postgres';
import { QUERY_TIMEOUT_MS } from './server-waits';
import { loadPrimaryParameterLimits } from './configuration';
import { type LocalState } from '../local-state';
import { type Worker } from '../workers/worker';

const CHECK_INTERVAL_MS = 1000;

export interface ParameterLimitsMonitorOptions {
  readonly state: LocalState;
  readonly postgres: LocalPostgres;
  readonly machine: ServerEnvironment;
  /** The data directory. */
  readonly directory: string;
  readonly binDirectory: string;
}

export class ParameterLimitsMonitor implements Worker {
  readonly name = 'parameter-limits';
  readonly intervalMs = CHECK_INTERVAL_MS;
  readonly #options: ParameterLimitsMonitorOptions;

  constructor(options: ParameterLimitsMonitorOptions) {
    this.#options = options;
  }

  isEnabled(): boolean {
    const { state, postgres } = this.#options;
    const { lacksPrimaryLimits } = state.run.values;
    return (
      state.values.heldBack.length > 0 || lacksPrimaryLimits || isReplayPaused(postgres.report)
    );
  }

  async run(): Promise<void> {
    const { state, postgres, machine, directory, binDirectory } = this.#options;
    const { run } = state;
    const limits = await loadPrimaryParameterLimits(directory, binDirectory);
    const { heldBack } = state.values;
    const { settingsApplied } = run.values;
    if (settingsApplied === null) return;
    const required = getRequiredStandbyLimits(settingsApplied, machine, limits);
    if (Object.keys(required).join() !== heldBack.join()) run.set({ settingsApplied: null });
    run.set({
      lacksPrimaryLimits: isReplayPaused(postgres.report) && (await this.#isRunningBelow(required)),
    });
  }

  async #isRunningBelow(limits: HotStandbyLimits): Promise<boolean> {
    const { connection } = this.#options.postgres;
    for (const [name, limit] of Object.entries(limits)) {
      const [row] = await connection.query<{ value: string }>(CURRENT_SETTING_SQL, {
        values: [name],
        timeoutMs: QUERY_TIMEOUT_MS,
      });
      if (Number(row?.value) < limit) return true;
    }
    return false;
  }
}
