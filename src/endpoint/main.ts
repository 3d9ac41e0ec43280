/**
 * The endpoint process, which runs PgBouncer or HAProxy and configures it to route clients to the
 * appropriate servers.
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
import { chooseRoute, requireProxyAddress, type ServerRoutingReport } from '../core/endpoint/route';
import { parseEndpointEnvironment, readEndpointKey, type EndpointEnvironment } from './environment';
import { RouteWatcher } from './route-watcher';
import { Pooler } from './pooler';
import { type EndpointProgram } from './program';
import { TransparentProxy } from './proxy';

/**
 * The certificate renewal interval. It is much shorter than the one-year validity period because
 * Node's timers cannot exceed about 24 days.
 */
const RENEW_EVERY_MS = 20 * 24 * 60 * 60_000;

/** Runs until SIGTERM, SIGINT or the exit of PgBouncer or HAProxy. Returns the process exit code. */
export async function runEndpoint(variables: NodeJS.ProcessEnv): Promise<number> {
  const environment = parseEndpointEnvironment(variables);
  const { cluster, kind, directory, port, proxyClients } = environment;
  const log = createLog({ component: 'endpoint', cluster, kind });
  const key = await readEndpointKey(environment);
  const onDrained = (): void => router.notifyServers();
  const program =
    proxyClients === null
      ? await startPooler(environment, { key, log, onDrained })
      : await TransparentProxy.begin({ directory, port, maxClients: proxyClients, log, onDrained });
  const router = new Router(environment, { key, program, log });
  log.info('Endpoint started', { port });
  const shutdown = new AbortController();
  const end = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal', { signal });
    shutdown.abort();
    void program.end();
  };
  process.on('SIGTERM', end).on('SIGINT', end);
  await program.exited;
  router.close();
  log.info(`${program.name} exited`);
  return shutdown.signal.aborted ? 0 : 1;
}

/** Starts PgBouncer, and renews its certificate for as long as it runs. */
async function startPooler(
  environment: EndpointEnvironment,
  { key, log, onDrained }: { key: Buffer; log: Log; onDrained: () => void },
): Promise<Pooler> {
  const { directory, port } = environment;
  const tls = await prepareCertificate(environment, key, log);
  const login = deriveEndpointLogin(key);
  const pooler = await Pooler.begin({ directory, port, tls, login, log, onDrained });
  const renew = async (): Promise<void> => {
    await prepareCertificate(environment, key, log);
    await pooler.reload();
  };
  const renewing = setInterval(() => void renew(), RENEW_EVERY_MS);
  void pooler.exited.then(() => clearInterval(renewing));
  return pooler;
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
  readonly program: EndpointProgram;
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
        isDrained: () => this.#dependencies.program.isServerDrained(server),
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
    } else {
      const isProxy = this.#environment.proxyClients !== null;
      this.#reports.set(server, isProxy ? requireProxyAddress(report) : report);
    }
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
    this.#dependencies.program.send(route);
    const { log } = this.#dependencies;
    if (route.kind === 'held') log.info('Pausing client connections', { because: route.because });
    else log.info('Routing client connections', { servers: route.to.map(({ server }) => server) });
  }
}
