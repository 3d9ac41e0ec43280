/**
 * Implements the actions. Each is idempotent, because an earlier attempt may have been interrupted.
 */
import { clearSlotXmins } from '../adapters/postgres/feedback';
import {
  initDataDirectory,
  type NewDataDirectoryOptions,
} from '../adapters/postgres/new-data-directory';
import { advanceSlots, dropStaleLogicalSlots, reconcileSlots } from '../adapters/postgres/slots';
import { errorMessage, OperatingError } from '../core/base/errors';
import { renderSettings } from '../core/databases/settings';
import { type SyncOverride, type SyncStandbySet } from '../core/model/protocol';
import { checkpointBeforeShutdown, runRequestedCheckpoint } from './postgres/checkpoint';
import {
  reconfigurePostgres,
  renderAssignedHba,
  getAssignedSettings,
  validateAndWriteSettings,
} from './postgres/configuration';
import { requireWrittenWal } from './postgres/crashed-wal';
import {
  writeHbaFile,
  writeRecoveryConfig,
  writeSynchronizedSlots,
  discardConfigEdits,
  writeSyncStandbyConfig,
  writeUpstreamConfig,
} from './postgres/data-directory';
import {
  cloneFromUpstream,
  populateDataDirectory,
  createDataDirectoryInstaller,
} from './postgres/populate';
import { type InstanceAction } from './next-action/action';
import { listOwnSyncNames } from './next-action/sync-override';
import { type ActionContext, type ActionDependencies } from './action-context';
import {
  removeMissedTimelines,
  removeUnusedReservations,
  reserveTimelines,
} from './postgres/reserved-timelines';
import { runUpstreamComparison } from './rejoin/compare';
import { recloneDataDirectory } from './rejoin/reclone';
import { rewindToUpstream } from './rejoin/rewind';
import { completeRejoin } from './rejoin/complete-rejoin';
import { clearRecoveryTarget } from './restore/in-place';
import { recoverInPlace } from './restore/in-place-recovery';
import { createRestoreInitializer } from './restore/new-cluster';
import {
  acceptRestoredData,
  discardRestoredData,
  prepareRestoredPrimary,
  restoreDataDirectory,
} from './restore/restore-copy';
import { lockRestoredRoles, reconcileRoles } from './postgres/roles';
import { discardOutdatedData, takeOverSharedData } from './shared-storage/take-over';
import {
  openArchive,
  startPostgres,
  startStandby,
  ensureArchiveOpen,
  prepareForRestore,
  selectAssignedVersion,
} from './postgres/starting';
import { detachFromUpstream, followUpstream } from './postgres/upstream';
import {
  dataDirectory,
  recordPrimaryTerm,
  recordSyncOverride,
  readVolumeMarkers,
} from './volume/volume';
import {
  fetchPeerTimelineHistories,
  isTimelineForkRequested,
  openArchiveForPeers,
} from './outdated-state/timeline-fork';
import { takeOverManualRun } from './manual-runs/manual-takeover';
import { quarantineDiscardedArchive } from './outdated-state/discarded-archive';
import { measureWalEnd } from './outdated-state/measure-wal';
import { cancelUpgrade, performUpgradeStep } from './major-upgrade/actions';
import { markUpgradedDataUsed } from './major-upgrade/volume';
import { renderSynchronousStandbyNames } from '../core/model/sync-sets';
import { waitForSetting } from './postgres/server-waits';

type ActionHandler<Kind extends InstanceAction['kind']> = (
  context: ActionContext,
  action: Extract<InstanceAction, { kind: Kind }>,
  signal: AbortSignal,
) => Promise<void>;

const ACTION_HANDLERS: { readonly [Kind in InstanceAction['kind']]: ActionHandler<Kind> } = {
  initialise: async (context, { volumeId, restore, import: source }, signal) => {
    await selectAssignedVersion(context);
    const write = async (options: NewDataDirectoryOptions): Promise<void> => {
      if (restore !== undefined) await createRestoreInitializer(context, restore)(options);
      else if (source === undefined) await initDataDirectory(options);
      else await context.importer.copy(source, getAssignedSettings(context.state), options);
    };
    await populateDataDirectory(
      context,
      signal,
      write,
      createDataDirectoryInstaller(context, volumeId),
    );
  },
  clone: async (context, { volumeId, from }, signal) => {
    await selectAssignedVersion(context);
    const commit = createDataDirectoryInstaller(context, volumeId);
    await cloneFromUpstream(context, { from, commit }, signal);
  },
  'take-over': async (context, action, signal) => {
    await selectAssignedVersion(context);
    await takeOverSharedData(context, action, signal);
  },
  'major-upgrade': performUpgradeStep,
  'cancel-upgrade': cancelUpgrade,
  'discard-data': discardOutdatedData,
  compare: runUpstreamComparison,
  rewind: rewindToUpstream,
  reclone: async (context, action, signal) => {
    await quarantineDiscardedArchive(context);
    await recloneDataDirectory(
      context,
      action,
      signal,
      async (copying) => await cloneFromUpstream(context, copying, signal),
    );
  },
  settle: completeRejoin,
  'start-primary': async (context, _, signal) => {
    await recordFirstStartAfterUpgrade(context);
    if (context.state.values.markers.restored !== null) {
      await openArchive(context);
      await prepareRestoredPrimary(context);
    } else {
      const { assignment } = context.state.values;
      if (assignment?.task.kind === 'primary' && assignment.task.hasAmbiguousWal === true) {
        await takeOverManualRun(context, assignment.task, signal);
        await noteTerm(context, assignment.term);
      }
      await requireWrittenWal(context, signal);
      await clearRecoveryTarget(dataDirectory(context.environment.dataVolume));
    }
    await startPostgres(context, signal);
  },
  'start-standby': async (context, action, signal) => {
    const { environment, machine, postgres, state } = context;
    const directory = dataDirectory(environment.dataVolume);
    await recordFirstStartAfterUpgrade(context);
    const { assignment } = state.values;
    if (isTimelineForkRequested(assignment)) {
      await writeUpstreamConfig(directory, null, machine);
      const control = postgres.report.state === 'stopped' ? postgres.report.control : null;
      if (control !== null && assignment?.task.kind === 'primary') {
        await removeMissedTimelines(
          directory,
          { timeline: control.timeline, lsn: control.endLsn },
          assignment.task.reservedTimeline ?? 0,
        );
      }
    }
    await removeUnusedReservations(directory);
    await startStandby(context, action, signal);
  },
  'measure-wal': async (context, { sharesArchive }, signal) => {
    if (sharesArchive) await openArchiveForPeers(context);
    context.state.set({ walEndLsn: await measureWalEnd(context, signal) });
  },
  promote: async ({ environment, postgres, archive, summaries, state, log }, _, signal) => {
    if (isTimelineForkRequested(state.values.assignment)) {
      await fetchPeerTimelineHistories({ archive, log }, signal);
    }
    const { task, term } = state.values.assignment ?? {};
    // Commits that are lost right after the promotion must be attributed to this term.
    if (term !== undefined) await noteTerm({ environment, state }, term);
    if (task?.kind === 'primary' && postgres.report.state === 'standby') {
      await reserveTimelines(
        dataDirectory(environment.dataVolume),
        postgres.report.timeline,
        task.reservedTimeline ?? 0,
      );
    }
    await archive.server.whilePromoting(
      async () => await summaries.whilePromoting(async () => await postgres.promote()),
    );
    await writeRecoveryConfig(dataDirectory(environment.dataVolume), { isPrimary: true });
    await postgres.reload();
    state.run.set({ isPreparedForSwitchover: false });
    // Reapply the settings, because a primary no longer has to keep parameters such as
    // `max_connections` as high as its upstream's.
    if (state.values.heldBack.length > 0) state.run.set({ settingsApplied: null });
  },
  'get-ready': async (
    { environment, postgres, summaries, state, log },
    { isRoleChangeImminent },
  ) => {
    const isPrimary = postgres.report.state === 'primary';
    const directory = dataDirectory(environment.dataVolume);
    await writeRecoveryConfig(directory, { isPrimary, isRoleChangeImminent });
    await postgres.reload({ isReported: false });
    state.run.set({ isPreparedForSwitchover: isRoleChangeImminent });
    await summaries.setKeepAwake(isRoleChangeImminent && !isPrimary).catch((error: unknown) => {
      log.info('Could not query the WAL summarizer', { error: errorMessage(error) });
    });
  },
  stop: async ({ postgres }) => await postgres.stop(),
  inspect: async (context) => {
    // The backups matter most when the data directory is unreadable.
    if (context.state.values.volume.kind === 'tagged') await ensureArchiveOpen(context);
    await context.postgres.inspect();
  },
  follow: followUpstream,
  'note-term': async (context, { term }) => await noteTerm(context, term),
  'leave-upstream': detachFromUpstream,
  reconfigure: reconfigurePostgres,
  'ensure-roles': async (context) => {
    await reconcileRoles(context);
    // Report the new database immediately, because a user may be waiting for it.
    await context.postgres.observe();
  },
  'ensure-slots': async ({ postgres }, { slots }) => {
    await reconcileSlots(postgres.connection, slots, postgres.details?.slots ?? []);
    await postgres.observe();
  },
  'advance-slots': async ({ postgres }, { to }) => {
    await advanceSlots(postgres.connection, to);
    await postgres.observe();
  },
  'release-rows': async ({ machine, postgres }, { slots }) => {
    await clearSlotXmins(machine, slots);
    await postgres.observe();
  },
  'set-sync': setSync,
  'restore-sync': async (context, action) => {
    await noteSyncOverride(context, action.override);
    context.log.warn('Restoring synchronous_standby_names, which was changed outside pgswarm', {
      value: action.override.syncNames,
    });
    await discardConfigEdits(dataDirectory(context.environment.dataVolume));
    await setSync(context, action);
  },
  'note-override-end': async ({ state }, { lsn }) => {
    state.set({ overrideEndLsn: lsn });
    await Promise.resolve();
  },
  'clear-override': async (context) => await noteSyncOverride(context, null),
  'set-awaited': async ({ environment, postgres, state }, { slots }) => {
    // Before removing slots from `synchronized_standby_slots`, remove them from the report, so that
    // the operator stops relying on them before the change takes effect.
    const { run } = state;
    const kept = run.values.synchronizedSlots?.filter((name) => slots?.includes(name));
    run.set({ synchronizedSlots: kept ?? null });
    await writeSynchronizedSlots(dataDirectory(environment.dataVolume), slots);
    await postgres.reload();
    run.set({ synchronizedSlots: slots });
  },
  'drop-outdated-slots': async ({ log, postgres }, { slots }) => {
    await dropStaleLogicalSlots(postgres.connection, slots);
    log.info(
      'Dropped outdated logical replication slots that are superseded by slots on the primary',
      { slots },
    );
    await postgres.observe();
  },
  restart: async (context, { requestId }, signal) => {
    const { postgres, state } = context;
    await checkpointBeforeShutdown(context, signal);
    await postgres.stop();
    // A restart also retries previously rejected settings, because the user may have fixed the
    // cause.
    state.set({ restartedFor: requestId, refused: null });
  },
  checkpoint: runRequestedCheckpoint,
  'checkpoint-before-exit': async (context, _, signal) =>
    await checkpointBeforeShutdown(context, signal),
  restore: async (context, action, signal) => {
    const { machine, state } = context;
    const settings = getAssignedSettings(state);
    await prepareForRestore(context);
    await context.archive.prepare();
    await restoreDataDirectory(context, action, signal, async (directory) => {
      await validateAndWriteSettings(context, directory, renderSettings(settings, machine));
      await writeHbaFile(directory, await renderAssignedHba(context));
    });
  },
  'start-restored': (context, _, signal) => recoverInPlace(context, signal),
  'leave-restored': discardRestoredData,
  'end-inspection': async (context) => {
    // A failure must not block the restore. The reconciler repeats the attempt and reports it.
    await lockRestoredRoles(context).catch((error: unknown) => {
      context.log.warn('Could not lock the removed roles', { error: errorMessage(error) });
    });
    await context.postgres.stop();
  },
  'keep-restored': acceptRestoredData,
};

/** Runs an action. Rejects with an AbortError if `signal` is aborted before it completes. */
export async function performAction(
  context: ActionContext,
  action: InstanceAction,
  signal: AbortSignal,
): Promise<void> {
  // The cast is needed because TypeScript cannot infer that the handler matches the action's kind.
  await (ACTION_HANDLERS[action.kind] as ActionHandler<InstanceAction['kind']>)(
    context,
    action,
    signal,
  );
}

/** Throws if the operator abandoned the upgrade just as pg_upgrade finished. */
async function recordFirstStartAfterUpgrade(context: ActionContext): Promise<void> {
  const { environment, programs, state } = context;
  if (state.values.markers.keptData?.hasRun !== false) return;
  if (getAssignedSettings(state).version !== programs.version) {
    const message = `could not start PostgreSQL ${programs.version}: the major upgrade was abandoned`;
    throw new OperatingError('stale', 'UpgradeFailed', message);
  }
  await markUpgradedDataUsed(environment.dataVolume);
  state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
}

/**
 * Sets `synchronous_standby_names` and waits for the reload to take effect, so that a subsequent
 * promotion uses the new value.
 */
async function setSync(
  { environment, postgres, state }: ActionDependencies<'environment' | 'postgres' | 'state'>,
  { sync }: { readonly sync: SyncStandbySet | null },
): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  const names = renderSynchronousStandbyNames(sync);
  const { run } = state;
  // The value is unknown after a failed attempt, which a manual edit may have caused.
  if (run.values.syncApplied === null) await discardConfigEdits(directory);
  const syncAttempted = [...new Set([...listOwnSyncNames(run.values), names])];
  run.set({ syncApplied: null, syncAttempted });
  await writeSyncStandbyConfig(directory, sync);
  await postgres.reload();
  await waitForSetting(postgres.connection, 'synchronous_standby_names', names);
  // An earlier observation would be mistaken for an override.
  if (postgres.report.state === 'primary') await postgres.refreshStatus();
  run.set({ syncApplied: names });
}

async function noteSyncOverride(
  { environment, state }: Pick<ActionContext, 'environment' | 'state'>,
  override: SyncOverride | null,
): Promise<void> {
  await recordSyncOverride(environment.dataVolume, override);
  state.set({ markers: await readVolumeMarkers(environment.dataVolume), overrideEndLsn: null });
}

async function noteTerm(
  { environment, state }: Pick<ActionContext, 'environment' | 'state'>,
  term: number,
): Promise<void> {
  await recordPrimaryTerm(environment.dataVolume, term);
  state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
}
