/**
 * Determines the node and port that each server uses now. They differ from the declared ones while a
 * change would separate a server from its data, or would take a port that is still in use.
 */
import { POSTGRES_PORT } from '../../base/names';
import {
  type ObservedNode,
  type ObservedService,
  type ObservedSwarm,
} from '../../model/observation';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { resolveNode } from '../../model/node-selection';
import { publishesServerPorts } from '../../model/spec/published-ports';

export interface Placement {
  readonly nodeId: string | null;
  /** Null if the service publishes no port for PostgreSQL. */
  readonly port: number | null;
}

/** A manual edit can remove any of these fields. */
interface PlacementFields {
  readonly TaskTemplate?: { readonly Placement?: { readonly Constraints?: readonly string[] } };
  readonly EndpointSpec?: {
    readonly Ports?: readonly { readonly TargetPort?: number; readonly PublishedPort?: number }[];
  };
}

const NODE_CONSTRAINT = 'node.id==';

export function readPlacement(service: ObservedService | null): Placement {
  const { TaskTemplate, EndpointSpec } = (service?.spec ?? {}) as PlacementFields;
  const constraint = TaskTemplate?.Placement?.Constraints?.find((each) =>
    each.startsWith(NODE_CONSTRAINT),
  );
  const published = EndpointSpec?.Ports?.find(({ TargetPort }) => TargetPort === POSTGRES_PORT);
  return {
    nodeId: constraint?.slice(NODE_CONSTRAINT.length) ?? null,
    port: published?.PublishedPort ?? null,
  };
}

// ── nodes ────────────────────────────────────────────────────────────────────────────────────

type ObservedServer = Pick<ServerView, 'name' | 'report' | 'volume' | 'service'>;

/** The node of the container that sent the server's report; null if unknown. */
function findReportingNode(
  { report, service }: ObservedServer,
  swarm: ObservedSwarm | null,
): string | null {
  if (report === null) return null;
  if (report.taskId === null) return readPlacement(service).nodeId;
  return swarm?.tasks.find(({ id }) => id === report.taskId)?.nodeId ?? null;
}

/** The node on which the server's registered data volume was last seen; null if there is none. */
export function findDataNode(
  server: ObservedServer,
  { volumes }: ClusterState,
  swarm: ObservedSwarm | null,
): string | null {
  const { name, volume } = server;
  const registered = volumes[name];
  if (registered === undefined) return null;
  const isReported = volume?.kind === 'tagged' && volume.tag.volumeId === registered.volumeId;
  return (isReported ? findReportingNode(server, swarm) : null) ?? registered.nodeId ?? null;
}

/** A node's state is `unknown` for a while after each Swarm election, which is no reason to move. */
export function canHostServer(nodeId: string, { nodes }: ObservedSwarm): boolean {
  const node = nodes.find(({ id }) => id === nodeId);
  return node !== undefined && node.state !== 'down' && node.availability !== 'drain';
}

/** The server's declared node, if the server is kept on a different one; otherwise null. */
export function findPendingNode(
  { spec, nodeId, isRemoved }: ServerView,
  { swarm }: ClusterView,
): ObservedNode | null {
  if (isRemoved || swarm === null) return null;
  const declared = resolveNode(spec.node, swarm.nodes);
  if ('problem' in declared || declared.nodeId === nodeId) return null;
  return swarm.nodes.find(({ id }) => id === declared.nodeId) ?? null;
}

/** Whether the server's service or container is still on a node that the server is to leave. */
export const isChangingNode = (server: ServerView, { swarm }: ClusterView): boolean =>
  server.nodeId !== null &&
  [readPlacement(server.service).nodeId, findReportingNode(server, swarm)].some(
    (nodeId) => nodeId !== null && nodeId !== server.nodeId,
  );

/**
 * Whether the server's report describes the node that it is to use. The last report from a removed
 * service stays fresh for a few seconds, but Swarm no longer lists its task.
 */
export const isReportingFromItsNode = (server: ServerView, view: ClusterView): boolean =>
  !isChangingNode(server, view) &&
  (server.report?.taskId == null || findReportingNode(server, view.swarm) !== null);

// ── ports ────────────────────────────────────────────────────────────────────────────────────

export type PortView = Pick<ClusterView, 'servers' | 'swarm' | 'situation' | 'state'>;

/** The port that the server's service publishes on the server's node; null if there is none. */
export function getPublishedPort({ service, nodeId }: ServerView): number | null {
  const placement = readPlacement(service);
  return placement.nodeId === nodeId ? placement.port : null;
}

/** Finds another service of the cluster that publishes the port that this server is to use. */
export function findPortHolder(
  server: ServerView,
  { swarm, situation }: PortView,
): ObservedService | null {
  if (!publishesServerPorts(situation.record.spec)) return null;
  const { nodeId, spec, isRemoved } = server;
  if (isRemoved || nodeId === null || getPublishedPort(server) === spec.port) return null;
  const isHolder = (service: ObservedService): boolean => {
    const placement = readPlacement(service);
    return placement.nodeId === nodeId && placement.port === spec.port;
  };
  return swarm?.services.find(isHolder) ?? null;
}

/** Finds the server that is waiting for this server's port. */
export const findPortSuccessor = (
  { service }: ServerView,
  view: PortView,
): ServerView | undefined =>
  view.servers.find((other) => service !== null && findPortHolder(other, view) === service);
