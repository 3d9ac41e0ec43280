/**
 * The instance manager's client for the leading operator. It tries the last known leader first. If
 * that operator no longer leads or does not respond, all operators are tried in parallel, so that a
 * failover does not wait for a series of timeouts. The original request stays open, and a slow
 * leader's response is still accepted.
 */
import { createHash } from 'node:crypto';
import { OperatingError, messageOf } from '../../core/errors';
import {
  HEARTBEAT_LATE_MS,
  HEARTBEAT_TIMEOUT_MS,
  WATCH_TIMEOUT_MS,
  type HeartbeatAnswer,
  type NotLeader,
  type Report,
} from '../../core/protocol';
import { afterReading } from '../time-limit';
import {
  OperatorDirectory,
  parseEndpoint,
  sameEndpoint,
  type Endpoint,
} from './operator-directory';
import { SignedExchange, type Question, type SignedAnswer } from './signed-exchange';
import { type Keys } from './signing';

export interface ControlAnswer extends HeartbeatAnswer {
  /** Identifies the assignment in watch requests, so that the leader can detect a change. */
  readonly digest: string;
}

export interface WatchQuestion {
  readonly cluster: string;
  readonly server: string;
  readonly bootId: string;
  readonly digest: string;
}

/** The interface used by the heartbeat loop. Tests implement it with a fake leader. */
export interface ControlPort {
  /** Sends a heartbeat. Rejects if no leading operator responds. */
  beat(report: Report): Promise<ControlAnswer>;
  /**
   * Resolves when the assignment may have changed, either with the new assignment or with null, in
   * which case the caller must send a report to obtain it. Rejects if the leader cannot be watched.
   */
  watch(question: WatchQuestion, signal: AbortSignal): Promise<ControlAnswer | null>;
  close(): void;
}

/** Timeouts for an unresponsive leader. */
export interface Patience {
  /** Delay before the request is also sent to the other operators. */
  readonly othersMs: number;
  readonly allMs: number;
}

export interface ControlClientOptions {
  readonly cluster: string;
  readonly key: Keys;
  /** A host name that resolves to all operators, or a list of `host:port`. */
  readonly operators: string;
  readonly operatorPort: number;
  readonly patience?: Patience;
}

const HEARTBEAT_PATH = '/v1/heartbeat';
const WATCH_PATH = '/v1/watch';
const PATIENCE: Patience = { othersMs: HEARTBEAT_TIMEOUT_MS, allMs: HEARTBEAT_LATE_MS };
const OK = 200;
const NOT_LEADER = 421;
/** Extra time for the response to arrive after the leader ends a watch at WATCH_TIMEOUT_MS. */
const WATCH_MARGIN_MS = 3000;

export class ControlClient implements ControlPort {
  readonly #exchange: SignedExchange;
  readonly #directory: OperatorDirectory;
  readonly #options: ControlClientOptions;
  readonly #patience: Patience;
  #leader: Endpoint | null = null;

  constructor(options: ControlClientOptions) {
    this.#options = options;
    this.#patience = options.patience ?? PATIENCE;
    this.#exchange = new SignedExchange(options.cluster, options.key);
    this.#directory = new OperatorDirectory(options.operators, options.operatorPort);
  }

  async beat(report: Report): Promise<ControlAnswer> {
    const body = await this.#askLeader({
      path: HEARTBEAT_PATH,
      body: JSON.stringify(report),
      timeoutMs: this.#patience.allMs,
    });
    return withDigest(JSON.parse(body) as HeartbeatAnswer);
  }

  async watch(question: WatchQuestion, signal: AbortSignal): Promise<ControlAnswer | null> {
    const leader = this.#leader;
    if (leader === null)
      throw new OperatingError(
        'transient',
        'NoLeader',
        'the address of the leading operator is not known',
      );
    const answer = await this.#exchange.ask(leader, {
      path: WATCH_PATH,
      body: JSON.stringify(question),
      timeoutMs: WATCH_TIMEOUT_MS + WATCH_MARGIN_MS,
      signal,
    });
    if (answer.status === OK) {
      const told = JSON.parse(answer.body) as HeartbeatAnswer | Readonly<Record<string, never>>;
      return 'assignment' in told ? withDigest(told as HeartbeatAnswer) : null;
    }
    this.#forget(leader);
    throw refusal(leader, answer);
  }

  close(): void {
    this.#exchange.close();
  }

  async #askLeader(question: Question): Promise<string> {
    const tried: Endpoint[] = [];
    for (let next = this.#leader; next !== null && !isAmong(tried, next);) {
      tried.push(next);
      const asked = this.#exchange.ask(next, question);
      const found: SignedAnswer | 'late' | null = await soon(asked, this.#patience.othersMs);
      if (found === 'late') return await this.#askOthers(question, next, asked);
      if (found?.status === OK) return this.#accept(next, found);
      this.#forget(next);
      next = found === null ? null : namedLeader(found);
    }
    return await this.#askAll(question, tried);
  }

  /**
   * Races the other operators against the pending request to the leader, which may just be slow.
   */
  async #askOthers(
    question: Question,
    leader: Endpoint,
    asked: Promise<SignedAnswer>,
  ): Promise<string> {
    this.#forget(leader);
    const { othersMs, allMs } = this.#patience;
    const left = { ...question, timeoutMs: allMs - othersMs };
    const late = asked.then((answer) => {
      if (answer.status !== OK) throw refusal(leader, answer);
      // An operator that responded in the meantime is the more recent leader.
      this.#leader ??= leader;
      return answer.body;
    });
    const others = this.#directory.endpoints().then((all) => {
      const rest = all.filter((endpoint) => !sameEndpoint(endpoint, leader));
      return firstOf(rest.map((endpoint) => this.#askOne(endpoint, left, leader)));
    });
    return await firstOf([late, others]);
  }

  /**
   * Returns the first successful response. Sending to all is safe because only the leader acts on a
   * request.
   */
  async #askAll(question: Question, tried: readonly Endpoint[]): Promise<string> {
    const all = await this.#directory.endpoints();
    const others = all.filter((endpoint) => !isAmong(tried, endpoint));
    // If every operator has already failed, retry them: the cause may be a stale connection.
    const asked = others.length === 0 ? all : others;
    if (asked.length === 0) {
      const message = `could not find any operator at ${this.#options.operators}`;
      throw new OperatingError('transient', 'OperatorsUnknown', message);
    }
    return await firstOf(asked.map((endpoint) => this.#askOne(endpoint, question)));
  }

  /** Follows one redirect, except to `awaited`, which already has a pending request. */
  async #askOne(endpoint: Endpoint, question: Question, awaited?: Endpoint): Promise<string> {
    const answer = await this.#exchange.ask(endpoint, question);
    if (answer.status === OK) return this.#accept(endpoint, answer);
    const named = namedLeader(answer);
    const isOther = named !== null && !sameEndpoint(named, endpoint);
    if (!isOther || (awaited !== undefined && sameEndpoint(named, awaited))) {
      throw refusal(endpoint, answer);
    }
    const second = await this.#exchange.ask(named, question);
    if (second.status !== OK) throw refusal(named, second);
    return this.#accept(named, second);
  }

  #accept(endpoint: Endpoint, { body }: SignedAnswer): string {
    this.#leader = endpoint;
    return body;
  }

  #forget(endpoint: Endpoint): void {
    if (this.#leader !== null && sameEndpoint(this.#leader, endpoint)) this.#leader = null;
  }
}

function withDigest(answer: HeartbeatAnswer): ControlAnswer {
  const text = JSON.stringify(answer.assignment);
  return { ...answer, digest: createHash('sha256').update(text).digest('hex') };
}

async function firstOf(answers: readonly Promise<string>[]): Promise<string> {
  try {
    return await Promise.any(answers);
  } catch (error) {
    throw new OperatingError('transient', 'NoLeader', reasons(error), error);
  }
}

/** Returns the response, 'late' on timeout, or null if the request failed. */
async function soon(
  asked: Promise<SignedAnswer>,
  milliseconds: number,
): Promise<SignedAnswer | 'late' | null> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<'late'>((resolve) => {
    timer = setTimeout(() => afterReading(() => resolve('late')), milliseconds);
  });
  // After a failure the caller tries all operators, and reports an error if none responds.
  return await Promise.race([asked.catch(() => null), late]).finally(() => clearTimeout(timer));
}

function namedLeader({ status, body }: SignedAnswer): Endpoint | null {
  if (status !== NOT_LEADER) return null;
  const { leader } = JSON.parse(body) as NotLeader;
  return leader === null ? null : parseEndpoint(leader, 0);
}

function refusal({ host, port }: Endpoint, { status, body }: SignedAnswer): OperatingError {
  const why =
    status === NOT_LEADER
      ? 'is not the leading operator'
      : `returned HTTP ${status}: ${body.slice(0, 200)}`;
  return new OperatingError('transient', 'NotLeading', `${host}:${port} ${why}`);
}

function reasons(error: unknown): string {
  if (!(error instanceof AggregateError)) return messageOf(error);
  return [...new Set(error.errors.map(messageOf))].filter((reason) => reason !== '').join('; ');
}

const isAmong = (endpoints: readonly Endpoint[], endpoint: Endpoint): boolean =>
  endpoints.some((other) => sameEndpoint(other, endpoint));
