/**
 * Verifies that the nodes have a new image, and that it can run the cluster's data, before any running
 * container is stopped for it. A manager cannot list another node's images, so an idle container is
 * started there. While it runs, it also keeps `docker image prune` from removing the image.
 */
import { CLUSTER_LABEL, serviceName } from '../../base/names';
import { type ObservedImageCheck } from '../../model/observation';
import { type ClusterSnapshot, type ClusterView } from '../../model/situation';
import { type DesiredService } from '../../model/steps';
import { hasWantedImage, listRequiredCollationLibraries } from './collation-change';
import { isPinnedToNode } from './endpoints';
import { isSameImage, readServiceImage } from './image';
import { buildFileCheck, listRequiredFiles } from './image-requirements';

/** Marks the service of an image check or disk check. Its value is the node's ID. */
export const IMAGE_CHECK_LABEL = 'dev.pgswarm.image-check';
/** Ends the name of a disk check. See `core/swarm/storage/archive-disk.ts`. */
export const DISK_CHECK_SUFFIXES = { archive: '_disk', offSite: '_copy' } as const;

const MAX_SERVICE_NAME_LENGTH = 63;

/** A server's own service name can reach Docker's limit. A shorter prefix then makes room for the suffix. */
export function serverCheckName(service: string, suffix: '_disk' | '_copy' | '_test'): string {
  const name = `${service}${suffix}`;
  return name.length > MAX_SERVICE_NAME_LENGTH ? name.replace('pgswarm-', 'pg_') : name;
}

export interface NeededImage {
  readonly nodeId: string;
  readonly hostname: string;
  readonly image: string;
  readonly files: readonly string[];
  /** The running services that will be restarted with the image. */
  readonly services: readonly string[];
}

const NODE_ID_PREFIX_LENGTH = 12;
const SECOND_NS = 1_000_000_000;

/** A service that is not running needs no check, unless the image could change a collation. */
export function listNeededImages(view: ClusterView): readonly NeededImage[] {
  const { swarm, desired, servers } = view;
  if (swarm?.imageChecks === undefined || desired === null) return [];
  const isRunning = (name: string): boolean =>
    servers.some(({ service, report }) => service?.name === name && report !== null) ||
    swarm.tasks.some(({ service, state }) => service === name && state === 'running');
  const hasCollations = listRequiredCollationLibraries(view).length > 0;
  const changing = [...desired.services, ...(desired.endpoints?.services ?? [])].filter(
    (service) => {
      const current = readServiceImage(swarm.services.find(({ name }) => name === service.name));
      const isChanging = current !== null && !isSameImage(current, imageOf(service));
      return isChanging && (hasCollations || isRunning(service.name));
    },
  );
  return swarm.nodes
    .filter(({ state, availability }) => state === 'ready' && availability === 'active')
    .flatMap(({ id: nodeId, hostname }) => {
      const here = changing.filter((service) => isPinnedToNode(service, nodeId));
      const services = here.map(({ name }) => name);
      return here[0] === undefined
        ? []
        : [{ nodeId, hostname, image: imageOf(here[0]), services, files: listRequiredFiles(view) }];
    });
}

const imageOf = ({ spec }: DesiredService): string =>
  String(spec.TaskTemplate.ContainerSpec['Image']);

export const isCheckFor = (
  check: ObservedImageCheck,
  { nodeId, image, files }: NeededImage,
): boolean =>
  files.every((file) => check.files?.includes(file)) &&
  (check.isRunning || files.length === check.files?.length) &&
  check.nodeId === nodeId &&
  isSameImage(check.image, image) &&
  !Object.values(DISK_CHECK_SUFFIXES).some((suffix) => check.name.endsWith(suffix));

export const findImageCheck = (
  { swarm }: ClusterView,
  needed: NeededImage,
): ObservedImageCheck | undefined => swarm?.imageChecks?.find((check) => isCheckFor(check, needed));

/** Whether the service must keep its image, because some node is not known to have the new one. */
export function isAwaitingImage(view: ClusterView, service: string): boolean {
  const needed = listNeededImages(view);
  const isUnchecked = needed.some((each) => findImageCheck(view, each)?.isRunning !== true);
  if (needed.some(({ services }) => services.includes(service))) return isUnchecked;
  // A server whose node is down would return with the unchecked image.
  return (
    (isUnchecked || needed.length === 0) &&
    view.swarm?.imageChecks !== undefined &&
    listRequiredCollationLibraries(view).length > 0 &&
    view.servers.some((each) => each.service?.name === service && !hasWantedImage(each, view))
  );
}

export const hasImageCheckFailed = (view: ClusterView): boolean =>
  listNeededImages(view).some((needed) => {
    const check = findImageCheck(view, needed);
    return check?.isRunning === false && check.error !== null;
  });

export function buildImageCheckService(cluster: string, needed: NeededImage): DesiredService {
  const name = `${serviceName(cluster, needed.nodeId.slice(0, NODE_ID_PREFIX_LENGTH))}_image`;
  return buildCheckService(cluster, name, needed, buildFileCheck(needed.files));
}

/** Builds a service that keeps an idle container on one node. */
export function buildCheckService(
  cluster: string,
  name: string,
  { nodeId, hostname, image }: Omit<NeededImage, 'services' | 'files'>,
  container: Readonly<Record<string, unknown>>,
): DesiredService {
  return {
    name,
    server: hostname,
    spec: {
      Name: name,
      Labels: { [CLUSTER_LABEL]: cluster, [IMAGE_CHECK_LABEL]: nodeId },
      TaskTemplate: {
        ContainerSpec: {
          Image: image,
          Command: ['sleep', 'infinity'],
          User: '65534:65534',
          CapabilityDrop: ['ALL'],
          StopGracePeriod: SECOND_NS,
          ...container,
        },
        Placement: { Constraints: [`node.id==${nodeId}`] },
        RestartPolicy: { Condition: 'any', Delay: 5 * SECOND_NS, MaxAttempts: 0 },
        Networks: [],
      },
      Mode: { Replicated: { Replicas: 1 } },
      UpdateConfig: {},
      EndpointSpec: { Mode: 'dnsrr' },
    },
  };
}

/** A simulation cannot know which images the nodes have. */
export function withoutImageChecks(situation: ClusterSnapshot): ClusterSnapshot {
  const { observation } = situation;
  if (observation.swarm === null) return situation;
  const { imageChecks: _, ...swarm } = observation.swarm;
  return { ...situation, observation: { ...observation, swarm } };
}
