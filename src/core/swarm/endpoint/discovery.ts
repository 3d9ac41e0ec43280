/**
 * Detects an endpoint that cannot discover the cluster. At startup, an endpoint must reach one of
 * the servers in its initial list to learn the current membership. It then keeps the membership in
 * memory and no longer needs the initial list.
 */
import { type ObservedTask } from '../../model/observation';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type DesiredService } from '../../model/steps';
import { identifyEndpoint } from '../services/endpoints';

/**
 * A safety margin that allows for endpoint startup, clock skew, and Swarm's delay in detecting a
 * failed node.
 */
const MARGIN_MS = 60_000;

/** Whether all listed servers have been unavailable since about the time the endpoint started. */
export function hasStaleServerList(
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

/**
 * Returns the wall-clock time at which the server became unavailable, or infinity if it is not
 * known to be unavailable.
 */
function unavailableSinceMs(
  { report, lastSeenMs, task }: ServerView,
  { situation }: ClusterView,
): number {
  if (report !== null) return Infinity;
  if (lastSeenMs !== null) return Date.parse(situation.now) - (situation.nowMs - lastSeenMs);
  // A new operator leader has no reports, so fall back to the task's creation time. This
  // approximates the time of failure, because Swarm creates a replacement task when a server fails.
  return task === null || task.state === 'running' ? Infinity : Date.parse(task.createdAt);
}

/** Whether a server has recently heard from the endpoint, which has therefore found the cluster. */
export function isInContact({ servers }: ClusterView, service: DesiredService): boolean {
  const { kind, node } = identifyEndpoint(service);
  return servers.some(({ report }) =>
    report?.endpoints?.some((each) => each.kind === kind && each.node === node),
  );
}
