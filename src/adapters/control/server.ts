/**
 * The operator's API on the control network, used by instance managers and other operators. Each
 * message is signed with the key of the cluster it concerns. Unauthenticated clients get no
 * information.
 */
import { type Server } from 'node:http';
import { OperatingError } from '../../core/errors';
import {
  WATCH_TIMEOUT_MS,
  type HeartbeatAnswer,
  type NotLeader,
  type Report,
} from '../../core/protocol';
import { type Log } from '../log';
import { timeLimit } from '../time-limit';
import { answerOf, noteFailure, parseBody, refusalOf, type Answer } from './json-http';
import { answerQuestion, type Route } from './routes';
import { type Keys } from './signing';
import { createSignedServer, type GenuineRequest } from './signed-server';

/** Replaces the cluster name when one operator forwards a CLI request to another. */
export const OPERATORS = '*';
/** Path prefix of forwarded requests. */
export const PASSED_ON = '/v1/cli';

export const HEARTBEAT_PATH = '/v1/heartbeat';
export const WATCH_PATH = '/v1/watch';

const NOT_LEADER = 421;

export interface WatchRequest {
  readonly server: string;
  readonly digest: string;
  /** Boot id of the requesting instance manager, if it sent one. */
  readonly bootId?: string;
}

export interface ControlPorts {
  /** Returns a cluster's control key, the operators' key for `*`, or null if there is no key. */
  readonly keyOf: (cluster: string) => Promise<Keys | null>;
  /** Synchronous variant of `keyOf`. Also returns null if the key would require a lookup. */
  readonly knownKeyOf: (cluster: string) => Keys | null;
  readonly onReport: (report: Report) => HeartbeatAnswer | NotLeader;
  /** Returns a redirect to the leader, or null if this operator is the leader. */
  readonly notLeader: () => NotLeader | null;
  /**
   * Resolves when the digest of the server's assignment (hex SHA-256 of its JSON) changes. The
   * result is the new assignment, or null if the instance manager must request it.
   */
  readonly waitForChange: (
    cluster: string,
    request: WatchRequest,
    signal: AbortSignal,
  ) => Promise<HeartbeatAnswer | null>;
  /** Routes for CLI requests forwarded by other operators. */
  readonly routes: readonly Route[];
  readonly log: Log;
}

/** Creates the server. The caller must call `listen`. */
export function createControlServer(ports: ControlPorts): Server {
  return createSignedServer({
    keyOf: ports.keyOf,
    knownKeyOf: ports.knownKeyOf,
    answer: (request) => answerSigned(ports, request),
    who: 'operator',
    log: ports.log,
  });
}

async function answerSigned(ports: ControlPorts, request: GenuineRequest): Promise<Answer> {
  if (request.cluster === OPERATORS) return await answerPassedOn(ports, request);
  if (request.path === HEARTBEAT_PATH) return answerReport(ports, request);
  if (request.path === WATCH_PATH) return await answerWatch(ports, request);
  return refusalOf(
    404,
    'UnknownQuestion',
    `The operator does not support the path ${request.path}.`,
  );
}

function answerReport(ports: ControlPorts, { cluster, body }: GenuineRequest): Answer {
  const report = parseBody(body) as Report;
  requireOwn(cluster, report);
  const answer = ports.onReport(report);
  return answerOf(answer, 'notLeader' in answer ? NOT_LEADER : 200);
}

async function answerWatch(
  ports: ControlPorts,
  { cluster, body, signal }: GenuineRequest,
): Promise<Answer> {
  const question = parseBody(body) as { readonly cluster: string } & WatchRequest;
  requireOwn(cluster, question);
  const elsewhere = ports.notLeader();
  if (elsewhere !== null) return answerOf(elsewhere, NOT_LEADER);
  const { server, digest, bootId } = question;
  const ended = timeLimit(WATCH_TIMEOUT_MS, signal);
  const answer = await ports.waitForChange(
    cluster,
    { server, digest, ...(bootId === undefined ? {} : { bootId }) },
    ended,
  );
  return answerOf(answer ?? {});
}

/** A cluster's key authorizes requests about that cluster only. */
function requireOwn(cluster: string, question: { readonly cluster: string } | null): void {
  if (question?.cluster === cluster) return;
  const text = `The request is signed with the key of cluster ${cluster}, but refers to a different cluster.`;
  throw new OperatingError('refused', 'ForeignCluster', text);
}

async function answerPassedOn(
  ports: ControlPorts,
  { path, body }: GenuineRequest,
): Promise<Answer> {
  const elsewhere = ports.notLeader();
  if (elsewhere !== null) return answerOf(elsewhere, NOT_LEADER);
  const question = parseBody(body) as { method: string; body: unknown };
  const inner = path.startsWith(`${PASSED_ON}/`) ? path.slice(PASSED_ON.length) : path;
  return answerQuestion(ports.routes, { ...question, path: inner }, (error) =>
    noteFailure(ports.log, inner, error),
  );
}
