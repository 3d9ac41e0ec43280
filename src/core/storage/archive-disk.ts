/**
 * Lets a server run while the disk for its archive is not mounted. Docker does not start a container
 * whose host directory is missing, so the directory is replaced with a placeholder. PostgreSQL retains
 * its WAL meanwhile. A running container cannot see a new mount, so a separate service waits for the
 * disk. The services themselves hold this state.
 */
import { serviceName } from '../names';
import { type ClusterSnapshot, type ClusterView, type ServerView } from '../situation';
import { type ClusterState } from '../state';
import { type DesiredService, type DesiredServiceSpec } from '../steps';
import { ARCHIVE_MOUNT_PATH } from '../swarm/desired';
import { readServiceImage } from '../swarm/image';
import { buildCheckService, DISK_CHECK_SUFFIX } from '../swarm/image-checks';
import { volumeSource } from './location';
import { type VolumeKind } from './types';

const CHECK_INTERVAL_NS = 2_000_000_000;
const CHECK_TARGET = '/disk';
/**
 * Matches the line of /proc/self/mountinfo for a directory at the top level of a file system or Btrfs
 * subvolume. The image's entrypoint applies the same test.
 */
export const MOUNTED_DISK_PATTERN = String.raw`^([^ ]+ ){3}(/[^/ ]+ ${CHECK_TARGET} |(/[^ ]+)/[^/ ]+ ${CHECK_TARGET} .*,subvol=\3(,|$))`;

export function findDiskPath({ spec }: ServerView, kind: VolumeKind): string | null {
  const location = spec.storage?.[kind];
  return location !== undefined && 'path' in location ? location.path : null;
}

/** Whether the server's service has the placeholder instead of its archive directory. */
export function hasArchivePlaceholder(server: ServerView): boolean {
  if (server.service === null || findDiskPath(server, 'archive') === null) return false;
  const { Mounts: mounts = [] } = (server.service.spec as DesiredServiceSpec).TaskTemplate
    .ContainerSpec as { readonly Mounts?: readonly { Type: string; Target: string }[] };
  return mounts.some(({ Type, Target }) => Target === ARCHIVE_MOUNT_PATH && Type === 'tmpfs');
}

/** Only the newest task counts, because Swarm keeps the errors from before the disk returned. */
function hasFailedForArchiveDisk(cluster: string, { spec, task, volume }: ServerView): boolean {
  const missing = `bind source path does not exist: ${volumeSource(cluster, spec, 'archive')}`;
  return (
    task?.error?.includes(missing) === true ||
    (volume?.kind === 'unusable' && volume.detail.includes('(storage.archive.path)'))
  );
}

export const diskCheckName = (cluster: string, server: string): string =>
  `${serviceName(cluster, server)}${DISK_CHECK_SUFFIX}`;

/** Lists the servers that must run without their archive. A server without data waits for the disk. */
export function listServersWithoutArchive(
  { observation }: ClusterSnapshot,
  { cluster, volumes, storageMove }: ClusterState,
  servers: readonly ServerView[],
): readonly string[] {
  const isDiskBack = ({ name }: ServerView): boolean =>
    observation.swarm?.imageChecks?.some(
      (check) => check.name === diskCheckName(cluster, name) && check.isRunning,
    ) === true;
  return servers
    .filter(
      (server) => ![null, findDiskPath(server, 'data')].includes(findDiskPath(server, 'archive')),
    )
    .filter(({ name }) => volumes[name] !== undefined && storageMove?.server !== name)
    .filter((server) =>
      hasArchivePlaceholder(server)
        ? !isDiskBack(server)
        : hasFailedForArchiveDisk(cluster, server),
    )
    .map(({ name }) => name);
}

/** Swarm reports the task of such a service as running only once its health check has passed. */
export function listDiskChecks({ servers, spec, swarm }: ClusterView): readonly DesiredService[] {
  if (swarm?.imageChecks === undefined) return [];
  return servers.filter(hasArchivePlaceholder).flatMap((server) => {
    const { name, nodeId, nodeName, service } = server;
    const image = readServiceImage(service ?? undefined);
    if (nodeId === null || image === null) return [];
    const source = volumeSource(spec.cluster, server.spec, 'archive');
    const container = {
      Mounts: [{ Type: 'bind', Source: source, Target: CHECK_TARGET, ReadOnly: true }],
      Healthcheck: {
        Test: ['CMD', 'grep', '-Eq', MOUNTED_DISK_PATTERN, '/proc/self/mountinfo'],
        Interval: CHECK_INTERVAL_NS,
      },
    };
    const place = { nodeId, hostname: nodeName ?? nodeId, image };
    return [buildCheckService(spec.cluster, diskCheckName(spec.cluster, name), place, container)];
  });
}
