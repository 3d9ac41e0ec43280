/**
 * Detects an endpoint that cannot discover the cluster. An endpoint learns the current servers from
 * any server in its initial list, and keeps them in memory. It therefore depends on that list only
 * when it starts.
 */
import { type ObservedTask } from '../observation';
import { type ClusterView, type ServerView } from '../situation';

/** Allows for the endpoint's startup, clock skew, and Swarm's delay in detecting a failed node. */
const MARGIN_MS = 60_000;

/** Whether all listed servers have been unavailable since about the time the endpoint started. */
export function isEndpointStranded(
  view: ClusterView,
  listed: readonly string[],
  { createdAt }: ObservedTask,
): boolean {
  return (
    view.servers.some(({ report }) => report !== null) &&
    view.servers
      .filter(({ name }) => listed.includes(name))
      .every((server) => unavailableSinceMs(server, view) < Date.parse(createdAt) + MARGIN_MS)
  );
}

/** Returns a wall-clock time, or infinity if the server is not known to be unavailable. */
function unavailableSinceMs(
  { report, lastSeenMs, task }: ServerView,
  { situation }: ClusterView,
): number {
  if (report !== null) return Infinity;
  if (lastSeenMs !== null) return Date.parse(situation.now) - (situation.nowMs - lastSeenMs);
  // A new operator leader has no reports. Swarm creates a replacement task when a server fails.
  return task === null || task.state === 'running' ? Infinity : Date.parse(task.createdAt);
}
