/** Rules that manage endpoints, which give clients a stable address for the current primary. */
import { nonEmpty } from '../../base/objects';
import { hasStaleServerList, isInContact } from '../../swarm/endpoint/discovery';
import { listEndpointStatuses } from '../../swarm/endpoint/health';
import { type EndpointKind } from '../../model/types/endpoint';
import { type ObservedService, type ObservedTask } from '../../model/observation';
import { getNodeOutage, type ClusterView } from '../../model/situation';
import {
  buildUpdateStep,
  type DesiredEndpoints,
  type DesiredNetwork,
  type DesiredSecret,
  type DesiredService,
} from '../../model/steps';
import { resolveNode } from '../../model/node-selection';
import {
  isPinnedToNode,
  listEndpointServers,
  postponeProxy,
  preserveEndpointServerList,
} from '../../swarm/services/endpoints';
import {
  differencesOf,
  findServiceDrifts,
  isContainerBeingReplaced,
} from '../../swarm/services/drift';
import { findProxySubnet } from '../../swarm/services/proxy-network';
import { rule, type Rule } from './rule';
import { isAwaitingImage } from '../../swarm/services/image-checks';
import { findStartObstacle } from '../../swarm/services/start-obstacle';
import { type Reason } from '../../base/reasons';
import { findNewestTask, findTaskError, listTaskDifferences } from '../../swarm/services/tasks';
import { type FailedCondition } from '../../model/condition-result';

const notReady = (reason: Reason): FailedCondition => ({ type: 'EndpointReady', reason });

/** Returns the desired endpoints. There are none until the cluster has been initialized. */
const endpointsOf = ({ desired, state }: ClusterView): DesiredEndpoints | null =>
  state.systemIdentifier === null ? null : (desired?.endpoints ?? null);

function missingNetwork(view: ClusterView): DesiredNetwork | null {
  const endpoints = endpointsOf(view);
  if (endpoints === null || view.swarm === null) return null;
  const { network } = endpoints;
  return view.swarm.networks.some(({ name }) => name === network.name) ? null : network;
}

function missingSecret(view: ClusterView): DesiredSecret | null {
  const endpoints = endpointsOf(view);
  if (endpoints === null || view.swarm === null) return null;
  const { secret } = endpoints;
  return view.swarm.secrets.some(({ name }) => name === secret.name) ? null : secret;
}

const findService = (
  { swarm }: ClusterView,
  { name }: DesiredService,
): ObservedService | undefined => swarm?.services.find((each) => each.name === name);

function missingServices(view: ClusterView): readonly DesiredService[] | null {
  const services = endpointsOf(view)?.services ?? [];
  return nonEmpty(view.swarm === null ? [] : services.filter((each) => !findService(view, each)));
}

interface Drift {
  readonly desired: DesiredService;
  readonly observed: ObservedService;
  readonly paths: readonly string[];
  /** Whether the endpoint is unable to discover the cluster with its current server list. */
  readonly cannotDiscoverCluster: boolean;
}

export const hasEndpointDrifted = (view: ClusterView): boolean => drifts(view).length > 0;

/**
 * Whether a running endpoint still uses an old key. Such an endpoint must be updated before the
 * servers, which would otherwise reject its requests once they have dropped the old keys. Stopped
 * endpoints send no requests and are ignored.
 */
export const hasEndpointWithOldKey = (view: ClusterView): boolean =>
  drifts(view).some(
    ({ desired, paths }) =>
      isRunning(taskOf(view, desired)) && paths.some((path) => path.startsWith('secret ')),
  );

/**
 * Returns the next endpoint to update, or null if none can be updated now. Endpoints are updated
 * one at a time, so that the others keep serving clients. An endpoint on a node that is down does
 * not block the rest.
 */
function nextUpdate(view: ClusterView): Drift | null {
  // An endpoint that is not running or cannot discover the cluster serves no clients, and the update
  // may be what it needs in order to start.
  const unusable = drifts(view).find(
    ({ desired, cannotDiscoverCluster }) =>
      cannotDiscoverCluster || !isRunning(taskOf(view, desired)),
  );
  if (unusable !== undefined) return unusable;
  const services = endpointsOf(view)?.services ?? [];
  if (services.some((each) => isStarting(view, each))) return null;
  return (
    drifts(view).find(
      ({ desired }) =>
        !isAwaitingImage(view, desired.name) && findStartObstacle(desired, view) === null,
    ) ?? null
  );
}

/**
 * Whether the endpoint is not running although its node can run tasks. The node is taken from the
 * service, because a task that cannot be scheduled has no node.
 */
function isStarting(view: ClusterView, service: DesiredService): boolean {
  const node = view.swarm?.nodes.find(({ id }) => isPinnedToNode(service, id));
  const isNodeUnavailable = node?.state === 'down' || node?.availability === 'drain';
  return !isRunning(taskOf(view, service)) && !isNodeUnavailable;
}

/** Whether `pooling` is `none`, but some servers cannot accept proxied clients yet. */
const isAwaitingProxySupport = (view: ClusterView): boolean =>
  view.spec.endpoint?.pooling === 'none' &&
  (findProxySubnet(view.spec, view.swarm).proxySubnet === undefined ||
    view.primary?.asPrimary == null ||
    findServiceDrifts(view).length > 0 ||
    view.servers.some((server) => isContainerBeingReplaced(server, view)));

function drifts(view: ClusterView, mustWait = isAwaitingProxySupport(view)): readonly Drift[] {
  const services = endpointsOf(view)?.services ?? [];
  return services.flatMap((final) => {
    const observed = findService(view, final);
    if (observed === undefined) return [];
    const service = mustWait ? postponeProxy(final, observed.spec, view.spec.cluster) : final;
    const task = taskOf(view, service);
    const listed = listEndpointServers(observed.spec);
    const cannotDiscoverCluster =
      task?.state === 'running' &&
      !isInContact(view, service) &&
      hasStaleServerList(view, listed, task);
    const isListSufficient = isRunning(task)
      ? !cannotDiscoverCluster
      : view.servers.some(({ name }) => listed.includes(name));
    const required = isListSufficient
      ? preserveEndpointServerList(service, observed.spec)
      : service;
    const paths = [
      ...differencesOf(required, observed, view.swarm?.networks ?? []),
      ...listTaskDifferences(view.swarm, service.name),
    ];
    // Every update restarts the endpoint anyway, so refresh its server list at the same time.
    return paths.length === 0 ? [] : [{ desired: service, observed, paths, cannotDiscoverCluster }];
  });
}

const taskOf = ({ swarm }: ClusterView, { name }: DesiredService): ObservedTask | undefined =>
  findNewestTask(swarm?.tasks.filter(({ service }) => service === name) ?? []) ?? undefined;

const isRunning = (task: ObservedTask | undefined): boolean => task?.state === 'running';

const kindOf = (service: string): EndpointKind => (service.endsWith('_ro') ? 'ro' : 'rw');

/**
 * Whether an endpoint that is no longer wanted must keep running, because no wanted endpoint of its
 * kind serves clients yet. It is not kept if a wanted endpoint needs its node's port.
 */
export function isAwaitingReplacement(service: string, view: ClusterView): boolean {
  const wanted = (endpointsOf(view)?.services ?? []).filter(
    ({ name }) => kindOf(name) === kindOf(service),
  );
  const task = view.swarm?.tasks.find((each) => each.service === service && isRunning(each));
  if (task === undefined || wanted.length === 0) return false;
  if (wanted.some((each) => isPinnedToNode(each, task.nodeId ?? ''))) return false;
  const isRouting = listEndpointStatuses(view)?.some(
    ({ kind, servers, problem }) =>
      kind === kindOf(service) && servers.length > 0 && problem === undefined,
  );
  return !(isRouting ?? wanted.some((each) => isRunning(taskOf(view, each))));
}

function describeStoppedEndpoints(view: ClusterView): string | null {
  const found = (endpointsOf(view)?.services ?? [])
    .filter((service) => !isRunning(taskOf(view, service)))
    .map((service) => {
      const node = view.swarm?.nodes.find(({ id }) => isPinnedToNode(service, id));
      const outage = getNodeOutage(node);
      const tasks = view.swarm?.tasks.filter((task) => task.service === service.name) ?? [];
      const cause = outage === null ? findTaskError(tasks) : `node ${node?.hostname} is ${outage}`;
      return `${service.name} is not running: ${cause ?? 'the container is starting'}`;
    });
  return view.swarm === null || found.length === 0 ? null : found.join('; ');
}

/**
 * Explains why a selector in `endpoint.nodes` cannot be resolved, or returns null if every selector
 * resolves.
 */
export function findEndpointNodeProblem({ spec, swarm }: ClusterView): string | null {
  for (const selector of spec.endpoint?.nodes ?? []) {
    const found = swarm === null ? null : resolveNode(selector, swarm.nodes);
    if (found !== null && 'problem' in found) return found.problem;
  }
  return null;
}

export const endpointRules: readonly Rule[] = [
  rule<string>({
    id: 'endpoint-node-unresolved',
    about: "An endpoint's node selector does not match exactly one node.",
    when: findEndpointNodeProblem,
    condition: notReady('NodeUnresolved'),
  }),
  rule<DesiredNetwork>({
    id: 'endpoint-network-create',
    about: 'Creates the application network if it does not exist.',
    when: missingNetwork,
    because: ({ name }) => `the network ${name} does not exist`,
    steps: (network) => [{ kind: 'create-network', network }],
  }),
  rule<DesiredSecret>({
    id: 'endpoint-secret-create',
    about: 'Creates the endpoint secret if it does not exist.',
    when: missingSecret,
    because: () => 'the endpoint secret does not exist',
    steps: (secret) => [{ kind: 'create-secret', secret }],
  }),
  rule<readonly DesiredService[]>({
    id: 'endpoint-create',
    about:
      'Creates the service for a new endpoint, or recreates a service that was removed manually.',
    when: missingServices,
    because: (missing) =>
      `missing endpoint services: ${missing.map(({ name }) => name).join(', ')}`,
    steps: (missing) => missing.map((service) => ({ kind: 'create-service', service })),
  }),
  rule<Drift>({
    id: 'endpoint-update',
    about: 'Updates endpoint services that differ from the spec, one at a time.',
    when: nextUpdate,
    because: ({ desired, paths }) => `${desired.name} differs from the spec: ${paths.join(', ')}`,
    steps: ({ desired, observed, paths }) => [buildUpdateStep(desired, observed, paths)],
  }),
  rule<string>({
    id: 'endpoint-waits',
    about: 'An endpoint is not running. Clients can use the other endpoints.',
    when: describeStoppedEndpoints,
    condition: notReady('EndpointDown'),
  }),
  rule<Drift>({
    id: 'endpoint-update-waits',
    about: 'An endpoint differs from the spec, and has not been updated yet.',
    when: (view) => drifts(view, false)[0] ?? null,
    because: ({ desired, paths }, view) =>
      [`${desired.name} needs an update: ${paths.join(', ')}`, findStartObstacle(desired, view)]
        .filter((text) => text !== null)
        .join('; '),
    condition: { type: 'UpToDate', reason: 'EndpointUpdating' },
  }),
];
