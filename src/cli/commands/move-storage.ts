/** Moves a standby to the storage declared in the spec. Used by `pgswarm reclone`. */
import { type ServerView } from '../../core/model/situation';
import { type ServerSpec, type Spec } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import { getStorageMoveTarget, recordedStorage } from '../../core/swarm/storage/active';
import {
  changedVolumeKinds,
  describeStorageChange,
  volumeSource,
} from '../../core/model/storage-location';
import { beginStorageMove } from '../../core/reconcile/transitions/storage';
import {
  describeArchiveLoss,
  findArchiveLoss,
  isTemporaryLoss,
  type ArchiveLoss,
} from '../../core/availability/membership/archive-loss';
import { findPendingNode } from '../../core/swarm/servers/placement';
import { loadCluster, type LoadedCluster } from '../cluster';
import { waitForCluster } from '../wait';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { type CliPorts } from '../ports';
import { explainBlockedCommits } from '../servers';
import { assertNoConflict, submitRequest } from '../submit-request';

interface MoveOptions {
  readonly spec: Spec;
  readonly state: ClusterState;
  readonly server: ServerSpec;
  readonly yes?: boolean;
  readonly replaceData?: boolean;
}

/**
 * Requests a storage move for a server. Returns false if the server already uses the storage
 * declared in the spec.
 */
export async function requestStorageMove(ports: CliPorts, options: MoveOptions): Promise<boolean> {
  const { spec, state, server } = options;
  const { cluster } = spec;
  const { name, storage: to = {} } = server;
  const before = { name, storage: recordedStorage(state, name) };
  const change = describeStorageChange(cluster, before, server);
  if (change === null) {
    if (getStorageMoveTarget(state, name) !== null) throw movePendingError(cluster, name);
    return false;
  }
  const kinds = changedVolumeKinds(before.storage, to);
  if (options.replaceData === true && !kinds.includes('data')) {
    const text = `Could not replace the data on ${name}: its archive must be moved first. Run the command without --replace-data, and then repeat it.`;
    throw createCommandError('MovePending', text);
  }
  assertCanMove(state, name);
  await assertServersReady(ports, cluster, name);
  const leavesArchive =
    kinds.includes('archive') || (await findNewNode(ports, cluster, name)) !== null;
  if (leavesArchive) await awaitArchiveCopies(ports, cluster, name);
  const blocked = explainBlockedCommits(state, spec, name);
  const warning = `${name} will be stopped to move ${change}. The contents will be copied from the other servers.${blocked === null ? '' : ` ${blocked} until ${name} is streaming again.`}`;
  await requireConfirmation(ports, warning, name, options.yes);
  await submitRequest(ports, cluster, {
    verb: 'reclone',
    message: `${ports.user} requested a reclone of ${name}, moving ${change}`,
    operation: { kind: 'move', server: name },
    grant: (current) => {
      assertCanMove(current, name);
      return beginStorageMove(current, { server: name, to });
    },
  });
  const kept = kinds.map((kind) => volumeSource(cluster, before, kind)).join(' and ');
  ports.output.print(`Moving ${change}. Check progress with: pgswarm status ${cluster}`);
  ports.output.print(`The old files remain in ${kept} until you remove them.`);
  return true;
}

/** The node to which a reclone would move a running server, without its archive. */
export async function findNewNode(
  ports: CliPorts,
  cluster: string,
  name: string,
): Promise<string | null> {
  const { view } = await loadCluster(ports, cluster);
  const server = view.servers.find((each) => each.name === name);
  return server === undefined ? null : (findPendingNode(server, view)?.hostname ?? null);
}

const COPY_WAIT_MS = 120_000;

const hasWorkingArchive = ({ report }: ServerView): boolean =>
  report?.archive?.failure === null &&
  (report.workers ?? []).every(({ failure }) => failure === null);

/** The new archive is filled from the other servers. A failing disk must still be replaceable. */
export async function awaitArchiveCopies(
  ports: CliPorts,
  cluster: string,
  name: string,
): Promise<void> {
  const find = ({ view }: LoadedCluster): ArchiveLoss | null => {
    const server = view.servers.find((each) => each.name === name);
    return server === undefined ? { kind: 'unknown' } : findArchiveLoss(server, view);
  };
  const deadlineMs = ports.clock.monotonicMs() + COPY_WAIT_MS;
  const last = await waitForCluster(ports, {
    cluster,
    seconds: (2 * COPY_WAIT_MS) / 1000,
    goalDescription: `the other servers to copy the archive of ${name}`,
    isReached: (known) => !isTemporaryLoss(find(known)) || ports.clock.monotonicMs() >= deadlineMs,
  });
  const loss = find(last);
  if (loss === null) return;
  const because = describeArchiveLoss(loss, last.view);
  const working = last.view.servers.filter(hasWorkingArchive);
  if (isTemporaryLoss(loss) && working.length > 1 && working.some((each) => each.name === name)) {
    const text = `Could not move the archive of ${name} yet: ${because}. The other servers continue to copy its files, so repeat the command later.`;
    throw createCommandError('NotReachedInTime', text);
  }
  ports.output.note(
    `warning: ${name} may have the only copy of some files: ${because}. Keep its old archive.`,
  );
}

const movePendingError = (cluster: string, server: string): Error =>
  createCommandError(
    'MovePending',
    `Could not start the reclone: ${server} is moving to new storage. Wait for the move, or run: pgswarm reclone ${cluster} ${server} --cancel`,
  );

function assertCanMove(state: ClusterState, name: string): void {
  const { cluster, primary, storageMove } = state;
  if (primary === name) {
    const text = `Could not move ${name}: it is the primary. Switch over to another server first. If it is the only server, add a second one.`;
    throw createCommandError('IsPrimary', text);
  }
  assertNoConflict(state, { kind: 'move', server: name });
  if (storageMove !== null && storageMove.server !== name) {
    throw movePendingError(cluster, storageMove.server);
  }
}

async function assertServersReady(ports: CliPorts, cluster: string, name: string): Promise<void> {
  const { view } = await loadClusterWithReports(ports, cluster);
  if (view.primary?.asPrimary == null) {
    const text = `Could not move ${name}: the primary is not running, so ${name} may have the only copy of the data. Recover the primary first.`;
    throw createCommandError('NoPrimary', text);
  }
}
