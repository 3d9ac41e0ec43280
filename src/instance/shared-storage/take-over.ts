/**
 * Takes over the data on shared storage, or discards the local copy after another server has done
 * so.
 */
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { type FillOptions } from '../../adapters/postgres/new-data-directory';
import { runProgram } from '../../adapters/postgres/programs';
import { writeStandbySignal, writeUpstream } from '../postgres/data-directory';
import { committing, fill } from '../postgres/filling';
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import { dataDirectory, discardData, openVolume, readMarks } from '../volume/volume';
import { copyAtRest } from './copy-at-rest';

/**
 * The copy starts as a standby and is then promoted. That starts a new timeline, so WAL that the
 * former primary may still archive cannot be mistaken for this server's.
 */
export async function takeOver(
  performer: Using<'environment' | 'machine' | 'postgres' | 'state'>,
  { from, volumeId }: Extract<Action, { kind: 'take-over' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, machine } = performer;
  const source = dataDirectory(join(environment.sharedFolder ?? '', from));
  const write = async ({ directory, binDirectory, onProgress }: FillOptions): Promise<void> => {
    await copyAtRest({ from: source, to: directory, signal, onProgress });
    await offerToArchive(join(directory, 'pg_wal/archive_status'));
    await writeUpstream(directory, null, machine);
    await writeStandbySignal(directory);
    await runProgram('initdb', ['--sync-only', '-D', directory], { binDirectory, signal });
  };
  await fill(performer, signal, write, committing(performer, volumeId));
}

/** Marks archived WAL as `.ready` again, because it is only in the former primary's archive. */
async function offerToArchive(folder: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!name.endsWith('.done')) continue;
    await rename(join(folder, name), join(folder, name.replace(/done$/, 'ready')));
  }
  await syncDirectory(folder);
}

export async function discard({
  environment,
  postgres,
  state,
  log,
}: Using<'environment' | 'log' | 'postgres' | 'state'>): Promise<void> {
  const { dataVolume } = environment;
  await discardData(dataVolume);
  log.info('Removed the outdated data directory because another server has taken over');
  await postgres.inspect();
  state.set({
    volume: await openVolume(dataVolume, environment),
    marks: await readMarks(dataVolume),
  });
}
