/** `pgswarm reclone`: rebuilds a standby from a fresh copy of the primary. */
import { randomUUID } from 'node:crypto';
import { type Spec } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import {
  clearRecloneRequest,
  recordRecloneRequest,
} from '../../core/reconcile/transitions/maintenance';
import { unregisterVolume } from '../../core/reconcile/transitions/roles';
import { clearStorageMove } from '../../core/reconcile/transitions/storage';
import { readSpec, readState } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { submitRequest, type UserRequest } from '../submit-request';
import { requireServer, explainBlockedCommits } from '../servers';
import { awaitArchiveCopies, findNewNode, requestStorageMove } from './move-storage';

export interface RecloneOptions {
  readonly yes?: boolean;
  /** Whether to replace the standby's existing data. */
  readonly replaceData?: boolean;
  readonly cancel?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  server: string,
  options: RecloneOptions,
): Promise<void> {
  const { store } = ports.connect();
  const { spec } = (await readSpec(store, cluster)).value;
  const declared = requireServer(spec, server);
  const state = (await readState(store, cluster))?.value ?? null;
  if (state !== null && options.cancel !== true) {
    const isMoving = await requestStorageMove(ports, { ...options, spec, state, server: declared });
    if (isMoving) return;
  }

  if (spec.sharedStorage !== undefined) {
    const text = `Cannot reclone ${server}: all servers in ${cluster} use the same data directory on shared storage.`;
    throw createCommandError('SharedStorage', text);
  }
  if (options.cancel === true) return cancel(ports, cluster, server);
  assertCanReclone(state, server);
  const isReplacing = options.replaceData === true;
  if (!isReplacing) assertVolumeRecorded(state, server);
  const node = await findNewNode(ports, cluster, server);
  if (node !== null) await awaitArchiveCopies(ports, cluster, server);
  const move =
    node === null
      ? ''
      : ` ${server} will be stopped and moved to ${node}.${blockedCommitsWarning(state, spec, server)}`;
  const warning = isReplacing
    ? `PostgreSQL on ${server} will be stopped and its data replaced with a fresh copy from the primary. Any data that exists only on ${server} will be lost.${blockedCommitsWarning(state, spec, server)}`
    : `${server} will be recloned from the primary. Any data that exists only on its old volume will be lost.${move}`;
  await requireConfirmation(ports, warning, server, options.yes);
  await submitRequest(
    ports,
    cluster,
    isReplacing ? replaceDataRequest(ports, server) : emptyVolumeRequest(server),
  );
  ports.output.print(
    isReplacing
      ? `Recloning ${server}. Check progress with: pgswarm status ${cluster}`
      : `${server} will be recloned as soon as it reports an empty data volume.`,
  );
  if (!isReplacing) {
    const command = `pgswarm reclone ${cluster} ${server} --replace-data`;
    ports.output.note(`To replace existing data on the volume, run: ${command}`);
  }
}

function emptyVolumeRequest(server: string): UserRequest {
  return {
    verb: 'reclone',
    message: `a user confirmed that the data on ${server} is lost and approved a reclone`,
    operation: { kind: 'reclone' },
    grant: (state) => {
      assertCanReclone(state, server);
      assertVolumeRecorded(state, server);
      return unregisterVolume(state, server);
    },
  };
}

function replaceDataRequest({ now, user }: CliPorts, server: string): UserRequest {
  const id = `${now().toISOString()} ${randomUUID().slice(0, 8)}`;
  return {
    verb: 'reclone',
    message: `${user} requested a reclone of ${server}, replacing its data`,
    operation: { kind: 'reclone' },
    grant: (state) => {
      assertCanReclone(state, server);
      return recordRecloneRequest(unregisterVolume(state, server), server, { id, by: user });
    },
  };
}

async function cancel(ports: CliPorts, cluster: string, server: string): Promise<void> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'reclone',
    message: `${ports.user} cancelled the reclone of ${server}`,
    grant: (state) => {
      if (state.reclones[server]?.isRequired !== true) {
        return clearStorageMove(clearRecloneRequest(state, server), server);
      }
      if (state.storageMove?.server === server) return clearStorageMove(state, server);
      const text = `Cannot cancel the reclone of ${server} because its data was discarded with pgswarm resolve. To keep its volume unchanged, remove the server from spec.servers.`;
      throw createCommandError('RecloneRequired', text);
    },
  });
  if (after.reclones[server] !== undefined) {
    ports.output.print(`Move cancelled. ${server} will be recloned on its old storage.`);
    return;
  }
  ports.output.print(
    before === after
      ? `No reclone of ${server} is pending.`
      : `Reclone cancelled. ${server} will keep its existing data unless the new copy has already replaced it.`,
  );
}

function blockedCommitsWarning(state: ClusterState | null, spec: Spec, server: string): string {
  const why = state === null ? null : explainBlockedCommits(state, spec, server);
  return why === null ? '' : ` ${why} until ${server} is streaming again.`;
}

function assertCanReclone(state: ClusterState | null, server: string): void {
  if (state?.primary === server) {
    const sentence = `Cannot reclone ${server} because it is the primary. Switch over to another server first.`;
    throw createCommandError('IsPrimary', sentence);
  }
  if (state?.change?.to === server) {
    throw createCommandError(
      'SwitchoverUnderWay',
      `Cannot reclone ${server} because it is being promoted.`,
    );
  }
}

/**
 * Throws if no data volume is recorded for the server. Such a server is cloned automatically, so a
 * reclone request is unnecessary.
 */
function assertVolumeRecorded(state: ClusterState | null, server: string): void {
  if (state?.volumes[server] === undefined) {
    throw createCommandError(
      'NothingKnown',
      `${server} does not need a reclone. It has no registered data volume yet and will be cloned automatically.`,
    );
  }
}
