/** Creates a data directory, either from scratch or by cloning the upstream. */
import { readControlData } from '../../adapters/postgres/control-data';
import { explainFailure } from '../../adapters/postgres/failures';
import { cloneDirectory, type FillOptions } from '../../adapters/postgres/new-data-directory';
import { prepareUpstream, tablespacesOfUpstream } from '../../adapters/postgres/upstream-check';
import { OperatingError } from '../../core/errors';
import { renderSettings } from '../../core/postgres/settings';
import { limitsOfPrimary, renderAccess, settingsOf, writeCheckedSettings } from './configuration';
import { forgetKeptSettings, writeHba, writeStandbySignal, writeUpstream } from './data-directory';
import { type Using } from '../performer';
import { type Commit, type Copying } from '../rejoin/reclone';
import { beginFilling, commitFilling, openVolume } from '../volume/volume';

export async function copy(
  performer: Using<'environment' | 'machine' | 'postgres' | 'secrets' | 'state'>,
  { from, because = '', commit }: Copying,
  signal: AbortSignal,
): Promise<void> {
  const { machine, secrets, state } = performer;
  const looking = async (): Promise<readonly string[]> => {
    await prepareUpstream(from, secrets.replication);
    return await tablespacesOfUpstream(from, secrets.replication);
  };
  const tablespaces = await looking().catch((error: unknown) => {
    const attempted = `could not prepare to clone from ${from.server} (${from.host}:${from.port})`;
    throw explainFailure(error, { attempted, otherwise: 'CloneFailed' });
  });
  const write = async (options: FillOptions): Promise<void> => {
    const onProgress = (words: string): void =>
      options.onProgress(because === '' ? words : `${words}: ${because}`);
    await cloneDirectory(from, tablespaces, { ...options, onProgress });
    await writeUpstream(options.directory, from, machine);
    await writeStandbySignal(options.directory);
  };
  await fill(performer, signal, write, commit);
  state.set({ upstream: from });
}

/** Fails early, because data created with the wrong major version would have to be discarded. */
function requireVersion(wanted: number | undefined, present: number): void {
  if (wanted === undefined || wanted === present) return;
  const text = `spec.postgres.version requires PostgreSQL ${wanted}, but this image contains PostgreSQL ${present}. Build a matching image (pgswarm image build --postgres ${wanted}) and set it in spec.image`;
  throw new OperatingError('refused', 'VersionMismatch', text);
}

/** Populates a staging directory, which remains disposable until `commit`. */
export async function fill(
  performer: Using<'environment' | 'machine' | 'postgres' | 'state'>,
  signal: AbortSignal,
  write: (options: FillOptions) => Promise<void>,
  commit: Commit,
): Promise<void> {
  const { environment, machine, postgres, state } = performer;
  const { binDirectory, dataVolume, cluster, server } = environment;
  const settings = settingsOf(state);
  requireVersion(settings.version, machine.majorVersion);
  const onProgress = (busy: string): void => state.set({ busy });
  try {
    const directory = await beginFilling(dataVolume);
    await write({ directory, machine, binDirectory, signal, onProgress });
    const limits = await limitsOfPrimary(directory, binDirectory);
    await writeCheckedSettings(
      { environment },
      directory,
      renderSettings(settings, machine, limits),
    );
    await forgetKeptSettings(directory);
    await writeHba(directory, await renderAccess(performer), async () => await Promise.resolve());
    const { systemIdentifier } = await readControlData(directory, binDirectory);
    signal.throwIfAborted();
    await commit(systemIdentifier);
    await postgres.inspect();
    state.set({ volume: await openVolume(dataVolume, { cluster, server }) });
  } finally {
    state.set({ busy: null });
  }
}

export const committing =
  ({ environment }: Using<'environment'>, volumeId: string): Commit =>
  async (systemIdentifier) => {
    const { dataVolume, cluster, server } = environment;
    await commitFilling(dataVolume, { cluster, server, systemIdentifier, volumeId });
  };
