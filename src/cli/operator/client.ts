/**
 * Client for the operator leader. Each operator listens on a Unix socket in its container and
 * forwards requests to the leader. The socket is reached through `docker exec`, which restricts
 * access to users of a manager's Docker daemon.
 */
import { type ServerClients } from '../../core/swarm/endpoint/clients';
import { existsSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { type Duplex } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import { text as readText } from 'node:stream/consumers';
import { createTimeoutSignal } from '../../adapters/timeout';
import { errorMessage, OperatingError, nullOnErrorCode } from '../../core/base/errors';
import { type HistoryEntry } from '../../core/reconcile/history';
import { OPERATOR_SOCKET } from '../../core/base/names';
import { type ClusterStatusResponse } from '../../operator/operator';
import { type WebUiAccess } from '../../operator/page';
import { type Credentials, type OperatorClient } from '../ports';
import { type GitPollStatus } from '../../core/reconcile/git/poll';
import { type TestResult } from '../../operator/notifications/notifier';
import { type OverlayFault } from '../../core/reporting/doctor/overlay-faults';
import { type ServerActivity } from '../../core/model/protocol';
import { type Reason } from '../../core/base/reasons';
import { decodeObservation } from '../../adapters/control/codec';

/**
 * Timeout for operator requests. A response normally arrives within milliseconds if there is an
 * operator leader.
 */
const RESPONSE_TIMEOUT_MS = 5_000;

const SOCAT = ['socat', '-', `UNIX-CONNECT:${OPERATOR_SOCKET}`];

type Tunnel = (command: readonly string[]) => Promise<Duplex>;

/**
 * Creates an operator client. `tunnel` runs a command in the operator's container and returns a
 * stream connected to that command.
 */
export function createOperatorClient(tunnel: Tunnel): OperatorClient {
  const dial = (): Promise<Duplex> =>
    existsSync(OPERATOR_SOCKET) ? Promise.resolve(connect(OPERATOR_SOCKET)) : tunnel(SOCAT);
  const get = async (path: string): Promise<unknown> => getJson(await dial(), path);
  const getOfCluster = (...segments: readonly string[]): Promise<unknown> =>
    get(`/v1/clusters/${segments.map(encodeURIComponent).join('/')}`);
  return {
    cluster: async (name) => {
      const sent = (await getOfCluster(name)) as ClusterStatusResponse;
      return { ...sent, observation: decodeObservation(sent.observation) };
    },
    history: async (name, since) =>
      (await getOfCluster(name, 'history', since ?? 'ever')) as readonly HistoryEntry[],
    recordings: async (name) => {
      const packed = await getOfCluster(name, 'recordings');
      return (packed as readonly string[]).map(unpackRecording);
    },
    credentials: async (name, role) =>
      (await getOfCluster(
        name,
        'credentials',
        ...(role === undefined ? [] : [role]),
      )) as Credentials,
    superuser: async (name, by) => (await getOfCluster(name, 'superuser', by)) as Credentials,
    activity: async (name, server) =>
      (await getOfCluster(name, 'activity', server)) as ServerActivity,
    clients: async (name, server) => (await getOfCluster(name, 'clients', server)) as ServerClients,
    authority: async (name) => {
      const answer = await getOfCluster(name, 'authority');
      return (answer as { readonly pem: string }).pem;
    },
    nextRootKey: async () => ((await get('/v1/next-root-key')) as { readonly id: string }).id,
    version: async () => {
      // An operator may be too old to have the route.
      const answer = await get('/v1/version').catch(nullOnErrorCode('UnknownQuestion'));
      return answer === null ? null : (answer as { readonly version: string }).version;
    },
    git: async () => ((await get('/v1/git')) as { readonly git: GitPollStatus | null }).git,
    overlayFaults: async () =>
      ((await get('/v1/overlay')) as { readonly faults: readonly OverlayFault[] }).faults,
    page: async () => (await get('/v1/page')) as WebUiAccess,
    connectToPage: (port) => tunnel(['socat', '-', `TCP:127.0.0.1:${port}`]),
    testNotifications: async () => (await get('/v1/notifications/test')) as readonly TestResult[],
  };
}

const unpackRecording = (packed: string): unknown =>
  JSON.parse(gunzipSync(Buffer.from(packed, 'base64')).toString());

/** Sends one GET request over a dedicated connection, then closes the connection. */
export async function getJson(connection: Duplex, path: string): Promise<unknown> {
  let status: number;
  let text: string;
  try {
    const response = await sendRequest(connection, path);
    status = response.statusCode ?? 0;
    text = await readText(response);
  } catch (error) {
    const sentence = `Could not reach the operator: ${describeRequestError(error)}. See: docker service ps pgswarm_operator`;
    throw new OperatingError('transient', 'OperatorSilent', sentence, error);
  } finally {
    connection.destroy();
  }
  return parseResponse(status, text);
}

function sendRequest(connection: Duplex, path: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const signal = createTimeoutSignal(RESPONSE_TIMEOUT_MS);
    const headers = { host: 'operator', connection: 'close' };
    request({ createConnection: () => connection, path, headers, signal }, resolve)
      .once('error', reject)
      .end();
  });
}

const NOT_LISTENING =
  /socat\[\d+\] E connect\(.*\): (No such file or directory|Connection refused)/;

function describeRequestError(error: unknown): string {
  if (error instanceof Error && error.name === 'AbortError') {
    return `timed out after ${RESPONSE_TIMEOUT_MS / 1000} s`;
  }
  // Docker writes its own error to the stream if the container stops while the command starts.
  const { code } = error as { readonly code?: unknown };
  if (typeof code === 'string' && code.startsWith('HPE_')) {
    return 'its container did not answer and may be restarting';
  }
  const message = errorMessage(error);
  return NOT_LISTENING.test(message) ? 'it is not listening and may be restarting' : message;
}

function parseResponse(status: number, text: string): unknown {
  const isSuccess = status >= 200 && status < 300;
  try {
    const answer = JSON.parse(text) as { readonly message?: string; readonly code?: Reason };
    if (isSuccess) return answer;
    const kind = status < 500 ? 'refused' : 'transient';
    throw new OperatingError(kind, answer.code ?? 'OperatorError', answer.message ?? text);
  } catch (error) {
    if (error instanceof OperatingError) throw error;
    const sentence = `The operator returned invalid JSON (HTTP status ${status}). Check that the operator and the CLI are the same version.`;
    throw new OperatingError('refused', 'OperatorError', sentence, error);
  }
}
