/**
 * The operator's API on the control network, used by instance managers and other operators. Each
 * message is signed with the corresponding cluster's key. No information is disclosed to
 * unauthenticated clients.
 */
import { type Server } from 'node:http';
import { OperatingError } from '../../core/base/errors';
import {
  ASSIGNMENT_POLL_TIMEOUT_MS,
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../../core/model/protocol';
import { createTimeoutSignal } from '../timeout';
import {
  NOT_LEADER,
  jsonResponse,
  logRequestFailure,
  parseJsonBody,
  errorResponse,
  type JsonResponse,
} from './json-http';
import { dispatchRequest, isLocalRoute, type ApiRoute } from './routes';
import {
  type SignedServerPorts,
  createSignedServer,
  type AuthenticatedRequest,
} from './signed-server';
import { decodeReport, encodeHeartbeatResponse } from './codec';

/**
 * The identity used in place of a cluster name when one operator forwards a CLI request to another.
 */
export const OPERATOR_IDENTITY = '*';
/** Path prefix of forwarded requests. */
export const FORWARDED_PATH_PREFIX = '/v1/cli';

export const HEARTBEAT_API_PATH = '/v1/heartbeat';
export const ASSIGNMENT_WATCH_API_PATH = '/v1/watch';

export interface AssignmentPollRequest {
  readonly server: string;
  readonly digest: string;
  /** The random ID that the instance manager generated at startup, if the request includes it. */
  readonly bootId?: string;
}

/** The keys are a cluster's control keys, or the operators' keys for `*`. */
export interface ControlServerPorts extends Omit<SignedServerPorts, 'handle' | 'componentName'> {
  readonly onReport: (report: Report) => HeartbeatResponse | NotLeaderResponse;
  /** Returns a redirect to the leader, or null if this operator is the leader. */
  readonly notLeader: () => NotLeaderResponse | null;
  /**
   * Resolves when the digest of the server's assignment (the hex-encoded SHA-256 hash of its JSON)
   * changes. The result is the new assignment, or null if the instance manager must request it.
   */
  readonly waitForChange: (
    cluster: string,
    request: AssignmentPollRequest,
    signal: AbortSignal,
  ) => Promise<HeartbeatResponse | null>;
  /** Routes for CLI requests forwarded by other operators. */
  readonly routes: readonly ApiRoute[];
}

/** Creates the server. The caller must call `listen`. */
export function createControlServer(ports: ControlServerPorts): Server {
  return createSignedServer({
    ...ports,
    handle: (request) => handleSignedRequest(ports, request),
    componentName: 'operator',
  });
}

async function handleSignedRequest(
  ports: ControlServerPorts,
  request: AuthenticatedRequest,
): Promise<JsonResponse> {
  if (request.cluster === OPERATOR_IDENTITY) return await handleForwardedRequest(ports, request);
  if (request.path === HEARTBEAT_API_PATH) return handleReport(ports, request);
  if (request.path === ASSIGNMENT_WATCH_API_PATH) return await handleWatch(ports, request);
  return errorResponse(
    404,
    'UnknownQuestion',
    `The operator does not support the path ${request.path}.`,
  );
}

function handleReport(
  ports: ControlServerPorts,
  { cluster, body }: AuthenticatedRequest,
): JsonResponse {
  const report = decodeReport(parseJsonBody(body));
  requireSameCluster(cluster, report);
  const answer = ports.onReport(report);
  return jsonResponse(encodeHeartbeatResponse(answer), 'notLeader' in answer ? NOT_LEADER : 200);
}

async function handleWatch(
  ports: ControlServerPorts,
  { cluster, body, signal }: AuthenticatedRequest,
): Promise<JsonResponse> {
  const payload = parseJsonBody(body) as { readonly cluster: string } & AssignmentPollRequest;
  requireSameCluster(cluster, payload);
  const redirect = ports.notLeader();
  if (redirect !== null) return jsonResponse(redirect, NOT_LEADER);

  const ended = createTimeoutSignal(ASSIGNMENT_POLL_TIMEOUT_MS, signal);
  const answer = await ports.waitForChange(cluster, payload, ended);
  return jsonResponse(encodeHeartbeatResponse(answer) ?? {});
}

/** Prevents a request signed with one cluster's key from accessing another cluster. */
function requireSameCluster(cluster: string, payload: { readonly cluster: string } | null): void {
  if (payload?.cluster === cluster) return;
  const text = `The request is signed with the key for cluster ${cluster} but refers to a different cluster.`;
  throw new OperatingError('refused', 'ForeignCluster', text);
}

async function handleForwardedRequest(
  ports: ControlServerPorts,
  { path, body }: AuthenticatedRequest,
): Promise<JsonResponse> {
  const inner = path.startsWith(`${FORWARDED_PATH_PREFIX}/`)
    ? path.slice(FORWARDED_PATH_PREFIX.length)
    : path;
  const redirect = isLocalRoute(ports.routes, inner) ? null : ports.notLeader();
  if (redirect !== null) return jsonResponse(redirect, NOT_LEADER);
  const payload = parseJsonBody(body) as { method: string; body: unknown };
  return dispatchRequest(ports.routes, { ...payload, path: inner }, (error) =>
    logRequestFailure(ports.log, inner, error),
  );
}
