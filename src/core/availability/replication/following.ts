/** Checks whether a standby is replicating in the mode configured in the spec. */
import { isReceivingWal } from './cascade';
import { isDelayedStandbyOnSchedule, hasDelayedReplay } from '../../model/delayed-standby';
import { type ServerView, type ClusterView } from '../../model/situation';

/**
 * Whether the standby is replicating as configured. A delayed standby does not have to stream, as
 * long as it keeps up with the archive.
 */
export const isReplicatingAsConfigured = (server: ServerView, view: ClusterView): boolean =>
  hasDelayedReplay(server.spec)
    ? isDelayedStandbyOnSchedule(server, view)
    : isReceivingWal(server, view);

const isStateUnknown = (server: ServerView | null): boolean =>
  (server?.report?.postgres.state ?? 'unknown') === 'unknown';

/** Whether the standby's own state is unknown, but its upstream shows that it is streaming. */
export const isStreamingUnobserved = (standby: ServerView, { servers }: ClusterView): boolean =>
  isStateUnknown(standby) &&
  servers
    .flatMap(({ asPrimary, asStandby }) => (asPrimary ?? asStandby)?.standbys ?? [])
    .some(({ server, state }) => server === standby.name && state === 'streaming');

/** Whether the server runs in its role, or is a standby that may still be streaming. */
export const mayBeWorking = (server: ServerView, view: ClusterView): boolean =>
  (server.asPrimary ?? server.asStandby) !== null ||
  isStreamingUnobserved(server, view) ||
  (server !== view.primary && isStateUnknown(server) && isStateUnknown(view.primary));
