/**
 * Implements the steps of an in-place restore. Each step is safe to retry after an interruption.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathExists } from '../../adapters/files/missing';
import {
  readControlDataWithEndLsn,
  readHotStandbyLimits,
} from '../../adapters/postgres/control-data';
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
import { renderRestoreConfig } from '../../core/backups/restore/in-place-settings';
import { TARGET_NOT_REACHED } from '../../core/backups/restore/recovery';
import { withLatestRecoveryTarget } from '../../core/backups/restore/target';
import { type RestoreTarget } from '../../core/model/types/restore';
import {
  RESTORE_CONFIG_FILE,
  UPSTREAM_CONFIG_FILE,
  type ServerEnvironment,
} from '../../core/databases/settings';
import { type Archive } from '../archive/archive';
import { buildRecoveryCommand } from '../archive/recovery-source';
import { getAssignedSettings } from '../postgres/configuration';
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

const RECOVERY_POLL_MS = 100;

/** Writes the currently assigned settings to a data directory that is not in use yet. */
export type ConfigWriter = (directory: string) => Promise<void>;

type RestoreContext = ActionDependencies<
  'archive' | 'environment' | 'machine' | 'postgres' | 'restoreMonitor' | 'state'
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
    const { backup, caveat, isBehindAll } = plan;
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
  });
  await postgres.inspect();
}

/** The timeline histories are omitted, because their size grows quadratically. */
const recordReplay = ({
  wal: { histories: _, ...wal },
  expected,
}: RestorePlan): NonNullable<RestoreJournal['replay']> => ({ wal, expected });

const walSocketOf = ({ wal, socketDirectory }: ServerEnvironment): ServerEnvironment['wal'] => ({
  command: wal.command,
  socket: join(socketDirectory, 'restore.wal'),
});

async function settingsOfCopy(
  { environment, machine, state }: ActionDependencies<'environment' | 'machine' | 'state'>,
  directory: string,
  target: RestoreTarget,
): Promise<string> {
  const limits = await readHotStandbyLimits(directory, environment.binDirectory);
  return renderRestoreConfig({
    target,
    restoreCommand: buildRecoveryCommand(walSocketOf(machine)),
    machine,
    parameters: getAssignedSettings(state).parameters,
    limits,
  });
}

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
 * Starts the restored copy, which needs no lease because it is isolated from clients. Returns once
 * the copy is promoted, and throws if PostgreSQL exits.
 */
export async function startRestoredServer(
  context: RestoreContext,
  signal: AbortSignal,
  start: () => Promise<void>,
): Promise<void> {
  const { archive, environment, machine, restoreMonitor } = context;
  const { dataVolume } = environment;
  const stored = await RESTORE_JOURNAL.read(dataVolume);
  if (stored === null) throw new Error('could not start the restored copy: its journal is missing');
  await archive.prepare();
  // A restore that an earlier version began has no recorded plan.
  const replay = stored.replay ?? recordReplay(await restoreMonitor.replan(stored, signal));
  const journal = { ...stored, replay };
  if (stored.replay === null) await RESTORE_JOURNAL.write(dataVolume, journal);
  // The volume's own spool directory is emptied whenever PostgreSQL starts.
  const spoolDirectory = join(dataDirectory(dataVolume), 'pgsql_tmp_wal');
  const source = await archive.recoverySource(
    {
      ...walSocketOf(machine),
      wal: { ...replay.wal, histories: (await archive.contents())?.histories ?? {} },
      spoolDirectory,
      prepare: (_, name) => {
        restoreMonitor.recordRequest(name, replay.wal.segmentBytes);
        return Promise.resolve();
      },
    },
    () => restoreMonitor.fetchLostWal(journal, signal),
  );
  await recoverCopy(context, journal, signal, start).finally(() => source.close());
}

async function recoverCopy(
  context: ActionDependencies<'environment' | 'machine' | 'postgres' | 'state'>,
  journal: RestoreJournal,
  signal: AbortSignal,
  start: () => Promise<void>,
): Promise<void> {
  const { environment, postgres, state } = context;
  // The replayed WAL may have raised limits such as `max_connections` above their values in the
  // backup. Update the settings so that recovery can resume.
  const directory = dataDirectory(environment.dataVolume);
  await writeFileDurably(
    join(directory, RESTORE_CONFIG_FILE),
    await settingsOfCopy(context, directory, journal.target),
  );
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
  const logged = postgres.run?.messages.startupError ?? '';
  if (TARGET_NOT_REACHED.test(logged)) {
    if (journal.isBehindAll) {
      const toEnd = {
        ...journal,
        target: withLatestRecoveryTarget(journal.target),
        isBehindAll: false,
      };
      await RESTORE_JOURNAL.write(environment.dataVolume, toEnd);
      await recoverCopy(context, toEnd, signal, start);
      return;
    }
    state.set({ unreachedRestoreId: journal.id });
  }
  const message = `PostgreSQL exited while recovering the restored data: ${logged}`;
  throw new OperatingError('transient', 'RecoveryEnded', message);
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
