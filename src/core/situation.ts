/**
 * Builds the cluster view against which rules are evaluated. For each server, the view combines the
 * spec, the state record and recent observations. Stale observations are filtered out here, so that
 * no rule can use them by mistake.
 */
import { buildDesiredSwarmObjects, resolveNode, type DesiredSwarmObjects } from './swarm/desired';
import { buildDesiredEndpoints, type DesiredEndpoints } from './swarm/endpoints';
import { findProxySubnet } from './swarm/proxy-network';
import { nodeAddresses } from './swarm/nodes';
import { getRecordedImage } from './swarm/image';
import {
  type ObservedNode,
  type ClusterObservation,
  type ObservedSwarm,
  type ObservedService,
  type ObservedTask,
} from './observation';
import {
  REPORT_MAX_AGE_MS,
  type PrimaryReport,
  type Report,
  type StandbyReport,
  type VolumeReport,
  type VolumeTag,
} from './protocol';
import { serviceName, type KeyFingerprints } from './names';
import { type NodeSelector, type ServerSpec, type Spec, type SpecRecord } from './spec/spec';
import { type ClusterState } from './state';
import { withActiveStorage } from './storage/active';
import { resolveJoinedNetworks } from './swarm/joined-networks';
import { findFormerImportNetwork, findImportSource } from './import/task';
import { hasSupersededData, withoutSupersededEvidence } from './major-upgrade/superseded-data';
import { getDataVersion, withPostgresVersion } from './major-upgrade/task';
import { listServersWithoutArchive } from './storage/archive-disk';
import { isDeclaredServer, withActiveMembers } from './membership/members';
import { canHostServer, findDataNode, readPlacement } from './membership/placement';
import { choosePublishedPort } from './membership/port-release';

/** All inputs of `decide`, including the time, IDs and key fingerprints. */
export interface ClusterSnapshot {
  readonly record: SpecRecord;
  /** The cluster's state record, or null if it has not been created yet. */
  readonly state: ClusterState | null;
  readonly observation: ClusterObservation;
  /** The current time on the monotonic clock that was used to timestamp the observations. */
  readonly nowMs: number;
  /** The wall-clock time, in ISO 8601. */
  readonly now: string;
  readonly leaderEpoch: number;
  /** A new random ID, used only when the state record is first created. */
  readonly newUid: string;
  /** The operator's own image, which new clusters use. */
  readonly image: string;
  /**
   * The fingerprints of the cluster's derived keys; null until the cluster's state record exists.
   */
  readonly fingerprints: KeyFingerprints | null;
}

export interface ClusterView {
  readonly situation: ClusterSnapshot;
  /**
   * The spec, with its servers, durability, storage locations and major version replaced by the
   * ones currently in use. For the declared values, see `situation.record`.
   */
  readonly spec: Spec;
  readonly generation: number;
  readonly state: ClusterState;
  /** The observed Swarm state, or null if there is no recent observation. */
  readonly swarm: ObservedSwarm | null;
  readonly desired: DesiredSwarmState | null;
  /** The servers, in spec order. */
  readonly servers: readonly ServerView[];
  /** The primary according to the state record. */
  readonly primary: ServerView | null;
  readonly nowMs: number;
}

export interface DesiredSwarmState extends DesiredSwarmObjects {
  /** The desired endpoints, or null if the spec declares none. */
  readonly endpoints: DesiredEndpoints | null;
}

export interface ServerView {
  readonly name: string;
  readonly spec: ServerSpec;
  /** Whether the server has been removed from the spec, and remains only while it is needed. */
  readonly isRemoved: boolean;
  /**
   * The node that holds the server's data, or else the declared node. Null if it is unresolved (see
   * `nodeProblem`).
   */
  readonly nodeId: string | null;
  readonly nodeName: string | null;
  readonly nodeProblem: string | null;
  /**
   * The latest report if it is fresh. Null means that the state is unknown, not that the server is
   * stopped.
   */
  readonly report: Report | null;
  readonly lastSeenMs: number | null;
  /** The latest report, regardless of age. It may no longer be accurate. */
  readonly lastReport: Report | null;
  readonly volume: VolumeReport | null;
  readonly asPrimary: PrimaryReport | null;
  readonly asStandby: StandbyReport | null;
  readonly service: ObservedService | null;
  /** The latest task of the server's service. */
  readonly task: ObservedTask | null;
  /** Docker's error message if Swarm cannot run the task. */
  readonly taskError: string | null;
}

/**
 * The maximum age of a Swarm observation. If the last observation is older, the state of the Swarm
 * is treated as unknown.
 */
export const SWARM_STATE_MAX_AGE_MS = 60_000;
/** How long a new operator leader waits for reports before it considers a server unresponsive. */
export const INITIAL_REPORT_GRACE_MS = 4_000;

/** Builds the view of a cluster that has a state record. */
export function buildClusterView(situation: ClusterSnapshot, state: ClusterState): ClusterView {
  const { record, observation, nowMs } = situation;
  const observed = observation.swarm;
  const swarm =
    observed !== null && nowMs - observed.seenAtMs <= SWARM_STATE_MAX_AGE_MS ? observed : null;
  const version = getDataVersion(record, state);
  const active = withActiveStorage(withActiveMembers(record.spec, state), state);
  const spec = withPostgresVersion(active, version);
  const servers = spec.servers.map((server) => serverView(situation, state, server, swarm));
  let desired: DesiredSwarmState | null | undefined;
  return {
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
  };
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
    state.key === undefined || [fingerprints?.control, fingerprints?.next].includes(state.key);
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
    fingerprints,
    first:
      state.systemIdentifier === null
        ? (findInitializingServer({ state, servers }) ?? spec.primary)
        : null,
  };
  return {
    ...buildDesiredSwarmObjects(spec, inputs),
    endpoints: buildDesiredEndpoints(spec, inputs, situation.observation.swarm?.services),
  };
}

export const endpointNodes = (
  selectors: readonly NodeSelector[],
  swarm: ObservedSwarm | null,
): readonly ObservedNode[] =>
  selectors.flatMap((selector) => {
    const found = resolveNode(selector, swarm?.nodes ?? []);
    return 'problem' in found ? [] : (swarm?.nodes ?? []).filter(({ id }) => id === found.nodeId);
  });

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
  if (swarm === null) return { ...server, nodeId: null, nodeName: null, nodeProblem: null };
  const dataNode = declared.sharedStorage === undefined ? findDataNode(server, state, swarm) : null;
  const { nodeId, nodeProblem } = chooseNode(server, dataNode, swarm);
  const nodeName = swarm.nodes.find(({ id }) => id === nodeId)?.hostname ?? null;
  return { ...server, nodeId, nodeName, nodeProblem };
}

function reportFields(
  { observation, nowMs, state }: ClusterSnapshot,
  server: string,
): Pick<ServerView, 'report' | 'lastReport' | 'lastSeenMs' | 'volume' | 'asPrimary' | 'asStandby'> {
  const observed = observation.reports[server];
  const isFresh = observed !== undefined && nowMs - observed.seenAtMs <= REPORT_MAX_AGE_MS;
  const lastReport =
    observed === undefined ? null : withoutSupersededEvidence(observed.report, state);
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
    task: newest(tasks),
    taskError: findTaskError(tasks),
  };
}

function newest(tasks: readonly ObservedTask[]): ObservedTask | null {
  return tasks.toSorted((a, b) => a.createdAt.localeCompare(b.createdAt)).at(-1) ?? null;
}

/** Returns the most recent task error, or null if the newest task is running. */
export function findTaskError(tasks: readonly ObservedTask[]): string | null {
  const latest = newest(tasks);
  if (latest === null || latest.state === 'running') return null;
  return latest.error ?? newest(tasks.filter(({ error }) => error !== null))?.error ?? null;
}

/**
 * Whether the primary reports the standby as streaming and the standby reports that it is running.
 */
export function isStreaming(server: ServerView, view: ClusterView): boolean {
  const stream = view.primary?.asPrimary?.standbys.find((row) => row.server === server.name);
  return server.asStandby !== null && stream?.state === 'streaming';
}

/**
 * The server that is being initialized. Returns null if that server has been removed from the spec,
 * so that a different server can be chosen.
 */
export const findInitializingServer = ({
  state: { initialising },
  servers,
}: Pick<ClusterView, 'state' | 'servers'>): string | null =>
  servers.some(({ name }) => name === initialising) ? initialising : null;

/**
 * Whether this operator has been the leader long enough for every healthy server to have reported
 * to it.
 */
export function hasReportGracePeriodElapsed(view: ClusterView): boolean {
  return view.nowMs - view.situation.observation.leadingSinceMs > INITIAL_REPORT_GRACE_MS;
}

/**
 * Returns the ownership tag stored on the server's data volume. Returns null if the volume is
 * empty, contains unrecognized files, is unusable, or has not been inspected yet.
 */
export const getServerVolumeTag = (server: ServerView): VolumeTag | null =>
  server.volume?.kind === 'tagged' ? server.volume.tag : null;
