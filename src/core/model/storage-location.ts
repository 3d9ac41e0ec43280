/** Resolves the location of a server's data or archive to a host directory or a Docker volume. */
import { archiveVolumeName, dataVolumeName } from '../base/names';
import {
  type ServerStorage,
  type ServerWithStorage,
  type StorageLocation,
  VOLUME_KINDS,
  type VolumeKind,
} from './types/storage';

/**
 * Returns the mount source, which is either a host directory or a Docker volume name.
 *
 * A host directory is a subdirectory of the disk's mount point. If the disk is not mounted, the
 * directory is missing and Docker refuses to start the container. Directory names are unique, so
 * servers can share a disk.
 *
 * If a volume driver is used, the volume name includes a hash of the driver options, because Docker
 * ignores new options for an existing volume.
 */
export function volumeSource(
  cluster: string,
  { name, storage }: ServerWithStorage,
  kind: VolumeKind,
): string {
  const volumeName = kind === 'data' ? dataVolumeName : archiveVolumeName;
  const location = storage?.[kind];
  if (location === undefined) return volumeName(cluster, name);
  return 'path' in location
    ? `${location.path}/${volumeName(cluster, name)}`
    : volumeName(cluster, `${name}.${locationDigest(location)}`);
}

export const isHostDirectory = (source: string): boolean => source.startsWith('/');

export const changedVolumeKinds = (
  before: ServerStorage | undefined,
  after: ServerStorage | undefined,
): readonly VolumeKind[] =>
  VOLUME_KINDS.filter((kind) => canonicalText(before?.[kind]) !== canonicalText(after?.[kind]));

/** Returns text such as "the data from A to B", or null if the locations are the same. */
export function describeStorageChange(
  cluster: string,
  before: ServerWithStorage,
  after: ServerWithStorage,
): string | null {
  const changes = changedVolumeKinds(before.storage, after.storage).map(
    (kind) =>
      `the ${kind} from ${volumeSource(cluster, before, kind)} to ${volumeSource(cluster, after, kind)}`,
  );
  return changes.length === 0 ? null : changes.join(' and ');
}

/** A 32-bit FNV-1a hash. It is part of volume names, so the algorithm must never change. */
export function locationDigest(location: StorageLocation): string {
  let hash = 0x811c9dc5;
  for (const character of canonicalText(location)) {
    hash = Math.imul(hash ^ (character.codePointAt(0) ?? 0), 0x01000193);
  }
  return (hash >>> 0).toString(16).padStart(8, '0');
}

function canonicalText(location: StorageLocation | undefined): string {
  if (location === undefined) return '';
  if ('path' in location) return location.path;
  const options = Object.entries(location.options).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return JSON.stringify([location.driver, options]);
}
