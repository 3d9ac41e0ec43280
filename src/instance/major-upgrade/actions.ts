/** The steps of a major upgrade that change the data directory. */
import { join } from 'node:path';
import { checkSettings } from '../../adapters/postgres/check-configuration';
import { readControlFields } from '../../adapters/postgres/control-data';
import {
  checkUpgrade,
  initUpgradeTarget,
  runPgUpgrade,
  type PgUpgradeOptions,
} from '../../adapters/postgres/pg-upgrade';
import { queryUpstreamSize } from '../../adapters/postgres/upstream-check';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { UPGRADE_FILE_NAMES } from '../../core/migration/major-upgrade/journal';
import { type MajorUpgradeOrder } from '../../core/model/protocol/major-upgrade';
import { renderSettings, userParameters } from '../../core/databases/settings';
import { truncate } from '../../core/base/truncate';
import { type ActionContext } from '../action-context';
import { checkpointBeforeShutdown } from '../postgres/checkpoint';
import { getAssignedSettings } from '../postgres/configuration';
import { cloneFromUpstream, populateDataDirectory } from '../postgres/populate';
import { openArchive } from '../postgres/starting';
import { requireDataVolumeSpace } from '../rejoin/disk-space';
import { archiveRemainingWal } from '../restore/restore-copy';
import {
  createStagingDirectory,
  dataDirectory,
  readVolumeMarkers,
  readVolumeStatus,
  removeStagingDirectory,
} from '../volume/volume';
import { rejectUnsupportedObjects } from './databases';
import {
  beginConversion,
  installUpgradedData,
  releaseKeptData,
  resumeUpgradeSteps,
  revertToKeptData,
  setDiscardedDataAside,
} from './volume';
import { COPY_GROWTH } from '../../core/migration/major-upgrade/readiness';
import { type Upstream, type WalPosition } from '../../core/postgres/replication-types';
import { readLocalWalState } from '../rejoin/compare';
import { measureWalEnd } from '../outdated-state/measure-wal';
import { bundlePath, packBundle } from './bundle';
import { linkStandbyFiles, assertStandbyCanLink, type LinkOrder } from './link-standby';
import {
  completeUndoCopy,
  findUndoWalDamage,
  hasUndoCopyFor,
  measureRelations,
  removeUndoCopy,
} from './undo-copy';
import {
  moveTablespacesIntoDataDirectory,
  rejectExternalTablespaces,
  removeLaterTablespaceVersions,
} from '../../adapters/postgres/tablespaces';
import { rename } from 'node:fs/promises';
import { recordCarriedRelations } from './carried-relations';
import { UPGRADE_JOURNAL } from '../../adapters/stored/major-upgrade';

type AttemptOrder = Extract<MajorUpgradeOrder, { step: 'prepare' | 'convert' }>;

export async function performUpgradeStep(
  context: ActionContext,
  { order }: { readonly order: MajorUpgradeOrder },
  signal: AbortSignal,
): Promise<void> {
  try {
    if (order.step === 'replace') await replace(context, order.from, signal);
    else if (order.step === 'revert') await revert(context, signal);
    else await runAttemptStep(context, order, signal);
  } finally {
    context.state.set({ busy: null });
  }
}

export async function cancelUpgrade({ environment, state }: ActionContext): Promise<void> {
  await removeStagingDirectory(environment.dataVolume);
  state.set({ upgradeAttempt: null });
}

/** A failure is reported instead of retried, so that the operator resumes the old version or clones the standby. */
async function runAttemptStep(
  context: ActionContext,
  order: AttemptOrder | LinkOrder,
  signal: AbortSignal,
): Promise<void> {
  const { environment, state, log } = context;
  const { id, step } = order;
  try {
    if (order.step === 'link') await link(context, order, signal);
    else await (step === 'prepare' ? prepare : convert)(context, order, signal);
    state.set({ upgradeAttempt: step === 'prepare' ? { id, problem: null } : null });
  } catch (error) {
    log.warn('Could not upgrade PostgreSQL', { step, error: errorMessage(error) });
    const isRetried = step !== 'convert' && signal.aborted;
    state.set({
      upgradeAttempt: isRetried ? null : { id, problem: truncate(errorMessage(error)) },
    });
    if (step === 'convert') await completeInterruptedSteps(context);
    await removeStagingDirectory(environment.dataVolume);
    signal.throwIfAborted();
  }
}

function buildUpgradeOptions(
  { environment: { dataVolume, runDirectory }, programs }: ActionContext,
  { to, method }: AttemptOrder,
  signal: AbortSignal,
): PgUpgradeOptions {
  const { version } = programs;
  const staging = join(dataVolume, UPGRADE_FILE_NAMES.staging);
  return {
    to,
    method,
    signal,
    workDirectory: join(runDirectory, 'upgrade'),
    old: {
      version,
      directory: dataDirectory(dataVolume),
      binDirectory: programs.directoryOf(version),
    },
    next: { directory: staging, binDirectory: programs.directoryOf(to) },
  };
}

const EMPTY_COMMIT_SQL = 'select pg_current_xact_id()';
const COMMIT_TIMEOUT_MS = 30_000;

/** Does everything that is possible while the primary serves clients. */
async function prepare(
  context: ActionContext,
  order: AttemptOrder,
  signal: AbortSignal,
): Promise<void> {
  const { environment, machine, state } = context;
  const { dataVolume, runDirectory } = environment;
  const options = buildUpgradeOptions(context, order, signal);
  const settings = getAssignedSettings(state);
  await rejectUnsupportedObjects(machine);
  const { directory } = options.old;
  await rejectExternalTablespaces(directory, 'could not upgrade PostgreSQL');
  await removeLaterTablespaceVersions(directory);
  await requireDataVolumeSpace(dataVolume, {
    reason: 'NoRoomToUpgrade',
    errorPrefix: 'could not create the upgraded data directory',
    bytes: order.method === 'copy' ? (await measureRelations(directory)) * COPY_GROWTH : 0,
    hint: 'Free up disk space on the volume',
  });
  await createStagingDirectory(dataVolume);
  await initUpgradeTarget(options, userParameters(settings));
  const text = renderSettings(settings, { ...machine, majorVersion: order.to });
  await checkSettings(text, { ...options.next, runDirectory });
  await checkUpgrade(options, machine.port);
  await checkpointBeforeShutdown(context, signal);
  // A restore from the old archive needs a later commit to know that it has everything up to its target time.
  await context.postgres.connection.query(EMPTY_COMMIT_SQL, { timeoutMs: COMMIT_TIMEOUT_MS });
}

async function convert(
  context: ActionContext,
  order: AttemptOrder,
  signal: AbortSignal,
): Promise<void> {
  const { environment, postgres, state } = context;
  const control = postgres.report.state === 'stopped' ? postgres.report.control : null;
  if (control?.clusterState !== 'shut down') {
    throw new OperatingError('refused', 'UpgradeFailed', 'PostgreSQL did not shut down cleanly');
  }
  const options = buildUpgradeOptions(context, order, signal);
  state.set({ busy: `running pg_upgrade --${order.method}` });
  await archiveRemainingWal(context);
  const end = { timeline: control.timeline, lsn: control.endLsn };
  const hasUndoCopy = await hasUndoCopyFor(environment.dataVolume, order.id);
  const undo = hasUndoCopy ? { end, undoWalBytes: await completeUndoCopy(context, end) } : {};
  await beginConversion(environment.dataVolume, control.systemIdentifier);
  await runPgUpgrade(options);
  const { directory, binDirectory } = options.next;
  const { systemIdentifier: after } = await readControlFields(directory, binDirectory);
  await moveTablespacesIntoDataDirectory(directory, order.to);
  await recordCarriedRelations(options.next, options.old.version, signal);
  if (hasUndoCopy && state.values.assignment?.others.length !== 0) {
    await packBundle(directory, bundlePath(environment.dataVolume), signal);
  }
  signal.throwIfAborted();
  await changeDataDirectory(context, async () => {
    await installUpgradedData(environment.dataVolume, {
      before: control.systemIdentifier,
      after,
      hasRun: false,
      ...undo,
      isIndependent: order.method === 'copy',
      conversion: { id: order.id, endLsn: control.endLsn },
    });
  });
}

async function link(context: ActionContext, order: LinkOrder, signal: AbortSignal): Promise<void> {
  const { dataVolume } = context.environment;
  const { volume } = context.state.values;
  if (volume.kind !== 'tagged') return;
  context.state.set({ busy: 'linking the data files into the upgraded data directory' });
  await assertStandbyCanLink(context, order);
  let undoWalBytes = 0;
  const saveWal = async (): Promise<void> => {
    await openArchive(context);
    undoWalBytes = await completeUndoCopy(context, order.end);
    await archiveLastWal(context);
  };
  // Neither step changes the old data files. Both must have ended before a failure is cleaned up.
  const write = async ({ directory }: { readonly directory: string }): Promise<void> => {
    const steps = [saveWal(), linkStandbyFiles(context, order, directory, signal)];
    await Promise.allSettled(steps);
    await Promise.all(steps);
  };
  const commit = async (after: string): Promise<void> => {
    if (after !== order.systemIdentifier) {
      throw new Error('the bundle belongs to a different upgrade');
    }
    const kept = { before: volume.tag.systemIdentifier, end: order.end, undoWalBytes };
    await changeDataDirectory(context, async () => {
      await installUpgradedData(dataVolume, { ...kept, after, hasRun: true, isIndependent: false });
      // As pg_upgrade does, keep a user from starting the old version on the shared files.
      const control = join(dataVolume, UPGRADE_FILE_NAMES.before, 'global/pg_control');
      await rename(control, `${control}.old`);
    });
  };
  await populateDataDirectory(withAssignedVersion(context), signal, write, commit);
}

/** The selected programs must keep matching the current data directory until it is replaced. */
function withAssignedVersion(context: ActionContext): ActionContext {
  const { environment, machine, programs, state } = context;
  const majorVersion = getAssignedSettings(state).version ?? programs.version;
  return {
    ...context,
    environment: { ...environment, binDirectory: programs.directoryOf(majorVersion) },
    machine: { ...machine, majorVersion },
  };
}

async function replace(context: ActionContext, from: Upstream, signal: AbortSignal): Promise<void> {
  const { environment, secrets, state } = context;
  const { cluster, server, dataVolume } = environment;
  const { volume, markers } = state.values;
  if (volume.kind !== 'tagged') return;
  if ((await UPGRADE_JOURNAL.read(dataVolume))?.after === from.systemIdentifier) {
    await completeInterruptedSteps(context);
    return;
  }
  const cloning = withAssignedVersion(context);
  await archiveLastWal(context);
  // The operator orders a replacement only if the kept data directory cannot be used instead.
  await releaseKeptData(dataVolume);
  await removeUndoCopy(dataVolume);
  await requireDataVolumeSpace(dataVolume, {
    reason: 'NoRoomToReclone',
    errorPrefix: `could not clone ${server} from ${from.server} while keeping the existing data`,
    bytes: (await queryUpstreamSize(from, secrets.replication)).dataBytes * COPY_GROWTH,
    hint: `Free up disk space on the volume. Alternatively, to discard the existing data, which an undo of the upgrade may need, empty the volume and run pgswarm reclone ${cluster} ${server}`,
  });
  const end = await measureKeptData(context, signal);
  const commit = async (after: string): Promise<void> =>
    await changeDataDirectory(context, async () => {
      const isIndependent = !markers.isRewindInterrupted && markers.strayLsn === undefined;
      const before = volume.tag.systemIdentifier;
      await installUpgradedData(dataVolume, { before, after, hasRun: true, isIndependent, end });
    });
  try {
    await cloneFromUpstream(cloning, { from, commit }, signal);
  } finally {
    await removeStagingDirectory(dataVolume);
  }
}

/** Data that cannot be measured is still kept, but it is never used for an undo. */
async function measureKeptData(context: ActionContext, signal: AbortSignal): Promise<WalPosition> {
  try {
    const { timeline } = await readLocalWalState(context);
    return {
      timeline,
      lsn: context.state.values.walEndLsn ?? (await measureWalEnd(context, signal)),
    };
  } catch (error) {
    signal.throwIfAborted();
    context.log.warn('Could not find the end of WAL in the data that is kept', {
      error: errorMessage(error),
    });
    return { timeline: 0, lsn: '0/0' };
  }
}

async function revert(context: ActionContext, signal: AbortSignal): Promise<void> {
  const { environment, state } = context;
  state.set({ busy: 'returning to the data from before the major upgrade' });
  const damage = await findUndoWalDamage(context, signal);
  if (damage !== null) {
    const message = `could not return to the data from before the major upgrade: its WAL is damaged (${damage})`;
    throw new OperatingError('refused', 'OldDataUnusable', message);
  }
  if (state.values.markers.keptData?.hasRun === true) await archiveLastWal(context);
  await changeDataDirectory(context, async () => {
    await revertToKeptData(environment.dataVolume);
    await setDiscardedDataAside(environment.dataVolume);
  });
  await removeStagingDirectory(environment.dataVolume);
}

/** Keeps the last writes of the replaced data restorable. A failure must not prevent the replacement. */
async function archiveLastWal(context: ActionContext): Promise<void> {
  try {
    await openArchive(context);
    await archiveRemainingWal(context);
  } catch (error) {
    context.log.warn('Could not archive the last WAL of the replaced data', {
      error: errorMessage(error),
    });
  }
}

/** Runs `change`, and then switches to the programs and the archive of the resulting directory. */
async function changeDataDirectory(
  context: ActionContext,
  change: () => Promise<void>,
): Promise<void> {
  const { environment, archive, programs, postgres, state } = context;
  const { dataVolume } = environment;
  // WAL from one database system must never reach the archive of the other.
  await archive.detach();
  try {
    await change();
  } finally {
    await resumeUpgradeSteps(dataVolume);
    await programs.selectFor(dataDirectory(dataVolume));
    state.set({
      volume: await readVolumeStatus(dataVolume, environment),
      markers: await readVolumeMarkers(dataVolume),
      upstream: null,
      rejoin: null,
      walEndLsn: null,
      timelineBeforeGap: 0,
      contents: null,
      logical: null,
    });
    await postgres.inspect();
  }
  await openArchive(context);
}

const completeInterruptedSteps = async (context: ActionContext): Promise<void> =>
  await changeDataDirectory(context, async () => await Promise.resolve());
