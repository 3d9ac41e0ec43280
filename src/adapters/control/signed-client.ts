/** Sends signed HTTP requests and verifies the signatures of the responses. */
import { randomBytes } from 'node:crypto';
import { type IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { type Readable } from 'node:stream';
import { OperatingError } from '../../core/base/errors';
import { createClearableTimeoutSignal, runWithTimeout } from '../timeout';
import { pskAgentOptions, isTlsHandshakeError } from './encryption';
import { type HostPort } from './operator-directory';
import {
  type SignedRequest,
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
import { readBody, type JsonResponse } from './json-http';

export type SignedResponse = JsonResponse;

type SignedFileResponse = SignedResponse & { readonly content: Readable | null };

export interface SignedRequestOptions {
  readonly path: string;
  readonly body: string;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** The response size limit. Defaults to 1 MB. */
  readonly answerBytesMax?: number;
}

const NONCE_BYTES = 16;

/** The default maximum response size. It is large enough for any assignment. */
const ANSWER_BYTES_MAX = 1024 * 1024;

const signalsOf = ({ signal }: SignedRequestOptions): readonly AbortSignal[] =>
  signal === undefined ? [] : [signal];

/** `verify` throws unless the response has a valid signature for `body`. */
type ResponseReader<T> = (
  response: IncomingMessage,
  verify: (body: string) => SignedResponse,
) => Promise<T>;

export class SignedHttpClient {
  readonly #cluster: string;
  readonly #agents: ReadonlyMap<Buffer, Agent>;
  /** Maps each address to the key that was last used successfully. */
  readonly #lastKeys = new Map<string, Buffer>();

  /**
   * `keys` is ordered newest first. During rotation, a server may have only the old or only the new
   * key.
   */
  constructor(cluster: string, keys: SigningKeys) {
    this.#cluster = cluster;
    this.#agents = new Map(
      toKeyList(keys).map((key) => [key, new Agent(pskAgentOptions(cluster, key))]),
    );
  }

  /**
   * Sends a signed request. Rejects on a timeout, a connection error or an invalid response
   * signature.
   */
  async request(endpoint: HostPort, options: SignedRequestOptions): Promise<SignedResponse> {
    const read: ResponseReader<SignedResponse> = async (response, verify) =>
      verify(await readResponseBody(response, options.answerBytesMax));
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
  ): Promise<SignedFileResponse> {
    // The timeout also covers reading the content.
    const { signal, clear } = createClearableTimeoutSignal(options.timeoutMs, signalsOf(options));
    const read: ResponseReader<SignedFileResponse> = async (response, verify) => {
      const metadata = response.headers[FILE_METADATA_HEADER];
      const isFile = typeof metadata === 'string';
      const body = isFile ? metadata : await readResponseBody(response);
      try {
        const answer = verify(body);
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
    for (const agent of this.#agents.values()) agent.destroy();
  }

  async #exchange<T>(
    endpoint: HostPort,
    { path, body }: SignedRequestOptions,
    signal: AbortSignal,
    read: ResponseReader<T>,
  ): Promise<T> {
    const nonce = randomBytes(NONCE_BYTES).toString('hex');
    const name = `${endpoint.host}:${endpoint.port}`;
    const last = this.#lastKeys.get(name);
    const keys = [...this.#agents.keys()].toSorted(
      (a, b) => Number(b === last) - Number(a === last),
    );
    let rejection: unknown;
    for (const key of keys) {
      try {
        const response = await this.#send(
          endpoint,
          { method: 'POST', path, nonce, body },
          key,
          signal,
        );
        const answer = await read(response, (text) =>
          verifyResponse(response, text, { name, nonce, key }),
        );
        this.#lastKeys.set(name, key);
        return answer;
      } catch (error) {
        // A server that has rejected the key has not processed the request, so a retry is safe.
        if (!isTlsHandshakeError(error)) throw error;
        rejection = error;
      }
    }
    const message = `${name} did not accept the cluster's key in the TLS handshake`;
    throw new OperatingError('refused', 'SignatureInvalid', message, rejection);
  }

  async #send(
    { host, port }: HostPort,
    signed: SignedRequest,
    key: Buffer,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const { method, path, nonce, body } = signed;
    return await new Promise((resolve, reject) => {
      const outgoing = request({
        host,
        port,
        path,
        method,
        agent: this.#agents.get(key),
        signal,
        headers: {
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(body),
          [CLUSTER_HEADER]: this.#cluster,
          [NONCE_HEADER]: nonce,
          [SIGNATURE_HEADER]: signRequest(key, signed),
        },
      });
      outgoing.on('error', reject);
      outgoing.on('response', resolve);
      outgoing.setNoDelay(true);
      outgoing.end(body);
    });
  }
}

/** Throws if the response signature is invalid. */
function verifyResponse(
  response: IncomingMessage,
  body: string,
  { name, nonce, key }: { readonly name: string; readonly nonce: string; readonly key: Buffer },
): SignedResponse {
  const status = response.statusCode ?? 0;

  const expected = signResponse(key, nonce, status, body);
  if (signatureMatches(expected, response.headers[SIGNATURE_HEADER])) return { status, body };
  const message = `${name} returned HTTP ${status} without a valid signature`;
  throw new OperatingError('refused', 'SignatureInvalid', message);
}

function readResponseBody(response: IncomingMessage, bytesMax = ANSWER_BYTES_MAX): Promise<string> {
  const text = `the response exceeds the limit of ${bytesMax} bytes`;
  return readBody(response, bytesMax, () => new OperatingError('refused', 'AnswerTooLong', text));
}
