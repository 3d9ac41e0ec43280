/** `pgswarm delete`: marks the spec for deletion and shows the operator's progress. */
import { dirname } from 'node:path';
import { OperatingError, nullOnErrorCode } from '../../core/base/errors';
import { describeSpecSource } from '../../core/reconcile/history';
import { applicationNetworkName, specRecordName } from '../../core/base/names';
import { type SpecRecord } from '../../core/model/spec/spec';
import {
  serverArchiveLocation,
  serverDataLocation,
  serverVolumeNames as namesOfVolumes,
} from '../../core/model/spec/volumes';
import { volumeSource } from '../../core/model/storage-location';
import { VOLUME_KINDS } from '../../core/model/types/storage';
import { type Store, type StoredRecord } from '../../core/model/ports';
import { listClusterNames, loadCluster, readSpec, type LoadedCluster } from '../cluster';
import { type ClusterView, type ServerView } from '../../core/model/situation';
import { requireConfirmation } from '../confirm';
import { retryDuringElection } from '../election';
import { createCommandError } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';
import { assertNoConflict } from '../submit-request';
import { pauseOrFail } from '../pause';

export interface DeleteOptions {
  readonly volumes?: boolean;
  readonly yes?: boolean;
}

/**
 * The deletion timeout is long because services stop one at a time, and a busy primary can take a
 * minute to shut down.
 */
const WAIT_SECONDS = 300;
const POLL_INTERVAL_MS = 500;

export async function run(ports: CliPorts, cluster: string, options: DeleteOptions): Promise<void> {
  const { store } = ports.connect();
  const loaded = await retryDuringElection(ports, () => loadCluster(ports, cluster));
  assertNoConflict(loaded.view.state, { kind: 'deletion' });
  warnAboutImport(ports, loaded);
  const removeVolumes = options.volumes === true;
  if (removeVolumes) {
    await retryDuringElection(ports, () => assertArchivesNotMounted(store, loaded));
  }
  const access = ports.connect();
  const network = applicationNetworkName(cluster);
  if (options.yes !== true) {
    const users = (await retryDuringElection(ports, () => access.attachedTo(network))) ?? [];
    const usageWarning =
      users.length === 0 ? '' : ` The following applications use the cluster: ${users.join(', ')}.`;
    const warning = deletionWarning(loaded, removeVolumes) + usageWarning;
    await requireConfirmation(ports, warning, cluster);
  }
  await queryLeaderWithRetry(ports, async () => {
    await markForDeletion(ports, await readSpec(store, cluster), removeVolumes);
  });
  await waitForDeletion(ports, cluster);
  ports.output.print(`Cluster ${cluster} deleted.`);
  ports.output.print(formatVolumeSummary(loaded, removeVolumes));
  const users = await retryDuringElection(ports, () => access.attachedTo(network));
  if (users !== null) {
    const who = users.length === 0 ? 'containers' : users.join(', ');
    ports.output.print(
      `Network ${network} was kept because it is in use by ${who}. Remove it later with: docker network rm ${network}`,
    );
  }
}

/** A slot that remains on an import's source retains WAL until the source's disk is full. */
function warnAboutImport({ output }: CliPorts, { view: { state } }: LoadedCluster): void {
  const phase = state.import?.phase;
  if (phase !== 'copied' && phase !== 'cancelling' && phase !== 'opened') return;
  output.note(
    'Warning: the import source may still have replication slots whose names start with pgswarm_import_. Drop them, or they will retain WAL.',
  );
}

/**
 * Throws if another cluster was bootstrapped from one of this cluster's archive volumes. The other
 * cluster keeps the volume mounted for as long as its spec contains `bootstrap`.
 */
async function assertArchivesNotMounted(
  store: Store,
  { view: { spec } }: LoadedCluster,
): Promise<void> {
  const archives = spec.servers.map(({ name }) => serverArchiveLocation(spec, name));
  for (const name of await listClusterNames(store)) {
    const volume = (await readSpec(store, name)).value.spec.bootstrap?.restore?.volume;
    if (name === spec.cluster || volume === undefined || !archives.includes(volume)) continue;
    const advice = `Remove \`bootstrap\` from the cluster file for ${name} and reapply the file, or delete ${spec.cluster} without --volumes`;
    const text = `Cannot remove volume ${volume}: cluster ${name} was restored from it and still mounts it. ${advice}.`;
    throw createCommandError('VolumeInUse', text);
  }
}

function deletionWarning({ view, status }: LoadedCluster, removeVolumes: boolean): string {
  const servers = view.servers.map(({ name }) => name).join(', ');
  const isShared = view.spec.sharedStorage !== undefined;
  const dataWarning = removeVolumes
    ? isShared
      ? "The cluster's archive will be permanently deleted. The data on shared storage will be kept."
      : "All of the cluster's data, including its archive, will be permanently deleted."
    : "The cluster's volumes will be kept.";
  const hasExternalFiles = removeVolumes && listExternalFiles(view).length > 0;
  const warning = hasExternalFiles
    ? "The cluster's Docker volumes will be permanently deleted. Files on host paths and on devices that the local driver mounts will be kept."
    : dataWarning;
  return `The cluster ${view.spec.cluster} (${status.phase}; servers ${servers}) will be stopped and deleted. ${warning}`;
}

async function markForDeletion(
  ports: CliPorts,
  record: StoredRecord<SpecRecord>,
  removeVolumes: boolean,
): Promise<void> {
  if (!removeVolumes && record.value.deletion?.removeVolumes === false) return;
  const deletion = removeVolumes
    ? { removeVolumes, requestedAt: ports.now().toISOString() }
    : { removeVolumes };
  try {
    await ports.connect().store.update(record, { ...record.value, deletion });
  } catch (error) {
    if (!(error instanceof OperatingError) || error.kind !== 'stale') throw error;
    throw createCommandError(
      'Stale',
      'Could not delete the cluster: its spec was changed concurrently. Review the change and retry.',
    );
  }
}

/**
 * Prints the operator's decisions until the spec record is deleted. Fails if the cluster is
 * recreated in the meantime.
 */
async function waitForDeletion(ports: CliPorts, cluster: string): Promise<void> {
  const { store } = ports.connect();
  const startedMs = ports.clock.monotonicMs();
  const show = createProgressPrinter(ports);
  for (;;) {
    const record = await retryDuringElection(ports, () =>
      store.read<SpecRecord>(specRecordName(cluster)),
    );
    if (record === null) return;
    const { deletion, source } = record.value;
    if (deletion === null) {
      const text = `Cluster ${cluster} was deleted but then recreated by ${describeSpecSource(source)}. Remove the cluster file from that source, then delete the cluster again.`;
      throw createCommandError('MadeAgain', text);
    }
    const sentence = await retryDuringElection(ports, () => nextStep(ports, cluster));
    if (sentence !== null) show(sentence);
    if (ports.clock.monotonicMs() - startedMs > WAIT_SECONDS * 1000) {
      const text = `Timed out after ${WAIT_SECONDS} s waiting for ${cluster} to be deleted: ${sentence?.replace(/\.$/, '') ?? ''}. Deletion continues in the background.`;
      throw createCommandError('NotGoneInTime', text);
    }
    await pauseOrFail(
      ports,
      POLL_INTERVAL_MS,
      'Interrupted. Deletion continues in the background.',
    );
  }
}

/** Describes the current deletion step, or returns null if the records were just deleted. */
async function nextStep(ports: CliPorts, cluster: string): Promise<string | null> {
  const loaded = await loadCluster(ports, cluster).catch(nullOnErrorCode('UnknownCluster'));
  if (loaded === null) return null;
  const failed = loaded.status.conditions.find(({ reason }) => reason === 'StepFailed');
  return loaded.operatorError ?? failed?.message ?? loaded.status.decision.because;
}

/**
 * Lists the volumes that were removed and those that remain. A server's volumes are never removed
 * if its node is unknown.
 */
function formatVolumeSummary({ view }: LoadedCluster, areRemoved: boolean): string {
  const { sharedStorage } = view.spec;
  const isGone = ({ nodeName }: ServerView): boolean => areRemoved && nodeName !== null;
  const volumesOf = ({ name }: ServerView): string => namesOfVolumes(view.spec, name).join(' ');
  const directory = dirname(serverDataLocation(view.spec, 'x'));
  const servers = view.servers.filter((server) => volumesOf(server) !== '');
  const external = listExternalFiles(view);
  const gone = servers
    .filter(isGone)
    .map((server) => `  ${server.nodeName ?? ''}: ${volumesOf(server)}`);
  const kept = servers
    .filter((server) => !isGone(server))
    .map(
      (server) => `  on ${server.nodeName ?? 'its node'}: docker volume rm ${volumesOf(server)}`,
    );
  return [
    ...(gone.length === 0 ? [] : ['Removed volumes:', ...gone]),
    ...(kept.length === 0
      ? []
      : [
          `The ${sharedStorage === undefined ? 'data' : 'archive'} is kept in these volumes:`,
          ...kept,
          RETAINED_VOLUMES_HINT,
        ]),
    ...(external.length === 0
      ? []
      : ['Files remain in these locations until you delete them:', ...external]),
    ...(sharedStorage === undefined ? [] : [`The data remains on shared storage in ${directory}`]),
  ].join('\n');
}

/** Lists the storage locations where files remain after the Docker volumes are removed. */
function listExternalFiles({ spec, servers }: ClusterView): readonly string[] {
  return servers.flatMap(({ spec: server, nodeName }) =>
    VOLUME_KINDS.flatMap((kind) => {
      const location = server.storage?.[kind];
      if (location === undefined) return [];
      const prefix = `  on ${nodeName ?? 'its node'}: `;
      if ('path' in location) return [prefix + volumeSource(spec.cluster, server, kind)];
      return location.driver === 'local' ? [prefix + (location.options['device'] ?? '')] : [];
    }),
  );
}

const RETAINED_VOLUMES_HINT =
  'Run these commands to delete the volumes permanently. To reuse the volumes instead, reapply the cluster file.';
