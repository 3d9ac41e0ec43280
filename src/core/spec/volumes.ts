/** The volume names and paths that hold a cluster's data. */
import { archiveVolumeName, dataVolumeName, sharedVolumeName } from '../names';
import { type Spec } from './spec';

/** A server's data volume, or its directory on shared storage. */
export function serverDataLocation({ cluster, sharedStorage }: Spec, server: string): string {
  if (sharedStorage === undefined) return dataVolumeName(cluster, server);
  const storage = 'path' in sharedStorage ? sharedStorage.path : sharedVolumeName(cluster);
  return `${storage}/${cluster}/${server}`;
}

/**
 * Returns the names of a server's Docker volumes. Removing these volumes does not delete data on
 * shared storage.
 */
export function serverVolumeNames(
  { cluster, sharedStorage }: Spec,
  server: string,
): readonly string[] {
  const archive = archiveVolumeName(cluster, server);
  if (sharedStorage === undefined) return [dataVolumeName(cluster, server), archive];
  return 'path' in sharedStorage ? [archive] : [archive, sharedVolumeName(cluster)];
}
