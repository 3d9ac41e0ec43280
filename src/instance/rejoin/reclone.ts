/**
 * Reclones a server that cannot rejoin any other way. The existing data directory is kept until the
 * new copy is streaming.
 */
import { queryUpstreamSize } from '../../adapters/postgres/upstream-check';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Upstream } from '../../core/postgres/replication-types';
import { hasStandbySignal } from '../postgres/data-directory';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import {
  removeStagingDirectory,
  commitReclone,
  dataDirectory,
  readVolumeMarkers,
  clearPrimaryTerm,
} from '../volume/volume';
import { compareWalWithUpstream } from './compare';
import { type UpstreamComparison } from './rejoin-method';
import { preserveDivergedWal, preserveOwnTimeline } from './preserve-wal';
import { requireDataVolumeSpace } from './disk-space';

/** Installs the populated staging directory as the volume's data directory. */
export type DataDirectoryInstaller = (systemIdentifier: string) => Promise<void>;

export interface CloneRequest {
  readonly from: Upstream;
  /** The reason for replacing the current data directory. Absent if no data directory exists. */
  readonly because?: string;
  readonly commit: DataDirectoryInstaller;
}

/** A size multiplier that allows for data and WAL written during the clone. */
const GROWTH = 1.1;

export async function recloneDataDirectory(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, because, requestId }: Extract<InstanceAction, { kind: 'reclone' }>,
  signal: AbortSignal,
  copy: (copying: CloneRequest) => Promise<void>,
): Promise<void> {
  const { environment, state } = context;
  const { dataVolume } = environment;
  // Check the disk space first, so that the server is not stopped for a clone that cannot fit.
  if (requestId !== undefined) await requireSpaceToReclone(context, upstream);
  if (!state.values.markers.isRewindInterrupted) {
    const standing = await tryCompareWithUpstream(context, { upstream, requestId }, signal);
    if (standing?.kind === 'diverged') await preserveDivergedWal(context, standing.fork, signal);
    else if (state.values.markers.strayLsn !== undefined) {
      await preserveOwnTimeline(context, signal);
    }
  }
  await refuseSecondOldCopy(context);
  await requireSpaceToReclone(context, upstream);
  try {
    const commit = async (): Promise<void> => {
      await clearPrimaryTerm(dataVolume);
      await commitReclone(dataVolume, requestId ?? null);
    };
    await copy({ from: upstream, because, commit });
  } catch (error) {
    await removeStagingDirectory(dataVolume);
    throw error;
  }
  state.set({ markers: await readVolumeMarkers(dataVolume), rejoin: null });
}

/**
 * Checks for WAL divergence. If a user requested the reclone, a failed check returns null so that
 * the reclone can proceed.
 */
async function tryCompareWithUpstream(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, requestId }: { readonly upstream: Upstream; readonly requestId?: string | undefined },
  signal: AbortSignal,
): Promise<UpstreamComparison | null> {
  try {
    return await compareWalWithUpstream(context, upstream, null, signal);
  } catch (error) {
    if (requestId === undefined || signal.aborted) throw error;
    context.log.warn('Could not check for diverged WAL; continuing with the requested reclone', {
      error: errorMessage(error),
    });
    await context.postgres.stop().catch(ignoreUnreadableControlData);
    return null;
  }
}

/** Ignores an error caused by unreadable control data, so that the server can still be recloned. */
function ignoreUnreadableControlData(error: unknown): void {
  if (!(error instanceof OperatingError) || error.code !== 'ControlDataUnreadable') throw error;
}

/**
 * Throws if `pgdata.old` is left over from an earlier reclone and the server has since run as
 * primary. In that case, neither directory can safely be discarded, because each may hold data that
 * exists nowhere else.
 */
async function refuseSecondOldCopy({
  environment,
  state,
}: ActionDependencies<'environment' | 'state'>): Promise<void> {
  const { markers } = state.values;
  if (!markers.hasOldCopy || (await hasStandbySignal(dataDirectory(environment.dataVolume)))) {
    return;
  }
  const message =
    'could not reclone: the data volume already contains a previous data directory, pgdata.old, and the server has run as primary since that directory was saved. ' +
    'Nothing was changed. Inspect pgdata and pgdata.old, and remove pgdata.old if it is no longer needed';
  throw new OperatingError('refused', 'OldCopyInTheWay', message);
}

async function requireSpaceToReclone(
  { environment, secrets }: ActionDependencies<'environment' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  const { cluster, server, dataVolume } = environment;
  const { dataBytes } = await queryUpstreamSize(upstream, secrets.replication);
  await requireDataVolumeSpace(dataVolume, {
    reason: 'NoRoomToReclone',
    errorPrefix: `could not reclone ${server} from ${upstream.server} while keeping the existing data`,
    bytes: dataBytes * GROWTH,
    hint:
      'Free up disk space on the volume. Alternatively, to discard the existing data, empty the volume and run ' +
      `pgswarm reclone ${cluster} ${server}`,
  });
}
