/** The endpoint process, which runs PgBouncer and routes it to the appropriate servers. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { endpointOf } from '../adapters/control/peer-server';
import { SignedExchange } from '../adapters/control/signed-exchange';
import { endpointLogin } from '../adapters/keys';
import { writeCertificate, type TlsFiles } from '../adapters/tls/certificates';
import { ownCertificate } from '../adapters/tls/own-certificate';
import { CERTIFICATE_FILE } from '../core/names';
import { messageOf } from '../core/errors';
import { createLog, type Log } from '../adapters/log';
import { routeFor, type Route, type RouteReport } from '../core/endpoint/route';
import { parseEnvironment, readKey, type EndpointEnvironment } from './environment';
import { Follower } from './follower';
import { Pooler } from './pooler';

/** Certificates are valid for a year, but Node's timers are limited to about 24 days. */
const RENEW_EVERY_MS = 20 * 24 * 60 * 60_000;

/** Runs until SIGTERM, SIGINT or the exit of PgBouncer. Returns the process exit code. */
export async function runEndpoint(variables: NodeJS.ProcessEnv): Promise<number> {
  const environment = parseEnvironment(variables);
  const { cluster, kind, directory, port } = environment;
  const log = createLog({ component: 'endpoint', cluster, kind });
  const key = await readKey(environment);
  const pooler = await Pooler.begin({
    directory,
    port,
    tls: await certificateOf(environment, key, log),
    login: endpointLogin(key),
    log,
    onLeft: () => guide.tellServers(),
  });
  const guide = new Guide(environment, { key, pooler, log });
  log.info('Endpoint started', { port });
  const renew = async (): Promise<void> => {
    await certificateOf(environment, key, log);
    await pooler.reload();
  };
  const renewing = setInterval(() => void renew(), RENEW_EVERY_MS);
  const told = new AbortController();
  const end = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal', { signal });
    told.abort();
    void pooler.end();
  };
  process.on('SIGTERM', end).on('SIGINT', end);
  await pooler.exited;
  clearInterval(renewing);
  guide.close();
  log.info('PgBouncer exited');
  return told.signal.aborted ? 0 : 1;
}

async function certificateOf(
  { cluster, directory, names, secretsDirectory }: EndpointEnvironment,
  secret: Buffer,
  log: Log,
): Promise<TlsFiles | null> {
  const folder = join(directory, 'tls');
  try {
    const own = await ownCertificate(join(secretsDirectory, CERTIFICATE_FILE), folder);
    if (own !== null) return own;
  } catch (error) {
    log.error('Could not use the certificate in tls.secret', { error: messageOf(error) });
  }
  try {
    return await writeCertificate({ cluster, secret, names, directory: folder });
  } catch (error) {
    log.warn('Could not generate a TLS certificate; connections will not be encrypted', {
      error: messageOf(error),
    });
    return null;
  }
}

interface GuideParts {
  readonly key: Buffer;
  readonly pooler: Pooler;
  readonly log: Log;
}

/** Watches every server of the cluster and recomputes the route when a report changes. */
class Guide {
  readonly #environment: EndpointEnvironment;
  readonly #parts: GuideParts;
  readonly #exchange: SignedExchange;
  readonly #endpoint = randomUUID();
  readonly #followers = new Map<string, Follower>();
  readonly #reports = new Map<string, RouteReport>();
  #route = '';

  constructor(environment: EndpointEnvironment, parts: GuideParts) {
    this.#environment = environment;
    this.#parts = parts;
    this.#exchange = new SignedExchange(endpointOf(environment.cluster), parts.key);
    this.#follow(environment.servers);
  }

  /** Notifies the servers that are waiting for this endpoint's transactions to finish. */
  tellServers(): void {
    for (const follower of this.#followers.values()) follower.askAnew();
  }

  close(): void {
    for (const follower of this.#followers.values()) follower.close();
    this.#exchange.close();
  }

  #follow(servers: readonly string[]): void {
    for (const [server, follower] of this.#followers) {
      if (servers.includes(server)) continue;
      follower.close();
      this.#followers.delete(server);
      this.#reports.delete(server);
    }
    const { peerPort } = this.#environment;
    for (const server of servers.filter((each) => !this.#followers.has(each))) {
      const follower = new Follower({
        server,
        exchange: this.#exchange,
        peerPort,
        endpoint: this.#endpoint,
        hasLeft: () => this.#parts.pooler.hasLeft(server),
        onReport: (report, because) => this.#heard(server, report, because),
      });
      this.#followers.set(server, follower);
      void follower.run();
    }
  }

  #heard(server: string, report: RouteReport | null, because: string): void {
    if (report === null) {
      const { log } = this.#parts;
      if (this.#reports.delete(server)) log.warn('Lost contact with a server', { server, because });
    } else this.#reports.set(server, report);
    const reports = [...this.#reports.values()];
    this.#send(routeFor(this.#environment.kind, reports));
    const newest = reports.toSorted((a, b) => b.term - a.term)[0];
    if (newest !== undefined) this.#follow(newest.servers);
  }

  #send(route: Route): void {
    const text = JSON.stringify(route);
    if (text === this.#route) return;
    this.#route = text;
    this.#parts.pooler.send(route);
    const { log } = this.#parts;
    if (route.kind === 'held') log.info('Pausing client connections', { because: route.because });
    else log.info('Routing client connections', { servers: route.to.map(({ server }) => server) });
  }
}
