/** Checks that a server has the expected data volume and that the volume has free space. */
import { isLowOnSpace } from '../../model/disk-space';
import { type VolumeTag } from '../../model/protocol';
import { hasNoDataDirectory, isVolumeBeingRestored } from './lost-volume';
import { serverDataLocation } from '../../model/spec/volumes';
import { type ServerView, type ClusterView } from '../../model/situation';
import { sharedDataOwner, usesSharedStorage } from '../storage/shared-storage';
import { getStorageMoveTarget } from '../storage/active';
import { chooseDataRepair, findUnrecordedUpgrade } from './superseded-data';

/**
 * Explains why this server's volume must not be used, or returns null if it is usable. A volume
 * that should contain data but is empty is also rejected, so that the user can investigate first.
 */
export function findDataVolumeProblem(server: ServerView, view: ClusterView): string | null {
  if (getStorageMoveTarget(view.state, server.name) === null) {
    if (isVolumeBeingRestored(server, view.state)) return null;
    if (chooseDataRepair(server.report, view.state) !== null) return null;
    return findUnrecordedUpgrade(server.report, view.state) ?? findContentProblem(server, view);
  }
  return `${server.name} is moving to new storage. To keep its old data, run: pgswarm reclone ${view.spec.cluster} ${server.name} --cancel`;
}

function findContentProblem(server: ServerView, view: ClusterView): string | null {
  const known = view.state.volumes[server.name];
  const { volume } = server;
  // With shared storage, only one server's directory holds the current data. The other directories
  // are outdated and need not be checked.
  const isOutdated = usesSharedStorage(view) && sharedDataOwner(view.state) !== server.name;
  if (isOutdated && (volume?.kind === 'empty' || volume?.kind === 'tagged')) return null;
  const where = `${serverDataLocation(view.spec, server.name)} on ${server.nodeName ?? 'its node'}`;
  const { cluster } = view.spec;
  const isRestorable =
    server.name === view.state.primary && hasNoDataDirectory(volume) && !usesSharedStorage(view);
  const recloning = isRestorable
    ? `restore the data if no standby can take over: pgswarm restore ${cluster} --latest`
    : `reclone the server if its data is lost: pgswarm reclone ${cluster} ${server.name}`;
  if (volume === null) return null;
  switch (volume.kind) {
    case 'unusable':
    case 'foreign':
      return `could not use the volume ${where}: ${volume.detail}${isRestorable ? `. Put the directory back, or ${recloning}` : ''}`;
    case 'empty':
      return known === undefined
        ? null
        : `the volume ${where} is empty, but should contain the data for ${server.name} (volume ID ${known.volumeId}). Attach the original volume, or ${recloning}`;
    case 'tagged':
      return tagObstacle(
        volume.tag,
        { where, recloning, known: known?.volumeId ?? null },
        server,
        view,
      );
  }
}

function tagObstacle(
  tag: VolumeTag,
  expected: { readonly where: string; readonly recloning: string; readonly known: string | null },
  server: ServerView,
  { spec, state }: ClusterView,
): string | null {
  const { where, known } = expected;
  if (tag.cluster !== spec.cluster || tag.server !== server.name) {
    return `the volume ${where} belongs to server ${tag.server} of cluster ${tag.cluster}; attach the correct volume`;
  }
  if (state.systemIdentifier !== null && tag.systemIdentifier !== state.systemIdentifier) {
    return `the volume ${where} contains a different database cluster (system identifier ${tag.systemIdentifier}, expected ${state.systemIdentifier}); attach the correct volume`;
  }
  if (known !== null && tag.volumeId !== known) {
    return `the volume ${where} has ID ${tag.volumeId}, but ${known} was expected. Attach the original volume, or ${expected.recloning}`;
  }
  return null;
}

/**
 * A volume counts as full when it has less free space than two WAL segments, because PostgreSQL may
 * then be unable to create the next segment.
 */
const FULL_BYTES = 32 * 1024 * 1024;

export const dataVolumeFreeBytes = ({ asPrimary, asStandby }: ServerView): number | undefined =>
  asPrimary?.freeBytes ?? asStandby?.freeBytes;

export function isDataVolumeFull(server: ServerView): boolean {
  const free = dataVolumeFreeBytes(server);
  const isRefusing = isRunning(server) && server.report?.dataVolume?.stage === 'full';
  return isRefusing || (free !== undefined && free < FULL_BYTES);
}

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

/**
 * Whether the server has enough free disk space to take over from a primary whose volume is full.
 */
export const hasSpaceForSwitchover = (server: ServerView): boolean =>
  (dataVolumeFreeBytes(server) ?? 0) > 4 * FULL_BYTES && !isLowOnSpace(server.report?.dataVolume);
