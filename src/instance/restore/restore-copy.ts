/**
 * Implements the steps of an in-place restore. Each step is safe to retry after an interruption.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  readControlDataWithEndLsn,
  readHotStandbyLimits,
} from '../../adapters/postgres/control-data';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  formatSegmentName,
  parseWalFileName,
  segmentNumberAtLsn,
} from '../../core/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/errors';
import { renderRestoreConfig } from '../../core/restore/in-place-settings';
import { type RestoreTarget } from '../../core/restore/types';
import { RESTORE_CONFIG_FILE, UPSTREAM_CONFIG_FILE } from '../../core/postgres/settings';
import { getAssignedSettings } from '../postgres/configuration';
import { writeSyncStandbyConfig } from '../postgres/data-directory';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import {
  removeStagingDirectory,
  createStagingDirectory,
  dataDirectory,
  readVolumeMarkers,
} from '../volume/volume';
import {
  acceptRestore,
  clearRecoveryTarget,
  rollBackRestore,
  prepareRecovery,
  readRestoreState,
  setRecoveryTargetToEndOfWal,
  restoreInPlace,
  listUnarchivedWal,
} from './in-place';
import { correctTimelineHistory } from './timeline-history';

const RECOVERY_POLL_MS = 100;
const TARGET_NOT_REACHED = /recovery ended before configured recovery target was reached/;

/** Writes the currently assigned settings to a data directory that is not in use yet. */
export type ConfigWriter = (directory: string) => Promise<void>;

/** Replaces the data directory with a copy of a backup, configured for recovery to the target. */
export async function restoreDataDirectory(
  context: ActionDependencies<
    'archive' | 'environment' | 'machine' | 'postgres' | 'restoreMonitor' | 'state'
  >,
  { order }: Extract<InstanceAction, { kind: 'restore' }>,
  signal: AbortSignal,
  configure: ConfigWriter,
): Promise<void> {
  const { environment, state, postgres, restoreMonitor } = context;
  const { dataVolume } = environment;
  const onProgress = (message: string): void => state.set({ busy: `restoring: ${message}` });
  try {
    if (state.values.markers.restored === null) {
      onProgress('archiving the remaining WAL');
      await archiveRemainingWal(context);
    }
    onProgress('verifying the backup');
    const directory = await createStagingDirectory(dataVolume);
    const plan = await restoreMonitor.unpack(order, directory, { signal, onProgress });
    const backup = plan.backups[0] ?? '';
    // Promote the copy so that the user can inspect it. If recovery were only paused, transactions
    // in progress at the recovery target would keep their locks. For example, a table that was
    // about to be dropped could not be read.
    const target = { ...plan.target, action: 'promote' } as const;
    await configure(directory);
    await writeSyncStandbyConfig(directory, null);
    // Clear any replication connection settings that were restored from the backup.
    await writeFileDurably(join(directory, UPSTREAM_CONFIG_FILE), '');
    const settings = await settingsOfCopy(context, directory, target);
    await prepareRecovery(directory, settings);
    signal.throwIfAborted();
    const { id, at: startedAt } = order;
    const { walEndsAtLsn, caveat, isBehindAll } = plan;
    const recoveryPlan = { target, walEndsAtLsn, caveat, isBehindAll };
    await restoreInPlace(dataVolume, { id, backup, startedAt, ...recoveryPlan });
    state.set({ markers: await readVolumeMarkers(dataVolume), upstream: null, rejoin: null });
    await postgres.inspect();
  } catch (error) {
    await removeStagingDirectory(dataVolume);
    throw error;
  } finally {
    state.set({ busy: null });
  }
}

async function settingsOfCopy(
  { environment, machine, state }: ActionDependencies<'environment' | 'machine' | 'state'>,
  directory: string,
  target: RestoreTarget,
): Promise<string> {
  const limits = await readHotStandbyLimits(directory, environment.binDirectory);
  return renderRestoreConfig({
    target,
    machine,
    parameters: getAssignedSettings(state).parameters,
    limits,
  });
}

/** Reinstates the original data directory. */
export async function discardRestoredData(
  context: ActionDependencies<'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { environment, state, postgres } = context;
  await rollBackRestore(environment.dataVolume);
  state.set({
    markers: await readVolumeMarkers(environment.dataVolume),
    upstream: null,
    rejoin: null,
  });
  await postgres.inspect();
}

/**
 * Starts the restored copy, which needs no lease because it is isolated from clients. Returns once
 * the copy is promoted, and throws if PostgreSQL exits.
 */
export async function startRestoredServer(
  context: ActionDependencies<'environment' | 'machine' | 'postgres' | 'state'>,
  { id }: Pick<Extract<InstanceAction, { kind: 'start-restored' }>, 'id'>,
  signal: AbortSignal,
  start: () => Promise<void>,
): Promise<void> {
  const { environment, postgres, state } = context;
  const journal = await readRestoreState(environment.dataVolume);
  if (journal !== null) {
    // The replayed WAL may have raised limits such as `max_connections` above their values in the
    // backup. Update the settings so that recovery can resume.
    const directory = dataDirectory(environment.dataVolume);
    await writeFileDurably(
      join(directory, RESTORE_CONFIG_FILE),
      await settingsOfCopy(context, directory, journal.target),
    );
  }
  try {
    await start();
    for (;;) {
      signal.throwIfAborted();
      await postgres.observe();
      if (postgres.report.state === 'primary') return;
      if (postgres.report.state === 'stopped') break;
      await sleep(RECOVERY_POLL_MS);
    }
  } catch (error) {
    if (!TARGET_NOT_REACHED.test(errorMessage(error))) throw error;
  }
  if (TARGET_NOT_REACHED.test(postgres.exitLogMessages)) {
    if (journal?.isBehindAll === true) {
      await setRecoveryTargetToEndOfWal(environment.dataVolume, journal);
      await startRestoredServer(context, { id }, signal, start);
      return;
    }
    state.set({ unreachedRestoreId: id });
  }
  const message = `PostgreSQL exited while recovering the restored data: ${postgres.exitLogMessages}`;
  throw new OperatingError('transient', 'RecoveryEnded', message);
}

/**
 * Archives the copy's new timeline and removes the restore settings, so that it next starts as a
 * normal server.
 */
export async function prepareRestoredPrimary({
  archive,
  environment,
}: ActionDependencies<'archive' | 'environment'>): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  await correctTimelineHistory(directory, environment.binDirectory);
  const { checkpointLsn, timeline } = await readControlDataWithEndLsn(
    directory,
    environment.binDirectory,
  );
  const segmentBytes = archive.database?.segmentBytes ?? 0;
  // The files after the open segment are recycled segments.
  const inUse = formatSegmentName(
    { timeline, number: segmentNumberAtLsn(checkpointLsn, segmentBytes) },
    segmentBytes,
  );
  for (const name of (await readdir(join(directory, 'pg_wal'))).toSorted()) {
    const file = parseWalFileName(name);
    const isNew = file?.kind === 'segment' && file.timeline === timeline && name < inUse;
    if (file?.kind === 'history' || isNew) await archive.put(file, join(directory, 'pg_wal', name));
  }
  await clearRecoveryTarget(directory);
}

/** Accepts the restored copy and deletes the original data. */
export async function acceptRestoredData({
  archive,
  environment,
  state,
}: ActionDependencies<'archive' | 'environment' | 'state'>): Promise<void> {
  archive.replayTo(null);
  await acceptRestore(environment.dataVolume);
  state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
}

/**
 * Archives the remaining WAL from the original data directory, so that a later restore can still
 * recover all of its transactions.
 */
export async function archiveRemainingWal({
  environment,
  archive,
}: ActionDependencies<'archive' | 'environment'>): Promise<void> {
  for (const { name, path } of await listUnarchivedWal(dataDirectory(environment.dataVolume))) {
    const file = parseWalFileName(name);
    if (file === null) continue;
    await archive.put(file, path).catch((error: unknown) => {
      const message =
        `could not archive ${name} before replacing the data directory of ${environment.server}: ${errorMessage(error)}. ` +
        'Repair the archive volume, or undo the operation';
      throw new OperatingError('transient', 'ArchiveFailed', message);
    });
  }
}
