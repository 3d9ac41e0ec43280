/**
 * A standby cannot lower a limit parameter until it has replayed the primary's change. This worker
 * detects that point and has the settings reapplied, after which the standby reports a pending
 * restart.
 */
import { type Machine, heldBackBy } from '../../core/postgres/settings';
import { limitsOfPrimary } from './configuration';
import { type LocalState } from '../local-state';
import { type Worker } from '../workers/worker';

const LOOK_EVERY_MS = 1000;

export interface LimitsWatchOptions {
  readonly state: LocalState;
  readonly machine: Machine;
  /** The data directory. */
  readonly directory: string;
  readonly binDirectory: string;
}

export class LimitsWatch implements Worker {
  readonly name = 'parameter-limits';
  readonly intervalMs = LOOK_EVERY_MS;
  readonly #options: LimitsWatchOptions;

  constructor(options: LimitsWatchOptions) {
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
    const limits = await limitsOfPrimary(directory, binDirectory);
    const { heldBack, settingsApplied } = state.values;
    if (settingsApplied === null) return false;
    const names = Object.keys(heldBackBy(settingsApplied, machine, limits));
    return names.join() !== heldBack.join();
  }
}
