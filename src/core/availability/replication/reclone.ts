/** Handles user requests to replace a standby's data with a new copy from the primary. */
import { isReplicatingAsConfigured } from './following';
import { isServerStuck } from '../../swarm/servers/unresponsive';
import {
  hasReportGracePeriodElapsed,
  type ServerView,
  type ClusterView,
} from '../../model/situation';
import { findOperationBlocker } from '../operations/active';

export interface PendingReclone {
  readonly name: string;
  readonly id: string;
  /** The server to reclone, or null if it is no longer in the spec. */
  readonly server: ServerView | null;
}

/** Lists the pending reclone requests, oldest first. */
export const listPendingReclones = ({ state, servers }: ClusterView): readonly PendingReclone[] =>
  Object.entries(state.reclones).map(([name, { id }]) => ({
    name,
    id,
    server: servers.find((each) => each.name === name) ?? null,
  }));

/** The ID of the reclone request that this standby should carry out now, or null. */
export function activeRecloneId(view: ClusterView, server: ServerView): string | null {
  const queue = listPendingReclones(view);
  const index = queue.findIndex(({ name }) => name === server.name);
  const pending = queue[index];
  if (pending === undefined || findRecloneBlocker(pending, view) !== null) return null;
  return queue.slice(0, index).every((earlier) => mayOvertake(server, earlier, view))
    ? pending.id
    : null;
}

/**
 * Reclones run one at a time, so that the other standbys stay available. A request that cannot continue
 * therefore holds up only a running standby, and only if a user could cancel it.
 */
function mayOvertake(
  { asStandby, report }: ServerView,
  { name, server }: PendingReclone,
  view: ClusterView,
): boolean {
  // A copy that has begun is not abandoned when the other server returns.
  if (asStandby === null && report?.busy != null) return true;
  const isStuck =
    server?.report == null ? hasReportGracePeriodElapsed(view) : isServerStuck(server, view);
  return isStuck && (asStandby === null || view.state.reclones[name]?.isRequired === true);
}

/** Why a requested reclone must wait; null if it can proceed. */
export function findRecloneBlocker(
  { name, server }: PendingReclone,
  view: ClusterView,
): string | null {
  const operation = findOperationBlocker(view, 'reclone');
  if (operation !== null) return operation;
  if (view.state.fenced.includes(name)) return 'the server is fenced';
  return server?.report == null ? 'the server is not responding' : null;
}

/**
 * Describes the outcome of a completed or obsolete reclone request. Returns null while the request
 * is pending.
 */
export function describeRecloneOutcome(
  { name, id, server }: PendingReclone,
  view: ClusterView,
): string | null {
  const isRequired = view.state.reclones[name]?.isRequired === true;
  if (server === null || (server.isRemoved && !isRequired)) {
    return `${name} is no longer in the spec`;
  }
  if (name === view.state.primary) {
    return `${name} has become the primary, so the reclone was cancelled`;
  }
  const { report, volume } = server;
  // While the server is moving to new storage, its report does not describe the volume that must be
  // replaced.
  if (report === null || view.state.storageMove?.server === name) return null;
  if (volume?.kind === 'empty') {
    return `${name} has an empty data volume and will be cloned from the primary`;
  }
  if (report.reclonedFor !== id || !isReplicatingAsConfigured(server, view)) return null;
  return `${name} was recloned and is replicating from the primary`;
}
