/**
 * The endpoint process, which runs PgBouncer and configures it to route clients to the appropriate
 * servers.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { endpointIdentity } from '../adapters/control/peer-server';
import { SignedHttpClient } from '../adapters/control/signed-client';
import { deriveEndpointLogin } from '../adapters/keys';
import { generateKeyAndCertificate, type TlsFiles } from '../adapters/tls/certificates';
import { loadCustomCertificate } from '../adapters/tls/custom-certificate';
import { CERTIFICATE_FILE } from '../core/names';
import { errorMessage } from '../core/errors';
import { createLog, type Log } from '../adapters/log';
import { chooseRoute, type ServerRoutingReport } from '../core/endpoint/route';
import { parseEndpointEnvironment, readEndpointKey, type EndpointEnvironment } from './environment';
import { RouteWatcher } from './route-watcher';
import { Pooler } from './pooler';

/**
 * The certificate renewal interval. It is much shorter than the one-year validity period because
 * Node's timers cannot exceed about 24 days.
 */
const RENEW_EVERY_MS = 20 * 24 * 60 * 60_000;

/** Runs until SIGTERM, SIGINT or the exit of PgBouncer. Returns the process exit code. */
export async function runEndpoint(variables: NodeJS.ProcessEnv): Promise<number> {
  const environment = parseEndpointEnvironment(variables);
  const { cluster, kind, directory, port } = environment;
  const log = createLog({ component: 'endpoint', cluster, kind });
  const key = await readEndpointKey(environment);
  const pooler = await Pooler.begin({
    directory,
    port,
    tls: await prepareCertificate(environment, key, log),
    login: deriveEndpointLogin(key),
    log,
    onDrained: () => router.notifyServers(),
  });
  const router = new Router(environment, { key, pooler, log });
  log.info('Endpoint started', { port });
  const renew = async (): Promise<void> => {
    await prepareCertificate(environment, key, log);
    await pooler.reload();
  };
  const renewing = setInterval(() => void renew(), RENEW_EVERY_MS);
  const shutdown = new AbortController();
  const end = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal', { signal });
    shutdown.abort();
    void pooler.end();
  };
  process.on('SIGTERM', end).on('SIGINT', end);
  await pooler.exited;
  clearInterval(renewing);
  router.close();
  log.info('PgBouncer exited');
  return shutdown.signal.aborted ? 0 : 1;
}

async function prepareCertificate(
  { cluster, directory, names, secretsDirectory }: EndpointEnvironment,
  secret: Buffer,
  log: Log,
): Promise<TlsFiles | null> {
  const tlsDirectory = join(directory, 'tls');
  try {
    const customCertificate = await loadCustomCertificate(
      join(secretsDirectory, CERTIFICATE_FILE),
      tlsDirectory,
    );
    if (customCertificate !== null) return customCertificate;
  } catch (error) {
    log.error('Could not use the certificate in tls.secret', { error: errorMessage(error) });
  }
  try {
    return await generateKeyAndCertificate({ cluster, secret, names, directory: tlsDirectory });
  } catch (error) {
    log.warn('Could not generate a TLS certificate; connections will not be encrypted', {
      error: errorMessage(error),
    });
    return null;
  }
}

interface RouterDependencies {
  readonly key: Buffer;
  readonly pooler: Pooler;
  readonly log: Log;
}

/** How long a read-only endpoint waits for an unresponsive server before choosing other servers. */
const SLOW_SERVER_GRACE_MS = 2000;

/** Watches all servers in the cluster and recomputes the route when a report changes. */
class Router {
  readonly #environment: EndpointEnvironment;
  readonly #dependencies: RouterDependencies;
  readonly #exchange: SignedHttpClient;
  readonly #endpoint = randomUUID();
  readonly #watchers = new Map<string, RouteWatcher>();
  readonly #reports = new Map<string, ServerRoutingReport>();
  #route = '';
  /** The servers in the last open route. */
  #destinations: readonly string[] = [];
  /** Timers for the destinations that have only just stopped responding. */
  readonly #slow = new Map<string, NodeJS.Timeout>();

  constructor(environment: EndpointEnvironment, parts: RouterDependencies) {
    this.#environment = environment;
    this.#dependencies = parts;
    this.#exchange = new SignedHttpClient(endpointIdentity(environment.cluster), parts.key);
    this.#watchServers(environment.servers);
  }

  /** Notifies the servers that are waiting for this endpoint's transactions to finish. */
  notifyServers(): void {
    for (const watcher of this.#watchers.values()) watcher.restartPoll();
  }

  close(): void {
    for (const watcher of this.#watchers.values()) watcher.close();
    for (const timer of this.#slow.values()) clearTimeout(timer);
    this.#exchange.close();
  }

  #watchServers(servers: readonly string[]): void {
    for (const [server, watcher] of this.#watchers) {
      if (servers.includes(server)) continue;
      watcher.close();
      this.#watchers.delete(server);
      this.#reports.delete(server);
    }
    const { peerPort } = this.#environment;
    for (const server of servers.filter((each) => !this.#watchers.has(each))) {
      const watcher = new RouteWatcher({
        server,
        exchange: this.#exchange,
        peerPort,
        endpoint: this.#endpoint,
        isDrained: () => this.#dependencies.pooler.isServerDrained(server),
        onReport: (report, because) => this.#handleReport(server, report, because),
      });
      this.#watchers.set(server, watcher);
      void watcher.run();
    }
  }

  #handleReport(server: string, report: ServerRoutingReport | null, because: string): void {
    this.#trackSlowness(server, report);
    if (report === null) {
      const { log } = this.#dependencies;
      if (this.#reports.delete(server)) log.warn('Lost contact with a server', { server, because });
    } else this.#reports.set(server, report);
    this.#applyRoute();
    const newest = [...this.#reports.values()].toSorted((a, b) => b.term - a.term)[0];
    if (newest !== undefined) this.#watchServers(newest.servers);
  }

  #trackSlowness(server: string, report: ServerRoutingReport | null): void {
    const isResponsive = (each: ServerRoutingReport | null | undefined): boolean =>
      each != null && each.isUnresponsive !== true;
    if (isResponsive(report)) {
      clearTimeout(this.#slow.get(server));
      this.#slow.delete(server);
    } else if (isResponsive(this.#reports.get(server)) && this.#destinations.includes(server)) {
      const giveUp = (): void => {
        this.#slow.delete(server);
        this.#applyRoute();
      };
      this.#slow.set(server, setTimeout(giveUp, SLOW_SERVER_GRACE_MS));
    }
  }

  #applyRoute(): void {
    const route = chooseRoute(
      this.#environment.kind,
      [...this.#reports.values()],
      [...this.#slow.keys()],
    );
    if (route.kind === 'open') this.#destinations = route.to.map(({ server }) => server);
    const text = JSON.stringify(route);
    if (text === this.#route) return;
    this.#route = text;
    this.#dependencies.pooler.send(route);
    const { log } = this.#dependencies;
    if (route.kind === 'held') log.info('Pausing client connections', { because: route.because });
    else log.info('Routing client connections', { servers: route.to.map(({ server }) => server) });
  }
}
