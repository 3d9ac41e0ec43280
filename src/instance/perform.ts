/**
 * Implements the actions. Each is idempotent, because an earlier attempt may have been interrupted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { explainPostgresFailure } from '../adapters/postgres/failures';
import { clearSlotXmins } from '../adapters/postgres/feedback';
import { LocalConnection } from '../adapters/postgres/local-connection';
import { initDataDirectory } from '../adapters/postgres/new-data-directory';
import { advanceSlots, dropStaleLogicalSlots, reconcileSlots } from '../adapters/postgres/slots';
import { CHECKPOINT_SQL, FILL_WAL_SEGMENT_SQL } from '../adapters/postgres/sql';
import { errorMessage } from '../core/errors';
import { renderSettings } from '../core/postgres/settings';
import { renderSynchronousStandbyNames } from '../core/replication/sync';
import {
  reconfigurePostgres,
  renderAssignedHba,
  getAssignedSettings,
  validateAndWriteSettings,
} from './postgres/configuration';
import {
  writeHbaFile,
  writeRecoveryConfig,
  writeSynchronizedSlots,
  writeSyncStandbyConfig,
  writeUpstreamConfig,
} from './postgres/data-directory';
import {
  cloneFromUpstream,
  populateDataDirectory,
  createDataDirectoryInstaller,
} from './postgres/populate';
import { type InstanceAction } from './next-action/action';
import { type ActionContext, type ActionDependencies } from './action-context';
import { runUpstreamComparison } from './rejoin/compare';
import { recloneDataDirectory } from './rejoin/reclone';
import { rewindToUpstream } from './rejoin/rewind';
import { completeRejoin } from './rejoin/complete-rejoin';
import { clearRecoveryTarget } from './restore/in-place';
import { createRestoreInitializer } from './restore/new-cluster';
import {
  acceptRestoredData,
  discardRestoredData,
  prepareRestoredPrimary,
  restoreDataDirectory,
  startRestoredServer,
} from './restore/restore-copy';
import { reconcileRoles } from './postgres/roles';
import { discardOutdatedData, takeOverSharedData } from './shared-storage/take-over';
import { openArchive, startPostgres, startStandby } from './postgres/starting';
import { configureUpstream, detachFromUpstream } from './postgres/upstream';
import { dataDirectory, recordPrimaryTerm, readVolumeMarkers } from './volume/volume';
import {
  fetchPeerTimelineHistories,
  isTimelineForkRequested,
  openArchiveForPeers,
} from './rollback/timeline-fork';
import { quarantineDiscardedArchive } from './rollback/discarded-archive';
import { measureWalEnd } from './rollback/measure-wal';

/** Timeouts for escalating a shutdown. A switchover is abandoned long before they expire. */
const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };
const CHECKPOINT_MAX_MS = 60 * 60_000;
const FILL_MAX_MS = 10_000;

type ActionHandler<Kind extends InstanceAction['kind']> = (
  context: ActionContext,
  action: Extract<InstanceAction, { kind: Kind }>,
  signal: AbortSignal,
) => Promise<void>;

const ACTION_HANDLERS: { readonly [Kind in InstanceAction['kind']]: ActionHandler<Kind> } = {
  initialise: async (context, { volumeId, restore }, signal) => {
    const write =
      restore === undefined ? initDataDirectory : createRestoreInitializer(context, restore);
    await populateDataDirectory(
      context,
      signal,
      write,
      createDataDirectoryInstaller(context, volumeId),
    );
  },
  clone: async (context, { volumeId, from }, signal) =>
    await cloneFromUpstream(
      context,
      { from, commit: createDataDirectoryInstaller(context, volumeId) },
      signal,
    ),
  'take-over': takeOverSharedData,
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
    if (context.state.values.markers.restored !== null) {
      await openArchive(context);
      await prepareRestoredPrimary(context);
    } else await clearRecoveryTarget(dataDirectory(context.environment.dataVolume));
    await startPostgres(context, signal);
  },
  'start-standby': async (context, action, signal) => {
    const { environment, machine, state } = context;
    if (isTimelineForkRequested(state.values.assignment)) {
      await writeUpstreamConfig(dataDirectory(environment.dataVolume), null, machine);
    }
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
    await archive.whilePromoting(
      async () => await summaries.whilePromoting(async () => await postgres.promote()),
    );
    await writeRecoveryConfig(dataDirectory(environment.dataVolume), { isPrimary: true });
    await postgres.reload();
    state.set({ isPreparedForSwitchover: false });
    // Reapply the settings, because a primary no longer has to keep parameters such as
    // `max_connections` as high as its upstream's.
    if (state.values.heldBack.length > 0) state.set({ settingsApplied: null });
  },
  'get-ready': async (
    { environment, postgres, summaries, state, log },
    { isRoleChangeImminent },
  ) => {
    const isPrimary = postgres.report.state === 'primary';
    const directory = dataDirectory(environment.dataVolume);
    await writeRecoveryConfig(directory, { isPrimary, isRoleChangeImminent });
    await postgres.reload({ isReported: false });
    state.set({ isPreparedForSwitchover: isRoleChangeImminent });
    await summaries.setKeepAwake(isRoleChangeImminent && !isPrimary).catch((error: unknown) => {
      log.info('Could not query the WAL summarizer', { error: errorMessage(error) });
    });
  },
  stop: async ({ postgres }) => await postgres.stop(STOP_LIMITS),
  inspect: async ({ postgres }) => await postgres.inspect(),
  follow: async (context, { upstream, unreachableAddress }) => {
    if (unreachableAddress !== undefined) context.state.set({ unreachableAddress });
    await configureUpstream(context, upstream);
    await context.postgres.reload();
    context.postgres.forgetStreamFailures();
  },
  'note-term': async ({ environment, state }, { term }) => {
    await recordPrimaryTerm(environment.dataVolume, term);
    state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
  },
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
  'set-awaited': async ({ environment, postgres, state }, { slots }) => {
    // Before removing slots from `synchronized_standby_slots`, remove them from the report, so that
    // the operator stops relying on them before the change takes effect.
    state.set({
      synchronizedSlots:
        state.values.synchronizedSlots?.filter((name) => slots?.includes(name)) ?? null,
    });
    await writeSynchronizedSlots(dataDirectory(environment.dataVolume), slots);
    await postgres.reload();
    state.set({ synchronizedSlots: slots });
  },
  'drop-outdated-slots': async ({ log, postgres }, { slots }) => {
    await dropStaleLogicalSlots(postgres.connection, slots);
    log.info(
      'Dropped outdated logical replication slots that are superseded by slots on the primary',
      { slots },
    );
    await postgres.observe();
  },
  restart: async ({ postgres, state }, { requestId }) => {
    await postgres.stop(STOP_LIMITS);
    // A restart also retries previously rejected settings, because the user may have fixed the
    // cause.
    state.set({ restartedFor: requestId, refused: null });
  },
  checkpoint,
  restore: async (context, action, signal) => {
    const { environment, machine, state } = context;
    const settings = getAssignedSettings(state);
    await openArchive(context);
    await restoreDataDirectory(context, action, signal, async (directory) => {
      await validateAndWriteSettings({ environment }, directory, renderSettings(settings, machine));
      await writeHbaFile(
        directory,
        await renderAssignedHba(context),
        async () => await Promise.resolve(),
      );
    });
  },
  'start-restored': async (context, action, signal) => {
    await startRestoredServer(context, action, signal, async () => {
      await startPostgres(context, signal, { isClientAccessDisabled: true });
    });
  },
  'leave-restored': discardRestoredData,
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

/**
 * Sets `synchronous_standby_names` and waits for the reload to take effect, so that a subsequent
 * promotion uses the new value.
 */
async function setSync(
  { environment, postgres, state }: ActionDependencies<'environment' | 'postgres' | 'state'>,
  { sync }: Extract<InstanceAction, { kind: 'set-sync' }>,
): Promise<void> {
  await writeSyncStandbyConfig(dataDirectory(environment.dataVolume), sync);
  await postgres.reload();
  await postgres.waitForSetting('synchronous_standby_names', renderSynchronousStandbyNames(sync));
  state.set({ syncApplied: renderSynchronousStandbyNames(sync) });
}

/** Time for the operator leader to receive a report and respond. */
const OPERATOR_ROUND_TRIP_MS = 1500;

/**
 * Gives the operator time to learn about failover slots that were created in the last few seconds.
 * If there are any, the operator postpones the shutdown until the next primary has copies of those
 * slots.
 */
async function reportNewSlots(
  { postgres }: ActionDependencies<'postgres'>,
  signal: AbortSignal,
): Promise<void> {
  const failoverSlots = (): readonly string[] =>
    (postgres.details?.logicalSlots ?? [])
      .filter(({ failover }) => failover)
      .map(({ name }) => name);
  const known = failoverSlots();
  await postgres.observe();
  const isNew = failoverSlots().some((name) => !known.includes(name));
  if (isNew) await sleep(OPERATOR_ROUND_TRIP_MS, undefined, { signal });
}

/**
 * Runs CHECKPOINT on a separate connection, so that a long checkpoint does not block monitoring
 * queries.
 */
async function checkpoint(
  context: ActionDependencies<'environment' | 'log' | 'machine' | 'postgres' | 'state'>,
  { changeId, isAboutToStop }: Extract<InstanceAction, { kind: 'checkpoint' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, log, machine, state } = context;
  if (isAboutToStop === true) await reportNewSlots(context, signal);
  const { socketDirectory, port } = machine;
  const connection = new LocalConnection({ socketDirectory, port });
  const onAbort = (): void => connection.close();
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    await connection.query(CHECKPOINT_SQL, { timeoutMs: CHECKPOINT_MAX_MS });
    if (isAboutToStop === true) {
      await connection
        .query(FILL_WAL_SEGMENT_SQL, { timeoutMs: FILL_MAX_MS })
        .catch((error: unknown) => {
          // This error is not fatal. Without the padding, the shutdown just takes slightly longer.
          log.info('Could not pad the current WAL segment before shutdown', {
            error: errorMessage(error),
          });
        });
    }
    state.set({ checkpointedFor: changeId });
  } catch (error) {
    signal.throwIfAborted();
    throw explainPostgresFailure(error, {
      attempted: `could not run CHECKPOINT on ${environment.server}`,
      fallbackReason: 'CheckpointFailed',
    });
  } finally {
    signal.removeEventListener('abort', onAbort);
    connection.close();
  }
}
