/** Examines the data volume when the instance manager starts, and rechecks one that was refused. */
import { access, constants } from 'node:fs/promises';
import { type Log } from '../../adapters/log';
import { messageOf } from '../../core/errors';
import { type VolumeReport } from '../../core/protocol';
import { type InstanceEnvironment } from '../environment';
import { type Remembered } from '../local-state';
import { newestDivergence } from '../rejoin/kept-wal';
import { type Worker } from '../workers/worker';
import { NO_MARKS, openVolume, readMarks, readVolume } from './volume';

export interface VolumeAtStartup {
  readonly volume: VolumeReport;
  /** What earlier instance managers recorded in the volume. */
  readonly remembered: Remembered;
}

const RECHECK_EVERY_MS = 3000;
/** A file system that is mounted on the node later is visible only to a new container. */
const REMOUNT_MS = 30_000;
const NOTHING: Remembered = { marks: NO_MARKS, divergence: null };

export const isRefused = ({ kind }: VolumeReport): boolean =>
  kind === 'foreign' || kind === 'unusable';

export async function examineVolume(
  environment: InstanceEnvironment,
  log: Log,
): Promise<VolumeAtStartup> {
  const { volumeProblem, dataVolume } = environment;
  const volume: VolumeReport =
    volumeProblem === null
      ? await openVolume(dataVolume, environment)
      : { kind: 'unusable', detail: volumeProblem };
  if (isRefused(volume)) return { volume, remembered: NOTHING };
  const divergence = await newestDivergence(dataVolume).catch((error: unknown) => {
    log.warn('Could not read the record of diverged WAL', { error: messageOf(error) });
    return null;
  });
  try {
    return { volume, remembered: { marks: await readMarks(dataVolume), divergence } };
  } catch (error) {
    // A marker may forbid starting PostgreSQL, for example after an interrupted pg_rewind.
    const detail = `could not read the marker files in ${dataVolume}: ${messageOf(error)}`;
    return { volume: { kind: 'unusable', detail }, remembered: NOTHING };
  }
}

/**
 * Calls `exit` once a refused volume has been repaired, because only the entrypoint of a new
 * container can lock it. The check is read-only, since this process may not hold the lock.
 */
export function volumeCheck(environment: InstanceEnvironment, log: Log, exit: () => void): Worker {
  const { dataVolume, sharedFolder } = environment;
  const startedAtMs = performance.now();
  return {
    name: 'volume-check',
    intervalMs: RECHECK_EVERY_MS,
    maxBackoffMs: RECHECK_EVERY_MS,
    // The delay lets the operator learn why the volume was refused before the container exits.
    isDue: () => performance.now() - startedAtMs >= RECHECK_EVERY_MS / 2,
    run: async () => {
      if (sharedFolder !== null && performance.now() - startedAtMs > REMOUNT_MS) {
        log.info('The shared storage is unusable; exiting so that a new container can mount it');
        exit();
        return;
      }
      await access(dataVolume, constants.W_OK);
      if (isRefused(await readVolume(dataVolume, environment))) return;
      await readMarks(dataVolume);
      log.info('The data volume can be used now; exiting so that a new container can lock it');
      exit();
    },
  };
}
