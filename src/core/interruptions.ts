/**
 * PostgreSQL has ended, or has ended every session, and nobody had asked for it. Each server tells its
 * newest ones with every report; the cluster's history keeps each once. What happens again and again is
 * one event with a count, so that it leaves room for the others.
 */
import { type Interruption } from './protocol';
import { type ClusterState } from './state';

/** A server remembers so many. */
export const INTERRUPTIONS_MAX = 5;

/** Those that the history does not have yet, oldest first. */
export function newInterruptions(
  { interruptions: known = {} }: Pick<ClusterState, 'interruptions'>,
  server: string,
  reported: readonly Interruption[],
): readonly Interruption[] {
  const last = reported.findIndex(({ id }) => id === known[server]);
  return reported.slice(last + 1);
}
