/**
 * Builds the cluster view against which rules are evaluated. For each server, the view combines the
 * spec, the state record and recent observations. Stale observations are filtered out here, so that
 * no rule can use them by mistake.
 */
import { findFormerImportNetwork, findImportSource } from '../model/import-task';
import { hasSupersededData, withoutSupersededEvidence } from '../swarm/servers/superseded-data';
import { getDataVersion, withPostgresVersion } from '../model/major-upgrade-task';
import { isDeclaredServer, withActiveMembers } from '../availability/membership/members';
import { canHostServer, findDataNode, readPlacement } from '../swarm/servers/placement';
import { choosePublishedPort } from '../swarm/servers/port-release';
import { serviceName } from '../base/names';
import { type ObservedSwarm } from '../model/observation';
import { REPORT_MAX_AGE_MS } from '../model/protocol';
import {
  omitsDurability,
  resolveReplication,
} from '../availability/replication/default-durability';
import { withActiveRetention } from '../backups/retention/active-policy';
import {
  getNodeOutage,
  type ClusterSnapshot,
  type ClusterView,
  type DesiredSwarmState,
  type ServerView,
  endpointNodes,
  findInitializingServer,
} from '../model/situation';
import { type ServerSpec } from '../model/spec/spec';
import { type ClusterState } from '../model/state';
import { withoutUnsupportedFields } from '../model/unsupported-servers';
import { withAdoptedDatabase } from '../databases/adopted-database';
import { withActiveStorage } from '../swarm/storage/active';
import {
  listServersWithoutArchive,
  listServersWithoutOffSiteVolume,
} from '../swarm/storage/archive-disk';
import { buildDesiredSwarmObjects } from '../swarm/services/desired';
import { buildDesiredEndpoints } from '../swarm/services/endpoints';
import { getRecordedImage } from '../swarm/services/image';
import { interpretRefusals } from '../swarm/services/image-refusals';
import { resolveJoinedNetworks } from '../swarm/services/joined-networks';
import { nodeAddresses, resolveNode } from '../model/node-selection';
import { findProxySubnet } from '../swarm/services/proxy-network';
import { findNewestTask, findTaskError } from '../swarm/services/tasks';
import { LastResult } from './last-result';

/**
 * The maximum age of a Swarm observation. If the last observation is older, the state of the Swarm
 * is treated as unknown.
 */
export const SWARM_STATE_MAX_AGE_MS = 60_000;

/** Builds the view of a cluster that has a state record. */
export function buildClusterView(situation: ClusterSnapshot, state: ClusterState): ClusterView {
  const { record, observation, nowMs } = situation;
  const observed = observation.swarm;
  const swarm =
    observed !== null && nowMs - observed.seenAtMs <= SWARM_STATE_MAX_AGE_MS ? observed : null;
  const version = getDataVersion(record, state);
  const active = withActiveStorage(
    withActiveMembers(withAdoptedDatabase(record.spec, state), state),
    state,
  );
  const replication = omitsDurability(record.spec)
    ? resolveReplication(record.spec, state, observed?.nodes)
    : active.replication;
  const spec = { ...withPostgresVersion(withActiveRetention(active, state), version), replication };
  let desired: DesiredSwarmState | null | undefined;
  const viewOf = (servers: readonly ServerView[]): ClusterView => ({
    situation,
    spec,
    generation: record.generation,
    state,
    swarm,
    // The desired Swarm objects are computed lazily, because most callers do not need them.
    get desired() {
      return (desired ??= desiredFor(situation, { spec: active, state, servers, swarm }));
    },
    servers,
    primary: servers.find((server) => server.name === state.primary) ?? null,
    nowMs,
  });
  const raw = viewOf(spec.servers.map((server) => serverView(situation, state, server, swarm)));
  return viewOf(raw.servers.map((each) => ({ ...each, report: interpretRefusals(each, raw) })));
}

function desiredFor(
  situation: ClusterSnapshot,
  view: Pick<ClusterView, 'spec' | 'state' | 'servers' | 'swarm'>,
): DesiredSwarmState | null {
  const { spec, state, servers } = view;
  const { fingerprints } = situation;
  // If this operator does not have the root key that the servers use, it cannot compute the correct
  // secrets and services.
  const isKnown =
    state.key === null || [fingerprints?.control, fingerprints?.next].includes(state.key);
  if (fingerprints === null || !isKnown) return null;
  const inputs = {
    uid: state.uid,
    image: getRecordedImage(state, situation.observation.swarm?.services ?? [], situation.image),
    nodeIds: Object.fromEntries(
      servers.flatMap((server) => (server.nodeId === null ? [] : [[server.name, server.nodeId]])),
    ),
    ports: Object.fromEntries(
      servers.map((each) => [each.name, choosePublishedPort(each, { ...view, situation })]),
    ),
    nodeNames: Object.fromEntries(
      servers.flatMap(({ name, nodeId }) => {
        const node = situation.observation.swarm?.nodes.find(({ id }) => id === nodeId);
        return node === undefined ? [] : [[name, nodeAddresses(node)]];
      }),
    ),
    ...(spec.endpoint?.nodes === undefined
      ? {}
      : { endpointNodes: endpointNodes(spec.endpoint.nodes, situation.observation.swarm) }),
    ...findImportSource(spec, state),
    formerImportNetworkId: situation.observation.swarm?.networks.find(
      ({ name }) => name === findFormerImportNetwork(state),
    )?.id,
    ...findProxySubnet(spec, situation.observation.swarm),
    joinedNetworks: resolveJoinedNetworks(spec, situation.observation.swarm).networks,
    withoutArchive: listServersWithoutArchive(situation, state, servers),
    withoutOffSiteVolume: listServersWithoutOffSiteVolume(situation, state, servers),
    fingerprints,
    first:
      state.systemIdentifier === null
        ? (findInitializingServer({ state, servers }) ?? spec.primary)
        : null,
  };
  const services = situation.observation.swarm?.services;
  return DESIRED.get(services ?? spec, [spec, inputs], () => ({
    ...buildDesiredSwarmObjects(spec, inputs),
    endpoints: buildDesiredEndpoints(spec, inputs, services),
  }));
}

const DESIRED = new LastResult<DesiredSwarmState>();

const UNKNOWN_NODE = { nodeId: null, nodeName: null, nodeProblem: null, nodeOutage: null };

function serverView(
  situation: ClusterSnapshot,
  state: ClusterState,
  spec: ServerSpec,
  swarm: ObservedSwarm | null,
): ServerView {
  const declared = situation.record.spec;
  const server = {
    name: spec.name,
    spec,
    isRemoved: !isDeclaredServer(declared, spec.name),
    ...reportFields(situation, spec.name),
    ...serviceFields(serviceName(declared.cluster, spec.name), swarm),
  };
  if (swarm === null) return { ...server, ...UNKNOWN_NODE };
  const dataNode = declared.sharedStorage === undefined ? findDataNode(server, state, swarm) : null;
  const { nodeId, nodeProblem } = chooseNode(server, dataNode, swarm);
  const node = swarm.nodes.find(({ id }) => id === nodeId);
  const nodeName = node?.hostname ?? null;
  return { ...server, nodeId, nodeName, nodeProblem, nodeOutage: getNodeOutage(node) };
}

function reportFields(
  { observation, nowMs, state }: ClusterSnapshot,
  server: string,
): Pick<ServerView, 'report' | 'lastReport' | 'lastSeenMs' | 'volume' | 'asPrimary' | 'asStandby'> {
  const observed = observation.reports[server];
  const isFresh = observed !== undefined && nowMs - observed.seenAtMs <= REPORT_MAX_AGE_MS;
  const lastReport =
    observed === undefined
      ? null
      : withoutSupersededEvidence(withoutUnsupportedFields(observed.report), state);
  const report = isFresh ? lastReport : null;
  const forgottenAtMs = observation.volumesForgottenAtMs?.[server] ?? -Infinity;
  // A server that is running on a restored copy counts as neither primary nor standby, because the
  // copy is isolated. The server regains its role once the restore has been accepted or undone.
  // The same applies to a server with the data of a different major version.
  const hasRole = report?.restored == null && !hasSupersededData(report, state);
  const postgres = hasRole ? report?.postgres : undefined;
  return {
    report,
    lastReport,
    lastSeenMs: observed?.seenAtMs ?? null,
    volume:
      observed !== undefined && observed.seenAtMs > forgottenAtMs ? (report?.volume ?? null) : null,
    asPrimary: postgres?.state === 'primary' ? postgres : null,
    asStandby: postgres?.state === 'standby' ? postgres : null,
  };
}

/** A server stays with its data for as long as that node can run it. */
function chooseNode(
  { spec, isRemoved, service }: Pick<ServerView, 'spec' | 'isRemoved' | 'service'>,
  dataNode: string | null,
  swarm: ObservedSwarm,
): Pick<ServerView, 'nodeId' | 'nodeProblem'> {
  if (isRemoved) return { nodeId: dataNode ?? readPlacement(service).nodeId, nodeProblem: null };
  const kept = dataNode !== null && canHostServer(dataNode, swarm) ? dataNode : null;
  const resolved = resolveNode(spec.node, swarm.nodes);
  return 'problem' in resolved
    ? { nodeId: kept, nodeProblem: resolved.problem }
    : { nodeId: kept ?? resolved.nodeId, nodeProblem: null };
}

function serviceFields(
  service: string,
  swarm: ObservedSwarm | null,
): Pick<ServerView, 'service' | 'task' | 'taskError'> {
  const tasks = swarm?.tasks.filter((task) => task.service === service) ?? [];
  return {
    service: swarm?.services.find(({ name }) => name === service) ?? null,
    task: findNewestTask(tasks),
    taskError: findTaskError(tasks),
  };
}
