/** Checks whether a standby is replicating in the mode configured in the spec. */
import { isReceivingPrimaryData } from '../replication/cascade';
import { isDelayedStandbyKeepingUp, hasDelayedReplay } from '../replication/delayed';
import { type ServerView, type ClusterView } from '../situation';

/** A delayed standby need not stream; it only has to keep up with the archive. */
export const isReplicatingAsDeclared = (server: ServerView, view: ClusterView): boolean =>
  hasDelayedReplay(server.spec)
    ? isDelayedStandbyKeepingUp(server, view)
    : isReceivingPrimaryData(server, view);
