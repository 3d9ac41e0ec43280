/**
 * Runs PgBouncer and applies routes to it. While no server is available, PgBouncer is paused: open
 * transactions can finish, and new ones wait.
 */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client } from 'pg';
import pLimit from 'p-limit';
import { type EndpointLogin } from '../adapters/keys';
import { type Log } from '../adapters/log';
import { type TlsFiles } from '../adapters/tls/certificates';
import {
  hasUnsafeTransactionPooling,
  isRoutineReloadMessage,
  isVersionAtLeast,
  MAX_PEER_ID,
  MIN_PGBOUNCER_VERSION,
  parsePgBouncerVersion,
  type PoolerEnvironment,
} from '../core/swarm/endpoint/pgbouncer';
import {
  parsePoolerClients,
  type EndpointClient,
  type PoolerClientRow,
} from '../core/swarm/endpoint/clients';
import { type EndpointRoute, type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { hasServerConnection, summarizePools } from '../core/swarm/endpoint/pools';
import { type EndpointNeighbors } from '../core/swarm/endpoint/status';
import { type EndpointLoad } from '../core/model/types/endpoint';
import { errorMessage, OperatingError } from '../core/base/errors';
import { resultWithin } from '../adapters/timeout';
import { LookupFailures } from './lookup-failures';
import { PoolLimits } from './pool-limits';
import { PoolerConfig, writeInitialConfig } from './pooler-config';
import { ServerLogins } from './pooler-logins';
import { openAdminConsole, pollUntil, showPools } from './console';
import { forwardOutput, retryUntilListening, waitForExit, type EndpointProgram } from './program';
import { RouteApplier } from './route-applier';

export interface PoolerOptions {
  readonly directory: string;
  readonly port: number;
  /** The TLS certificate and key files, or null if no certificate is available. */
  readonly tls: TlsFiles | null;
  /** Credentials of the role that looks up other roles' passwords. */
  readonly login: EndpointLogin;
  readonly log: Log;
  /**
   * Called when a server may have been drained, meaning that this endpoint no longer has any open
   * transactions on it.
   */
  readonly onDrained: () => void;
}

/** The path of the PgBouncer executable on Debian and Ubuntu. */
const PROGRAM = '/usr/sbin/pgbouncer';
const DRAIN_POLL_MS = 2;
const PAUSE_TIMEOUT_MS = 1000;
/** Grace period for open transactions at shutdown. */
const SHUTDOWN_GRACE_MS = 8000;

export class Pooler implements EndpointProgram {
  readonly name = 'PgBouncer';
  /** Clients may wait for up to two intervals before their database's limit is raised. */
  readonly measureEveryMs = 200;
  readonly peer: { readonly id: number; readonly port: number };
  readonly hasUnsafeTransactionPooling = hasUnsafeTransactionPooling(readVersion());
  readonly #limits = new PoolLimits();
  readonly #config: PoolerConfig;
  /** Serializes changes to the configuration. */
  readonly #exclusively = pLimit(1);
  readonly #options: PoolerOptions;
  readonly #machine: PoolerEnvironment;
  readonly #child: ChildProcess;
  readonly #lookups: LookupFailures;
  readonly #logins: ServerLogins;
  readonly exited: Promise<string>;
  #console: Client;
  /** A separate connection for PAUSE, which blocks while any transaction is open. */
  #pauseConnection: Client;
  readonly #routes: RouteApplier;
  #isPaused = false;
  #isDrained = false;
  #hasExited = false;

  static async begin(options: PoolerOptions): Promise<Pooler> {
    const { directory, port, login, tls } = options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await chmod(directory, 0o700);
    const files = {
      directory,
      users: join(directory, 'users.txt'),
      hba: join(directory, 'hba.conf'),
      tls,
    };
    const machine = {
      port,
      role: login.role,
      files,
      version: requireSupportedVersion(),
      lookupDatabase: `pgswarm_lookup_${randomBytes(16).toString('hex')}`,
      peerId: randomInt(MAX_PEER_ID) + 1,
    };
    await writeFile(files.users, `"${login.role}" "${login.password}"\n`, { mode: 0o600 });
    const child = spawn(PROGRAM, [await writeInitialConfig(machine)], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const lookups = new LookupFailures(machine.lookupDatabase);
    forwardOutput(child, (output) => {
      lookups.readLogLine(output);
      if (isRoutineReloadMessage(output)) return;
      const line = output.replaceAll(machine.lookupDatabase, 'password lookup');
      options.log.info('PgBouncer', { line });
    });
    const exited = waitForExit(child);

    const first = await retryUntilListening(async () => await openAdminConsole(options), exited);
    const second = await openAdminConsole(options);
    return new Pooler(options, machine, { child, exited, lookups, first, second });
  }

  private constructor(
    options: PoolerOptions,
    machine: PoolerEnvironment,
    started: {
      readonly child: ChildProcess;
      readonly exited: Promise<string>;
      readonly lookups: LookupFailures;
      readonly first: Client;
      readonly second: Client;
    },
  ) {
    this.#options = options;
    this.#machine = machine;
    this.peer = { id: machine.peerId, port: machine.port };
    this.#child = started.child;
    this.#lookups = started.lookups;
    this.exited = started.exited.finally(() => {
      this.#hasExited = true;
    });
    this.#console = started.first;
    this.#pauseConnection = started.second;
    this.#logins = new ServerLogins(started.first, options);
    this.#config = new PoolerConfig(
      machine,
      started.first,
      async (work) => await this.#withoutHandshakes(work),
    );
    this.#routes = new RouteApplier({
      name: this.name,
      log: options.log,
      apply: async (route) => await this.#exclusively(async () => await this.#apply(route)),
      onApplied: (route) => {
        this.#lookups.clear();
        if (route.kind === 'open') options.onDrained();
      },
      isRunning: () => !this.#hasExited,
    });
    this.send({ kind: 'held', because: 'no server has reported its status yet' });
  }

  /**
   * Whether the server is drained: this endpoint has no open transactions on it and will not start
   * any.
   */
  isServerDrained(server: string): boolean {
    if (this.#isDrained) return true;
    const route = this.#routes.applied;
    return route?.kind === 'open' && route.to.every((each) => each.server !== server);
  }

  send(route: EndpointRoute): void {
    this.#routes.send(route);
  }

  get appliedRoute(): EndpointRoute | null {
    return this.#routes.applied;
  }

  get loginProblem(): string | null {
    return this.#lookups.problem;
  }

  setNeighbors(neighbors: EndpointNeighbors): void {
    this.#limits.setNeighbors(neighbors);
  }

  async measure(): Promise<EndpointLoad> {
    return await this.#exclusively(async () => {
      const rows = await showPools(this.#console);
      if (!this.#isPaused) await this.#logins.resumeDatabasesInDemand(rows);
      const { usage, load } = summarizePools(rows, this.#machine.lookupDatabase);
      if (hasServerConnection(rows, this.#machine.lookupDatabase)) this.#lookups.clear();
      const route = this.#routes.applied;
      const server = route?.kind === 'open' ? route.to[0] : undefined;
      if (server === undefined) return load;
      if (this.#routes.isUpToDate) {
        const hasClients = (name: string): boolean =>
          rows.some((row) => row.database === name && row.cl_active > 0);
        // After a failed reload, the measurement does not reflect the limits that were computed.
        if (this.#config.isLoaded) this.#limits.update(server, usage, hasClients);
        await this.#load([server]);
      }
      return { ...load, connectionsMax: this.#limits.budget(server) };
    });
  }

  async listClients(): Promise<readonly EndpointClient[]> {
    const { rows } = await this.#console.query<PoolerClientRow>('SHOW CLIENTS');
    return parsePoolerClients(rows, this.#machine.lookupDatabase);
  }

  async #load(to: readonly ServerRoutingReport[]): Promise<void> {
    await this.#config.load(to, this.#limits.forServer(to[0]));
  }

  /** Loads a renewed certificate with the next measurement or route. */
  async reloadCertificate(): Promise<void> {
    await this.#exclusively(() => this.#config.invalidateCertificate());
  }

  /**
   * Runs `work` while PgBouncer is paused, because it then has no TLS handshake with a server.
   * Open transactions and sessions continue.
   */
  async #withoutHandshakes(work: () => Promise<void>): Promise<void> {
    const wasPaused = this.#isPaused;
    if (!wasPaused) {
      await this.#logins.prepareForPause();
      // Transactions resume immediately, so this pause must not be reported as a drain.
      this.#pause(() => undefined);
    }
    try {
      const isIdle = await pollUntil(
        async () => (await this.#isPauseInEffect()) && (await this.#logins.areFinished()),
        PAUSE_TIMEOUT_MS,
      );
      if (!isIdle) {
        const message = 'could not pause PgBouncer to reload its TLS settings';
        throw new OperatingError('transient', 'ProgramFailed', message);
      }
      await work();
    } finally {
      if (!wasPaused) await this.#resume();
    }
  }

  async #isPauseInEffect(): Promise<boolean> {
    const { rows } = await this.#console.query<{ key: string; value: string }>('SHOW STATE');
    return rows.some(({ key, value }) => key === 'paused' && value === 'yes');
  }

  /**
   * Stops PgBouncer and waits for it to exit. Open transactions get a grace period in which to
   * finish.
   */
  async end(): Promise<void> {
    this.#child.kill('SIGINT');
    if ((await resultWithin(SHUTDOWN_GRACE_MS, this.exited, null)) === null) {
      this.#child.kill('SIGQUIT');
    }
    await this.exited;
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  async #apply(route: EndpointRoute): Promise<void> {
    if (route.kind === 'held') await this.#hold(route);
    else await this.#open(route.to);
  }

  async #hold(route: Extract<EndpointRoute, { kind: 'held' }>): Promise<void> {
    const closesSessions = route.closesSessions === true;
    // Only a planned stop can wait. A failed or replaced server must receive no more transactions.
    const mayWait = closesSessions && route.isDeposed !== true;
    if (mayWait && !this.#isPaused) await this.#logins.prepareForPause();
    if (!this.#isPaused) this.#pause((pausing) => this.#markDrained(pausing));
    if (!closesSessions) return;
    // With session pooling, a client holds its server connection until it disconnects, which would
    // block the pause. Close the server connections that are not in a transaction.
    await this.#console.query('RECONNECT');
    void this.#waitUntilDrained();
  }

  #pause(onComplete: (pausing: Client) => void): void {
    this.#isPaused = true;
    const pausing = this.#pauseConnection;
    void pausing.query('PAUSE').then(
      () => onComplete(pausing),
      (error: unknown) => {
        // Ignore the error if the pause was cancelled, because cancelling closes the PAUSE
        // connection and opens a new one.
        if (pausing !== this.#pauseConnection) return;
        this.#options.log.warn('Could not pause PgBouncer', { error: errorMessage(error) });
      },
    );
  }

  /**
   * Waits for the pause to complete. Sends queries in the meantime to wake PgBouncer, because an
   * idle PgBouncer checks for completion only three times per second.
   */
  async #waitUntilDrained(): Promise<void> {
    while (this.#isPaused && !this.#isDrained && !this.#hasExited) {
      // This query serves only to wake PgBouncer, so errors are ignored. If the console connection
      // is broken, the next route change logs the error.
      await this.#console.query('SHOW VERSION').catch(() => undefined);
      await sleep(DRAIN_POLL_MS);
    }
  }

  #markDrained(pausing: Client): void {
    if (pausing !== this.#pauseConnection || !this.#isPaused) return;
    this.#isDrained = true;
    this.#options.onDrained();
  }

  async #open(to: readonly ServerRoutingReport[]): Promise<void> {
    await this.#load(to);
    if (this.#isPaused) await this.#resume();
    // PgBouncer shows every socket directory as `unix`.
    await this.#closeStaleSessions(to.map(({ address }) => address.replace(/^\/.*/, 'unix')));
  }

  async #resume(): Promise<void> {
    await this.#logins.resumeDatabasesInDemand(await showPools(this.#console));
    await this.#console.query('RESUME');
    const wasDrained = this.#isDrained;
    this.#isPaused = false;
    this.#isDrained = false;
    if (!wasDrained) await this.#reopenPauseConnection();
  }

  /** Replaces the PAUSE connection, which is still blocked on the cancelled command. */
  async #reopenPauseConnection(): Promise<void> {
    const previousConnection = this.#pauseConnection;
    this.#pauseConnection = await openAdminConsole(this.#options);
    void previousConnection.end().catch((error: unknown) => {
      this.#options.log.warn('Could not close a connection to the PgBouncer admin console', {
        error: errorMessage(error),
      });
    });
  }

  /**
   * Disconnects clients from servers that are no longer in the route. If such a server is down, its
   * clients would otherwise hang until their TCP connections time out.
   */
  async #closeStaleSessions(addresses: readonly string[]): Promise<void> {
    const { rows: servers } = await this.#console.query<ServerRow>('SHOW SERVERS');
    const staleConnections = servers.filter(
      ({ addr, link }) => link !== '' && !addresses.includes(addr),
    );
    if (staleConnections.length === 0) return;
    const { rows: clients } = await this.#console.query<ClientRow>('SHOW CLIENTS');
    for (const server of staleConnections) {
      // A new client can reuse the address of one that has just disconnected.
      const client = clients.find(({ ptr, link }) => ptr === server.link && link === server.ptr);
      if (client?.id === undefined) continue;
      await this.#console.query(`KILL_CLIENT ${client.id}`).catch((error: unknown) => {
        // The client may have disconnected in the meantime.
        this.#options.log.warn('Could not close a client connection', {
          error: errorMessage(error),
        });
      });
    }
    this.#options.log.info(
      'Closed client sessions on a server that is no longer a routing target',
      {
        count: staleConnections.length,
      },
    );
  }
}

interface ServerRow {
  readonly ptr: string;
  readonly addr: string;
  /** The `ptr` of the client using this connection, or an empty string if it is unused. */
  readonly link: string;
}

interface ClientRow {
  readonly ptr: string;
  readonly link: string;
  /** The connection ID, available in PgBouncer 1.24 and later. */
  readonly id?: string;
}

const readVersion = (): string => execFileSync(PROGRAM, ['--version'], { encoding: 'utf8' });

function requireSupportedVersion(): PoolerEnvironment['version'] {
  const version = parsePgBouncerVersion(readVersion());
  if (isVersionAtLeast(version, MIN_PGBOUNCER_VERSION)) return version;
  const message = `found PgBouncer ${version.join('.')}, but connection pooling requires ${MIN_PGBOUNCER_VERSION.join('.')} or later; rebuild the image from a newer base image, or use pooling: none`;
  throw new OperatingError('fatal', 'ProgramFailed', message);
}
