/** Chooses the endpoint's route from the servers' reports, and sends its status to the servers. */
import { randomInt, randomUUID } from 'node:crypto';
import { BlockList } from 'node:net';
import { networkInterfaces } from 'node:os';
import { endpointIdentity } from '../adapters/control/peer-server';
import { SignedHttpClient } from '../adapters/control/signed-client';
import { type Log } from '../adapters/log';
import {
  chooseRoute,
  keepOneServer,
  requireProxyAddress,
  type ServerRoutingReport,
} from '../core/swarm/endpoint/route';
import { type EndpointAnnouncement } from '../core/swarm/endpoint/status';
import { errorMessage } from '../core/base/errors';
import { type EndpointEnvironment } from './environment';
import { type EndpointProgram } from './program';
import { RouteWatcher } from './route-watcher';
import { StatusMonitor } from './status-monitor';
import { PathProbe } from './path-probe';

interface RouterDependencies {
  readonly key: Buffer;
  readonly program: EndpointProgram;
  readonly log: Log;
}

/** How long a read-only endpoint waits for an unresponsive server before choosing other servers. */
const SLOW_SERVER_GRACE_MS = 2000;

/** Watches all servers in the cluster and recomputes the route when a report changes. */
export class Router {
  readonly #environment: EndpointEnvironment;
  readonly #dependencies: RouterDependencies;
  readonly #exchange: SignedHttpClient;
  readonly #endpoint = randomUUID();
  readonly #watchers = new Map<string, RouteWatcher>();
  readonly #reports = new Map<string, ServerRoutingReport>();
  readonly #monitor: StatusMonitor;
  readonly #probe: PathProbe;
  readonly #closed = new AbortController();
  readonly #seed = randomInt(2 ** 32);
  /** The endpoint's address on the cluster network, once a server has responded. */
  #address: string | undefined;
  #route = '';
  #stopProblem: string | null = null;
  /** The servers in the last open route. */
  #destinations: readonly string[] = [];
  /** Timers for the destinations that have only just stopped responding. */
  readonly #slow = new Map<string, NodeJS.Timeout>();

  constructor(environment: EndpointEnvironment, parts: RouterDependencies) {
    this.#environment = environment;
    this.#dependencies = parts;
    this.#exchange = new SignedHttpClient(endpointIdentity(environment.cluster), parts.key);
    this.#monitor = new StatusMonitor(parts.program, parts.log);
    void this.#monitor.run(this.#closed.signal);
    this.#probe = new PathProbe({
      ...parts,
      port: environment.port,
      isProxy: this.#isProxy,
      isUnresponsive: () => this.#monitor.isUnresponsive,
    });
    void this.#probe.run(this.#closed.signal);
    this.#watchServers(environment.servers);
  }

  /** Notifies the servers that are waiting for this endpoint's transactions to finish. */
  notifyServers(): void {
    for (const watcher of this.#watchers.values()) watcher.restartPoll();
  }

  /** Tells the servers that clients are refused. They would otherwise keep the last good status. */
  announceStop(problem: string): void {
    this.#stopProblem ??= problem;
    for (const watcher of this.#watchers.values()) watcher.sendStatus();
  }

  close(): void {
    this.#closed.abort();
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
    const { cluster, peerPort } = this.#environment;
    for (const server of servers.filter((each) => !this.#watchers.has(each))) {
      const watcher = new RouteWatcher({
        cluster,
        server,
        exchange: this.#exchange,
        peerPort,
        endpoint: this.#endpoint,
        isDrained: () => this.#dependencies.program.isServerDrained(server),
        isApplied: () => JSON.stringify(this.#dependencies.program.appliedRoute) === this.#route,
        status: () => this.#status(),
        listClients: async () =>
          await this.#dependencies.program.listClients().catch((error: unknown) => {
            this.#dependencies.log.warn('Could not list the clients', {
              error: errorMessage(error),
            });
            return undefined;
          }),
        onNeighbors: (neighbors) => {
          if (this.#destinations[0] === server) {
            this.#dependencies.program.setNeighbors?.(neighbors);
          }
        },
        onReport: (report, because) => this.#handleReport(server, report, because),
      });
      this.#watchers.set(server, watcher);
      void watcher.run();
    }
  }

  #status(): EndpointAnnouncement {
    const { kind, names } = this.#environment;
    const { peer, hasUnsafeTransactionPooling } = this.#dependencies.program;
    const address = this.#address;
    return {
      kind,
      node: names[1] ?? '',
      ...(this.#probe.problem === null ? {} : { problem: this.#probe.problem }),
      ...this.#monitor.status(),
      ...(hasUnsafeTransactionPooling === true ? { hasUnsafeTransactionPooling } : {}),
      ...(this.#stopProblem === null ? {} : { problem: this.#stopProblem }),
      ...(peer === undefined || address === undefined ? {} : { peer: { ...peer, address } }),
    };
  }

  #handleReport(server: string, report: ServerRoutingReport | null, because: string): void {
    this.#trackSlowness(server, report);
    if (report === null) {
      const { log } = this.#dependencies;
      if (this.#reports.delete(server)) log.warn('Lost contact with a server', { server, because });
    } else {
      this.#address ??= findLocalAddress(report.address);
      this.#reports.set(server, this.#isProxy ? requireProxyAddress(report) : report);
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

  get #isProxy(): boolean {
    return this.#environment.proxyClients !== null;
  }

  #applyRoute(): void {
    const chosen = chooseRoute(
      this.#environment.kind,
      [...this.#reports.values()],
      [...this.#slow.keys()],
    );
    const route = this.#isProxy ? chosen : keepOneServer(chosen, this.#destinations, this.#seed);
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

/** Returns the address of the local interface that is on the same IPv4 subnet as `remote`. */
function findLocalAddress(remote: string): string | undefined {
  return Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .find(({ family, address, cidr }) => {
      if (family !== 'IPv4' || cidr === null) return false;
      const subnet = new BlockList();
      subnet.addSubnet(address, Number(cidr.split('/')[1]));
      return subnet.check(remote);
    })?.address;
}
