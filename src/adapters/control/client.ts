/**
 * The instance manager's client for the operator leader. The client tries the last known leader
 * first. If that operator is no longer the leader or does not respond, all operators are tried in
 * parallel, so that sequential timeouts do not delay a failover. The original request stays open in
 * case the leader is just slow.
 */
import { OperatingError, errorMessage } from '../../core/base/errors';
import {
  HEARTBEAT_RESPONSE_MAX_AGE_MS,
  HEARTBEAT_TIMEOUT_MS,
  ASSIGNMENT_POLL_TIMEOUT_MS,
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../../core/model/protocol';
import { resultWithin } from '../timeout';
import {
  OperatorDirectory,
  parseHostPort,
  isSameHostPort,
  type HostPort,
} from './operator-directory';
import { SignedHttpClient, type SignedRequestOptions, type SignedResponse } from './signed-client';
import { type SigningKeys } from './signing';
import { assignmentDigest, decodeHeartbeatResponse, encodeReport } from './codec';
import { NOT_LEADER } from './json-http';
import { ASSIGNMENT_WATCH_API_PATH, HEARTBEAT_API_PATH } from './server';

export interface ControlResponse extends HeartbeatResponse {
  /** Identifies the assignment in watch requests, so that the leader can detect a change. */
  readonly digest: string;
}

export interface AssignmentWatchRequest {
  readonly cluster: string;
  readonly server: string;
  readonly bootId: string;
  readonly digest: string;
}

/** The interface used by the heartbeat loop. Tests implement it with a fake leader. */
export interface ControlClientPort {
  /** Sends a heartbeat. Rejects if no operator leader responds. */
  sendHeartbeat(report: Report): Promise<ControlResponse>;
  /**
   * Resolves when the assignment may have changed. The result is the new assignment, or null if the
   * caller must send a heartbeat to fetch the assignment. Rejects if the leader is unknown or the
   * request fails.
   */
  watch(request: AssignmentWatchRequest, signal: AbortSignal): Promise<ControlResponse | null>;
  close(): void;
}

/** Controls how long the client waits for the operator leader to respond. */
export interface LeaderRequestTimeouts {
  /** Delay before the request is also sent to the other operators. */
  readonly broadcastDelayMs: number;
  readonly totalMs: number;
}

export interface ControlClientOptions {
  readonly cluster: string;
  readonly key: SigningKeys;
  /** A host name that resolves to all operators, or a list of `host:port` pairs. */
  readonly operators: string;
  readonly operatorPort: number;
  readonly timeouts?: LeaderRequestTimeouts;
}

const DEFAULT_TIMEOUTS: LeaderRequestTimeouts = {
  broadcastDelayMs: HEARTBEAT_TIMEOUT_MS,
  totalMs: HEARTBEAT_RESPONSE_MAX_AGE_MS,
};
const OK = 200;

/**
 * Extra time to wait for a watch response, in addition to the leader's ASSIGNMENT_POLL_TIMEOUT_MS.
 */
const WATCH_MARGIN_MS = 3000;

export class ControlClient implements ControlClientPort {
  readonly #exchange: SignedHttpClient;
  readonly #directory: OperatorDirectory;
  readonly #options: ControlClientOptions;
  readonly #timeouts: LeaderRequestTimeouts;
  #leader: HostPort | null = null;

  constructor(options: ControlClientOptions) {
    this.#options = options;
    this.#timeouts = options.timeouts ?? DEFAULT_TIMEOUTS;
    this.#exchange = new SignedHttpClient(options.cluster, options.key);
    this.#directory = new OperatorDirectory(options.operators, options.operatorPort);
  }

  async sendHeartbeat(report: Report): Promise<ControlResponse> {
    const body = await this.#requestLeader({
      path: HEARTBEAT_API_PATH,
      body: JSON.stringify(encodeReport(report)),
      timeoutMs: this.#timeouts.totalMs,
    });
    return toControlResponse(JSON.parse(body));
  }

  async watch(
    request: AssignmentWatchRequest,
    signal: AbortSignal,
  ): Promise<ControlResponse | null> {
    const leader = this.#leader;
    if (leader === null) {
      const message = 'the address of the operator leader is not known';
      throw new OperatingError('transient', 'NoLeader', message);
    }
    const answer = await this.#exchange.request(leader, {
      path: ASSIGNMENT_WATCH_API_PATH,
      body: JSON.stringify(request),
      timeoutMs: ASSIGNMENT_POLL_TIMEOUT_MS + WATCH_MARGIN_MS,
      signal,
    });
    if (answer.status === OK) {
      const response = JSON.parse(answer.body) as object;
      return 'assignment' in response ? toControlResponse(response) : null;
    }
    this.#forget(leader);
    throw responseError(leader, answer);
  }

  close(): void {
    this.#exchange.close();
  }

  async #requestLeader(request: SignedRequestOptions): Promise<string> {
    const tried: HostPort[] = [];
    for (let next = this.#leader; next !== null && !includesEndpoint(tried, next);) {
      tried.push(next);
      const asked = this.#exchange.request(next, request);
      // The error can be discarded, because all operators are then tried, and their errors are reported.
      const answer: Promise<SignedResponse | null> = asked.catch(() => null);
      const found = await resultWithin(this.#timeouts.broadcastDelayMs, answer, 'late' as const);
      if (found === 'late') return await this.#requestOthers(request, next, asked);
      if (found?.status === OK) return this.#accept(next, found);
      this.#forget(next);
      next = found === null ? null : parseLeaderRedirect(found);
    }
    return await this.#requestAll(request, tried);
  }

  /**
   * Sends the request to the other operators and returns the first successful response. The pending
   * request to the leader stays open, because the leader may just be slow.
   */
  async #requestOthers(
    request: SignedRequestOptions,
    leader: HostPort,
    asked: Promise<SignedResponse>,
  ): Promise<string> {
    this.#forget(leader);
    const { broadcastDelayMs, totalMs } = this.#timeouts;
    const requestWithRemainingTime = { ...request, timeoutMs: totalMs - broadcastDelayMs };
    const late = asked.then((answer) => {
      if (answer.status !== OK) throw responseError(leader, answer);
      // Do not overwrite the address if a different leader has responded in the meantime.
      this.#leader ??= leader;
      return answer.body;
    });
    const others = this.#directory.endpoints().then((all) => {
      const rest = all.filter((endpoint) => !isSameHostPort(endpoint, leader));
      return firstSuccessful(
        rest.map((endpoint) => this.#requestOne(endpoint, requestWithRemainingTime, leader)),
      );
    });
    return await firstSuccessful([late, others]);
  }

  /**
   * Sends the request to all operators not yet tried and returns the first successful response.
   * Broadcasting is safe because only the leader acts on a request.
   */
  async #requestAll(request: SignedRequestOptions, tried: readonly HostPort[]): Promise<string> {
    const all = await this.#directory.endpoints();
    const others = all.filter((endpoint) => !includesEndpoint(tried, endpoint));
    // If every operator has already failed, retry them: the cause may be a stale connection.
    const asked = others.length === 0 ? all : others;
    if (asked.length === 0) {
      const message = `could not find any operator at ${this.#options.operators}`;
      throw new OperatingError('transient', 'OperatorsUnknown', message);
    }
    return await firstSuccessful(asked.map((endpoint) => this.#requestOne(endpoint, request)));
  }

  /**
   * Sends the request to one operator and follows at most one redirect. A redirect to `awaited` is
   * not followed, because a request to that address is already pending.
   */
  async #requestOne(
    endpoint: HostPort,
    request: SignedRequestOptions,
    awaited?: HostPort,
  ): Promise<string> {
    const answer = await this.#exchange.request(endpoint, request);
    if (answer.status === OK) return this.#accept(endpoint, answer);
    const redirectTarget = parseLeaderRedirect(answer);
    const isOther = redirectTarget !== null && !isSameHostPort(redirectTarget, endpoint);
    if (!isOther || (awaited !== undefined && isSameHostPort(redirectTarget, awaited))) {
      throw responseError(endpoint, answer);
    }
    const second = await this.#exchange.request(redirectTarget, request);
    if (second.status !== OK) throw responseError(redirectTarget, second);
    return this.#accept(redirectTarget, second);
  }

  #accept(endpoint: HostPort, { body }: SignedResponse): string {
    this.#leader = endpoint;
    return body;
  }

  #forget(endpoint: HostPort): void {
    if (this.#leader !== null && isSameHostPort(this.#leader, endpoint)) this.#leader = null;
  }
}

function toControlResponse(sent: unknown): ControlResponse {
  const response = decodeHeartbeatResponse(sent);
  return { ...response, digest: assignmentDigest(response.assignment) };
}

async function firstSuccessful(answers: readonly Promise<string>[]): Promise<string> {
  try {
    return await Promise.any(answers);
  } catch (error) {
    throw new OperatingError('transient', 'NoLeader', joinErrorMessages(error), error);
  }
}

function parseLeaderRedirect({ status, body }: SignedResponse): HostPort | null {
  if (status !== NOT_LEADER) return null;
  const { leader } = JSON.parse(body) as NotLeaderResponse;
  return leader === null ? null : parseHostPort(leader, 0);
}

function responseError({ host, port }: HostPort, { status, body }: SignedResponse): OperatingError {
  const why =
    status === NOT_LEADER
      ? 'is not the operator leader'
      : `returned HTTP ${status}: ${body.slice(0, 200)}`;
  return new OperatingError('transient', 'NotLeading', `${host}:${port} ${why}`);
}

function joinErrorMessages(error: unknown): string {
  if (!(error instanceof AggregateError)) return errorMessage(error);
  return [...new Set(error.errors.map(errorMessage))].filter((reason) => reason !== '').join('; ');
}

const includesEndpoint = (endpoints: readonly HostPort[], endpoint: HostPort): boolean =>
  endpoints.some((other) => isSameHostPort(other, endpoint));
