/** Decides when a server gives up a published port that another server needs. */
import { listUnsharedEarlierBackups } from '../../model/unshared-backups';
import { type ServerView } from '../../model/situation';
import { findPortHolder, findPortSuccessor, getPublishedPort, type PortView } from './placement';
import { countNeededStandbys, listSubstitutes } from './substitutes';

/**
 * Returns the port to publish now, or null for none. Replication and endpoints use the cluster's
 * network, so a server can be cloned before its port is free.
 */
export function choosePublishedPort(server: ServerView, view: PortView): number | null {
  const { isRemoved, service, spec } = server;
  if (isRemoved && service === null) return spec.port > 0 ? spec.port : null;
  if (!isRemoved && findPortHolder(server, view) === null) return spec.port;
  return mustReleasePort(server, view) ? null : getPublishedPort(server);
}

/**
 * Whether a standby must restart without its port, because another server needs the port and the
 * standby cannot simply be removed or take its own new port.
 */
export function mustReleasePort(server: ServerView, view: PortView): boolean {
  const successor = findPortSuccessor(server, view);
  if (successor === undefined || server.name === view.state.primary) return false;
  if (!server.isRemoved) return true;
  // The restart itself waits until the successor is replicating.
  const isSuccessorReady = (successor.asStandby ?? successor.asPrimary) !== null;
  const mayStay =
    listSubstitutes(server, view).length < countNeededStandbys(view, true) ||
    listUnsharedEarlierBackups(server, view).length > 0;
  return isSuccessorReady && mayStay;
}
