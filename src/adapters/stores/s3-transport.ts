/**
 * An HTTP transport for the AWS SDK that buffers each response and times out if a transfer stalls.
 */
import { Readable } from 'node:stream';
import { NodeHttpHandler } from '@smithy/node-http-handler';
import { type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { createHttpAgents } from './http-agents';
import { InvalidResponseError } from './s3-errors';
import { watchProgress } from './idle-timeout';

export interface S3Timeouts {
  readonly connectMs: number;
  /** The request times out if no data is sent or received for this long. */
  readonly idleMs: number;
  /**
   * A separate idle timeout for list requests, which can be slow if the store has to skip many
   * delete markers.
   */
  readonly listIdleMs: number;
}

type Handle = NodeHttpHandler['handle'];
type Request = Parameters<Handle>[0];
type Response = Awaited<ReturnType<Handle>>['response'];

const CHUNK_BYTES = 64 * 1024;
/**
 * The maximum response size, which bounds memory use if the endpoint is misconfigured. Valid
 * responses are much smaller.
 */
const RESPONSE_MAX_BYTES = 32 * 1024 * 1024;

export class S3Transport extends NodeHttpHandler {
  readonly #timeouts: S3Timeouts;

  constructor(keys: OffSiteCredentials, timeouts: S3Timeouts) {
    const { connectMs } = timeouts;
    super({
      ...createHttpAgents(keys, connectMs),
      connectionTimeout: connectMs,
      socketTimeout: 0,
    });
    this.#timeouts = timeouts;
  }

  override async handle(...[request, options]: Parameters<Handle>): ReturnType<Handle> {
    const caller = options?.abortSignal as AbortSignal | undefined;
    caller?.throwIfAborted();
    // Avoid AbortSignal.any. On Node 20, it leaks memory for the lifetime of the caller's signal.
    const controller = new AbortController();
    const abort = (): void => controller.abort(caller?.reason);
    caller?.addEventListener('abort', abort);
    const idleMs = isListing(request) ? this.#timeouts.listIdleMs : this.#timeouts.idleMs;
    const { progress, stop } = watchProgress(idleMs, controller);
    try {
      if (Buffer.isBuffer(request.body)) {
        request.body = Readable.from(chunks(request.body, progress), { objectMode: false });
      }
      const { response } = await super.handle(request, { abortSignal: controller.signal });
      progress();
      const body = await readBody(response.body as Readable, progress);
      controller.signal.throwIfAborted();
      if (response.statusCode < 300) checkSuccess(request, response, body);
      // Close the connection, which would stay open if the store rejected the upload without
      // reading its body.
      else if (request.method === 'PUT') controller.abort();
      response.body = Readable.from([body]);
      return { response };
    } catch (error) {
      controller.abort(error);
      throw controller.signal.reason;
    } finally {
      stop();
      caller?.removeEventListener('abort', abort);
    }
  }
}

const isListing = (request: Request): boolean => 'list-type' in request.query;

function* chunks(content: Buffer, progress: () => void): Generator<Buffer> {
  for (let offset = 0; offset < content.length; offset += CHUNK_BYTES) {
    progress();
    yield content.subarray(offset, offset + CHUNK_BYTES);
  }
}

async function readBody(body: AsyncIterable<Buffer>, progress: () => void): Promise<Buffer> {
  const received: Buffer[] = [];
  let length = 0;
  for await (const chunk of body) {
    progress();
    length += chunk.length;
    if (length > RESPONSE_MAX_BYTES) throw new InvalidResponseError('the response is too large');
    received.push(chunk);
  }
  return Buffer.concat(received);
}

/**
 * Checks that a 2xx response really comes from S3. The SDK accepts almost any such response, even
 * an HTML login page.
 */
function checkSuccess(request: Request, { headers }: Response, body: Buffer): void {
  if (isListing(request)) {
    if (body.includes('</ListBucketResult>')) return;
    throw new InvalidResponseError('the response is not a complete S3 listing');
  }
  if (body.length > 0 && headers['content-type']?.startsWith('text/html') === true) {
    throw new InvalidResponseError('received an HTML page instead of an S3 response');
  }
}
