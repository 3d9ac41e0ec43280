/**
 * Lets a server run while its archive or the off-site volume cannot be mounted. Docker does not start
 * such a container, so the mount is replaced with a placeholder. Without an archive, PostgreSQL retains
 * its WAL. A running container cannot see a new mount, so a separate service waits for the disk. The
 * services themselves hold this state.
 */
import { readPlacement } from '../servers/placement';
import { CLUSTER_LABEL, SERVER_LABEL, serviceName } from '../../base/names';
import { type ObservedImageCheck } from '../../model/observation';
import { type ClusterSnapshot, type ClusterView, type ServerView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { type DesiredService, type DesiredServiceSpec } from '../../model/steps';
import { ARCHIVE_MOUNT_PATH, OFF_SITE_MOUNT_PATH } from '../services/desired';
import { isPinnedToNode } from '../services/endpoints';
import { readServiceImage } from '../services/image';
import { buildCheckService, DISK_CHECK_SUFFIXES, serverCheckName } from '../services/image-checks';
import { findLastStartError } from '../services/tasks';
import { volumeSource } from '../../model/storage-location';
import { buildVolumeMount } from './mounts';
import { type VolumeKind } from '../../model/types/storage';

type OptionalMount = keyof typeof DISK_CHECK_SUFFIXES;
type Mount = Partial<Readonly<Record<'Type' | 'Source' | 'Target', string>>>;

const TARGETS = { archive: ARCHIVE_MOUNT_PATH, offSite: OFF_SITE_MOUNT_PATH };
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

function findMount({ service }: ServerView, kind: OptionalMount): Mount | undefined {
  const { Mounts: mounts = [] } = ((service?.spec as Partial<DesiredServiceSpec> | undefined)
    ?.TaskTemplate?.ContainerSpec ?? {}) as { readonly Mounts?: readonly Mount[] };
  return mounts.find(({ Target }) => Target === TARGETS[kind]);
}

/** Whether the server's service has the placeholder instead of this mount. */
export const hasPlaceholder = (server: ServerView, kind: OptionalMount): boolean =>
  findMount(server, kind)?.Type === 'tmpfs';

/** Whether the server's service does not mount the archive that the server is to use. */
export const isChangingArchive = (cluster: string, server: ServerView): boolean =>
  findMount(server, 'archive')?.Source !== volumeSource(cluster, server.spec, 'archive');

/** Only the newest task counts, because Swarm keeps the errors from before the disk returned. */
function hasFailedForArchiveDisk(cluster: string, { spec, task, volume }: ServerView): boolean {
  const missing = `bind source path does not exist: ${volumeSource(cluster, spec, 'archive')}`;
  return (
    task?.error?.includes(missing) === true ||
    (volume?.kind === 'unusable' && volume.detail.includes('(storage.archive.path)'))
  );
}

/** The error of a volume plugin may name no volume, so it counts unless the data can be its cause. */
function hasFailedToMount(
  { observation, record }: ClusterSnapshot,
  { service, spec }: ServerView,
  volume: string,
): boolean {
  const error = findLastStartError(observation.swarm, service?.name) ?? '';
  const data = record.spec.sharedStorage ?? spec.storage?.data;
  const isDataOnPlugin = data !== undefined && 'driver' in data && data.driver !== 'local';
  const isNamed = [`/${volume}/_data`, `volume "${volume}"`, `create ${volume}:`].some((text) =>
    error.includes(text),
  );
  return isNamed || (error.includes('VolumeDriver.') && !isDataOnPlugin);
}

/**
 * Swarm does not schedule a task on a node that lacks its volume plugin. The error covers all nodes, so
 * it counts only if nothing else explains why the server's node was passed over.
 */
function lacksArchivePlugin(
  { observation: { swarm } }: ClusterSnapshot,
  { spec, task, service }: ServerView,
): boolean {
  const { archive, data } = spec.storage ?? {};
  if (archive === undefined || !('driver' in archive) || archive.driver === 'local') return false;
  if (data !== undefined && 'driver' in data && data.driver === archive.driver) return false;
  const error = task?.state === 'pending' ? (task.error ?? '') : '';
  if (!error.includes('missing plugin') || /host-mode port|insufficient/.test(error)) return false;
  const node = swarm?.nodes.find(({ id }) => id === readPlacement(service).nodeId);
  return node?.state === 'ready' && node.availability === 'active';
}

const diskCheckName = (cluster: string, server: string, kind: OptionalMount): string =>
  serverCheckName(serviceName(cluster, server), DISK_CHECK_SUFFIXES[kind]);

const isDiskBack = (
  { observation, record }: ClusterSnapshot,
  { name }: ServerView,
  kind: OptionalMount,
): boolean =>
  observation.swarm?.imageChecks?.some(
    (check) => check.name === diskCheckName(record.spec.cluster, name, kind) && check.isRunning,
  ) === true;

/** Lists the servers that must run without their archive. A server without data waits for the disk. */
export function listServersWithoutArchive(
  situation: ClusterSnapshot,
  { cluster, volumes, storageMove }: ClusterState,
  servers: readonly ServerView[],
): readonly string[] {
  const isMissing = (server: ServerView): boolean => {
    const path = findDiskPath(server, 'archive');
    if (path !== null && path === findDiskPath(server, 'data')) return false;
    if (hasPlaceholder(server, 'archive')) return !isDiskBack(situation, server, 'archive');
    return path === null
      ? lacksArchivePlugin(situation, server) ||
          hasFailedToMount(situation, server, volumeSource(cluster, server.spec, 'archive'))
      : hasFailedForArchiveDisk(cluster, server);
  };
  return servers
    .filter(({ spec }) => spec.storage?.archive !== undefined)
    .filter(({ name }) => volumes[name] !== undefined && storageMove?.server !== name)
    .filter(isMissing)
    .map(({ name }) => name);
}

/** A new cluster waits for the volume, because it may be restored from it. */
export function listServersWithoutOffSiteVolume(
  situation: ClusterSnapshot,
  { systemIdentifier }: ClusterState,
  servers: readonly ServerView[],
): readonly string[] {
  const volume = situation.record.spec.archive.remote?.volume;
  if (volume === undefined || systemIdentifier === null) return [];
  return servers
    .filter((server) =>
      hasPlaceholder(server, 'offSite')
        ? !isDiskBack(situation, server, 'offSite')
        : hasFailedToMount(situation, server, volume),
    )
    .map(({ name }) => name);
}

export function listDiskChecks({ servers, spec, swarm }: ClusterView): readonly DesiredService[] {
  if (swarm?.imageChecks === undefined) return [];
  return servers.flatMap((server) =>
    (['archive', 'offSite'] as const)
      .filter((kind) => hasPlaceholder(server, kind))
      .flatMap((kind) => {
        const { name, nodeId, nodeName, service } = server;
        const image = readServiceImage(service ?? undefined);
        const container =
          kind === 'archive' ? buildArchiveCheck(spec, server) : buildOffSiteCheck(spec);
        if (nodeId === null || image === null || container === null) return [];
        const place = { nodeId, hostname: nodeName ?? nodeId, image };
        const checkName = diskCheckName(spec.cluster, name, kind);
        return [buildCheckService(spec.cluster, checkName, place, container)];
      }),
  );
}

type ContainerSettings = Readonly<Record<string, unknown>>;

/** Swarm reports a task as running only once its volumes are mounted and its health check has passed. */
function buildArchiveCheck({ cluster }: Spec, server: ServerView): ContainerSettings {
  const mount = buildVolumeMount(cluster, server.spec, {
    kind: 'archive',
    target: CHECK_TARGET,
    labels: { [CLUSTER_LABEL]: cluster, [SERVER_LABEL]: server.name },
  });
  const Mounts = [{ ...mount, ReadOnly: true }];
  const Healthcheck = {
    Test: ['CMD', 'grep', '-Eq', MOUNTED_DISK_PATTERN, '/proc/self/mountinfo'],
    Interval: CHECK_INTERVAL_NS,
  };
  return findDiskPath(server, 'archive') === null ? { Mounts } : { Mounts, Healthcheck };
}

/** The volume is also an argument, so that the check is replaced if the spec names a different one. */
const buildOffSiteCheck = ({ archive: { remote } }: Spec): ContainerSettings | null =>
  remote?.volume === undefined
    ? null
    : {
        Command: ['sh', '-c', 'exec sleep infinity'],
        Args: [remote.volume],
        Mounts: [{ Type: 'volume', Source: remote.volume, Target: CHECK_TARGET, ReadOnly: true }],
      };

/** A check is outdated if the server has a different node or off-site volume by now. */
export const isDiskCheckNeeded = (check: ObservedImageCheck, view: ClusterView): boolean =>
  listDiskChecks(view).some(
    (service) => service.name === check.name && isPinnedToNode(service, check.nodeId),
  ) && (check.files ?? []).every((volume) => volume === view.spec.archive.remote?.volume);
