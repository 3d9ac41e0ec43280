/**
 * Determines the locations that the servers use. They come from the state record, so that editing
 * the cluster file never detaches a server from its data.
 */
import { type PostgresCluster } from '../spec/generated';
import { type Spec } from '../spec/spec';
import { type ClusterState } from '../state';
import { locationDigest, type ServerStorage } from './location';

/** The destination of the server's pending move, or null. The primary is never moved. */
export const moveDestination = (
  { storageMove, primary }: ClusterState,
  server: string,
): ServerStorage | null =>
  storageMove?.server === server && server !== primary ? storageMove.to : null;

export const recordedStorage = (
  { storage = [] }: ClusterState,
  server: string,
): ServerStorage | undefined => storage.find(({ name }) => name === server)?.storage;

/** Replaces the declared locations with those that the services must mount. */
export function withActiveStorage(spec: Spec, state: ClusterState): Spec {
  const isDeclared = spec.servers.some(({ storage }) => storage !== undefined);
  if (!isDeclared && (state.storage ?? state.storageMove) === undefined) return spec;
  const servers = spec.servers.map(({ storage: _, ...server }) => {
    const storage = moveDestination(state, server.name) ?? recordedStorage(state, server.name);
    return storage === undefined ? server : { ...server, storage };
  });
  return { ...spec, servers };
}

/** Replaces the locations in a cluster file with those that hold the data. */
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

/** Distinguishes a moved data volume from the old copy, which may date from the same term. */
export function volumeIdSuffix(state: ClusterState, server: string): string {
  const location = recordedStorage(state, server)?.data;
  return location === undefined ? '' : `-${locationDigest(location)}`;
}
