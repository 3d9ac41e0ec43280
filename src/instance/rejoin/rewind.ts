/** Rewinds the data directory to the timeline fork with pg_rewind. */
import { join } from 'node:path';
import { writeFileDurably, readTextFileIfExists } from '../../adapters/postgres/durable-files';
import {
  recoverInSingleUserMode,
  RewindError,
  rewindDataDirectory,
} from '../../adapters/postgres/rewind';
import { createTablespaceDirectories } from '../../adapters/postgres/tablespaces';
import {
  waitForUpstreamCheckpoint,
  findConnectableDatabase,
  queryUpstreamSize,
  requestUpstreamCheckpoint,
  listUpstreamTablespaces,
} from '../../adapters/postgres/upstream-check';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { type Upstream } from '../../core/postgres/replication-types';
import { requireWalForRewind } from '../postgres/crashed-wal';
import {
  MANAGED_CONFIG_FILES,
  removeStalePidFile,
  writeStandbySignal,
  writeUpstreamConfig,
} from '../postgres/data-directory';
import { openArchive } from '../postgres/starting';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import {
  dataDirectory,
  writeRewindMarker,
  readVolumeMarkers,
  clearRewindMarker,
} from '../volume/volume';
import { compareWalWithUpstream } from './compare';
import { prepareManualWalRemoval } from '../manual-runs/manual-wal';
import { preserveDivergedWal } from './preserve-wal';
import { getRejoinState } from './rejoin-method';
import { measureDirectorySize, requireDataVolumeSpace } from './disk-space';

/**
 * The first PostgreSQL version in which pg_rewind detects a promotion immediately. Earlier versions
 * read the source's timeline from its last checkpoint.
 */
const SEES_PROMOTION_SINCE = 16;
/**
 * Error codes that are not retried. Any other error is treated as a transient network or host
 * failure.
 */
const PERMANENT_FAILURE_CODES: readonly Reason[] = [
  'RewindFailed',
  'RecoveryFailed',
  'RecoveryImpossible',
];

/**
 * Rewinds the data directory if it has diverged. Cancellation is ignored once the rewind has been
 * marked as in progress on the volume, because an interrupted rewind leaves the data directory
 * unusable.
 */
export async function rewindToUpstream(
  context: ActionDependencies<
    'archive' | 'backups' | 'environment' | 'log' | 'machine' | 'postgres' | 'secrets' | 'state'
  >,
  { upstream, because }: Extract<InstanceAction, { kind: 'rewind' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, machine, postgres, secrets, state } = context;
  const directory = dataDirectory(environment.dataVolume);
  const what = `rewinding the data directory to follow ${upstream.server}`;
  state.set({ busy: `${what}: ${because}` });
  try {
    // Repeat the divergence check, because the upstream may have been replaced while this action
    // was pending.
    const comparison = await compareWalWithUpstream(context, upstream, null, signal);
    state.set({ rejoin: { ...getRejoinState(state.values.rejoin, upstream), comparison } });
    if (comparison.kind !== 'diverged' || comparison.hasGap === true) return;
    await preserveDivergedWal(context, comparison.fork, signal);
    await requireWalForRewind(context, comparison.fork, signal);
    await requireSpaceToRewind(context, upstream);
    const checkpoint = checkpointUpstream(context, upstream, signal);
    await ensureCleanShutdown(context);
    state.set({ busy: `waiting for a checkpoint on ${upstream.server} before a rewind` });
    await checkpoint;
    signal.throwIfAborted();
    if (machine.majorVersion < SEES_PROMOTION_SINCE) {
      await waitForUpstreamCheckpoint(upstream, secrets.replication);
    }
    state.set({ busy: `${what}: ${because}` });
    // pg_rewind creates the tablespace symlinks, but not their target directories.
    const locations = await listUpstreamTablespaces(upstream, secrets.replication);
    await createTablespaceDirectories(directory, locations);
    await openArchive(context);
    context.archive.server.withhold(false);
    signal.throwIfAborted();
    await rewindMarked(context, upstream, {
      because,
      onProgress: (progress) => state.set({ busy: `${what}, ${progress}` }),
    });
    state.set({ rejoin: null });
  } catch (error) {
    noteFailure(context, upstream, error);
    throw error;
  } finally {
    state.set({ markers: await readVolumeMarkers(environment.dataVolume), busy: null });
    await removeStalePidFile(directory);
    await postgres.inspect();
  }
}

async function rewindMarked(
  { environment, machine, secrets }: ActionDependencies<'environment' | 'machine' | 'secrets'>,
  upstream: Upstream,
  { because, onProgress }: { because: string; onProgress: (what: string) => void },
): Promise<void> {
  const { dataVolume, binDirectory } = environment;
  const directory = dataDirectory(dataVolume);
  const restore = await saveManagedFiles(directory);
  const removeManualWal = await prepareManualWalRemoval(join(directory, 'pg_wal'));
  const database = await findConnectableDatabase(upstream, secrets.replication);
  await writeRewindMarker(dataVolume, `to ${upstream.server}: ${because}`);
  try {
    await rewindDataDirectory(upstream, {
      directory,
      database,
      machine,
      binDirectory,
      onProgress,
    });
  } catch (error) {
    if (error instanceof RewindError && !error.hasModifiedData) await clearRewindMarker(dataVolume);
    throw error;
  }
  await removeManualWal();
  // pg_rewind also copied the source's configuration, including its name, role and upstream.
  await restore();
  await writeUpstreamConfig(directory, upstream, machine);
  await writeStandbySignal(directory);
  await clearRewindMarker(dataVolume);
}

/**
 * Reads the configuration files that pgswarm generated, and returns a function that restores them.
 */
async function saveManagedFiles(directory: string): Promise<() => Promise<void>> {
  const files = await Promise.all(
    MANAGED_CONFIG_FILES.map(async (name) => ({
      path: join(directory, name),
      text: await readTextFileIfExists(join(directory, name)),
    })),
  );
  return async () => {
    for (const { path, text } of files) if (text !== null) await writeFileDurably(path, text);
  };
}

/**
 * A rewound server replays WAL from the last common checkpoint or from the upstream's latest
 * restartpoint, whichever is older (pg_rewind.c, `perform_rewind`). After repeated failovers, that
 * restartpoint can be several timelines old. The rewind also works without this checkpoint.
 */
async function checkpointUpstream(
  { log, secrets }: ActionDependencies<'log' | 'secrets'>,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<void> {
  await requestUpstreamCheckpoint(upstream, secrets.replication, signal).catch((error: unknown) => {
    const fields = { upstream: upstream.server, error: errorMessage(error) };
    log.warn('Could not run a checkpoint on the upstream before the rewind', fields);
  });
}

/** Runs crash recovery if needed, because the end of WAL is unknown until it has been replayed. */
async function ensureCleanShutdown({
  environment,
  postgres,
  state,
}: ActionDependencies<'environment' | 'postgres' | 'state'>): Promise<void> {
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control?.clusterState.startsWith('shut down')) return;
  const directory = dataDirectory(environment.dataVolume);
  state.set({ busy: 'running crash recovery before a rewind' });
  await removeStalePidFile(directory);
  await recoverInSingleUserMode(directory, environment.binDirectory);
}

/**
 * Throws if there is not enough disk space for a rewind. pg_rewind copies WAL files in full, but
 * only the changed or new parts of relations.
 */
async function requireSpaceToRewind(
  { environment, secrets }: ActionDependencies<'environment' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  const { dataVolume } = environment;
  const { dataBytes, walBytes } = await queryUpstreamSize(upstream, secrets.replication);
  const directory = dataDirectory(dataVolume);
  const [baseBytes, tablespaceBytes] = [
    await measureDirectorySize(join(directory, 'base')),
    await measureDirectorySize(join(directory, 'pg_tblspc')),
  ];
  await requireDataVolumeSpace(dataVolume, {
    reason: 'NoRoomToRewind',
    errorPrefix: `could not rewind the data directory to follow ${upstream.server}`,
    bytes: walBytes + Math.max(dataBytes - baseBytes - tablespaceBytes, 0),
    hint: 'Free up disk space on the data volume',
  });
}

function noteFailure(
  { state }: ActionDependencies<'state'>,
  upstream: Upstream,
  error: unknown,
): void {
  const isDefinite =
    (error instanceof OperatingError && PERMANENT_FAILURE_CODES.includes(error.code)) ||
    (error instanceof RewindError && error.hasModifiedData);
  if (!isDefinite) return;
  const known = getRejoinState(state.values.rejoin, upstream);
  const message = errorMessage(error).replaceAll(/\s+/g, ' ');
  state.set({ rejoin: { ...known, failed: { ...known.failed, rewind: message } } });
}
