/** Connection pools for an outside service, with an optional private CA and proxy. */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { type Socket } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { runWithTimeout } from '../timeout';

/**
 * Idle connections are closed automatically after the timeout, so the store needs no explicit
 * cleanup.
 */
const POOL = { keepAlive: true, timeout: 15_000 };

export interface HttpRoute {
  readonly caCertificates?: string | undefined;
  readonly proxy?: string | undefined;
}

export function createHttpAgents(
  { caCertificates, proxy }: HttpRoute,
  connectMs: number,
): { readonly httpAgent: HttpAgent; readonly httpsAgent: HttpAgent } {
  const options = { ...POOL, ca: caCertificates };
  if (proxy === undefined) {
    return { httpAgent: new HttpAgent(POOL), httpsAgent: new HttpsAgent(options) };
  }
  return {
    httpAgent: new HttpProxyAgent(proxy, { ca: caCertificates }),
    httpsAgent: new TunnelAgent(proxy, options, connectMs),
  };
}

/** Extends HttpsProxyAgent with a CONNECT timeout and verification of the store's certificate. */
class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #connectMs: number;

  constructor(proxy: string, options: typeof POOL, connectMs: number) {
    super(proxy, options);
    // The base class applies the options only to its connection to the proxy. Without
    // `secureEndpoint`, it guesses the protocol from the call stack and never reuses a tunnel.
    Object.assign(this.options, options, { secureEndpoint: true });
    this.#connectMs = connectMs;
  }

  override async connect(
    ...[request, options]: Parameters<HttpsProxyAgent<string>['connect']>
  ): Promise<Socket> {
    let status = 0;
    request.once('proxyConnect', ({ statusCode }: { statusCode: number }) => (status = statusCode));
    const verified = {
      ...options,
      // If the store is addressed by IP, the base class would wrongly check its certificate against
      // the proxy's host name.
      checkServerIdentity: (_: string, certificate: PeerCertificate) =>
        checkServerIdentity(options.host ?? '', certificate),
    };
    const socket = await runWithTimeout(this.#connectMs, [], async (signal) => {
      // Aborting the request does not close a pending tunnel, so pass the signal through
      // `connectOpts`. Changing this shared object is safe because `connect` reads it
      // synchronously.
      Object.assign(this.connectOpts, { signal });
      return await super.connect(request, verified);
    });
    if (status === 200) return socket;
    // Close the socket. Otherwise, the base class would pass on the proxy's response as if it came
    // from the object store.
    socket.destroy();
    throw new Error(`the proxy rejected the connection with HTTP ${status}`);
  }
}
