/** Serves the read-only web UI: static files, token login and the event stream. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { limitConnections } from '../control/connection-limits';
import { withErrorHandling, readRequestBody, parseRequestUrl } from '../control/json-http';
import { type Log } from '../log';
import { readStaticAssets, type StaticAsset } from './assets';
import { WebSessionManager } from './session';
import { coalesceRequests, type ApiRequestHandler } from './request-coalescing';
import { streamDashboardUpdates } from './stream';

export interface WebUiServerPorts {
  readonly token: string;
  /**
   * Sends a request to the operator leader, or handles it locally if this operator is the leader.
   */
  readonly sendRequest: ApiRequestHandler;
  readonly log: Log;
  /** Wall clock, used for session expiry. */
  readonly now?: () => number;
}

const STREAMS_MAX = 64;
const CONNECTIONS_MAX = 512;
/** Login requests are unauthenticated, so allow only enough bytes for a token. */
const LOGIN_BYTES_MAX = 4 * 1024;

/**
 * Security headers. They forbid external resources, inline code and parsing strings as HTML, so
 * labels and messages can only be displayed as text.
 */
const HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
};

/** Creates the server. The caller must call `listen`. */
export function createWebUiServer(ports: WebUiServerPorts): Server {
  const handler = new PageHandler(ports);
  const server = createServer(
    withErrorHandling(ports.log, (request, response) => handler.serve(request, response)),
  );
  return limitConnections(server, { all: CONNECTIONS_MAX, perAddress: CONNECTIONS_MAX });
}

class PageHandler {
  readonly #ports: WebUiServerPorts;
  readonly #assets = readStaticAssets();
  readonly #sessions: WebSessionManager;
  readonly #sendRequest: ApiRequestHandler;
  #streams = 0;

  constructor(ports: WebUiServerPorts) {
    this.#ports = ports;
    this.#sessions = new WebSessionManager(ports.token);
    this.#sendRequest = coalesceRequests(ports.sendRequest);
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    const { pathname, searchParams } = parseRequestUrl(request);
    if (request.method === 'POST' && pathname === '/login') {
      await this.#logIn(request, response);
      return;
    }
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      sendText(response, 405, 'This page is read-only.');
      return;
    }
    const isLoggedIn = this.#sessions.isOpen(request.headers.cookie, this.#nowMs());
    if (pathname === '/') {
      if (isLoggedIn) this.#sendAsset(request, response, '/index.html');
      else this.#sendLoginPage(response, false);
    } else if (pathname === '/events') {
      if (isLoggedIn) await this.#stream(response, searchParams.get('cluster') ?? '');
      else {
        sendText(response, 401, 'You are not logged in. Run `pgswarm page` to get a login link.');
      }
    } else {
      this.#sendAsset(request, response, pathname);
    }
  }

  async #logIn(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const submittedToken =
      new URLSearchParams(await readRequestBody(request, LOGIN_BYTES_MAX)).get('token') ?? '';
    if (!this.#sessions.isToken(submittedToken.trim())) {
      this.#ports.log.info('Rejected a web UI login with an invalid token', {
        address: request.socket.remoteAddress,
      });
      this.#sendLoginPage(response, true);
      return;
    }
    const isEncrypted = request.headers['x-forwarded-proto'] === 'https';
    const cookie = this.#sessions.begin(this.#nowMs(), isEncrypted);
    response.writeHead(303, { location: '/', 'set-cookie': cookie }).end();
  }

  #sendLoginPage(response: ServerResponse, wasWrong: boolean): void {
    const page = this.#assets.get('/login.html')?.bytes.toString() ?? '';
    const text = wasWrong ? page.replace('id="wrong" hidden', 'id="wrong"') : page;
    response.writeHead(401, { 'content-type': 'text/html; charset=utf-8', ...UNCACHED }).end(text);
  }

  #sendAsset(request: IncomingMessage, response: ServerResponse, path: string): void {
    const asset = this.#assets.get(path);
    if (asset === undefined) sendText(response, 404, 'Page not found.');
    else if (request.headers['if-none-match'] === asset.etag) response.writeHead(304).end();
    else if (ACCEPTS_GZIP.test(request.headers['accept-encoding'] ?? '')) {
      const headers = assetHeaders({ ...asset, bytes: asset.gzipped });
      response.writeHead(200, { ...headers, 'content-encoding': 'gzip' }).end(asset.gzipped);
    } else response.writeHead(200, assetHeaders(asset)).end(asset.bytes);
  }

  async #stream(response: ServerResponse, cluster: string): Promise<void> {
    if (this.#streams >= STREAMS_MAX) {
      sendText(
        response,
        503,
        `Too many browser connections (the limit is ${STREAMS_MAX}). Close another pgswarm tab and try again.`,
      );
      return;
    }
    const disconnected = new AbortController();
    response.once('close', () => disconnected.abort());
    response.writeHead(200, {
      'content-type': 'text/event-stream',
      // Disable buffering in reverse proxies.
      'x-accel-buffering': 'no',
      ...UNCACHED,
    });
    this.#streams += 1;
    try {
      await streamDashboardUpdates(response, {
        sendRequest: this.#sendRequest,
        cluster,
        signal: disconnected.signal,
      });
    } finally {
      this.#streams -= 1;
    }
  }

  #nowMs(): number {
    return (this.#ports.now ?? Date.now)();
  }
}

const UNCACHED = { 'cache-control': 'no-store' };

/**
 * Matches `gzip` without a quality value, which is how browsers list it in Accept-Encoding. Clients
 * that do not match receive the uncompressed file.
 */
const ACCEPTS_GZIP = /(^|,)\s*gzip\s*(,|$)/;

const assetHeaders = ({ type, bytes, etag }: StaticAsset): Record<string, string | number> => ({
  'content-type': type,
  'content-length': bytes.length,
  vary: 'accept-encoding',
  'cache-control': 'no-cache',
  etag,
});

function sendText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', ...UNCACHED });
  response.end(`${text}\n`);
}
