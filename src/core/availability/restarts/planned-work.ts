/** Tells standbys that are absent because of a user's request from those that have failed. */
import { type ClusterView, type ServerView } from '../../model/situation';
import { isReplicatingAsConfigured } from '../replication/following';

/** The reason of `ServersReady` while a new server is being cloned. Alerts ignore it. */
export const SERVER_JOINING_REASON = 'ServerJoining';

/** Whether a server that has never had data is being cloned without a problem. */
export const isJoining = ({ name, report }: ServerView, { state }: ClusterView): boolean =>
  state.volumes[name] === undefined &&
  report?.currentAssignment?.task === 'clone' &&
  report.problem === null;

/** Describes why standbys are absent, or returns null unless all of the reasons are planned. */
export function describePlannedWork(view: ClusterView): string | null {
  const reasons = view.servers
    .filter((server) => server !== view.primary && !isReplicatingAsConfigured(server, view))
    .map((server) => {
      const node = view.swarm?.nodes.find(({ id }) => id === server.nodeId);
      if (node?.availability === 'drain') return `${node.hostname} is drained`;
      return isJoining(server, view) ? `adding ${server.name}` : null;
    });
  return reasons.length === 0 || reasons.includes(null) ? null : [...new Set(reasons)].join(', ');
}
