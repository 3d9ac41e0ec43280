/**
 * A standby cannot lower a parameter such as `max_connections` until it has replayed the same
 * change from the primary. This worker detects when that has happened and causes the settings to be
 * reapplied. The standby then reports a pending restart.
 *
 * A standby that is behind can also reach WAL that was written with a higher limit than the spec now has.
 * PostgreSQL then pauses replay until it is restarted with that limit.
 */
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { getRequiredStandbyLimits } from '../../core/databases/settings';
import { isReplayPaused } from '../../core/availability/replication/paused-replay';
import { readSetting } from './server-waits';
import { loadPrimaryParameterLimits } from './configuration';
import { type Worker } from '../workers/worker';
import { type ActionDependencies } from '../action-context';

const CHECK_INTERVAL_MS = 1000;

type Dependencies = ActionDependencies<
  'directory' | 'environment' | 'machine' | 'postgres' | 'state'
>;

export const createParameterLimitsMonitor = ({
  directory,
  environment,
  machine,
  postgres,
  state,
}: Dependencies): Worker => ({
  name: 'parameter-limits',
  intervalMs: CHECK_INTERVAL_MS,
  isEnabled: () =>
    state.values.heldBack.length > 0 ||
    state.run.values.lacksPrimaryLimits ||
    isReplayPaused(postgres.report),
  run: async () => {
    const { run } = state;
    const limits = await loadPrimaryParameterLimits(directory, environment.binDirectory);
    const { heldBack } = state.values;
    const { settingsApplied } = run.values;
    if (settingsApplied === null) return;
    const required = getRequiredStandbyLimits(settingsApplied, machine, limits);
    if (Object.keys(required).join() !== heldBack.join()) run.set({ settingsApplied: null });
    const isPaused = isReplayPaused(postgres.report);
    run.set({ lacksPrimaryLimits: isPaused && (await isBelow(postgres.connection, required)) });
  },
});

async function isBelow(connection: LocalConnection, limits: HotStandbyLimits): Promise<boolean> {
  for (const [name, limit] of Object.entries(limits)) {
    if (Number(await readSetting(connection, name)) < limit) return true;
  }
  return false;
}
