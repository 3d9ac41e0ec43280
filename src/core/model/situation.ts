/** The inputs of a decision, the cluster view that `build-view.ts` derives from them, and its queries. */
import { resolveNode } from './node-selection';
import {
  type ObservedNode,
  type ClusterObservation,
  type ObservedSwarm,
  type ObservedService,
  type ObservedTask,
} from './observation';
import {
  type PrimaryReport,
  type Report,
  type StandbyReport,
  type VolumeReport,
  type VolumeTag,
} from './protocol';
import { type KeyFingerprints } from '../base/names';
import { type NodeSelector, type ServerSpec, type Spec, type SpecRecord } from './spec/spec';
import { type ClusterState } from './state';
import { type DesiredSwarmObjects, type DesiredEndpoints } from './steps';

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
   * The spec, with its servers, durability, storage locations, retention and major version replaced by
   * the ones currently in use. For the declared values, see `situation.record`.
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
  readonly nodeOutage: NodeOutage | null;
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

/** Why a node runs no containers. Swarm declares an unreachable node down after about 30 seconds. */
export type NodeOutage = 'down' | 'drained' | 'unreachable';

export function getNodeOutage(node: ObservedNode | undefined): NodeOutage | null {
  if (node?.state === 'down') return 'down';
  if (node?.availability === 'drain') return 'drained';
  return node === undefined || node.state === 'ready' ? null : 'unreachable';
}

/** Describes a server that has no recent report. */
export const describeSilence = ({ name, nodeName, nodeOutage }: ServerView): string =>
  `${name} is not responding${nodeOutage === null ? '' : ` because node ${nodeName ?? ''} is ${nodeOutage}`}`;

/** How long a new operator leader waits for reports before it considers a server unresponsive. */
export const INITIAL_REPORT_GRACE_MS = 4_000;

export const endpointNodes = (
  selectors: readonly NodeSelector[],
  swarm: ObservedSwarm | null,
): readonly ObservedNode[] =>
  selectors.flatMap((selector) => {
    const found = resolveNode(selector, swarm?.nodes ?? []);
    return 'problem' in found ? [] : (swarm?.nodes ?? []).filter(({ id }) => id === found.nodeId);
  });

/**
 * Whether the primary reports the standby as streaming and the standby reports that it is running.
 */
export function isStreaming(server: ServerView, view: ClusterView): boolean {
  const stream = view.primary?.asPrimary?.standbys.find((row) => row.server === server.name);
  return server.asStandby !== null && stream?.state === 'streaming';
}

/** Such a server cannot answer a roll call, because it must wait for `ttlMs` after each start. */
export const keepsRestarting = ({ name }: ServerView, { situation }: ClusterView): boolean =>
  (situation.observation.reports[name]?.restarts ?? 0) >= 3;

/**
 * The server that is being initialized. Returns null if that server has been removed from the spec,
 * so that a different server can be chosen.
 */
export const findInitializingServer = ({
  state: { initializingServer },
  servers,
}: Pick<ClusterView, 'state' | 'servers'>): string | null =>
  servers.some(({ name }) => name === initializingServer) ? initializingServer : null;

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
