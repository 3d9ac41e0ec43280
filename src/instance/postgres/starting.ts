/** Starts PostgreSQL, as a standby or as a primary. */
import { join } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { readControlFields } from '../../adapters/postgres/control-data';
import { createTablespaceDirectories } from '../../adapters/postgres/tablespaces';
import { writeFileDurably, createDirectoryDurably } from '../../adapters/postgres/durable-files';
import {
  fetchUpstreamHistoryFile,
  listUpstreamTablespaces,
} from '../../adapters/postgres/upstream-check';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Upstream } from '../../core/postgres/replication-types';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import {
  applyAssignedSettings,
  startWithLimitsOfWal,
  startWithPreviousSettings,
  getAssignedSettings,
} from './configuration';
import {
  saveFallbackSettings,
  hasStandbySignal,
  readSynchronizedSlots,
  writeRecoveryConfig,
  writeStandbySignal,
  writeSyncStandbyConfig,
} from './data-directory';
import { type InstanceAction } from '../next-action/action';
import { PERMANENT_STREAMING_FAILURES } from '../next-action/standby-actions';
import { type ActionContext, type ActionDependencies } from '../action-context';
import {
  clearComparisonResult,
  hasWalComparisonResult,
  getRejoinState,
} from '../rejoin/rejoin-method';
import {
  clearStaleTimelineWal,
  clearStaleWalBeforeStandbyStart,
  hasLeftRecordedLineage,
} from '../rejoin/local-wal-check';
import { configureUpstream } from './upstream';
import { dataDirectory, spoolDirectoryPath } from '../volume/volume';
import { renderSynchronousStandbyNames } from '../../core/model/sync-sets';
import { refillStandbyWal } from '../archive/last-wal';

/** How often to check whether a starting standby is stuck before reaching a consistent state. */
const STUCK_POLL_MS = 200;

/**
 * Creates directories for all of the upstream's tablespaces at once, because later WAL may refer to
 * other tablespaces that are also missing.
 */
async function createUpstreamTablespaceDirectories(
  { environment, secrets, log }: ActionDependencies<'environment' | 'log' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  try {
    const locations = await listUpstreamTablespaces(upstream, secrets.replication);
    await createTablespaceDirectories(dataDirectory(environment.dataVolume), locations);
  } catch (error) {
    log.warn("Could not create directories for the upstream's tablespaces", {
      error: errorMessage(error),
    });
  }
}

/**
 * Fetches the new timeline's history file, so that a former primary can switch to that timeline
 * immediately. Otherwise, it would first stream the rest of its old timeline.
 */
async function fetchTimelineHistory(
  { environment, secrets, log }: ActionDependencies<'environment' | 'log' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  try {
    const history = await fetchUpstreamHistoryFile(upstream, secrets.replication);
    if (history === null) return;
    const path = join(dataDirectory(environment.dataVolume), 'pg_wal', history.file);
    await writeFileDurably(path, history.text);
  } catch (error) {
    log.info("Could not fetch the upstream's timeline history", { error: errorMessage(error) });
  }
}

export async function startStandby(
  context: ActionContext,
  { upstream, isAligned }: Extract<InstanceAction, { kind: 'start-standby' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, postgres, state } = context;
  if (await needsComparisonFirst(context)) return;
  const historyFetched =
    isAligned === true && upstream !== null ? fetchTimelineHistory(context, upstream) : undefined;
  if (upstream !== null) await configureUpstream(context, upstream);
  await writeStandbySignal(dataDirectory(environment.dataVolume));
  const known =
    upstream === null ? null : clearComparisonResult(getRejoinState(state.values.rejoin, upstream));
  state.set({ rejoin: known !== null && hasWalComparisonResult(known) ? known : null });
  // The check needs the archive's timeline histories if the upstream is unreachable.
  if (isAligned !== true) {
    await openArchive(context);
    await refillStandbyWal(context.archive);
  }
  if (isAligned !== true && !(await clearStaleWalBeforeStandbyStart(context, upstream, signal))) {
    return;
  }
  if (upstream !== null && postgres.run?.lacksDirectory === true) {
    await createUpstreamTablespaceDirectories(context, upstream);
  }
  // Discard streaming failures that occurred before this start.
  postgres.run?.forgetStreamFailures();
  const hasLeft = hasLeftRecordedLineage(context);
  const stuck = new AbortController();
  const watch = setInterval(() => {
    if (postgres.streamProblem !== null) stuck.abort();
  }, STUCK_POLL_MS);
  try {
    await startPostgres(context, AbortSignal.any([signal, stuck.signal]), {
      ...(historyFetched === undefined ? {} : { prerequisite: historyFetched }),
    });
  } catch (error) {
    if (stuck.signal.aborted && !signal.aborted) return;
    if (error instanceof OperatingError && PERMANENT_STREAMING_FAILURES.includes(error.code)) {
      const task = state.values.assignment?.task;
      // A detached standby keeps trying, because an archive may return, unless it has diverged.
      const isDiverged = task?.kind === 'standby' && (hasLeft || error.code === 'TimelineDiverged');
      const rejoin = known ?? (isDiverged ? getRejoinState(null, task.upstream) : null);
      if (rejoin !== null) state.set({ rejoin: { ...rejoin, replicationError: error.message } });
    }
    throw error;
  } finally {
    clearInterval(watch);
  }
}

/** A user may have run the server while it was fenced. It must then be compared with its upstream. */
async function needsComparisonFirst({
  postgres,
  state,
}: ActionDependencies<'postgres' | 'state'>): Promise<boolean> {
  await postgres.inspectIfChanged();
  const { report } = postgres;
  if (report.state !== 'stopped' || report.manualTimeline === undefined) return false;
  // A forced promotion also begins with a start as a standby.
  if (state.values.assignment?.task.kind === 'primary') return false;
  state.set({ rejoin: null });
  return true;
}

/**
 * Starts PostgreSQL. The previous settings are used if there is no assignment yet or the new
 * settings are rejected. Rejected settings are retried and reported once the server is running.
 */
export async function startPostgres(
  context: ActionDependencies<
    'archive' | 'backups' | 'environment' | 'log' | 'machine' | 'postgres' | 'diskSpace' | 'state'
  >,
  signal: AbortSignal,
  {
    prerequisite,
    ...options
  }: { readonly isClientAccessDisabled?: boolean; readonly prerequisite?: Promise<void> } = {},
): Promise<void> {
  const { environment, postgres, archive, state } = context;
  await context.diskSpace.beforeStart();
  await openArchive(context);
  archive.server.withhold(false);
  const directory = dataDirectory(environment.dataVolume);
  const isStandby = await hasStandbySignal(directory);
  const isPrimary = options.isClientAccessDisabled !== true && !isStandby;
  const { task } = state.values.assignment ?? {};
  const isRoleChangeImminent = task?.kind === 'standby' && task.isRoleChanging === true;
  await writeRecoveryConfig(directory, { isPrimary, isRoleChangeImminent });
  await clearStaleTimelineWal(context);
  const limits = { wereRaised: false };
  const starting = async (how = {}): Promise<void> => {
    await prerequisite;
    await archive.manualPromotions.expectRole(isStandby ? 'standby' : 'primary');
    limits.wereRaised = await startWithLimitsOfWal(context, (isRetry) =>
      postgres.start(signal, { ...options, ...how, ...(isRetry && { hasOtherSettings: true }) }),
    );
  };
  const sync = task?.kind === 'primary' || task?.kind === 'standby' ? task.sync : null;
  // Keep the existing `synchronous_standby_names` until the operator sends an assignment.
  if (task !== undefined) await writeSyncStandbyConfig(directory, sync);
  const syncApplied = task === undefined ? null : renderSynchronousStandbyNames(sync);
  const run = state.beginRun({
    syncApplied,
    synchronizedSlots: await readSynchronizedSlots(directory),
    isPreparedForSwitchover: isRoleChangeImminent,
  });
  // The start that would have shown whether the settings were to blame was aborted.
  if (state.values.refused?.isConfirmed === false) state.set({ refused: null });
  state.recordRestart();
  try {
    if (state.values.assignment === null) await starting();
    else run.set({ settingsApplied: await applyAssignedSettings(context, starting) });
  } catch (error) {
    // Do not fall back to the previous settings, which would allow clients to connect to the
    // isolated server.
    if (options.isClientAccessDisabled === true) throw error;
    await startWithPreviousSettings(context, error, { starting, signal });
  }
  // Applying the settings again reports the restart that lowers those limits.
  if (limits.wereRaised) run.set({ settingsApplied: null });
  await saveFallbackSettings(directory);
}

/**
 * Opens the archive that matches the data directory's system identifier. Called before PostgreSQL
 * starts.
 */
export async function openArchive({
  environment,
  archive,
  backups,
  postgres,
}: ActionDependencies<'archive' | 'backups' | 'environment' | 'postgres'>): Promise<void> {
  const { report } = postgres;
  const known = report.state === 'stopped' ? report.control?.systemIdentifier : undefined;
  if (known === undefined || known !== archive.database?.systemIdentifier) {
    const directory = dataDirectory(environment.dataVolume);
    const fields = await readControlFields(directory, environment.binDirectory);
    const { systemIdentifier } = fields;
    archive.use({ systemIdentifier, segmentBytes: Number(fields.segmentBytes) });
    backups.use(systemIdentifier);
  }
  await archive.prepare();
}

/** Unlike `openArchive`, this may run beside an action, because it leaves an open archive alone. */
export async function ensureArchiveOpen({
  environment: { dataVolume, binDirectory },
  archive,
  backups,
  state,
}: ActionDependencies<'archive' | 'backups' | 'environment' | 'state'>): Promise<void> {
  const isOpen = (): boolean => archive.database !== null;
  if (isOpen()) return;
  const { systemIdentifier, segmentBytes } = await readControlFields(
    dataDirectory(dataVolume),
    binDirectory,
  ).catch((error: unknown) => {
    // A restore must be able to replace a data directory whose control file is lost.
    const { volume, assignment } = state.values;
    const replacement = hasNoDataDirectory(volume) ? assignment?.replacementVolume : undefined;
    const known = volume.kind === 'tagged' ? volume.tag : replacement;
    if (known === undefined) {
      const message = `could not restore in place: ${'detail' in volume ? volume.detail : 'the data volume is empty'}. Empty the volume, or restore this server's archive into a new cluster (spec.bootstrap.restore)`;
      throw new OperatingError('refused', 'NoDatabase', message, error);
    }
    return { ...known, segmentBytes: DEFAULT_WAL_SEGMENT_BYTES };
  });
  if (isOpen()) return;
  archive.use({ systemIdentifier, segmentBytes: Number(segmentBytes) });
  backups.use(systemIdentifier);
}

/** Selects the programs with which an empty volume is populated. */
export async function selectAssignedVersion({
  programs,
  state,
}: ActionDependencies<'programs' | 'state'>): Promise<void> {
  const { version } = getAssignedSettings(state);
  if (version !== undefined) await programs.select(version);
}

/** A broken data directory may not say which programs and which archive a restore needs. */
export async function prepareForRestore(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'programs' | 'state'>,
): Promise<void> {
  const { dataVolume } = context.environment;
  if (!(await pathExists(join(dataDirectory(dataVolume), 'PG_VERSION')))) {
    await selectAssignedVersion(context);
  }
  await createDirectoryDurably(spoolDirectoryPath(dataVolume));
  await ensureArchiveOpen(context);
}
