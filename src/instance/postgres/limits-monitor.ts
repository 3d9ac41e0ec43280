/**
 * A standby cannot lower a parameter such as `max_connections` until it has replayed the same
 * change from the primary. This worker detects when that has happened and causes the settings to be
 * reapplied. The standby then reports a pending restart.
 */
import { type ServerEnvironment, getRequiredStandbyLimits } from '../../core/postgres/settings';
import { loadPrimaryParameterLimits } from './configuration';
import { type LocalState } from '../local-state';
import { type Worker } from '../workers/worker';

const CHECK_INTERVAL_MS = 1000;

export interface ParameterLimitsMonitorOptions {
  readonly state: LocalState;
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
    return this.#options.state.values.heldBack.length > 0;
  }

  async run(): Promise<void> {
    if (await this.#hasChanged()) this.#options.state.set({ settingsApplied: null });
  }

  async #hasChanged(): Promise<boolean> {
    const { state, machine, directory, binDirectory } = this.#options;
    const limits = await loadPrimaryParameterLimits(directory, binDirectory);
    const { heldBack, settingsApplied } = state.values;
    if (settingsApplied === null) return false;
    const names = Object.keys(getRequiredStandbyLimits(settingsApplied, machine, limits));
    return names.join() !== heldBack.join();
  }
}
