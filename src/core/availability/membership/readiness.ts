/** Tells which members a change of the membership can wait for. */
import { type ClusterView, type ServerView } from '../../model/situation';
import { isServerStuck } from '../../swarm/servers/unresponsive';
import { findDataVolumeProblem } from '../../swarm/servers/volume';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { isReceivingWal } from '../replication/cascade';

export const hasData = ({ name }: ServerView, view: ClusterView): boolean =>
  usesSharedStorage(view) || view.state.volumes[name] !== undefined;

/**
 * Whether the server will not become a working standby without help. A standby also reports a
 * problem if its primary has just failed, but the primary's last report then shows it as streaming.
 */
export const isFailing = (server: ServerView, view: ClusterView): boolean =>
  (isServerStuck(server, view) && !isReceivingWal(server, view)) ||
  findDataVolumeProblem(server, view) !== null;
