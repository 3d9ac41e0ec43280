import { type ClusterState } from '../state';

/** The next server to restart. Uses the current roles, which may have changed since the request. */
export function nextServerToRestart({ restart, primary }: ClusterState): string | null {
  if (restart === null) return null;
  const { servers, rollout } = restart;
  const [first = null] = servers;
  // A user-requested restart keeps the requested order.
  if (rollout === undefined) return first;
  const isBefore = (name: string): boolean => (name === primary) === (rollout.primary === 'first');
  return servers.find(isBefore) ?? first;
}

/** Whether the primary is next and needs a switchover before it restarts. */
export const needsSwitchoverBeforeRestart = (state: ClusterState): boolean =>
  state.restart?.rollout?.primary === 'relieved' && nextServerToRestart(state) === state.primary;

/**
 * Returns the reason for the switchover that precedes the primary's restart. The wording must not
 * change, because earlier operators compare it with the stored reason after a rollback.
 */
export const restartSwitchoverReason = ({ primary, restart }: ClusterState): string =>
  `${primary ?? ''} has its turn: ${restart?.rollout?.because ?? ''}`;
