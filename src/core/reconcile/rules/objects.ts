/**
 * Rules that reconcile the cluster's Swarm objects: the network, the secrets and one service per
 * server. They create missing objects, revert manual edits and remove obsolete objects. They never
 * modify volumes, so a recreated service reuses the existing data.
 */
import { nonEmpty } from '../../base/objects';
import { buildUpdateStep, type DesiredService, type ReconcileStep } from '../../model/steps';
import { buildDesiredNetwork, buildNetworkOptions } from '../../swarm/services/desired';
import { type ObservedNetwork, type ObservedService } from '../../model/observation';
import {
  findFreeSubnet,
  EMPTY_VALIDATION_CONTEXT,
  listUsedSubnets,
} from '../cluster-file/free-subnet';
import { readServiceImage } from '../../swarm/services/image';
import {
  buildProxyNetwork,
  findProxyNetwork,
  needsProxyNetwork,
} from '../../swarm/services/proxy-network';
import { isLocalImage } from '../../swarm/services/image-name';
import { isEndpointService, networkName } from '../../base/names';
import {
  hasReportGracePeriodElapsed,
  type ServerView,
  type ClusterView,
} from '../../model/situation';
import { cidrsOverlap } from '../../base/subnet';
import { hasEndpointWithOldKey, findEndpointNodeProblem, isAwaitingReplacement } from './endpoints';
import {
  findRecordedRestartBlocker,
  findReplacementBlocker,
  isRestartRequested,
} from '../../availability/restarts/gate';
import { rule, type Rule } from './rule';
import { isImageMissing } from '../../swarm/servers/unresponsive';
import { type ServiceDrift, findServiceDrifts } from '../../swarm/services/drift';
import { isAwaitingImage } from '../../swarm/services/image-checks';
import { endSettingsCheck } from '../../swarm/services/settings-checks';
import { findPendingNode } from '../../swarm/servers/placement';
import { type Reason } from '../../base/reasons';
import { pluralize } from '../../base/plural';
import { publishesServerPorts } from '../../model/spec/published-ports';
import { type FailedCondition } from '../../model/condition-result';

const notReady = (reason: Reason): FailedCondition => ({ type: 'ObjectsReady', reason });

/** The next service that may be updated now. Servers are updated one at a time. */
function nextUpdate(view: ClusterView): ServiceDrift | null {
  const drifts = findServiceDrifts(view).filter(
    ({ desired }) => !isAwaitingImage(view, desired.name),
  );
  const requested = drifts.find(({ server }) => isRestartRequested(server, view));
  if (requested !== undefined && findRecordedRestartBlocker(view, requested.server.name) === null) {
    return requested;
  }
  // Wait for the servers to report. A new operator leader would otherwise consider all of them
  // down.
  if (view.state.systemIdentifier !== null && !hasReportGracePeriodElapsed(view)) return null;
  if (drifts.length === 0 || hasEndpointWithOldKey(view)) return null;
  return drifts.find(({ server }) => findReplacementBlocker(server, view) === null) ?? null;
}

interface FailedImagePull {
  readonly server: ServerView;
  readonly observed: ObservedService;
  readonly desired: DesiredService;
}

/**
 * Finds a service that should be resubmitted because its image could not be pulled. Registry
 * credentials are submitted together with the service, and a newly started operator may have
 * different credentials. Each operator leader tries only once, because further attempts would use
 * the same credentials.
 */
function findFailedImagePull({ servers, desired, situation }: ClusterView): FailedImagePull | null {
  const server = servers.find(
    (each) =>
      isImageMissing(each) &&
      !isLocalImage(readServiceImage(each.service ?? undefined) ?? '') &&
      situation.observation.updates?.[each.name] === undefined,
  );
  const wanted = desired?.services.find((each) => each.server === server?.name);
  if (server?.service == null || wanted === undefined) return null;
  return { server, observed: server.service, desired: wanted };
}

const ownNetwork = ({ swarm, spec }: ClusterView): ObservedNetwork | undefined =>
  swarm?.networks.find(({ name }) => name === networkName(spec.cluster));

/** Describes each network setting that differs from the spec, with its actual and desired values. */
function describeWrongNetwork(view: ClusterView): string | null {
  const seen = ownNetwork(view);
  // Swarm has not allocated the subnet yet.
  if (seen === undefined || seen.subnets.length === 0) return null;
  const { network } = view.spec;
  const differences = [
    ...(seen.subnets.includes(network.subnet)
      ? []
      : [`has subnet ${seen.subnets.join(', ')}, but the spec requires ${network.subnet}`]),
    // Compare only the options that are set in the spec.
    ...Object.entries(buildNetworkOptions(network))
      .filter(([name, value]) => seen.options?.[name] !== value)
      .map(([name, value]) => optionText(name, seen.options?.[name], value)),
  ];
  if (differences.length === 0) return null;
  return `the network ${seen.name} ${differences.join('; it ')}. Change the spec to match the network, or delete the cluster (the volumes are kept) and reapply the cluster file`;
}

function optionText(name: string, present: string | undefined, wanted: string): string {
  if (wanted === '') return `was created without the option ${name}, which the spec requires`;
  return `was created with ${name}=${present ?? '(Docker default)'}, but the spec requires ${wanted}`;
}

/**
 * Finds another network that overlaps the cluster's subnet. If there is an overlap, Swarm creates
 * the cluster's network but fails to allocate its addresses, so no server can start. Swarm reports
 * this error only in its log.
 */
function findOverlappingNetwork(view: ClusterView): ObservedNetwork | null {
  const own = ownNetwork(view);
  if (view.swarm === null || (own?.subnets.length ?? 0) > 0) return null;
  return (
    view.swarm.networks.find((other) => other !== own && overlapsClusterSubnet(other, view)) ?? null
  );
}

/**
 * Whether an overlay network overlaps the cluster's subnet. Local networks do not affect Swarm's
 * address allocation, and are checked when the spec is applied.
 */
const overlapsClusterSubnet = (
  { driver, subnets }: ObservedNetwork,
  { spec }: ClusterView,
): boolean =>
  driver === 'overlay' && subnets.some((subnet) => cidrsOverlap(subnet, spec.network.subnet));

/**
 * Suggests how to fix a subnet overlap. The advice depends on whether the cluster's network already
 * exists, because an existing network's subnet cannot be changed.
 */
function overlapHint(view: ClusterView): string {
  if (ownNetwork(view) !== undefined) {
    return 'remove the conflicting network, or delete the cluster (the volumes are kept) and reapply the cluster file with a different subnet';
  }
  const { cluster } = view.spec;
  const around = view.swarm ?? EMPTY_VALIDATION_CONTEXT;
  const free = findFreeSubnet(listUsedSubnets(cluster, [], around), around);
  return `remove the conflicting network, or apply the cluster file with a different subnet, such as ${free}`;
}

const missingNetwork = (view: ClusterView): boolean =>
  view.swarm?.networks.every(({ name }) => name !== networkName(view.spec.cluster)) ?? false;

function findUnallocatedProxyNetwork({ spec, swarm }: ClusterView): ObservedNetwork | null {
  const network = needsProxyNetwork(spec) ? findProxyNetwork(spec, swarm) : undefined;
  return network?.subnets.length === 0 ? network : null;
}

function describePortConflict(view: ClusterView): string | null {
  if (!publishesServerPorts(view.spec)) return null;
  // A server that is waiting to move will release its port.
  const servers = view.servers.filter(
    (each) => !each.isRemoved && findPendingNode(each, view) === null,
  );
  for (const one of servers) {
    const other = servers.find(
      (each) =>
        each !== one &&
        each.nodeId !== null &&
        each.nodeId === one.nodeId &&
        each.spec.port === one.spec.port,
    );
    if (other === undefined) continue;
    return `${one.name} and ${other.name} both use port ${one.spec.port} on ${one.nodeName ?? 'the same node'}; assign a different port or node to one of them`;
  }
  return null;
}

/** A user gives up on a removed standby by removing its service. */
const needsNewService = (server: ServerView, { primary }: ClusterView): boolean =>
  server.service === null && (!server.isRemoved || server === primary);

export const swarmObjectRules: readonly Rule[] = [
  rule<ObservedNetwork>({
    id: 'network-overlaps',
    appliesDuringRollback: true,
    about: "The cluster's subnet overlaps another network, so Swarm cannot allocate its addresses.",
    when: findOverlappingNetwork,
    because: (overlapping, view) =>
      `subnet ${view.spec.network.subnet} overlaps the existing network ${overlapping.name} (${overlapping.subnets.join(', ')}): ${overlapHint(view)}`,
    condition: notReady('SubnetTaken'),
    // Later rules are blocked because no server can start without the network.
    blocks: true,
  }),
  rule<string>({
    id: 'network-differs',
    about:
      "The existing network's subnet or options differ from the spec. Swarm cannot change a network that is in use.",
    when: describeWrongNetwork,
    condition: notReady('NetworkDiffers'),
  }),
  rule<true>({
    id: 'network-create',
    appliesDuringRollback: true,
    startsServers: true,
    about: "Creates the cluster's overlay network if it does not exist.",
    when: (view) => (missingNetwork(view) ? true : null),
    because: (_, view) => `the network ${networkName(view.spec.cluster)} does not exist`,
    steps: (_, view) => [{ kind: 'create-network', network: buildDesiredNetwork(view.spec) }],
  }),
  rule<true>({
    id: 'proxy-network-create',
    about:
      'Creates the network between transparent endpoints and the servers if it does not exist.',
    when: ({ spec, swarm }) =>
      swarm !== null && needsProxyNetwork(spec) && findProxyNetwork(spec, swarm) === undefined
        ? true
        : null,
    because: (_, { spec }) => `the network ${buildProxyNetwork(spec).name} does not exist`,
    steps: (_, { spec }) => [{ kind: 'create-network', network: buildProxyNetwork(spec) }],
  }),
  rule<ObservedNetwork>({
    id: 'proxy-network-waits',
    about: 'Swarm has not allocated a subnet for the proxy network yet.',
    when: findUnallocatedProxyNetwork,
    because: ({ name }) =>
      `Swarm has not allocated a subnet for the network ${name}; its default address pool may be exhausted`,
    condition: { type: 'EndpointReady', reason: 'EndpointDown' },
  }),
  rule<readonly ReconcileStep[]>({
    id: 'secrets-create',
    appliesDuringRollback: true,
    startsServers: true,
    about:
      'Creates missing secrets. A recreated secret has the same value, because it is derived from the root key.',
    when: (view) => {
      const { swarm, desired } = view;
      if (swarm === null || desired === null) return null;
      const missing = desired.secrets.filter(
        ({ name }) => !swarm.secrets.some((secret) => secret.name === name),
      );
      return nonEmpty(missing.map((secret) => ({ kind: 'create-secret', secret })));
    },
    because: (steps) =>
      `${steps.length} of the cluster's secrets ${pluralize(steps.length, 'is', 'are')} missing`,
    steps: (steps) => steps,
  }),
  rule<ServerView>({
    id: 'node-unresolved',
    appliesDuringRollback: true,
    about: "A server's node selector does not match exactly one node.",
    when: (view) => view.servers.find(({ nodeProblem }) => nodeProblem !== null) ?? null,
    because: (server) => `${server.name}: ${server.nodeProblem ?? ''}`,
    condition: notReady('NodeUnresolved'),
  }),
  rule<string>({
    id: 'port-shared',
    about:
      'Two servers use the same port on the same node because a node label was moved. Swarm can start only one of them.',
    when: describePortConflict,
    condition: notReady('PortShared'),
  }),
  rule<readonly DesiredService[]>({
    id: 'services-create',
    appliesDuringRollback: true,
    startsServers: true,
    about:
      'Creates the service for a new server, or recreates a service that was removed manually. Existing volumes are reused.',
    when: (view) => {
      if (view.swarm === null) return null;
      // A new server would have to be restarted as soon as the subnet is known.
      const isNew = view.state.systemIdentifier === null;
      if (isNew && findUnallocatedProxyNetwork(view) !== null) return null;
      return nonEmpty(
        (view.desired?.services ?? []).filter(({ server }) =>
          view.servers.some((each) => each.name === server && needsNewService(each, view)),
        ),
      );
    },
    because: (missing) =>
      `${missing.map(({ server }) => server).join(' and ')} ${pluralize(missing.length, 'has', 'have')} no service`,
    steps: (missing) => missing.map((service) => ({ kind: 'create-service', service })),
  }),
  rule<ServiceDrift>({
    id: 'service-update',
    appliesDuringRollback: true,
    startsServers: true,
    about:
      'Updates a service after a manual edit or a change to the spec or image. Servers are updated one at a time, standbys first.',
    when: nextUpdate,
    because: ({ server, paths }) =>
      `the service for ${server.name} differs from the spec: ${paths.join(', ')}`,
    steps: ({ observed, desired, paths }, view) => [
      ...endSettingsCheck(desired, view),
      buildUpdateStep(desired, observed, paths),
    ],
  }),
  rule<FailedImagePull>({
    id: 'image-again',
    appliesDuringRollback: true,
    about:
      "Retries a failed image pull by resubmitting the service with this operator's registry credentials.",
    when: findFailedImagePull,
    because: ({ server }) =>
      `${server.nodeName ?? 'the node'} could not pull the image for ${server.name}`,
    steps: ({ observed, desired }) => [
      buildUpdateStep(desired, observed, ['retry the image pull']),
    ],
  }),
  rule<ObservedService>({
    id: 'service-remove',
    about: 'Removes a service that is no longer in the spec. Its volumes are kept.',
    when: (view) => {
      const { desired } = view;
      const isUnplaced = ({ nodeId, service, isRemoved }: ServerView): boolean =>
        nodeId === null && (!isRemoved || service !== null);
      if (desired === null || view.servers.some(isUnplaced)) return null;
      const services = [...desired.services, ...(desired.endpoints?.services ?? [])];
      const names = new Set(services.map(({ name }) => name));
      // A typo in a node name must not cause the removal of an endpoint that clients are using.
      const mustKeep = (name: string): boolean =>
        isEndpointService(name) &&
        (findEndpointNodeProblem(view) !== null || isAwaitingReplacement(name, view));
      return view.swarm?.services.find(({ name }) => !names.has(name) && !mustKeep(name)) ?? null;
    },
    because: ({ name }) => `service ${name} is no longer in the spec; its volumes are kept`,
    steps: ({ id, name }) => [{ kind: 'remove-service', id, name }],
  }),
];
