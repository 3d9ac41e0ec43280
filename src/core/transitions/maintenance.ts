/** What people ask for with a verb, and restarts that the operator makes itself. */
import { type ArchivePause } from '../archive/pause';
import {
  type ClusterState,
  type Pause,
  type PromotionRequest,
  type Reclone,
  type Restart,
} from '../state';

/** A person wants another primary; null: no more. */
export function promotionRequested(
  state: ClusterState,
  request: PromotionRequest | null,
): ClusterState {
  // What was given up before is tried anew: the person knows of it.
  return { ...state, request, refusal: request === null ? state.refusal : null };
}

/** Nothing is decided any more; null: decisions go on. */
export function pausedFor(state: ClusterState, paused: Pause | null): ClusterState {
  return { ...state, paused };
}

/** PostgreSQL on this server is kept stopped, by nobody's decision but a person's. */
export function serverFenced(state: ClusterState, server: string): ClusterState {
  return { ...state, fenced: [...new Set([...state.fenced, server])].sort() };
}

export function serverUnfenced(state: ClusterState, server: string): ClusterState {
  return { ...state, fenced: state.fenced.filter((name) => name !== server) };
}

/** A new request takes the place of what an earlier one has not done yet. */
export function restartRequested(state: ClusterState, restart: Restart): ClusterState {
  return { ...state, restart };
}

/** The operator itself restarts servers; how often it did for this generation is counted. */
export function rolloutBegun(
  state: ClusterState,
  restart: Required<Omit<Restart, 'id'>>,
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

/** Nobody can relieve the primary: its turn comes in place. */
export function restartInPlace(state: ClusterState): ClusterState {
  const { restart } = state;
  if (restart?.rollout === undefined) return state;
  return { ...state, restart: { ...restart, rollout: { ...restart.rollout, primary: 'last' } } };
}

/** What is not restarted yet stays as it is. */
export const restartEnded = (state: ClusterState): ClusterState => ({ ...state, restart: null });

/** The restart is done on this server, or is not to be done there any more. */
export function serverRestarted(state: ClusterState, server: string): ClusterState {
  if (state.restart === null) return state;
  const servers = state.restart.servers.filter((name) => name !== server);
  return { ...state, restart: servers.length === 0 ? null : { ...state.restart, servers } };
}

/** The standby's data is to be replaced by a new copy; a new request takes the place of an earlier one. */
export function recloneRequested(
  state: ClusterState,
  server: string,
  reclone: Reclone,
): ClusterState {
  return { ...state, reclones: { ...state.reclones, [server]: reclone } };
}

/** It is done, or not wanted any more; the same record when it was not asked for. */
export function recloneEnded(state: ClusterState, server: string): ClusterState {
  if (state.reclones?.[server] === undefined) return state;
  const { [server]: _, ...reclones } = state.reclones;
  return { ...state, reclones };
}

/** A new pause takes the place of an earlier one on the same server. */
export function archivePaused(
  state: ClusterState,
  servers: readonly string[],
  pause: ArchivePause,
): ClusterState {
  const added = Object.fromEntries(servers.map((server) => [server, pause]));
  return { ...state, archivePauses: { ...state.archivePauses, ...added } };
}

/** Archiving goes on there; the same record when it was not paused. */
export function archiveResumed(state: ClusterState, servers: readonly string[]): ClusterState {
  const pauses = Object.entries(state.archivePauses);
  const left = pauses.filter(([server]) => !servers.includes(server));
  if (left.length === pauses.length) return state;
  return { ...state, archivePauses: Object.fromEntries(left) };
}

export const withImage = (state: ClusterState, image: string): ClusterState => ({
  ...state,
  image,
  imageEpoch: state.leaderEpoch,
});
