/** Helpers shared by all HTTP servers: body size limits, JSON responses and error handling. */
import { type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import { type Readable } from 'node:stream';
import { errorMessage, OperatingError, type ErrorKind } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { type Log } from '../log';

/** The maximum request body size. It is large enough for any report or spec. */
const BODY_BYTES_MAX = 1024 * 1024;

/** The status with which an operator that is not the leader redirects a request. */
export const NOT_LEADER = 421;

export interface JsonResponse {
  readonly status: number;
  /** The response body, serialized as JSON. */
  readonly body: string;
}

/** A file response: JSON metadata in `body`, and the file's bytes in `content`. */
export interface FileResponse extends JsonResponse {
  readonly content: { readonly bytes?: number; readonly stream: Readable };
}

export const jsonResponse = (value: unknown, status = 200): JsonResponse => ({
  status,
  body: JSON.stringify(value),
});

export const errorResponse = (status: number, code: Reason, message: string): JsonResponse =>
  jsonResponse({ code, message }, status);

const STATUS_BY_ERROR_KIND: Readonly<Record<ErrorKind, number>> = {
  refused: 400,
  stale: 409,
  transient: 503,
  fatal: 500,
};

/** Converts an error to a response. Details of internal errors are withheld from the client. */
export function errorToResponse(error: unknown, component = 'operator'): JsonResponse {
  if (error instanceof OperatingError) {
    return errorResponse(STATUS_BY_ERROR_KIND[error.kind], error.code, error.message);
  }
  return errorResponse(
    500,
    'InternalError',
    `An internal error occurred in the ${component}. See the ${component} log for details.`,
  );
}

/**
 * Wraps a request handler. If the handler throws or rejects, the error is logged and converted to a
 * response. An uncaught error would terminate the process, which for an instance manager also stops
 * PostgreSQL.
 */
export function withErrorHandling(
  log: Log,
  handler: (request: IncomingMessage, response: ServerResponse) => void | Promise<void>,
  toResponse: (error: unknown) => JsonResponse = errorToResponse,
): RequestListener {
  const handleSafely = async (
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> => {
    try {
      await handler(request, response);
    } catch (error) {
      const path = request.url ?? '';
      if (!response.destroyed) logRequestFailure(log, path, error);
      else {
        log.debug('The client disconnected before its request was completed', {
          path,
          message: errorMessage(error),
        });
      }
      // If the headers were already sent, drop the connection so that the client can detect the
      // truncated response.
      if (response.headersSent) response.destroy();
      // Close the connection rather than wait for the rest of the request body.
      else sendJson(response, toResponse(error), { connection: 'close' });
    }
  };
  return (request, response) => void handleSafely(request, response);
}

/**
 * Logs a failed request. Internal errors are logged in full because the response omits the details.
 */
export function logRequestFailure(log: Log, path: string, error: unknown): void {
  if (error instanceof OperatingError && error.kind !== 'fatal') {
    log.debug('Rejected an HTTP request', { path, message: error.message });
  } else {
    log.error('Could not handle an HTTP request', { path, error });
  }
}

/** Parses the request URL. Throws if the path is invalid, for example `//`. */
export function parseRequestUrl({ url = '/' }: IncomingMessage): URL {
  const [base, text] = ['http://localhost', 'The request path is invalid.'];
  if (URL.canParse(url, base)) return new URL(url, base);
  throw new OperatingError('refused', 'PathUnreadable', text);
}

/** Reads a request or a response. Throws the error from `tooLarge` if the body exceeds `bytesMax`. */
export async function readBody(
  message: IncomingMessage,
  bytesMax: number,
  tooLarge: () => Error,
): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of message as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > bytesMax) throw tooLarge();
    parts.push(part);
  }
  return Buffer.concat(parts).toString('utf8');
}

export function readRequestBody(request: IncomingMessage, max = BODY_BYTES_MAX): Promise<string> {
  const text = `The request body exceeds the limit of ${max} bytes.`;
  return readBody(request, max, () => new OperatingError('refused', 'BodyTooLarge', text));
}

export function parseJsonBody(text: string): unknown {
  try {
    return text === '' ? null : JSON.parse(text);
  } catch (error) {
    const message = `The request body is not valid JSON: ${errorMessage(error)}.`;
    throw new OperatingError('refused', 'BodyNotJson', message, error);
  }
}

export function sendJson(
  response: ServerResponse,
  { status, body }: JsonResponse,
  headers: Readonly<Record<string, string>> = {},
): void {
  // Send nothing if the client has disconnected, for example after cancelling a watch request.
  if (response.destroyed) return;
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    ...headers,
  });
  response.end(body);
}
