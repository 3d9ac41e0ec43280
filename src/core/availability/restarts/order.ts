import { type ClusterState } from '../../model/state';

/**
 * Returns the next server to restart. The order depends on the current primary, which may have
 * changed since the restart was requested.
 */
export function nextServerToRestart({ restart, primary }: ClusterState): string | null {
  if (restart === null) return null;
  const { servers, rollout } = restart;
  const [first = null] = servers;
  // For a manual restart, use the order that the user specified.
  if (rollout === undefined) return first;
  const isBefore = (name: string): boolean => (name === primary) === (rollout.primary === 'first');
  return servers.find(isBefore) ?? first;
}

/** Whether the primary is the next server to restart and a switchover must happen first. */
export const isSwitchoverRequiredForRestart = (state: ClusterState): boolean =>
  state.restart?.rollout?.primary === 'switchover' && nextServerToRestart(state) === state.primary;

/** Whether the primary is the next server to restart, and no switchover is planned for that. */
export const isInPlaceRestartDue = (state: ClusterState): boolean =>
  state.restart !== null &&
  state.restart.rollout?.primary !== 'switchover' &&
  nextServerToRestart(state) === state.primary;

/** Whether this former primary has just been switched away from, so that it can be restarted. */
export const hasBeenRelieved = ({ restart, lastChange }: ClusterState, server: string): boolean =>
  restart?.rollout?.primary === 'switchover' &&
  restart.servers.join() === server &&
  lastChange?.kind === 'switchover' &&
  lastChange.from === server;

/** Returns the reason for the switchover that precedes the primary's restart. */
export const describeSwitchoverForRestart = ({ primary, restart }: ClusterState): string =>
  `${primary ?? ''} must restart: ${restart?.rollout?.because ?? ''}`;
