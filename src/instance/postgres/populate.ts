/** Creates a data directory, either from scratch or by cloning the upstream. */
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import {
  cloneDataDirectory,
  type NewDataDirectoryOptions,
} from '../../adapters/postgres/new-data-directory';
import {
  verifyUpstreamAndCreateSlot,
  listUpstreamTablespaces,
} from '../../adapters/postgres/upstream-check';
import { OperatingError } from '../../core/base/errors';
import { renderSettings } from '../../core/databases/settings';
import {
  loadPrimaryParameterLimits,
  renderAssignedHba,
  getAssignedSettings,
  validateAndWriteSettings,
} from './configuration';
import {
  removeFallbackSettings,
  writeHbaFile,
  writeStandbySignal,
  writeUpstreamConfig,
} from './data-directory';
import { type ActionDependencies } from '../action-context';
import { type DataDirectoryInstaller, type CloneRequest } from '../rejoin/reclone';
import { createStagingDirectory, commitStagingDirectory, openDataVolume } from '../volume/volume';

export async function cloneFromUpstream(
  context: ActionDependencies<'environment' | 'machine' | 'postgres' | 'secrets' | 'state'>,
  { from, because = '', commit }: CloneRequest,
  signal: AbortSignal,
): Promise<void> {
  const { machine, secrets, state } = context;
  const inspectUpstream = async (): Promise<readonly string[]> => {
    await verifyUpstreamAndCreateSlot(from, secrets.replication);
    return await listUpstreamTablespaces(from, secrets.replication);
  };
  const tablespaces = await inspectUpstream().catch((error: unknown) => {
    const attempted = `could not prepare to clone from ${from.server} (${from.host}:${from.port})`;
    throw explainPostgresFailure(error, attempted, 'CloneFailed');
  });
  const write = async (options: NewDataDirectoryOptions): Promise<void> => {
    const onProgress = (progress: string): void =>
      options.onProgress(because === '' ? progress : `${progress}: ${because}`);
    await cloneDataDirectory(from, tablespaces, { ...options, onProgress });
    await writeUpstreamConfig(options.directory, from, machine);
    await writeStandbySignal(options.directory);
  };
  await populateDataDirectory(context, signal, write, commit);
  state.set({ upstream: from });
}

/**
 * Throws if the installed PostgreSQL major version is not the required one. This is checked early,
 * because data created with the wrong version would have to be discarded.
 */
function requireVersion(required: number | undefined, installed: number): void {
  if (required === undefined || required === installed) return;
  const text = `spec.postgres.version requires PostgreSQL ${required}, but this image contains PostgreSQL ${installed}. Build a matching image (pgswarm image build --postgres ${required}) and set it in spec.image`;
  throw new OperatingError('refused', 'VersionMismatch', text);
}

/**
 * Builds the data directory in a staging area, which can safely be discarded until `commit` is
 * called.
 */
export async function populateDataDirectory(
  context: ActionDependencies<'environment' | 'machine' | 'postgres' | 'state'>,
  signal: AbortSignal,
  write: (options: NewDataDirectoryOptions) => Promise<void>,
  commit: DataDirectoryInstaller,
): Promise<void> {
  const { environment, machine, postgres, state } = context;
  const { binDirectory, dataVolume, cluster, server } = environment;
  const settings = getAssignedSettings(state);
  requireVersion(settings.version, machine.majorVersion);
  const onProgress = (busy: string): void => state.set({ busy });
  try {
    const directory = await createStagingDirectory(dataVolume);
    await write({ directory, machine, binDirectory, signal, onProgress });
    const limits = await loadPrimaryParameterLimits(directory, binDirectory);
    await validateAndWriteSettings(context, directory, renderSettings(settings, machine, limits));
    await removeFallbackSettings(directory);
    await writeHbaFile(directory, await renderAssignedHba(context));
    const { systemIdentifier } = await readControlDataWithEndLsn(directory, binDirectory);
    signal.throwIfAborted();
    await commit(systemIdentifier);
    await postgres.inspect();
    state.set({ volume: await openDataVolume(dataVolume, { cluster, server }) });
  } finally {
    state.set({ busy: null });
  }
}

export const createDataDirectoryInstaller =
  ({ environment }: ActionDependencies<'environment'>, volumeId: string): DataDirectoryInstaller =>
  async (systemIdentifier) => {
    const { dataVolume, cluster, server } = environment;
    await commitStagingDirectory(dataVolume, { cluster, server, systemIdentifier, volumeId });
  };
