/**
 * Determines each server's active storage locations. The locations are read from the state record,
 * so that editing the cluster file never detaches a server from its data.
 */
import { type PostgresCluster } from '../../model/spec/generated';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { locationDigest } from '../../model/storage-location';
import { type ServerStorage } from '../../model/types/storage';

/**
 * Returns the destination of the server's pending storage move, or null if there is none. The
 * primary's storage is never moved.
 */
export const getStorageMoveTarget = (
  { storageMove, primary }: ClusterState,
  server: string,
): ServerStorage | null =>
  storageMove?.server === server && server !== primary ? storageMove.to : null;

export const recordedStorage = (
  { storage }: ClusterState,
  server: string,
): ServerStorage | undefined => storage.find(({ name }) => name === server)?.storage;

/**
 * Returns the spec with its declared storage locations replaced by the active locations, which the
 * services must mount.
 */
export function withActiveStorage(spec: Spec, state: ClusterState): Spec {
  const isDeclared = spec.servers.some(({ storage }) => storage !== undefined);
  if (!isDeclared && state.storage.length === 0 && state.storageMove === null) return spec;
  const servers = spec.servers.map(({ storage: _, ...server }) => {
    const storage = getStorageMoveTarget(state, server.name) ?? recordedStorage(state, server.name);
    return storage === undefined ? server : { ...server, storage };
  });
  return { ...spec, servers };
}

/**
 * Returns the cluster file with its storage locations replaced by the locations in the state
 * record.
 */
export function withRecordedStorage(
  document: PostgresCluster,
  state: ClusterState,
): PostgresCluster {
  if (state.systemIdentifier === null) return document;
  const servers = document.spec.servers.map(({ storage: _, ...server }) => {
    const storage = recordedStorage(state, server.name);
    return storage === undefined ? server : { ...server, storage };
  });
  return { ...document, spec: { ...document.spec, servers } };
}

/**
 * Returns a volume ID suffix derived from the storage location. After a storage move, the suffix
 * distinguishes the new data volume from the old one, even if both were created in the same term.
 */
export function volumeIdSuffix(state: ClusterState, server: string): string {
  const location = recordedStorage(state, server)?.data;
  return location === undefined ? '' : `-${locationDigest(location)}`;
}
