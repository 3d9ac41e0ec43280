/** Rules that record and change the locations of the servers' volumes. */
import { nonEmpty } from '../../base/objects';
import { describeUnresponsiveServer } from '../../swarm/servers/unresponsive';
import { type ClusterView, type ServerView } from '../../model/situation';
import { serverDataLocation } from '../../model/spec/volumes';
import { type StorageMove } from '../../model/state';
import { describeStorageChange, volumeSource } from '../../model/storage-location';
import { type ServerWithStorage, VOLUME_KINDS } from '../../model/types/storage';
import { hasServiceDrifted, isContainerBeingReplaced } from '../../swarm/services/drift';
import { clearStorageMove, commitStorageMove, recordStorage } from '../transitions/storage';
import { rule, type Rule } from './rule';
import { type DesiredService } from '../../model/steps';
import { findDiskPath, hasPlaceholder, listDiskChecks } from '../../swarm/storage/archive-disk';

interface StorageChange {
  readonly server: ServerView;
  readonly declared: ServerWithStorage;
  readonly text: string;
}

/** Lists the servers whose storage locations in the spec differ from the ones currently in use. */
function listChanges({ servers, situation }: ClusterView): readonly StorageChange[] {
  const { spec } = situation.record;
  return servers.flatMap((server) => {
    const declared = spec.servers.find(({ name }) => name === server.name) ?? server.spec;
    if (declared === server.spec) return [];
    const text = describeStorageChange(spec.cluster, server.spec, declared);
    return text === null ? [] : [{ server, declared, text }];
  });
}

/** Whether the server is new, meaning that the cluster does not depend on its data yet. */
function isNewServer(
  { name, service, volume }: ServerView,
  { state, swarm }: ClusterView,
): boolean {
  if (state.systemIdentifier === null) {
    return state.initializingServer !== name || volume?.kind === 'empty';
  }
  const isInUse = [
    state.primary,
    state.storageMove?.server,
    ...Object.keys(state.volumes),
  ].includes(name);
  return !isInUse && swarm !== null && service === null;
}

function describeLocations({ declared }: StorageChange, { spec }: ClusterView): string {
  return VOLUME_KINDS.filter((kind) => kind === 'archive' || spec.sharedStorage === undefined)
    .map((kind) => `${kind} in ${volumeSource(spec.cluster, declared, kind)}`)
    .join(', ');
}

const findMovingServer = ({ servers, state }: ClusterView): ServerView | null =>
  servers.find(({ name }) => name === state.storageMove?.server && name !== state.primary) ?? null;

/**
 * Returns why the server cannot be cloned to its new storage location yet, or null if it can. The
 * location must be empty, because existing data could lack commits that this server has
 * acknowledged.
 */
function findMoveObstacle(server: ServerView, view: ClusterView): string | null {
  if (view.primary?.asPrimary == null || view.state.change !== null) {
    return 'the primary is not available for cloning';
  }
  if (!hasCurrentContainer(server, view)) return 'its container has not been replaced yet';
  const { volume } = server;
  if (volume === null) return describeUnresponsiveServer(server, view);
  if (volume.kind === 'empty') return null;
  return volume.kind === 'tagged'
    ? 'the new location must be empty, but the server reports existing data'
    : volume.detail;
}

const hasCurrentContainer = (server: ServerView, view: ClusterView): boolean =>
  view.desired !== null &&
  server.nodeId !== null &&
  server.service !== null &&
  !hasServiceDrifted(server, view) &&
  !isContainerBeingReplaced(server, view);

function describeRequiredReclone(
  { server: { name }, text }: StorageChange,
  { spec, state }: ClusterView,
): string {
  const switchover =
    spec.servers.length === 1
      ? 'add a second server, switch over to it, and '
      : 'switch over to another server and ';
  return `${name} still uses its previous storage. To move ${text}, ${name === state.primary ? switchover : ''}run: pgswarm reclone ${spec.cluster} ${name}`;
}

function describeMissingDisk(server: ServerView, { spec }: ClusterView): string {
  const path = findDiskPath(server, 'archive');
  const node = server.nodeName ?? 'its node';
  const source = volumeSource(spec.cluster, server.spec, 'archive');
  const remedy =
    path === null
      ? `pgswarm restarts the server once Docker can mount the volume ${source} on ${node}`
      : `Mount the disk at ${path} on ${node}; pgswarm restarts the server once the disk contains ${source}`;
  return `${server.name} is running without its archive, so WAL accumulates on its data volume. ${remedy}`;
}

export const storageRules: readonly Rule[] = [
  rule<StorageChange>({
    id: 'storage-record',
    about: "Records the declared locations of a new server's volumes.",
    when: (view) => listChanges(view).find(({ server }) => isNewServer(server, view)) ?? null,
    because: ({ server }) => `the storage for the new server ${server.name} is not recorded yet`,
    update: (change, view) => {
      const { name, storage } = change.declared;
      const locations = describeLocations(change, view);
      return {
        next: recordStorage(view.state, name, storage),
        summary: `register the storage for ${name}: ${locations}`,
        message: `registered the storage for ${name}: ${locations}`,
      };
    },
  }),
  rule<StorageMove>({
    id: 'storage-move-cancel',
    about:
      'Cancels the relocation of a server to new storage if the server has been promoted or removed.',
    when: (view) => (findMovingServer(view) === null ? view.state.storageMove : null),
    because: ({ server }) => `${server} is no longer a standby`,
    update: ({ server }, { state }) => ({
      next: clearStorageMove(state, server),
      summary: `cancel the move of ${server}`,
      message: `the move of ${server} was cancelled because it is no longer a standby`,
    }),
  }),
  rule<StorageMove>({
    id: 'storage-move-commit',
    about: 'Starts cloning a standby once its new data location is mounted and empty.',
    when: (view) => {
      const server = findMovingServer(view);
      const isReady = server !== null && findMoveObstacle(server, view) === null;
      return isReady ? view.state.storageMove : null;
    },
    because: ({ server }) => `the new data location for ${server} is empty`,
    update: (move, { state, spec }) => ({
      next: commitStorageMove(state, move),
      summary: `register the new storage for ${move.server}`,
      message: `cloning ${move.server} to ${serverDataLocation(spec, move.server)}; its old data is kept`,
    }),
  }),
  rule<ServerView>({
    id: 'storage-move-waiting',
    about: 'A standby is moving to new storage, but cannot be cloned yet.',
    when: findMovingServer,
    because: (server, view) =>
      `${server.name} is waiting to move to ${serverDataLocation(view.spec, server.name)}: ${findMoveObstacle(server, view) ?? 'the clone has not started yet'}`,
    condition: { type: 'ServersReady', reason: 'StorageMoving' },
  }),
  rule<readonly StorageChange[]>({
    id: 'storage-differs',
    about:
      "The declared location of an existing server's volume has changed. The server continues to use the old volume until the server is recloned.",
    when: (view) => nonEmpty(listChanges(view).filter(({ server }) => !isNewServer(server, view))),
    because: (changes, view) =>
      changes.map((each) => describeRequiredReclone(each, view)).join('; '),
    condition: { type: 'UpToDate', reason: 'RecloneRequired' },
  }),
  rule<DesiredService>({
    id: 'archive-disk-check',
    about: "Starts a service that detects when a server's archive or off-site volume is back.",
    when: (view) =>
      listDiskChecks(view).find(
        ({ name }) => view.swarm?.imageChecks?.some((check) => check.name === name) === false,
      ) ?? null,
    because: ({ server }) => `watching for a missing disk or volume on ${server}`,
    steps: (service) => [{ kind: 'create-service', service }],
  }),
  rule<readonly ServerView[]>({
    id: 'archive-disk-missing',
    about: 'A server runs without its archive, because the disk was not mounted when it started.',
    when: ({ servers }) => nonEmpty(servers.filter((each) => hasPlaceholder(each, 'archive'))),
    because: (servers, view) => servers.map((each) => describeMissingDisk(each, view)).join('; '),
    condition: { type: 'ArchiveVolume', reason: 'DiskMissing' },
  }),
];
