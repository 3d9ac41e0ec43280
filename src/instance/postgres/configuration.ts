/**
 * Validates, writes and reloads the assigned settings, and rolls them back if PostgreSQL fails to
 * start with them.
 */
import { KeyedQueue } from '../../adapters/keyed-queue';
import { checkHba, checkSettings } from '../../adapters/postgres/check-configuration';
import { readHotStandbyLimits } from '../../adapters/postgres/control-data';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { type InstanceSettings, type PostgresReport } from '../../core/model/protocol';
import {
  renderHba,
  renderRestoreInspectionHba,
  withPoolerAddresses,
} from '../../core/databases/access/hba-file';
import { getRequiredStandbyLimits, renderSettings } from '../../core/databases/settings';
import { type Reason } from '../../core/base/reasons';
import {
  editHbaFile,
  hasSettingsFile,
  hasStandbySignal,
  raiseHotStandbyLimits,
  restorePreviousHbaFile,
  readFallbackSettings,
  writeHbaFile,
  writePostgresSettings,
} from './data-directory';
import { type LocalState } from '../local-state';
import { findOperatorNetworks } from '../operator-networks';
import { type ActionContext, type ActionDependencies } from '../action-context';
import { dataDirectory } from '../volume/volume';

/**
 * Serializes the updates of a running server's pg_hba.conf, by data directory. Otherwise, one update
 * could remove the last valid version before the other has been validated.
 */
const hbaUpdates = new KeyedQueue();

/**
 * Writes the assigned settings and calls `use` to put them into effect. Returns the settings if the
 * callback succeeds.
 */
export async function applyAssignedSettings(
  context: ActionDependencies<'archive' | 'environment' | 'machine' | 'state'>,
  use: () => Promise<void>,
): Promise<InstanceSettings> {
  const { environment, machine, state } = context;
  const settings = getAssignedSettings(state);
  const directory = dataDirectory(environment.dataVolume);
  context.archive.compression = settings.archive.compression;
  const limits = await loadPrimaryParameterLimits(directory, environment.binDirectory);
  const text = renderSettings(settings, machine, limits);
  if (text !== state.values.refused?.text) {
    await validateAndWriteSettings(context, directory, text);
    state.set({ refused: null });
  }
  state.set({ heldBack: Object.keys(getRequiredStandbyLimits(settings, machine, limits)) });
  await writeHbaFile(directory, await renderAssignedHba(context), use);
  return settings;
}

export async function reconfigurePostgres(
  context: ActionDependencies<
    'archive' | 'endpoints' | 'environment' | 'machine' | 'postgres' | 'state'
  >,
): Promise<void> {
  const { environment, postgres, state } = context;
  const { run } = state;
  await context.endpoints.waitForNarrowedAccess();
  const directory = dataDirectory(environment.dataVolume);
  const settings = await hbaUpdates.run(directory, async () => {
    try {
      return await applyAssignedSettings(context, async () => {
        if (acceptsConnections(postgres.report)) await checkHba(postgres.connection);
      });
    } catch (error) {
      await hasFormerSettings(error, directory);
      throw error;
    }
  });
  await postgres.reload();
  run.set({ settingsApplied: settings });
}

/** Whether the server accepts connections, which is required for validating pg_hba.conf. */
const acceptsConnections = (report: PostgresReport): boolean =>
  report.state !== 'unknown' && !(report.state === 'standby' && report.isWarm === true);

/**
 * Returns whether there are previous settings to fall back to. Restores pg_hba.conf if necessary.
 */
async function hasFormerSettings(error: unknown, directory: string): Promise<boolean> {
  if (!(error instanceof OperatingError)) return false;
  if (error.code === 'HbaRefused') return await restorePreviousHbaFile(directory);
  return error.code === 'ParameterRefused' && (await hasSettingsFile(directory));
}

/** Error codes for startup failures that can be caused by invalid settings. */
const SETTINGS_FAILURE_CODES: readonly Reason[] = [
  'StartFailed',
  'OutOfMemory',
  'ParameterTooLow',
  'SharedMemoryRefused',
];

const mayBeCausedBySettings = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && SETTINGS_FAILURE_CODES.includes(error.code);

interface Start {
  readonly starting: (how: { readonly hasOtherSettings: boolean }) => Promise<void>;
  /** Cancels the wait for PostgreSQL to start. */
  readonly signal: AbortSignal;
}

/**
 * Retries a failed start with the previous settings. If the new settings failed validation, they
 * were never installed, so the previous ones are still in place. Otherwise, the fallback settings
 * are tried in turn. In both cases, limits such as `max_connections` are raised to
 * the primary's current values.
 *
 * If the retry succeeds, the new settings are not used again until they change or a restart is
 * requested. If it fails too, the new settings are reinstated. If it is aborted, the next start
 * tries them again.
 */
export async function startWithPreviousSettings(
  {
    environment,
    machine,
    state,
    log,
  }: ActionDependencies<'environment' | 'log' | 'machine' | 'state'>,
  error: unknown,
  { starting, signal }: Start,
): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  const startWithRaisedLimits = async (): Promise<void> => {
    await raiseHotStandbyLimits(
      directory,
      await loadPrimaryParameterLimits(directory, environment.binDirectory),
    );
    await starting({ hasOtherSettings: true });
  };
  if (await hasFormerSettings(error, directory)) {
    await startWithRaisedLimits();
    return;
  }
  if (!mayBeCausedBySettings(error)) throw error;
  const { text, fallbacks } = await readFallbackSettings(directory, machine.majorVersion);
  if (fallbacks.length === 0) throw error;
  log.warn('Could not start PostgreSQL; retrying with the last working settings', {
    error: error.message,
  });
  // Before starting the server, record that the new settings were rejected. Otherwise, the running
  // server could be mistaken for one that restarted successfully with the new settings.
  const message = `${error.message}; the server is running with its previous settings`;
  const refused = { text, problem: { reason: 'SettingsRolledBack', message } } as const;
  state.set({ refused: { ...refused, isConfirmed: false } });
  for (const fallback of fallbacks) {
    try {
      await writePostgresSettings(directory, fallback);
      await startWithRaisedLimits();
      state.set({ refused: { ...refused, isConfirmed: true } });
      return;
    } catch (failure) {
      // An abort only ends the wait. PostgreSQL keeps starting with the previous settings.
      if (signal.aborted) throw failure;
      log.warn('Could not start PostgreSQL with earlier settings', {
        error: errorMessage(failure),
      });
      if (!mayBeCausedBySettings(failure)) break;
    }
  }
  state.set({ refused: null });
  await writePostgresSettings(directory, text);
  throw error;
}

/**
 * Starts PostgreSQL, and raises a standby's limits whenever its WAL requires that. Replay resumes at the last
 * restartpoint, so it can pass higher limits than the control file shows. PostgreSQL then stores them there and
 * exits, which says nothing about the assigned settings. Returns whether a limit was raised.
 */
export async function startWithLimitsOfWal(
  { environment }: ActionDependencies<'environment'>,
  start: (isRetry: boolean) => Promise<void>,
): Promise<boolean> {
  const directory = dataDirectory(environment.dataVolume);
  for (let isRetry = false; ; isRetry = true) {
    try {
      await start(isRetry);
      return isRetry;
    } catch (error) {
      if (!(error instanceof OperatingError) || error.code !== 'ParameterTooLow') throw error;
      const limits = await loadPrimaryParameterLimits(directory, environment.binDirectory);
      if (!(await raiseHotStandbyLimits(directory, limits))) throw error;
    }
  }
}

/**
 * Reads the primary's limits, such as `max_connections`, as of this standby's replay position. The
 * result is empty on a primary.
 */
export const loadPrimaryParameterLimits = async (
  directory: string,
  binDirectory: string,
): Promise<HotStandbyLimits> =>
  (await hasStandbySignal(directory)) ? await readHotStandbyLimits(directory, binDirectory) : {};

/**
 * Allows superuser logins from the operators' networks. If PostgreSQL refuses the assigned rules,
 * the previous ones remain, and may already allow the login. `reconfigurePostgres` reports the refusal.
 */
export async function allowSuperuserLogins(
  context: ActionDependencies<'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { environment, postgres, state } = context;
  state.set({ superuserNetworks: await findOperatorNetworks(environment.operators) });
  const directory = dataDirectory(environment.dataVolume);
  await hbaUpdates.run(directory, async () => {
    try {
      await writeHbaFile(directory, await renderAssignedHba(context), async () => {
        await checkHba(postgres.connection);
      });
    } catch (error) {
      if (!(await hasFormerSettings(error, directory))) throw error;
    }
  });
  await postgres.reload();
}

/** Changes only the endpoints' addresses, because the assigned rules may be refused or not yet due. */
export async function loadPoolerAddresses({
  environment,
  postgres,
  state,
}: ActionDependencies<'environment' | 'postgres' | 'state'>): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  const edit = (text: string): string => withPoolerAddresses(text, state.values.poolerAddresses);
  await hbaUpdates.run(directory, async () => {
    if (await editHbaFile(directory, edit)) await postgres.reload({ isReported: false });
  });
}

/** Renders `pg_hba.conf` for the current assignment. */
export async function renderAssignedHba({
  environment,
  state,
}: ActionDependencies<'environment' | 'state'>): Promise<string> {
  const settings = getAssignedSettings(state);
  if (settings.isIsolated !== true) {
    const { superuserNetworks, poolerAddresses } = state.values;
    const text = renderHba(settings, superuserNetworks, environment.proxySubnet);
    return withPoolerAddresses(text, poolerAddresses);
  }
  return renderRestoreInspectionHba(await findOperatorNetworks(environment.operators));
}

export async function validateAndWriteSettings(
  { environment }: Pick<ActionContext, 'environment'>,
  directory: string,
  text: string,
): Promise<void> {
  const { runDirectory, binDirectory } = environment;
  await writePostgresSettings(directory, text, async () => {
    await checkSettings(text, { directory, runDirectory, binDirectory });
  });
}

export function getAssignedSettings(state: LocalState): InstanceSettings {
  const settings = state.values.assignment?.settings;
  if (settings !== undefined) return settings;
  throw new OperatingError(
    'stale',
    'NoAssignment',
    'no assignment has been received from the operator yet',
  );
}
