/**
 * Receives push webhooks. GitHub and Gitea sign the body (`X-Hub-Signature-256`), whereas GitLab
 * sends the secret itself (`X-Gitlab-Token`). The payload is ignored; an authenticated request only
 * triggers a fetch.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { limitConnections } from '../control/connection-limits';
import {
  withErrorHandling,
  jsonResponse,
  errorResponse,
  sendJson,
  type JsonResponse,
} from '../control/json-http';
import { type Log } from '../log';

export const WEBHOOK_PATH = '/webhook';
/** GitHub's maximum payload size. */
const BODY_BYTES_MAX = 25 * 1024 ** 2;
const CONNECTIONS_MAX = 64;

export interface WebhookPorts {
  readonly secret: () => Promise<string>;
  /**
   * Notifies the operator leader of a push. Any error response is passed on to the webhook sender.
   */
  readonly pushed: () => Promise<JsonResponse>;
  readonly refused: (because: string, from: string | undefined) => void;
  readonly log: Log;
}

/** Creates the server. The caller must call `listen`. */
export function createWebhookServer(ports: WebhookPorts): Server {
  const server = createServer(
    withErrorHandling(
      ports.log,
      async (request, response) => {
        const each = await answer(ports, request);
        sendJson(response, each, each.status === 413 ? { connection: 'close' } : {});
      },
      // Omit error details because the sender may not be authenticated.
      () =>
        errorResponse(
          503,
          'WebhookFailed',
          'The operator could not process the webhook. Try again later.',
        ),
    ),
  );
  return limitConnections(server, { all: CONNECTIONS_MAX, perAddress: CONNECTIONS_MAX });
}

async function answer(ports: WebhookPorts, request: IncomingMessage): Promise<JsonResponse> {
  if (request.url?.split('?')[0] !== WEBHOOK_PATH) {
    return errorResponse(404, 'UnknownPath', `Send webhooks to ${WEBHOOK_PATH}.`);
  }
  if (request.method !== 'POST') {
    return errorResponse(405, 'NotPosted', 'Webhooks must use the POST method.');
  }
  if (!(Number(request.headers['content-length']) <= BODY_BYTES_MAX)) {
    return errorResponse(
      413,
      'BodyTooLarge',
      'The request body exceeds 25 MB, or the Content-Length header is missing.',
    );
  }
  const secret = (await ports.secret()).trim();
  const signature = await computeSignature(secret, request);
  const because = rejectionReason(secret, signature, request.headers);
  if (because !== null) {
    ports.refused(because, request.socket.remoteAddress);
    return errorResponse(401, 'WrongSignature', `${because}.`);
  }
  const response = await ports.pushed();
  return response.status === 200 ? jsonResponse({ looking: true }, 202) : response;
}

/** Computes the signature without buffering the body. */
async function computeSignature(secret: string, request: IncomingMessage): Promise<string> {
  const hmac = createHmac('sha256', secret);
  for await (const part of request as AsyncIterable<Buffer>) hmac.update(part);
  return `sha256=${hmac.digest('hex')}`;
}

/** Returns the reason for rejecting the request, or null if it is authenticated. */
function rejectionReason(
  secret: string,
  signature: string,
  headers: IncomingMessage['headers'],
): string | null {
  const { 'x-hub-signature-256': signed, 'x-gitlab-token': token } = headers;
  if (secret === '') return 'Could not verify the request because the webhook secret is empty';
  if (typeof signed === 'string') {
    if (constantTimeEqual(signed, signature)) return null;
    // Gitea signs the payload of a form instead of the request body.
    const isForm = headers['content-type']?.includes('x-www-form-urlencoded') === true;
    return `The signature does not match the webhook secret${isForm ? ". Set the webhook's content type to application/json" : ''}`;
  }
  if (typeof token === 'string') {
    return constantTimeEqual(token, secret) ? null : 'The token does not match the webhook secret';
  }
  return 'The request is not signed: an X-Hub-Signature-256 or X-Gitlab-Token header is required';
}

/** Compares two strings in constant time, even if their lengths differ. */
const constantTimeEqual = (a: string, b: string): boolean => timingSafeEqual(digest(a), digest(b));
const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
