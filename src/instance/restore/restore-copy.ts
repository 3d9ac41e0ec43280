/**
 * Implements the steps of an in-place restore. Each step is safe to retry after an interruption.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { moveTablespacesIntoDataDirectory } from '../../adapters/postgres/tablespaces';
import {
  parseWalFileName,
  type WalFile,
  formatWalFileName,
  segmentFile,
  segmentNumberBeforeLsn,
  segmentNameAtLsn,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type RestoreJournal } from '../../core/backups/restore/in-place';
import { UPSTREAM_CONFIG_FILE } from '../../core/databases/settings';
import { type Archive } from '../archive/archive';
import { writeSyncStandbyConfig } from '../postgres/data-directory';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import {
  removeStagingDirectory,
  createStagingDirectory,
  dataDirectory,
  readVolumeMarkers,
  spoolDirectoryPath,
  commitStagingDirectory,
  discardDataDirectory,
  readVolumeStatus,
} from '../volume/volume';
import {
  acceptRestore,
  clearRecoveryTarget,
  rollBackRestore,
  prepareRecovery,
  restoreInPlace,
  listUnarchivedWal,
} from './in-place';
import { type RestorePlan } from './plan';
import { completeTimelineHistory } from './timeline-history';
import { withWalReader } from './wal-records';
import { RESTORE_JOURNAL } from '../../adapters/stored/restore-journal';
import { putUnfinished, putUnmarked } from '../archive/last-wal';

/** Writes the currently assigned settings to a data directory that is not in use yet. */
export type ConfigWriter = (directory: string) => Promise<void>;

type RestoreContext = ActionDependencies<
  'archive' | 'environment' | 'postgres' | 'restoreMonitor' | 'state'
>;

/** Replaces the data directory with a copy of a backup, configured for recovery to the target. */
export async function restoreDataDirectory(
  context: RestoreContext,
  { order }: Extract<InstanceAction, { kind: 'restore' }>,
  signal: AbortSignal,
  configure: ConfigWriter,
): Promise<void> {
  const { environment, state, restoreMonitor } = context;
  const { dataVolume } = environment;
  const onProgress = (message: string): void => state.set({ busy: `restoring: ${message}` });
  try {
    if (
      state.values.volume.kind === 'tagged' &&
      (await RESTORE_JOURNAL.read(dataVolume))?.hasNoOriginal === true
    ) {
      await discardRestoredData(context);
    }
    if (state.values.markers.restored === null) {
      onProgress('archiving the remaining WAL');
      await archiveRemainingWal(context);
    }
    onProgress('verifying the backup');
    const directory = await createStagingDirectory(dataVolume);
    const plan = await restoreMonitor.unpack(order, directory, { signal, onProgress });
    await configure(directory);
    await writeSyncStandbyConfig(directory, null);
    // Clear any replication connection settings that were restored from the backup.
    await writeFileDurably(join(directory, UPSTREAM_CONFIG_FILE), '');
    await prepareRecovery(directory);
    signal.throwIfAborted();
    const { id, at: startedAt } = order;
    const { backup, target, caveat, isBehindAll } = plan;
    await installCopy(context, {
      id,
      backup,
      startedAt,
      target,
      caveat,
      isBehindAll,
      replay: recordReplay(plan),
      hasNoOriginal: false,
    });
    await inspectVolume(context);
  } catch (error) {
    await removeStagingDirectory(dataVolume);
    throw error;
  } finally {
    state.set({ busy: null });
  }
}

async function installCopy(
  { environment, state }: ActionDependencies<'environment' | 'state'>,
  journal: Omit<RestoreJournal, 'phase'>,
): Promise<void> {
  const { dataVolume, cluster, server } = environment;
  if (await pathExists(dataDirectory(dataVolume))) {
    await restoreInPlace(dataVolume, journal);
    return;
  }
  const replacement = state.values.assignment?.replacementVolume;
  if (replacement === undefined) {
    throw new Error('could not restore: the operator has assigned no volume ID');
  }
  const { systemIdentifier, volumeId } = replacement;
  // The journal comes first, so that the copy is never mistaken for the cluster's data.
  await RESTORE_JOURNAL.write(dataVolume, { ...journal, phase: 'restored', hasNoOriginal: true });
  await commitStagingDirectory(dataVolume, { cluster, server, systemIdentifier, volumeId });
}

async function inspectVolume({
  environment,
  postgres,
  state,
}: ActionDependencies<'environment' | 'postgres' | 'state'>): Promise<void> {
  state.set({
    volume: await readVolumeStatus(environment.dataVolume, environment),
    markers: await readVolumeMarkers(environment.dataVolume),
    upstream: null,
    rejoin: null,
    recovered: null,
  });
  await postgres.inspect();
}

/** The timeline histories are omitted, because their size grows quadratically. */
export const recordReplay = ({
  wal: { histories: _, ...wal },
  expected,
}: RestorePlan): NonNullable<RestoreJournal['replay']> => ({ wal, expected });

/** Reinstates the original data directory. */
export async function discardRestoredData(
  context: ActionDependencies<'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { dataVolume } = context.environment;
  if ((await RESTORE_JOURNAL.read(dataVolume))?.hasNoOriginal === true) {
    await moveTablespacesIntoDataDirectory(dataDirectory(dataVolume));
    await discardDataDirectory(dataVolume);
  } else await rollBackRestore(dataVolume);
  await inspectVolume(context);
}

/**
 * Archives the copy's new timeline and removes the restore settings, so that it next starts as a
 * normal server.
 */
export async function prepareRestoredPrimary({
  archive,
  environment,
  log,
}: ActionDependencies<'archive' | 'environment' | 'log'>): Promise<void> {
  const { binDirectory, dataVolume } = environment;
  const directory = dataDirectory(environment.dataVolume);
  const abandoned = await withWalReader(
    { archive, binDirectory, scratch: spoolDirectoryPath(dataVolume) },
    (records) =>
      completeTimelineHistory(directory, { archive, records, binDirectory, log, hasEnded: true }),
  );
  const { checkpointLsn, timeline } = await readControlDataWithEndLsn(directory, binDirectory);
  const segmentBytes = archive.database?.segmentBytes ?? 0;
  // The files after the open segment are recycled segments.
  const inUse = segmentNameAtLsn(timeline, checkpointLsn, segmentBytes);
  for (const name of (await readdir(join(directory, 'pg_wal'))).toSorted()) {
    const file = parseWalFileName(name);
    const isNew = file?.kind === 'segment' && file.timeline === timeline && name < inUse;
    if (file?.kind === 'history' || isNew) await archive.put(file, join(directory, 'pg_wal', name));
  }
  if (abandoned?.endLsn != null) {
    const last = {
      timeline: abandoned.timeline,
      number: segmentNumberBeforeLsn(abandoned.endLsn, segmentBytes),
    };
    await sealSegment(archive, segmentFile(last, segmentBytes), spoolDirectoryPath(dataVolume));
  }
  await clearRecoveryTarget(directory);
}

/** Archives the open copy of a segment that will never be completed, before the copy is deleted. */
async function sealSegment(archive: Archive, file: WalFile, scratch: string): Promise<void> {
  if ((await archive.stored())?.locate(file) !== null) return;
  const path = join(scratch, `${formatWalFileName(file)}.last`);
  if (await archive.fetchForRestore(file, path)) await archive.put(file, path);
  await rm(path, { force: true });
}

/** Accepts the restored copy and deletes the original data. */
export async function acceptRestoredData({
  environment,
  state,
}: ActionDependencies<'environment' | 'state'>): Promise<void> {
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
  postgres: { report },
}: ActionDependencies<'archive' | 'environment' | 'postgres'>): Promise<void> {
  if (await archive.isWalUnusable()) {
    // The archives of the other servers can still have the last commits.
    await putUnfinished(archive, null);
    return;
  }
  const failTo =
    (what: string) =>
    (error: unknown): never => {
      const message =
        `could not archive ${what} before replacing the data directory of ${environment.server}: ${errorMessage(error)}. ` +
        'Repair the archive volume, or undo the operation';
      throw new OperatingError('transient', 'ArchiveFailed', message);
    };
  await putUnmarked(archive).catch(failTo('earlier WAL segments'));
  for (const { name, path } of await listUnarchivedWal(dataDirectory(environment.dataVolume))) {
    const file = parseWalFileName(name);
    if (file !== null) await archive.put(file, path).catch(failTo(name));
  }
  // A clean shutdown completes the segment that has the last commit.
  const control = report.state === 'stopped' ? report.control : null;
  if (control?.clusterState === 'shut down') return;
  await putUnfinished(
    archive,
    control && { timeline: control.timeline, lsn: control.checkpointLsn },
  );
}
