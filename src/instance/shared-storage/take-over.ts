/**
 * Takes over the data on shared storage, or discards the local copy after another server has taken
 * over.
 */
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { type NewDataDirectoryOptions } from '../../adapters/postgres/new-data-directory';
import { runProgram } from '../../adapters/postgres/programs';
import { writeStandbySignal, writeUpstreamConfig } from '../postgres/data-directory';
import { createDataDirectoryInstaller, populateDataDirectory } from '../postgres/populate';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import {
  dataDirectory,
  discardDataDirectory,
  openDataVolume,
  readVolumeMarkers,
} from '../volume/volume';
import { copyQuiescedDataDirectory } from './copy-idle-directory';
import { preserveOutdatedWal } from './outdated-wal';

/**
 * Copies the former primary's data directory. The copy is started as a standby and then promoted to
 * a new timeline, so its WAL cannot conflict with any WAL that the former primary still archives.
 */
export async function takeOverSharedData(
  context: ActionDependencies<'environment' | 'machine' | 'postgres' | 'state'>,
  { from, volumeId }: Extract<InstanceAction, { kind: 'take-over' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, machine } = context;
  const source = dataDirectory(join(environment.sharedFolder ?? '', from));
  const write = async ({
    directory,
    binDirectory,
    onProgress,
  }: NewDataDirectoryOptions): Promise<void> => {
    await copyQuiescedDataDirectory({ from: source, to: directory, signal, onProgress });
    await offerToArchive(join(directory, 'pg_wal/archive_status'));
    await writeUpstreamConfig(directory, null, machine);
    await writeStandbySignal(directory);
    await runProgram('initdb', ['--sync-only', '-D', directory], { binDirectory, signal });
  };
  await populateDataDirectory(
    context,
    signal,
    write,
    createDataDirectoryInstaller(context, volumeId),
  );
}

/**
 * Marks already archived WAL files as `.ready`, so that they are also added to this server's
 * archive.
 */
async function offerToArchive(folder: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!name.endsWith('.done')) continue;
    await rename(join(folder, name), join(folder, name.replace(/done$/, 'ready')));
  }
  await syncDirectory(folder);
}

export async function discardOutdatedData(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  { holder }: Extract<InstanceAction, { kind: 'discard-data' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, postgres, state, log } = context;
  const { dataVolume } = environment;
  await preserveOutdatedWal(context, holder, signal);
  signal.throwIfAborted();
  await discardDataDirectory(dataVolume);
  log.info('Removed the outdated data directory because another server has taken over');
  await postgres.inspect();
  state.set({
    volume: await openDataVolume(dataVolume, environment),
    markers: await readVolumeMarkers(dataVolume),
  });
}
