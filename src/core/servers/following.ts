/** Checks whether a standby is replicating in the mode configured in the spec. */
import { isReceivingWal } from '../replication/cascade';
import { isDelayedStandbyOnSchedule, hasDelayedReplay } from '../replication/delayed';
import { type ServerView, type ClusterView } from '../situation';

/**
 * Whether the standby is replicating as configured. A delayed standby does not have to stream, as
 * long as it keeps up with the archive.
 */
export const isReplicatingAsConfigured = (server: ServerView, view: ClusterView): boolean =>
  hasDelayedReplay(server.spec)
    ? isDelayedStandbyOnSchedule(server, view)
    : isReceivingWal(server, view);
