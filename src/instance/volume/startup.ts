/**
 * Examines the data volume when the instance manager starts, and rechecks the volume periodically
 * if it was rejected.
 */
import { access, constants } from 'node:fs/promises';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { type Assignment, type VolumeReport } from '../../core/model/protocol';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { type InstanceEnvironment } from '../environment';
import { type PersistedVolumeState } from '../local-state';
import { readLatestDivergence } from '../rejoin/diverged-wal';
import { type Worker } from '../workers/worker';
import {
  EMPTY_VOLUME_MARKERS,
  openDataVolume,
  readVolumeMarkers,
  readVolumeStatus,
} from './volume';

export interface InitialVolumeState {
  readonly volume: VolumeReport;
  /** The state that earlier runs of the instance manager persisted on the volume. */
  readonly persisted: PersistedVolumeState;
}

const RECHECK_EVERY_MS = 3000;
/**
 * How long to wait before exiting if shared storage or a host directory is unusable. Exiting is
 * necessary because a running container cannot see file systems that were mounted on the node after
 * it started.
 */
const REMOUNT_MS = 30_000;
const NOTHING: PersistedVolumeState = { markers: EMPTY_VOLUME_MARKERS, divergence: null };

export const isVolumeRejected = ({ kind }: VolumeReport): boolean =>
  kind === 'foreign' || kind === 'unusable';

export async function inspectDataVolume(
  environment: InstanceEnvironment,
  log: Log,
): Promise<InitialVolumeState> {
  const { volumeProblem, dataVolume } = environment;
  const volume: VolumeReport =
    volumeProblem === null
      ? await openDataVolume(dataVolume, environment)
      : { kind: 'unusable', detail: volumeProblem };
  if (isVolumeRejected(volume)) return { volume, persisted: NOTHING };
  const divergence = await readLatestDivergence(dataVolume).catch((error: unknown) => {
    log.warn('Could not read the metadata for the saved diverged WAL', {
      error: errorMessage(error),
    });
    return null;
  });
  try {
    return { volume, persisted: { markers: await readVolumeMarkers(dataVolume), divergence } };
  } catch (error) {
    // Reject the volume, because an unreadable marker might forbid starting PostgreSQL, for example
    // after an interrupted pg_rewind.
    const detail = `could not read the marker files in ${dataVolume}: ${errorMessage(error)}`;
    return { volume: { kind: 'unusable', detail }, persisted: NOTHING };
  }
}

interface VolumeUse {
  readonly volume: VolumeReport;
  readonly assignment: Pick<Assignment, 'replacementVolume'> | null;
}

/** A restore into a volume without a data directory looks like a repair, but holds the lock. */
const isAwaitingRepair = ({ volume, assignment }: VolumeUse): boolean =>
  isVolumeRejected(volume) &&
  !(hasNoDataDirectory(volume) && assignment?.replacementVolume !== undefined);

/**
 * Calls `exit` once a rejected volume has been repaired, because only the entrypoint of a new
 * container can lock the volume. The check is read-only, since this process might not hold the
 * lock.
 */
export function createVolumeCheckWorker(
  environment: InstanceEnvironment,
  log: Log,
  state: { readonly values: VolumeUse },
  exit: () => void,
): Worker {
  const { dataVolume, sharedFolder, usesHostPath } = environment;
  const startedAtMs = performance.now();
  return {
    name: 'volume-check',
    intervalMs: RECHECK_EVERY_MS,
    maxBackoffMs: RECHECK_EVERY_MS,
    isEnabled: () => isAwaitingRepair(state.values),
    // Delay the first check, so that the reason for rejecting the volume reaches the operator
    // before the container exits.
    isDue: () => performance.now() - startedAtMs >= RECHECK_EVERY_MS / 2,
    run: async () => {
      if ((sharedFolder !== null || usesHostPath) && performance.now() - startedAtMs > REMOUNT_MS) {
        log.info('The storage is unusable; exiting so that a new container can remount it');
        exit();
        return;
      }
      await access(dataVolume, constants.W_OK);
      if (isVolumeRejected(await readVolumeStatus(dataVolume, environment))) return;
      await readVolumeMarkers(dataVolume);
      if (!isAwaitingRepair(state.values)) return;
      log.info('The data volume is now available; exiting so that a new container can lock it');
      exit();
    },
  };
}
