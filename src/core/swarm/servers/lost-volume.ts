/** Lets an in-place restore fill a primary's data volume that has lost its data directory. */
import { type Assignment, type VolumeReport } from '../../model/protocol';
import { volumeIdForTerm } from '../storage/shared-storage';
import { type ServerView } from '../../model/situation';
import { type ClusterState } from '../../model/state';

/** The volume gets a new ID, so that the lost one is refused if it reappears later. */
const ID_SUFFIX = '-restored';

export const hasNoDataDirectory = (volume: VolumeReport | null): boolean =>
  volume?.kind === 'empty' || (volume?.kind === 'foreign' && volume.isDataMissing === true);

/** Whether the volume has only a restored copy, which must still be accepted or removed. */
const hasUndecidedCopy = ({ volume, lastReport }: ServerView): boolean =>
  volume?.kind === 'tagged' &&
  volume.tag.volumeId.endsWith(ID_SUFFIX) &&
  lastReport?.restored != null;

/** Whether a restore explains why the volume differs from the recorded one. */
export const isVolumeBeingRestored = (server: ServerView, { restore }: ClusterState): boolean =>
  hasUndecidedCopy(server) ||
  (restore?.server === server.name &&
    restore.current !== null &&
    restore.decision === null &&
    hasNoDataDirectory(server.volume));

export function buildReplacementVolume(
  state: ClusterState,
  server: string,
): Pick<Assignment, 'replacementVolume'> {
  const { restore, systemIdentifier, timeline } = state;
  if (restore === null || systemIdentifier === null) return {};
  const volumeId = volumeIdForTerm(state, server) + ID_SUFFIX;
  return { replacementVolume: { systemIdentifier, volumeId, timeline: timeline ?? 1 } };
}
