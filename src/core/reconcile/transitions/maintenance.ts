/** State transitions for maintenance commands and automatic rolling restarts. */
import { type ArchivePause } from '../../model/types/archive';
import {
  type ClusterState,
  type PromotionRequest,
  type RecloneRequest,
  type RollingRestart,
} from '../../model/state';

/** Records a user's promotion request, or clears it if `request` is null. */
export function setPromotionRequest(
  state: ClusterState,
  request: PromotionRequest | null,
): ClusterState {
  return { ...(request === null ? state : permitSwitchover(state)), request };
}

/** A user's request for a switchover ends the wait that follows an aborted one. */
export const permitSwitchover = (state: ClusterState): ClusterState => ({
  ...state,
  abortedSwitchover: null,
});

/** Keeps PostgreSQL stopped on this server. Only a user can fence a server in this way. */
export function markServerFenced(state: ClusterState, server: string): ClusterState {
  return { ...state, fenced: [...new Set([...state.fenced, server])].sort() };
}

export function markServerUnfenced(state: ClusterState, server: string): ClusterState {
  return { ...state, fenced: state.fenced.filter((name) => name !== server) };
}

/**
 * Starts an automatic rolling restart and increments the rollout counter for this spec generation.
 */
export function beginRollout(
  state: ClusterState,
  restart: Required<Omit<RollingRestart, 'id'>>,
  { generation, at }: { readonly generation: number; readonly at: string },
): ClusterState {
  const before = state.rollouts?.generation === generation ? state.rollouts : null;
  const id = `rollout ${state.term}.${state.changes + 1}`;
  return {
    ...state,
    changes: state.changes + 1,
    restart: { id, ...restart },
    rollouts: { generation, since: before?.since ?? at, count: (before?.count ?? 0) + 1 },
  };
}

/** Falls back to restarting the primary in place, because no standby can take over without a loss. */
export function fallBackToInPlaceRestart(state: ClusterState): ClusterState {
  const { restart } = state;
  if (restart?.rollout === undefined) return state;
  return { ...state, restart: { ...restart, rollout: { ...restart.rollout, primary: 'last' } } };
}

/** Removes a server from the rolling restart once its restart is complete or no longer needed. */
export function markServerRestarted(state: ClusterState, server: string): ClusterState {
  if (state.restart === null) return state;
  const servers = state.restart.servers.filter((name) => name !== server);
  return { ...state, restart: servers.length === 0 ? null : { ...state.restart, servers } };
}

/** Requests a reclone, replacing any earlier request for the same server. */
export function recordRecloneRequest(
  state: ClusterState,
  server: string,
  reclone: RecloneRequest,
): ClusterState {
  const isRequired = state.reclones[server]?.isRequired;
  const request = isRequired === true ? { ...reclone, isRequired } : reclone;
  return { ...state, reclones: { ...state.reclones, [server]: request } };
}

/**
 * Removes a completed or cancelled reclone request. Returns `state` unchanged if the server has no
 * such request.
 */
export function clearRecloneRequest(state: ClusterState, server: string): ClusterState {
  if (state.reclones[server] === undefined) return state;
  const { [server]: _, ...reclones } = state.reclones;
  return { ...state, reclones };
}

/** Pauses WAL archiving, replacing any existing pause on the affected servers. */
export function setArchivePause(
  state: ClusterState,
  servers: readonly string[],
  pause: ArchivePause,
): ClusterState {
  const added = Object.fromEntries(servers.map((server) => [server, pause]));
  return { ...state, archivePauses: { ...state.archivePauses, ...added } };
}

/**
 * Resumes archiving on these servers. Returns `state` unchanged if archiving was not paused on any
 * of them.
 */
export function clearArchivePause(state: ClusterState, servers: readonly string[]): ClusterState {
  const pauses = Object.entries(state.archivePauses);
  const left = pauses.filter(([server]) => !servers.includes(server));
  if (left.length === pauses.length) return state;
  return { ...state, archivePauses: Object.fromEntries(left) };
}
