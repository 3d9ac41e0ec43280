/** Builds the mounts and environment variables for a server's storage locations. */
import { volumeSource } from '../../model/storage-location';
import { type ServerWithStorage, VOLUME_KINDS, type VolumeKind } from '../../model/types/storage';

interface MountOptions {
  readonly kind: VolumeKind;
  readonly target: string;
  readonly labels: Readonly<Record<string, string>>;
}

/**
 * Builds the mount for a data or archive volume. If a named volume is missing, Docker creates it
 * with `labels`. Docker does not create a missing host directory.
 */
export function buildVolumeMount(
  cluster: string,
  server: ServerWithStorage,
  { kind, target, labels }: MountOptions,
): Readonly<Record<string, unknown>> {
  const location = server.storage?.[kind];
  const mount = { Source: volumeSource(cluster, server, kind), Target: target };
  if (location !== undefined && 'path' in location) return { Type: 'bind', ...mount };
  const driver =
    location === undefined
      ? {}
      : { DriverConfig: { Name: location.driver, Options: location.options } };
  return { Type: 'volume', ...mount, VolumeOptions: { Labels: labels, ...driver } };
}

/** Lists the mount points that the image's entrypoint must verify. */
export const buildMountPointEnv = ({ storage }: ServerWithStorage): readonly string[] =>
  VOLUME_KINDS.flatMap((kind) => {
    const location = storage?.[kind];
    return location !== undefined && 'path' in location
      ? [`PGSWARM_${kind.toUpperCase()}_DISK=${location.path}`]
      : [];
  });
