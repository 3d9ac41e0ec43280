/**
 * Saves the commits that a former primary wrote after its data directory was copied, for example
 * when its virtual machine resumed from a pause.
 */
import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { readTextFileIfExists, syncDirectory } from '../../adapters/postgres/durable-files';
import { runProgram } from '../../adapters/postgres/programs';
import {
  parseTimelineHistory,
  timelineHistoryFileName,
  type TimelineHistory,
} from '../../core/postgres/timelines';
import { planWalPreservation } from '../../core/swarm/storage/outdated-copy';
import { type ActionDependencies } from '../action-context';
import { hasStandbySignal } from '../postgres/data-directory';
import { preserveDivergedWal } from '../rejoin/preserve-wal';
import { dataDirectory, divergedWalDirectory } from '../volume/volume';

/**
 * Saves any local WAL that is missing from the data directory of `holder`, the server that took
 * over. The local directory must not be deleted unless this function succeeds. It is safe to retry
 * after a crash.
 */
export async function preserveOutdatedWal(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  holder: string,
  signal: AbortSignal,
): Promise<void> {
  const { dataVolume, sharedFolder, binDirectory } = context.environment;
  const own = dataDirectory(dataVolume);
  const keep = planWalPreservation(
    { ...(await readLineage(own, binDirectory)), standbySignal: await hasStandbySignal(own) },
    await readLineage(dataDirectory(join(sharedFolder ?? '', holder)), binDirectory),
  );
  if (keep.kind === 'after-fork') await preserveDivergedWal(context, keep.fork, signal);
  if (keep.kind === 'all') {
    const path = await saveAllWal(dataVolume, signal);
    context.log.warn('Saved all WAL because the point of divergence is unknown', { holder, path });
  }
}

/**
 * Reads a data directory's timeline history. Files are opened by name, because an NFS client may
 * return a stale directory listing.
 */
async function readLineage(directory: string, binDirectory: string): Promise<TimelineHistory> {
  const { timeline } = await readControlDataWithEndLsn(directory, binDirectory);
  const path = join(directory, 'pg_wal', timelineHistoryFileName(timeline));
  return { timeline, history: parseTimelineHistory((await readTextFileIfExists(path)) ?? '') };
}

/**
 * Saves all WAL files as hard links, which use no extra disk space and leave the data directory
 * intact.
 */
async function saveAllWal(volume: string, signal: AbortSignal): Promise<string> {
  const folder = divergedWalDirectory(volume);
  const unfinished = join(folder, 'unfinished');
  const path = join(folder, `${new Date().toISOString().replaceAll(/[-:]/g, '')}-unchecked`);
  await rm(unfinished, { recursive: true, force: true });
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const wal = join(dataDirectory(volume), 'pg_wal');
  await runProgram('cp', ['--recursive', '--link', wal, unfinished], { binDirectory: '', signal });
  await syncDirectory(unfinished);
  await rename(unfinished, path);
  await syncDirectory(folder);
  await syncDirectory(volume);
  return path;
}
