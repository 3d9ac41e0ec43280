/**
 * An interruption occurs when PostgreSQL exits unexpectedly or terminates all of its sessions.
 * Every report lists the server's latest interruptions, and each is recorded once in the cluster
 * history. Repeated interruptions are merged into one event with a count, so that they do not
 * displace other events.
 */
import { type Interruption } from './protocol';
import { type ClusterState } from './state';

/** The number of interruptions that a server retains. */
export const INTERRUPTIONS_MAX = 5;

/** The reported interruptions that are not in the history yet, oldest first. */
export function newInterruptions(
  { interruptions: known = {} }: Pick<ClusterState, 'interruptions'>,
  server: string,
  reported: readonly Interruption[],
): readonly Interruption[] {
  const last = reported.findIndex(({ id }) => id === known[server]);
  return reported.slice(last + 1);
}
