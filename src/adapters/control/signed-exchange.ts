/** Sends signed HTTP requests and verifies the signatures of the responses. */
import { randomBytes } from 'node:crypto';
import { Agent, request, type IncomingMessage } from 'node:http';
import { Agent as EncryptedAgent, request as requestEncrypted } from 'node:https';
import { type Readable } from 'node:stream';
import { OperatingError } from '../../core/errors';
import { startLimit, within } from '../time-limit';
import { encryptedAgent, isWithoutEncryption } from './encryption';
import { type Endpoint } from './operator-directory';
import {
  allOf,
  ANSWER_HEADER,
  CLUSTER_HEADER,
  isSignature,
  type Keys,
  NONCE_HEADER,
  signAnswer,
  SIGNATURE_HEADER,
  signRequest,
} from './signing';

export interface SignedAnswer {
  readonly status: number;
  readonly body: string;
}

export interface Question {
  readonly path: string;
  readonly body: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** The response size limit. Defaults to 1 MB. */
  readonly answerBytesMax?: number;
}

const NONCE_BYTES = 16;
const NOT_GENUINE = 'SignatureInvalid';
/** Retry TLS this long after falling back to plaintext. The server may have the key by then. */
const WITHOUT_MS = 10_000;
/** Do not fall back to plaintext for this long after an encrypted response. */
const ANOTHER_MS = 10_000;

/** A combination of key and transport (TLS or plaintext) to try. */
interface Way {
  readonly key: Buffer;
  readonly isEncrypted: boolean;
}

interface Spoken {
  readonly way: Way;
  /** Monotonic time of the last encrypted response, or of the last fallback to plaintext. */
  readonly atMs: number;
}

/** The default response size limit, which is larger than any assignment. */
const ANSWER_BYTES_MAX = 1024 * 1024;

interface Asked extends Pick<Question, 'path' | 'body'> {
  readonly nonce: string;
  readonly signal: AbortSignal;
}

interface Heard {
  readonly endpoint: Endpoint;
  readonly nonce: string;
  readonly body: string;
  readonly key: Buffer;
}

const signalsOf = ({ signal }: Question): readonly AbortSignal[] =>
  signal === undefined ? [] : [signal];

type Reading<T> = (response: IncomingMessage, nonce: string, key: Buffer) => Promise<T>;

export class SignedExchange {
  readonly #cluster: string;
  /** The combinations of key and transport, in order of preference. */
  readonly #ways: readonly Way[];
  readonly #plain = new Agent({ keepAlive: true });
  readonly #encrypted: ReadonlyMap<Buffer, EncryptedAgent>;
  /** For each address, the key and transport of the last response. */
  readonly #spoken = new Map<string, Spoken>();

  /**
   * `keys` is ordered newest first. During rotation, a server may have only the old or only the new
   * key.
   */
  constructor(cluster: string, keys: Keys) {
    this.#cluster = cluster;
    const all = allOf(keys);
    this.#ways = [true, false].flatMap((isEncrypted) => all.map((key) => ({ key, isEncrypted })));
    this.#encrypted = new Map(
      all.map((key) => [key, new EncryptedAgent(encryptedAgent(cluster, key))]),
    );
  }

  /** Rejects on a timeout, a connection error or an invalid response signature. */
  async ask(endpoint: Endpoint, question: Question): Promise<SignedAnswer> {
    const read: Reading<SignedAnswer> = async (response, nonce, key) => {
      const body = await readBody(response, question.answerBytesMax);
      return genuine(response, { endpoint, nonce, body, key });
    };
    return await within(question.timeoutMs, signalsOf(question), (limit) =>
      this.#exchange(endpoint, question, limit, read),
    );
  }

  /**
   * Like `ask`, but for a file. Only the metadata is signed. The content is valid only if it is
   * read to the end without an error and matches the hash in the metadata. `content` is null if the
   * request was refused.
   */
  async askForFile(
    endpoint: Endpoint,
    question: Question,
  ): Promise<SignedAnswer & { readonly content: Readable | null }> {
    // The timeout also covers reading the content.
    const { signal, timer } = startLimit(question.timeoutMs, signalsOf(question));
    return await this.#exchange(endpoint, question, signal, async (response, nonce, key) => {
      const words = response.headers[ANSWER_HEADER];
      const isFile = typeof words === 'string';
      const body = isFile ? words : await readBody(response);
      try {
        const answer = genuine(response, { endpoint, nonce, body, key });
        // Clear the timer, or every file of a backup would leave a timer pending for a day.
        response.once('close', () => clearTimeout(timer));
        return { ...answer, content: isFile ? response : null };
      } catch (error) {
        response.destroy();
        throw error;
      }
    });
  }

  close(): void {
    this.#plain.destroy();
    for (const agent of this.#encrypted.values()) agent.destroy();
  }

  async #exchange<T>(
    endpoint: Endpoint,
    { path, body }: Question,
    signal: AbortSignal,
    read: Reading<T>,
  ): Promise<T> {
    const nonce = randomBytes(NONCE_BYTES).toString('hex');
    const name = `${endpoint.host}:${endpoint.port}`;
    const ways = this.#waysTo(name);
    for (const [index, way] of ways.entries()) {
      try {
        const response = await this.#send(endpoint, { path, body, nonce, signal }, way);
        const answer = await read(response, nonce, way.key);
        this.#note(name, way);
        return answer;
      } catch (error) {
        if (index === ways.length - 1 || !isOfAnotherWay(error, way)) throw error;
      }
    }
    throw new Error('could not sign the request: no key is available');
  }

  #note(name: string, way: Way): void {
    const before = this.#spoken.get(name);
    const isAsBefore = !way.isEncrypted && before?.way === way;
    const isRetried = isAsBefore && performance.now() - before.atMs >= WITHOUT_MS;
    if (!isAsBefore || isRetried) this.#spoken.set(name, { way, atMs: performance.now() });
  }

  /**
   * Orders the keys and transports to try. TLS is preferred, with plaintext as a fallback for older
   * versions. The last transport is reused only briefly, because the server may be upgraded or its
   * address reassigned.
   */
  #waysTo(name: string): readonly Way[] {
    const spoken = this.#spoken.get(name);
    if (spoken === undefined) return this.#ways;
    const ageMs = performance.now() - spoken.atMs;
    const [isPlainEnough, isEncryptedStill] = spoken.way.isEncrypted
      ? [false, ageMs < ANOTHER_MS]
      : [ageMs < WITHOUT_MS, false];
    const ways = this.#ways.filter(
      ({ isEncrypted }) => !(isPlainEnough && isEncrypted) && !(isEncryptedStill && !isEncrypted),
    );
    const rank = ({ key, isEncrypted }: Way): number =>
      Number(!isEncrypted) * 2 + Number(key !== spoken.way.key);
    return ways.toSorted((a, b) => rank(a) - rank(b));
  }

  async #send(
    { host, port }: Endpoint,
    { path, body, nonce, signal }: Asked,
    { key, isEncrypted }: Way,
  ): Promise<IncomingMessage> {
    return await new Promise((resolve, reject) => {
      const outgoing = (isEncrypted ? requestEncrypted : request)({
        host,
        port,
        path,
        method: 'POST',
        agent: isEncrypted ? this.#encrypted.get(key) : this.#plain,
        signal,
        headers: {
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(body),
          [CLUSTER_HEADER]: this.#cluster,
          [NONCE_HEADER]: nonce,
          [SIGNATURE_HEADER]: signRequest(key, { method: 'POST', path, nonce, body }),
        },
      });
      outgoing.on('error', reject);
      outgoing.on('response', resolve);
      outgoing.setNoDelay(true);
      outgoing.end(body);
    });
  }
}

/**
 * Whether the server rejected the key or transport. If so, it did not process the request, and a
 * retry is safe.
 */
const isOfAnotherWay = (error: unknown, { isEncrypted }: Way): boolean =>
  isEncrypted
    ? isWithoutEncryption(error)
    : error instanceof OperatingError && error.code === NOT_GENUINE;

/** Throws if the response signature is invalid. */
function genuine(response: IncomingMessage, { endpoint, nonce, body, key }: Heard): SignedAnswer {
  const status = response.statusCode ?? 0;
  const signature = response.headers[SIGNATURE_HEADER];
  const expected = signAnswer(key, nonce, status, body);
  if (isSignature(expected, typeof signature === 'string' ? signature : undefined)) {
    return { status, body };
  }
  const message = `${endpoint.host}:${endpoint.port} returned HTTP ${status} without a valid signature`;
  throw new OperatingError('refused', NOT_GENUINE, message);
}

async function readBody(response: IncomingMessage, bytesMax = ANSWER_BYTES_MAX): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of response as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > bytesMax) {
      throw new OperatingError(
        'refused',
        'AnswerTooLong',
        `the response exceeds the limit of ${bytesMax} bytes`,
      );
    }
    parts.push(part);
  }
  return Buffer.concat(parts).toString('utf8');
}
