/** Sends signed HTTP requests and verifies the signatures of the responses. */
import { randomBytes } from 'node:crypto';
import { Agent, request, type IncomingMessage } from 'node:http';
import { Agent as EncryptedAgent, request as requestEncrypted } from 'node:https';
import { type Readable } from 'node:stream';
import { OperatingError } from '../../core/base/errors';
import { createClearableTimeoutSignal, runWithTimeout } from '../timeout';
import {
  pskAgentOptions,
  isTlsHandshakeError,
  PLAINTEXT_QUERY_PATH,
  UPGRADE_REQUIRED,
} from './encryption';
import { type HostPort } from './operator-directory';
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

export interface SignedResponse {
  readonly status: number;
  readonly body: string;
}

export interface SignedRequestOptions {
  readonly path: string;
  readonly body: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** The response size limit. Defaults to 1 MB. */
  readonly answerBytesMax?: number;
}

const NONCE_BYTES = 16;
const SIGNATURE_INVALID = 'SignatureInvalid';
/**
 * How long to wait after falling back to plaintext before trying TLS again. The server may have
 * received the key in the meantime.
 */
const TLS_RETRY_MS = 10_000;
/** How long the plaintext fallback stays disabled after an encrypted response is received. */
const TLS_ONLY_MS = 10_000;

/** A combination of key and transport (TLS or plaintext) to try. */
interface Transport {
  readonly key: Buffer;
  readonly isEncrypted: boolean;
}

interface LastTransport {
  readonly transport: Transport;
  /** Monotonic time of the last encrypted response, or of the last fallback to plaintext. */
  readonly atMs: number;
}

/** The default maximum response size. It is large enough for any assignment. */
const ANSWER_BYTES_MAX = 1024 * 1024;

interface OutgoingRequest extends Pick<SignedRequestOptions, 'path' | 'body'> {
  readonly nonce: string;
  readonly signal: AbortSignal;
}

interface ReceivedResponse {
  readonly endpoint: HostPort;
  readonly nonce: string;
  readonly body: string;
  readonly key: Buffer;
}

const signalsOf = ({ signal }: SignedRequestOptions): readonly AbortSignal[] =>
  signal === undefined ? [] : [signal];

type ResponseReader<T> = (response: IncomingMessage, nonce: string, key: Buffer) => Promise<T>;

export class SignedHttpClient {
  readonly #cluster: string;
  /** The combinations of key and transport, in order of preference. */
  readonly #transports: readonly Transport[];
  readonly #plain = new Agent({ keepAlive: true });
  readonly #encrypted: ReadonlyMap<Buffer, EncryptedAgent>;
  /** Maps each address to the key and transport that were last used successfully. */
  readonly #lastTransports = new Map<string, LastTransport>();

  /**
   * `keys` is ordered newest first. During rotation, a server may have only the old or only the new
   * key.
   */
  constructor(cluster: string, keys: SigningKeys) {
    this.#cluster = cluster;
    const all = toKeyList(keys);
    this.#transports = [true, false].flatMap((isEncrypted) =>
      all.map((key) => ({ key, isEncrypted })),
    );
    this.#encrypted = new Map(
      all.map((key) => [key, new EncryptedAgent(pskAgentOptions(cluster, key))]),
    );
  }

  /**
   * Sends a signed request. Rejects on a timeout, a connection error or an invalid response
   * signature.
   */
  async request(endpoint: HostPort, options: SignedRequestOptions): Promise<SignedResponse> {
    const read: ResponseReader<SignedResponse> = async (response, nonce, key) => {
      const body = await readBody(response, options.answerBytesMax);
      return verifyResponse(response, { endpoint, nonce, body, key });
    };
    return await runWithTimeout(options.timeoutMs, signalsOf(options), (limit) =>
      this.#exchange(endpoint, options, limit, read),
    );
  }

  /**
   * Requests a file. Only the metadata is signed, so the caller must read the content to the end
   * and verify it against the hash in the metadata. `content` is null if the request was refused.
   */
  async requestFile(
    endpoint: HostPort,
    options: SignedRequestOptions,
  ): Promise<SignedResponse & { readonly content: Readable | null }> {
    // The timeout also covers reading the content.
    const { signal, clear } = createClearableTimeoutSignal(options.timeoutMs, signalsOf(options));
    const read: ResponseReader<SignedResponse & { content: Readable | null }> = async (
      response,
      nonce,
      key,
    ) => {
      const metadata = response.headers[FILE_METADATA_HEADER];
      const isFile = typeof metadata === 'string';
      const body = isFile ? metadata : await readBody(response);
      try {
        const answer = verifyResponse(response, { endpoint, nonce, body, key });
        // Clear the timer. Otherwise, copying a backup would leave one pending for every file.
        if (isFile) response.once('close', clear);
        else clear();
        return { ...answer, content: isFile ? response : null };
      } catch (error) {
        response.destroy();
        throw error;
      }
    };
    try {
      return await this.#exchange(endpoint, options, signal, read);
    } catch (error) {
      clear();
      throw error;
    }
  }

  close(): void {
    this.#plain.destroy();
    for (const agent of this.#encrypted.values()) agent.destroy();
  }

  async #exchange<T>(
    endpoint: HostPort,
    { path, body }: SignedRequestOptions,
    signal: AbortSignal,
    read: ResponseReader<T>,
  ): Promise<T> {
    const nonce = randomBytes(NONCE_BYTES).toString('hex');
    const name = `${endpoint.host}:${endpoint.port}`;
    const transports = this.#orderTransports(name);
    const isKnownAsOld = transports.every(({ isEncrypted }) => !isEncrypted);
    for (const [index, candidate] of transports.entries()) {
      try {
        const way =
          candidate.isEncrypted || isKnownAsOld
            ? candidate
            : await this.#confirmPlaintext(endpoint, candidate, signal);
        const response = await this.#send(endpoint, { path, body, nonce, signal }, way);
        const answer = await read(response, nonce, way.key);
        this.#rememberTransport(name, way);
        return answer;
      } catch (error) {
        if (index === transports.length - 1 || !isTransportRejected(error, candidate)) throw error;
      }
    }
    throw new Error('could not sign the request: no key is available');
  }

  /**
   * Returns `plain` only for a server before 0.4.0. A later server loads the key to answer the query, so
   * TLS can then succeed.
   */
  async #confirmPlaintext(
    endpoint: HostPort,
    plain: Transport,
    signal: AbortSignal,
  ): Promise<Transport> {
    const { key } = plain;
    const nonce = randomBytes(NONCE_BYTES).toString('hex');
    const query = { path: PLAINTEXT_QUERY_PATH, body: '{}', nonce, signal };
    const response = await this.#send(endpoint, query, plain);
    const body = await readBody(response);
    const { status } = verifyResponse(response, { endpoint, nonce, body, key });
    return status === UPGRADE_REQUIRED ? { key, isEncrypted: true } : plain;
  }

  #rememberTransport(name: string, transport: Transport): void {
    const before = this.#lastTransports.get(name);
    const isStillPlaintext = !transport.isEncrypted && before?.transport === transport;
    const isRetried = isStillPlaintext && performance.now() - before.atMs >= TLS_RETRY_MS;
    if (!isStillPlaintext || isRetried) {
      this.#lastTransports.set(name, { transport, atMs: performance.now() });
    }
  }

  /**
   * Returns the combinations of key and transport in the order they should be tried. TLS is
   * preferred, with plaintext as a fallback for older pgswarm versions. The transport that last
   * succeeded is used exclusively, but only for a short time, because the server may be upgraded or
   * its address reassigned.
   */
  #orderTransports(name: string): readonly Transport[] {
    const last = this.#lastTransports.get(name);
    if (last === undefined) return this.#transports;
    const ageMs = performance.now() - last.atMs;
    const [skipsTls, requiresTls] = last.transport.isEncrypted
      ? [false, ageMs < TLS_ONLY_MS]
      : [ageMs < TLS_RETRY_MS, false];
    const transports = this.#transports.filter(
      ({ isEncrypted }) => !(skipsTls && isEncrypted) && !(requiresTls && !isEncrypted),
    );
    const rank = ({ key, isEncrypted }: Transport): number =>
      Number(!isEncrypted) * 2 + Number(key !== last.transport.key);
    return transports.toSorted((a, b) => rank(a) - rank(b));
  }

  async #send(
    { host, port }: HostPort,
    { path, body, nonce, signal }: OutgoingRequest,
    { key, isEncrypted }: Transport,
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
const isTransportRejected = (error: unknown, { isEncrypted }: Transport): boolean =>
  isEncrypted
    ? isTlsHandshakeError(error)
    : error instanceof OperatingError && error.code === SIGNATURE_INVALID;

/** Throws if the response signature is invalid. */
function verifyResponse(
  response: IncomingMessage,
  { endpoint, nonce, body, key }: ReceivedResponse,
): SignedResponse {
  const status = response.statusCode ?? 0;
  const signature = response.headers[SIGNATURE_HEADER];
  const expected = signResponse(key, nonce, status, body);
  if (signatureMatches(expected, typeof signature === 'string' ? signature : undefined)) {
    return { status, body };
  }
  const message = `${endpoint.host}:${endpoint.port} returned HTTP ${status} without a valid signature`;
  throw new OperatingError('refused', SIGNATURE_INVALID, message);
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
