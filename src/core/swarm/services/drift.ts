/** Detects Swarm services that have drifted from the spec or are being updated. */
import { IMPORT_SECRET_FILE } from '../../base/names';
import { type DesiredService } from '../../model/steps';
import { RESTORE_SOURCE_MOUNT_PATH } from './desired';
import { diffServiceSpec, describeUnexpected, type NetworkIds } from './diff';
import { type ObservedNetwork, type ObservedService } from '../../model/observation';
import { type ServerView, type ClusterView } from '../../model/situation';
import { findLastStartError, listTaskDifferences } from './tasks';
import { mustReleasePort } from '../servers/port-release';

export interface ServiceDrift {
  readonly server: ServerView;
  readonly observed: ObservedService;
  readonly desired: DesiredService;
  readonly paths: readonly string[];
}

/**
 * The archive or the import's secret from which the cluster was bootstrapped stays mounted until
 * `bootstrap` is removed, so that a restore or an import does not end with restarts. The archive is not
 * kept if Docker fails to mount something, because it may have been removed since.
 */
const isKeptSourceMount = (
  path: string,
  { service, lastReport }: ServerView,
  { spec, swarm }: ClusterView,
): boolean =>
  path === describeUnexpected(`secret ${IMPORT_SECRET_FILE}`)
    ? spec.bootstrap?.import !== undefined
    : path === describeUnexpected(`mount ${RESTORE_SOURCE_MOUNT_PATH}`) &&
      !/mount/i.test(findLastStartError(swarm, service?.name) ?? '') &&
      (spec.bootstrap?.restore !== undefined || lastReport === null);

/** The services that differ from their desired spec, with standbys before the primary. */
export function findServiceDrifts(view: ClusterView): readonly ServiceDrift[] {
  const known = DRIFTS.get(view);
  if (known !== undefined) return known;
  const found = view.servers
    .toSorted((a, b) => Number(a === view.primary) - Number(b === view.primary))
    .flatMap((server) => driftOf(server, view) ?? []);
  DRIFTS.set(view, found);
  return found;
}

/** Caches the service drift for each cluster view, because several rules need it. */
const DRIFTS = new WeakMap<ClusterView, readonly ServiceDrift[]>();

function driftOf(server: ServerView, view: ClusterView): ServiceDrift | null {
  const desired = view.desired?.services.find((service) => service.server === server.name);
  if (desired === undefined || server.service === null) return null;
  if (server.isRemoved && !mustUpdateRemovedServer(server, view)) return null;
  const paths = [
    ...differencesOf(desired, server.service, view.swarm?.networks ?? []),
    ...listTaskDifferences(view.swarm, desired.name),
  ];
  const isSame = paths.every((path) => isKeptSourceMount(path, server, view));
  return isSame ? null : { server, observed: server.service, desired, paths };
}

/** A removed server is restarted only if it or another server cannot work otherwise. */
function mustUpdateRemovedServer(server: ServerView, view: ClusterView): boolean {
  const { state, situation } = view;
  const isKeyChanging = (state.key ?? situation.fingerprints?.next) !== undefined;
  const hasFailed = (server.report === null ? server.taskError : server.report.problem) !== null;
  // Every standby reports this problem while the primary restarts in place.
  const isWaiting = server.report?.problem?.reason === 'UpstreamUnreachable';
  return isKeyChanging || (hasFailed && !isWaiting) || mustReleasePort(server, view);
}

/**
 * Compares a service with its desired definition. The result is cached per Swarm observation,
 * because this is the most expensive part of reconciliation and the inputs rarely change.
 */
export function differencesOf(
  { spec }: DesiredService,
  seen: ObservedService,
  networks: readonly ObservedNetwork[],
): readonly string[] {
  const last = COMPARED.get(seen);
  const wanted = last?.spec === spec ? last.wanted : JSON.stringify(spec);
  if (last?.wanted === wanted && last.networks === networks) return last.paths;
  const paths = diffServiceSpec(spec, seen.spec, idsOf(networks));
  COMPARED.set(seen, { spec, wanted, networks, paths });
  return paths;
}

interface Comparison {
  readonly spec: DesiredService['spec'];
  readonly wanted: string;
  readonly networks: readonly ObservedNetwork[];
  readonly paths: readonly string[];
}

const COMPARED = new WeakMap<ObservedService, Comparison>();

/**
 * Maps network names to IDs. The result is cached, because the network list can be long and is
 * shared by all clusters.
 */
function idsOf(networks: readonly ObservedNetwork[]): NetworkIds {
  const known = IDS.get(networks);
  if (known !== undefined) return known;
  const ids = Object.fromEntries(networks.map(({ name, id }) => [name, id]));
  IDS.set(networks, ids);
  return ids;
}

const IDS = new WeakMap<readonly ObservedNetwork[], NetworkIds>();

/** Whether the server's service differs from the spec, so that its container will be replaced. */
export const hasServiceDrifted = (server: ServerView, view: ClusterView): boolean =>
  findServiceDrifts(view).some((drift) => drift.server === server);

/**
 * Returns the drift in a healthy primary's service. Returns null until all other services are up to
 * date.
 */
export function findPrimaryServiceDrift(view: ClusterView): ServiceDrift | null {
  const [drift] = findServiceDrifts(view);
  return drift !== undefined && isHealthyPrimary(drift.server, view) ? drift : null;
}

/**
 * Whether the server is a healthy primary, whose service must be updated last. The update of a
 * failed primary is not postponed, because it may fix the failure. A primary that is not reporting
 * counts as healthy while its Swarm task is running.
 */
export const isHealthyPrimary = (server: ServerView, { primary }: ClusterView): boolean =>
  server === primary &&
  (server.asPrimary !== null || (server.report === null && server.task?.state === 'running'));

/**
 * If a service update replaces the container, the old container starts to shut down within this
 * time. Some updates do not replace the container at all.
 */
const REPLACED_WITHIN_MS = 10_000;

export function wasServiceRecentlyUpdated(
  { name }: ServerView,
  { situation, state, nowMs }: ClusterView,
): boolean {
  const lastUpdate = situation.observation.updates?.[name];
  const isRecent = lastUpdate !== undefined && nowMs - lastUpdate.atMs < REPLACED_WITHIN_MS;
  return isRecent && state.systemIdentifier !== null;
}

/** Whether the container is still running but about to be replaced. */
export function isContainerBeingReplaced(server: ServerView, view: ClusterView): boolean {
  const { name, report } = server;
  const lastUpdate = view.situation.observation.updates?.[name];
  const isOld = lastUpdate !== undefined && report?.bootId === lastUpdate.bootId;
  return report?.isLeaving === true || (isOld && wasServiceRecentlyUpdated(server, view));
}
