/**
 * HTTP server for signed requests, used for the operator's control API and the instance manager's
 * peer API. Unauthenticated clients get no information, not even which paths exist.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type Log } from '../log';
import { pipeline } from 'node:stream/promises';
import { enablePskTls, PLAINTEXT_QUERY_PATH, UPGRADE_REQUIRED } from './encryption';
import { limitConnections, type ConnectionLimits } from './connection-limits';
import {
  withErrorHandling,
  errorToResponse,
  logRequestFailure,
  readRequestBody,
  errorResponse,
  sendJson,
  type JsonResponse,
  type FileResponse,
} from './json-http';
import {
  toKeyList,
  FILE_METADATA_HEADER,
  CLUSTER_HEADER,
  signatureMatches,
  type SigningKeys,
  NONCE_HEADER,
  signResponse,
  SIGNATURE_HEADER,
  signRequest,
} from './signing';

/** A request with a verified signature. */
export interface AuthenticatedRequest {
  /** The identity whose key signed the request. */
  readonly cluster: string;
  readonly path: string;
  readonly body: string;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

export interface SignedServerPorts {
  /** Returns the cluster's keys, or null if it has none. */
  readonly keyOf: (cluster: string) => Promise<SigningKeys | null>;
  /** A synchronous variant of `keyOf` that returns null if the key is not already in memory. */
  readonly knownKeyOf: (cluster: string) => SigningKeys | null;
  /**
   * Handles an authenticated request. If the handler throws an OperatingError, its message is sent
   * to the client. Other errors are only logged.
   */
  readonly handle: (
    request: AuthenticatedRequest,
  ) => JsonResponse | FileResponse | Promise<JsonResponse | FileResponse>;
  /** Component name for error messages: `operator` or `instance manager`. */
  readonly componentName: string;
  readonly log: Log;
}

/** Shared by all requests, because creating an error with its stack trace is expensive. */
const CLOSED = new DOMException('This operation was aborted', 'AbortError');
const UNAUTHORIZED = 401;
/**
 * The keep-alive timeout is longer than the interval between requests, so that clients can reuse
 * their connections.
 */
const KEEP_ALIVE_MS = 60_000;
/**
 * The connection limits are sized for hundreds of clusters, with two or three connections per
 * server.
 */
const LIMITS: ConnectionLimits = { all: 10_000, perAddress: 128 };

/** Creates the server. The caller must call `listen`. */
export function createSignedServer(ports: SignedServerPorts): Server {
  const answer = withErrorHandling(
    ports.log,
    (request, response) => serve(ports, request, response),
    // The request is not authenticated yet, so the response is unsigned and has no details.
    () => BAD_REQUEST_RESPONSE,
  );
  const server = createServer({ keepAliveTimeout: KEEP_ALIVE_MS }, answer);
  return limitConnections(enablePskTls(server, ports.knownKeyOf), LIMITS);
}

async function serve(
  ports: SignedServerPorts,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const disconnected = new AbortController();
  response.once('close', () => disconnected.abort(CLOSED));
  const cluster = getHeader(request, CLUSTER_HEADER);
  const nonce = getHeader(request, NONCE_HEADER);
  const { method = '', url: path = '' } = request;
  const signature = getHeader(request, SIGNATURE_HEADER);
  const keys = toKeyList(signature === '' ? null : await ports.keyOf(cluster));
  if (keys.length === 0) {
    // Close the connection because the request body is left unread.
    sendJson(response, UNAUTHORIZED_RESPONSE, { connection: 'close' });
    return;
  }
  const body = await readRequestBody(request);
  const key = keys.find((each) =>
    signatureMatches(signRequest(each, { method, path, nonce, body }), signature),
  );
  if (key === undefined) {
    sendJson(response, UNAUTHORIZED_RESPONSE);
    return;
  }
  const answer = await handleAuthenticated(ports, {
    cluster,
    path,
    body,
    signal: disconnected.signal,
  });
  const headers = { [SIGNATURE_HEADER]: signResponse(key, nonce, answer.status, answer.body) };
  if ('content' in answer) await sendFile(response, answer, headers);
  else sendJson(response, answer, headers);
}

async function sendFile(
  response: ServerResponse,
  { status, body, content }: FileResponse,
  headers: Readonly<Record<string, string>>,
): Promise<void> {
  response.writeHead(status, {
    'content-type': 'application/octet-stream',
    ...(content.bytes === undefined ? {} : { 'content-length': content.bytes }),
    [FILE_METADATA_HEADER]: body,
    ...headers,
  });
  // If the client has disconnected, `pipeline` destroys the stream, which closes the file.
  await pipeline(content.stream, response);
}

/**
 * The same response is sent for an unknown cluster and an invalid key, so that clients cannot
 * discover cluster names.
 */
const UNAUTHORIZED_RESPONSE = errorResponse(
  UNAUTHORIZED,
  'NotSigned',
  "The request is not signed with the cluster's key.",
);
const BAD_REQUEST_RESPONSE = errorResponse(400, 'Unreadable', 'Could not read the request.');

const getHeader = (request: IncomingMessage, name: string): string => {
  const value = request.headers[name];
  return typeof value === 'string' ? value : '';
};

async function handleAuthenticated(
  ports: SignedServerPorts,
  request: AuthenticatedRequest,
): Promise<JsonResponse | FileResponse> {
  if (request.path === PLAINTEXT_QUERY_PATH) {
    return errorResponse(UPGRADE_REQUIRED, 'TlsRequired', 'Send the request with TLS.');
  }
  try {
    return await ports.handle(request);
  } catch (error) {
    logRequestFailure(ports.log, request.path, error);
    return errorToResponse(error, ports.componentName);
  }
}
