/**
 * The operator's API for the CLI, served on a Unix socket in the operator's container. Any user who
 * can run `docker exec` in that container has access. An operator that is not the leader forwards
 * requests to the leader.
 */
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { dirname } from 'node:path';
import { errorMessage } from '../../core/base/errors';
import { OPERATOR_SOCKET } from '../../core/base/names';
import { type NotLeaderResponse } from '../../core/model/protocol';
import { type Log } from '../log';
import {
  NOT_LEADER,
  withErrorHandling,
  errorToResponse,
  logRequestFailure,
  parseJsonBody,
  readRequestBody,
  errorResponse,
  sendJson,
  type JsonResponse,
} from './json-http';
import { parseHostPort } from './operator-directory';
import { dispatchRequest, isLocalRoute, type ApiRequest, type ApiRoute } from './routes';
import { OPERATOR_IDENTITY, FORWARDED_PATH_PREFIX } from './server';
import { SignedHttpClient } from './signed-client';
import { type SigningKeys } from './signing';

const FORWARD_TIMEOUT_MS = 4_000;
/** The largest response is a cluster's event history, which has up to 8 MB on each operator. */
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

export interface LocalServerPorts {
  readonly routes: readonly ApiRoute[];
  /** Returns a redirect to the leader, or null if this operator is the leader. */
  readonly notLeader: () => NotLeaderResponse | null;
  /** Returns the key shared by all operators, or null if the root key is not available yet. */
  readonly operatorKey: () => SigningKeys | null;
  /** Returns known reasons why the leader might be unreachable, as sentences. */
  readonly networkProblems?: () => readonly string[];
  readonly log: Log;
}

/** Creates the socket's directory and resolves once the server is listening. */
export function startLocalApiServer(
  ports: LocalServerPorts,
  socket: string = OPERATOR_SOCKET,
): Promise<Server> {
  const ask = createLeaderDispatcher(ports);
  const server = createServer(
    withErrorHandling(ports.log, async (request, response) => {
      const { method = '', url: path = '' } = request;
      const body = parseJsonBody(await readRequestBody(request));
      sendJson(response, await ask({ method, path, body }));
    }),
  );
  mkdirSync(dirname(socket), { recursive: true });
  // Remove any stale socket left by a previous operator process.
  rmSync(socket, { force: true });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(socket, () => {
      chmodSync(socket, 0o600);
      resolve(server);
    });
  });
}

/**
 * Creates a function that handles a request locally if this operator is the leader, and otherwise
 * forwards it to the leader. The function never rejects.
 */
export const createLeaderDispatcher =
  (ports: LocalServerPorts) =>
  async (apiRequest: ApiRequest): Promise<JsonResponse> => {
    try {
      const redirect = isLocalRoute(ports.routes, apiRequest.path) ? null : ports.notLeader();
      if (redirect !== null) return await forwardToLeader(ports, redirect, apiRequest);
      return await dispatchRequest(ports.routes, apiRequest, (error) => {
        logRequestFailure(ports.log, apiRequest.path, error);
      });
    } catch (error) {
      logRequestFailure(ports.log, apiRequest.path, error);
      return errorToResponse(error);
    }
  };

/** Sends a request to another operator. Only the leader answers routes that are not local. */
export async function askOperator(
  key: SigningKeys,
  address: string,
  { method, path, body }: ApiRequest,
  timeoutMs: number,
): Promise<JsonResponse> {
  const exchange = new SignedHttpClient(OPERATOR_IDENTITY, key);
  try {
    return await exchange.request(parseHostPort(address, 0), {
      path: `${FORWARDED_PATH_PREFIX}${path}`,
      body: JSON.stringify({ method, body }),
      timeoutMs,
      answerBytesMax: RESPONSE_BYTES_MAX,
    });
  } finally {
    exchange.close();
  }
}

async function forwardToLeader(
  ports: LocalServerPorts,
  { leader }: NotLeaderResponse,
  request: ApiRequest,
): Promise<JsonResponse> {
  const key = ports.operatorKey();
  if (leader === null || key === null) return NO_LEADER_RESPONSE;
  try {
    const answer = await askOperator(key, leader, request, FORWARD_TIMEOUT_MS);
    return answer.status === NOT_LEADER ? NO_LEADER_RESPONSE : answer;
  } catch (error) {
    const problems = ports.networkProblems?.() ?? [];
    const hint =
      problems.length > 0
        ? `${problems.join(' ')} The clusters may still be running; try another manager.`
        : 'If it has failed, another operator will take over within 10 s.';
    const text = `Could not reach the operator leader at ${leader}: ${errorMessage(error)}. ${hint}`;
    return errorResponse(503, 'LeaderSilent', text);
  }
}

const NO_LEADER_RESPONSE = errorResponse(
  503,
  'NoLeader',
  'There is currently no operator leader. Electing a new leader can take up to 20 s after a manager fails. If the problem persists, run: docker service ps pgswarm_operator',
);
