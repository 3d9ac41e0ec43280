/** State transitions that record and change a server's storage locations. */
import { type ClusterState, type StorageMove } from '../../model/state';
import { recordedStorage } from '../../swarm/storage/active';
import { changedVolumeKinds } from '../../model/storage-location';
import { type ServerStorage } from '../../model/types/storage';
import { clearRecloneRequest } from './maintenance';
import { unregisterVolume } from './roles';

export function recordStorage(
  state: ClusterState,
  name: string,
  storage: ServerStorage = {},
): ClusterState {
  const others = state.storage.filter((each) => each.name !== name);
  const after = Object.keys(storage).length === 0 ? others : [...others, { name, storage }];
  return { ...state, storage: after };
}

/**
 * Starts moving a server to new storage. The old data volume stays registered, so that the move can
 * be cancelled. If only the archive moves, no clone is needed and the new location is recorded
 * immediately.
 */
export function beginStorageMove(state: ClusterState, move: StorageMove): ClusterState {
  const { server, to } = move;
  // If the user discarded this server's data after a rollback, keep the reclone request. The data
  // must be replaced even if the move is cancelled.
  const isRequired = state.reclones[server]?.isRequired === true;
  return changedVolumeKinds(recordedStorage(state, server), to).includes('data')
    ? { ...(isRequired ? state : clearRecloneRequest(state, server)), storageMove: move }
    : recordStorage(clearStorageMove(state, server), server, to);
}

export function clearStorageMove(state: ClusterState, server: string): ClusterState {
  return state.storageMove?.server === server ? { ...state, storageMove: null } : state;
}

/**
 * Records the new storage location and unregisters the old data volume, so that the server is
 * recloned.
 */
export const commitStorageMove = (state: ClusterState, { server, to }: StorageMove): ClusterState =>
  recordStorage(unregisterVolume(clearStorageMove(state, server), server), server, to);
