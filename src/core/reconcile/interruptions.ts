/**
 * An interruption occurs when PostgreSQL exits unexpectedly or terminates all of its sessions.
 * Every report lists the server's latest interruptions, and each is recorded once in the cluster
 * history. Repeated interruptions are merged into one event with a count, so that they do not
 * displace other events.
 */
import { type PostgresInterruption } from '../model/protocol';
import { type ClusterState } from '../model/state';

/** The number of interruptions that a server retains. */
export const MAX_RETAINED_INTERRUPTIONS = 5;

/** The reported interruptions that are not in the history yet, oldest first. */
export function findNewInterruptions(
  { interruptions: known }: Pick<ClusterState, 'interruptions'>,
  server: string,
  reported: readonly PostgresInterruption[],
): readonly PostgresInterruption[] {
  const last = reported.findIndex(({ id }) => id === known[server]);
  return reported.slice(last + 1);
}
