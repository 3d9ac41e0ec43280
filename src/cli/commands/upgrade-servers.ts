/** `pgswarm upgrade CLUSTER`: performs a rolling upgrade of the servers to a new image. */
import { isSameImage, getRecordedImage } from '../../core/swarm/services/image';
import { isLocalImage } from '../../core/swarm/services/image-name';
import { findPrimaryServiceDrift, hasServiceDrifted } from '../../core/swarm/services/drift';
import { type ClusterView } from '../../core/model/situation';
import { isClusterRunningAsDeclared } from '../../core/reporting/status';
import { loadCluster, type LoadedCluster } from '../cluster';
import { createCommandError } from '../exit';
import {
  adoptDefaultDurability,
  hasFormerDefault,
} from '../../core/availability/replication/default-durability';
import { requireConfirmation } from '../confirm';
import { findBypassingClients } from '../lockouts';
import { queryLeaderWithRetry } from '../operator/leader';
import { OperatingError } from '../../core/base/errors';
import { isNewerVersion } from '../../core/base/versions';
import { type CliPorts } from '../ports';
import { assertImagePostgresVersion } from '../image-version';
import { submitRequest } from '../submit-request';
import { createGracePeriodFilter, findBlockingCondition, waitForOperation } from '../wait';
import { getWantedImage, hasWantedImage } from '../../core/swarm/services/collation-change';

export interface UpgradeServersOptions {
  /** The image to upgrade to. Defaults to the operator's image. */
  readonly image?: string;
  readonly wait: number;
  readonly yes?: boolean;
  readonly acceptCollationChange?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  options: UpgradeServersOptions,
): Promise<void> {
  const { output } = ports;
  const { view } = await loadCluster(ports, cluster);
  if (options.acceptCollationChange === true) return acceptChange(ports, view, options);
  if (view.spec.image !== null) {
    if (options.image === undefined && (await adoptDefault(ports, view))) return;
    const sentence = `The cluster file for ${cluster} pins the server image to ${view.spec.image}. To upgrade, change spec.image and apply the file.`;
    throw createCommandError('ImageDeclared', sentence);
  }
  const operatorImage = await ports.connect().operatorImage();
  const image = options.image ?? operatorImage;
  if (image === null) {
    throw createCommandError(
      'NoOperator',
      'Could not determine the image: the operator is not installed. Specify an image with --image.',
    );
  }
  await assertImagePostgresVersion(ports, image, view.spec);
  const warning = await findBypassingClients(ports, view, view.spec);
  if (warning !== null) await requireConfirmation(ports, warning, cluster, options.yes);
  await adoptDefault(ports, view);
  const before = getRecordedImage(view.state, view.swarm?.services ?? [], '');
  if (
    before !== '' &&
    isSameImage(before, image) &&
    !view.servers.some((each) => hasServiceDrifted(each, view))
  ) {
    output.print(`The servers in ${cluster} are already running ${image}.`);
    if (isLocalImage(image)) {
      output.note(
        'To roll out a rebuilt image, pass the unique name from pgswarm image build to --image.',
      );
    }
    return;
  }
  await submitRequest(ports, cluster, {
    verb: 'upgrade',
    message: `${ports.user} requested a server upgrade from ${before || 'an unknown image'} to ${image}`,
    operation: { kind: 'update' },
    grant: (state) => (state.image === image ? state : { ...state, image }),
  });
  output.note(`Upgrading the servers to ${image}, one at a time, with the primary last.`);
  const reached = await waitUntilDone(ports, cluster, image, options.wait);
  const { primary } = reached.view.state;
  output.print(
    needsManualRestart(reached.view)
      ? `The standbys are running ${image}. The primary requires a manual restart (update.primary: supervised). Promote a standby, or run: pgswarm restart ${cluster} ${primary ?? ''}`
      : `The servers in ${cluster} are running ${image}.`,
  );
}

/** Continues an update that has stopped. The acceptance is valid only for that update's image. */
async function acceptChange(
  ports: CliPorts,
  view: ClusterView,
  options: UpgradeServersOptions,
): Promise<void> {
  const { cluster } = view.spec;
  const image = getWantedImage(view);
  const isPending = view.servers.some((each) => !hasWantedImage(each, view));
  if (image === null || !isPending || (options.image ?? image) !== image) {
    const text = `No update of ${cluster} is waiting for that image. Start the update without --accept-collation-change.`;
    throw createCommandError('NothingToFinish', text);
  }
  await submitRequest(ports, cluster, {
    verb: 'upgrade',
    message: `${ports.user} accepted that ${image} can change collation versions`,
    grant: (state) => ({ ...state, collationChangeImage: image }),
  });
  ports.output.print(
    `The update to ${image} continues. When the primary runs it, rebuild the indexes with the SQL from: pgswarm status ${cluster}`,
  );
}

/** Gives a cluster from before 0.6.0 the current default of `replication.synchronous`. */
async function adoptDefault(ports: CliPorts, view: ClusterView): Promise<boolean> {
  const { spec } = view.situation.record;
  if (!hasFormerDefault(spec, view.situation.state) || !(await isOperatorNewer(ports, '0.5'))) {
    return false;
  }
  await submitRequest(ports, spec.cluster, {
    verb: 'upgrade',
    message: `${ports.user} made synchronous replication the default`,
    grant: adoptDefaultDurability,
  });
  ports.output.note(
    'From now on, commits wait for a standby that could be promoted automatically, if there is one. To return to asynchronous replication, set replication.synchronous to false.',
  );
  return true;
}

/** Returns true if no operator is running. */
async function isOperatorNewer(ports: CliPorts, than: string): Promise<boolean> {
  if ((await ports.connect().operatorImage()) === null) return true;
  try {
    const version = await queryLeaderWithRetry(ports, () => ports.connect().operator.version());
    return isNewerVersion(version ?? '', than) === true;
  } catch (error) {
    if (error instanceof OperatingError && error.code === 'OperatorMissing') return true;
    throw error;
  }
}

function waitUntilDone(
  ports: CliPorts,
  cluster: string,
  image: string,
  seconds: number,
): Promise<LoadedCluster> {
  const afterGracePeriod = createGracePeriodFilter(ports);
  return waitForOperation(ports, {
    cluster,
    seconds,
    goalDescription: `all servers in ${cluster} to run ${image}`,
    isReached: (loaded) => isDone(loaded, image),
    refused: ({ status }) =>
      afterGracePeriod(findBlockingCondition(status), status.decision.because),
  });
}

/**
 * Returns true when all containers are up to date and the cluster is serving clients. With
 * `update.primary: supervised`, also returns true when the only remaining step is a manual restart
 * of the primary.
 */
function isDone({ view, status }: LoadedCluster, image: string): boolean {
  if (view.state.image !== image || view.state.restart !== null || view.swarm === null) {
    return false;
  }
  if (needsManualRestart(view)) return true;
  return (
    !view.servers.some((each) => hasServiceDrifted(each, view)) &&
    isClusterRunningAsDeclared(status)
  );
}

const needsManualRestart = (view: ClusterView): boolean =>
  view.spec.update.primary === 'supervised' && findPrimaryServiceDrift(view) !== null;
