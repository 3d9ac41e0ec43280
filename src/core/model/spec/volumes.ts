/** The volume names and paths that hold a cluster's data. */
import { sharedVolumeName } from '../../base/names';
import { isHostDirectory, volumeSource } from '../storage-location';
import { type VolumeKind } from '../types/storage';
import { type Spec } from './spec';

const sourceOf = ({ cluster, servers }: Spec, name: string, kind: VolumeKind): string =>
  volumeSource(cluster, servers.find((each) => each.name === name) ?? { name }, kind);

/** A server's data volume, or its directory on the node or on shared storage. */
export function serverDataLocation(spec: Spec, server: string): string {
  const { cluster, sharedStorage } = spec;
  if (sharedStorage === undefined) return sourceOf(spec, server, 'data');
  const storage = 'path' in sharedStorage ? sharedStorage.path : sharedVolumeName(cluster);
  return `${storage}/${cluster}/${server}`;
}

/** A server's archive volume, or its directory on the node. */
export const serverArchiveLocation = (spec: Spec, server: string): string =>
  sourceOf(spec, server, 'archive');

/** Returns a server's Docker volumes and host directories. */
export function serverVolumeSources(spec: Spec, server: string): readonly string[] {
  const { cluster, sharedStorage } = spec;
  const archive = serverArchiveLocation(spec, server);
  if (sharedStorage === undefined) return [serverDataLocation(spec, server), archive];
  return 'path' in sharedStorage ? [archive] : [archive, sharedVolumeName(cluster)];
}

/**
 * Returns the names of a server's Docker volumes. Removing these volumes does not delete data on
 * shared storage or in host directories.
 */
export const serverVolumeNames = (spec: Spec, server: string): readonly string[] =>
  serverVolumeSources(spec, server).filter((source) => !isHostDirectory(source));
