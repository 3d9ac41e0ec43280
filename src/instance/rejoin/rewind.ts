/** The second rejoin method: rewinds the data directory to the timeline fork with pg_rewind. */
import { join } from 'node:path';
import { writeDurably, readText } from '../../adapters/postgres/durable-files';
import { recoverAlone, RewindFailed, rewindDirectory } from '../../adapters/postgres/rewind';
import { provideLocations } from '../../adapters/postgres/tablespaces';
import {
  awaitCheckpoint,
  openDatabase,
  sizeOfUpstream,
  tablespacesOfUpstream,
} from '../../adapters/postgres/upstream-check';
import { messageOf, OperatingError } from '../../core/errors';
import { type Upstream } from '../../core/protocol';
import {
  OWN_FILES,
  removeLeftOverLock,
  writeStandbySignal,
  writeUpstream,
} from '../postgres/data-directory';
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import { dataDirectory, markRewinding, readMarks, unmarkRewinding } from '../volume/volume';
import { standingTo } from './compare';
import { putAside } from './put-aside';
import { rejoinOf } from './ladder';
import { directoryBytes, requireRoom } from './disk-space';

/** Before PostgreSQL 16, pg_rewind reads the source's timeline from its last checkpoint. */
const SEES_PROMOTION_SINCE = 16;
/** Permanent failures. All others are attributed to the network or the machine, and are retried. */
const DEFINITE: readonly string[] = ['RewindFailed', 'RecoveryFailed'];

/**
 * Rewinds the data directory if it has diverged. Once the marker is written, the rewind is never
 * aborted, because a leftover marker means that the data directory is unusable.
 */
export async function rewind(
  performer: Using<
    'archive' | 'environment' | 'log' | 'machine' | 'postgres' | 'secrets' | 'state'
  >,
  { upstream, because }: Extract<Action, { kind: 'rewind' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, machine, postgres, secrets, state } = performer;
  const directory = dataDirectory(environment.dataVolume);
  const what = `rewinding to follow ${upstream.server}`;
  state.set({ busy: `${what}: ${because}` });
  try {
    // Compare again, because the upstream may have been replaced while this action was waiting.
    const standing = await standingTo(performer, upstream, null, signal);
    state.set({ rejoin: { ...rejoinOf(state.values.rejoin, upstream), standing } });
    if (standing.kind !== 'diverged') return;
    await putAside(performer, standing.fork, signal);
    await requireRoomToRewind(performer, upstream);
    await stopInOrder(performer);
    if (machine.majorVersion < SEES_PROMOTION_SINCE) {
      await awaitCheckpoint(upstream, secrets.replication);
    }
    // pg_rewind creates the tablespace symlinks, but not their target directories.
    const locations = await tablespacesOfUpstream(upstream, secrets.replication);
    await provideLocations(directory, locations);
    signal.throwIfAborted();
    await rewindMarked(performer, upstream, {
      because,
      onProgress: (progress) => state.set({ busy: `${what}, ${progress}` }),
    });
    state.set({ rejoin: null });
  } catch (error) {
    noteFailure(performer, upstream, error);
    throw error;
  } finally {
    state.set({ marks: await readMarks(environment.dataVolume), busy: null });
    await removeLeftOverLock(directory);
    await postgres.inspect();
  }
}

async function rewindMarked(
  { environment, machine, secrets }: Using<'environment' | 'machine' | 'secrets'>,
  upstream: Upstream,
  { because, onProgress }: { because: string; onProgress: (what: string) => void },
): Promise<void> {
  const { dataVolume, binDirectory } = environment;
  const directory = dataDirectory(dataVolume);
  const restore = await keepOwnFiles(directory);
  const database = await openDatabase(upstream, secrets.replication);
  await markRewinding(dataVolume, `to ${upstream.server}: ${because}`);
  try {
    await rewindDirectory(upstream, {
      directory,
      database,
      machine,
      binDirectory,
      onProgress,
    });
  } catch (error) {
    if (error instanceof RewindFailed && !error.isHalfDone) await unmarkRewinding(dataVolume);
    throw error;
  }
  // pg_rewind also copied the source's configuration, including its name, role and upstream.
  await restore();
  await writeUpstream(directory, upstream, machine);
  await writeStandbySignal(directory);
  await unmarkRewinding(dataVolume);
}

/** Reads the generated files and returns a function that restores them. */
async function keepOwnFiles(directory: string): Promise<() => Promise<void>> {
  const files = await Promise.all(
    OWN_FILES.map(async (name) => ({
      path: join(directory, name),
      text: await readText(join(directory, name)),
    })),
  );
  return async () => {
    for (const { path, text } of files) if (text !== null) await writeDurably(path, text);
  };
}

/** Runs crash recovery if needed, because the end of WAL is unknown until it has been replayed. */
async function stopInOrder({
  environment,
  postgres,
  state,
}: Using<'environment' | 'postgres' | 'state'>): Promise<void> {
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control?.clusterState.startsWith('shut down')) return;
  const directory = dataDirectory(environment.dataVolume);
  state.set({ busy: 'running crash recovery before a rewind' });
  await removeLeftOverLock(directory);
  await recoverAlone(directory, environment.binDirectory);
}

/** pg_rewind copies WAL files in full, but only the changed or new parts of relations. */
async function requireRoomToRewind(
  { environment, secrets }: Using<'environment' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  const { dataVolume } = environment;
  const { dataBytes, walBytes } = await sizeOfUpstream(upstream, secrets.replication);
  const directory = dataDirectory(dataVolume);
  const [baseBytes, tablespaceBytes] = [
    await directoryBytes(join(directory, 'base')),
    await directoryBytes(join(directory, 'pg_tblspc')),
  ];
  await requireRoom(dataVolume, {
    reason: 'NoRoomToRewind',
    what: `could not rewind to follow ${upstream.server}`,
    bytes: walBytes + Math.max(dataBytes - baseBytes - tablespaceBytes, 0),
    advice: 'Free up disk space on the volume',
  });
}

function noteFailure({ state }: Using<'state'>, upstream: Upstream, error: unknown): void {
  const isDefinite =
    (error instanceof OperatingError && DEFINITE.includes(error.code)) ||
    (error instanceof RewindFailed && error.isHalfDone);
  if (!isDefinite) return;
  const known = rejoinOf(state.values.rejoin, upstream);
  const words = messageOf(error).replaceAll(/\s+/g, ' ');
  state.set({ rejoin: { ...known, failed: { ...known.failed, rewind: words } } });
}
