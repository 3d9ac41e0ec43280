/** `pgswarm upgrade CLUSTER`: performs a rolling upgrade of the servers to a new image. */
import { isSameImage, recordedImage } from '../../core/swarm/image';
import { driftOfPrimary, isDrifted } from '../../core/swarm/drift';
import { type View } from '../../core/situation';
import { isServing } from '../../core/status';
import { loadCluster, type Known } from '../cluster';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { requireItsPostgres } from '../image-version';
import { fileWish } from '../record';
import { createPatience, goesOn, refusedCondition, waitFor } from '../wait';
import { withImage } from '../../core/transitions/maintenance';

export interface UpgradeServersOptions {
  /** Defaults to the operator's image. */
  readonly image?: string;
  readonly wait: number;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  options: UpgradeServersOptions,
): Promise<ExitCode> {
  const { output } = ports;
  const { view } = await loadCluster(ports, cluster);
  if (view.spec.image !== null) {
    const sentence = `The cluster file of ${cluster} pins the server image to ${view.spec.image}. To upgrade, change spec.image and apply the file.`;
    throw refusal('ImageDeclared', sentence);
  }
  const operatorImage = await ports.connect().operatorImage();
  const image = options.image ?? operatorImage;
  if (image === null) {
    throw refusal(
      'NoOperator',
      'Could not determine the image: the operator is not installed. Specify an image with --image.',
    );
  }
  const before = imageIn(view);
  if (
    before !== null &&
    isSameImage(before, image) &&
    !view.servers.some((each) => isDrifted(each, view))
  ) {
    output.print(`The servers of ${cluster} are already running ${image}.`);
    return DONE;
  }
  await requireItsPostgres(ports, image, view.spec);
  await fileWish(ports, cluster, {
    verb: 'upgrade',
    message: `${ports.user} requested a server upgrade from ${before ?? 'an unknown image'} to ${image}`,
    grant: (state) => {
      if (state.paused !== null) {
        throw refusal(
          'Paused',
          `Cluster ${cluster} is paused. Resume it first: pgswarm resume ${cluster}`,
        );
      }
      return state.image === image ? state : withImage(state, image);
    },
  });
  output.note(`Upgrading the servers to ${image}, one at a time, with the primary last.`);
  const reached = await waitUntilDone(ports, cluster, image, options.wait);
  const { primary } = reached.view.state;
  output.print(
    isForPerson(reached.view)
      ? `The standbys are running ${image}. The primary requires a manual restart (update.primary: supervised). Promote a standby, or run: pgswarm restart ${cluster} ${primary ?? ''}`
      : `The servers of ${cluster} are running ${image}.`,
  );
  return DONE;
}

const imageIn = ({ state, swarm }: View): string | null => {
  const image = recordedImage(state, swarm?.services ?? [], '');
  return image === '' ? null : image;
};

async function waitUntilDone(
  ports: CliPorts,
  cluster: string,
  image: string,
  seconds: number,
): Promise<Known> {
  const patience = createPatience(ports);
  try {
    return await waitFor(ports, {
      cluster,
      seconds,
      missed: `all servers of ${cluster} to run ${image}`,
      isReached: (known) => isDone(known, image),
      refused: ({ status }) => patience(refusedCondition(status), status.decision.because),
    });
  } catch (error) {
    throw goesOn(error, cluster);
  }
}

/**
 * True when all containers are up to date and serving, or when only a supervised primary remains
 * for the user to restart.
 */
function isDone({ view, status }: Known, image: string): boolean {
  if (view.state.image !== image || view.state.restart !== null || view.swarm === null) {
    return false;
  }
  if (isForPerson(view)) return true;
  return !view.servers.some((each) => isDrifted(each, view)) && isServing(status);
}

const isForPerson = (view: View): boolean =>
  view.spec.update.primary === 'supervised' && driftOfPrimary(view) !== null;
