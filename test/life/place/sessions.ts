/**
 * Manages superuser sessions. The superuser requires peer authentication, so connections pass
 * through a relay process that runs as the postgres user.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Client } from 'pg';
import { AS_POSTGRES } from './container';

const RELAY_ATTEMPTS = 100;
const RETRY_MS = 10;
/** Previews run at a low CPU priority, so connecting can be slow during concurrent runs. */
const CONNECT_TIMEOUT_MS = 60_000;
const STATEMENT_TIMEOUT_MS = 60_000;
/** Unix socket paths are limited to 107 bytes. */
const NAME_MAX = 40;
const PORT = 5432;
const SOCKET = `.s.PGSQL.${PORT}`;

export type Row = Readonly<Record<string, unknown>>;

export class Sessions {
  readonly #folder: string;
  readonly #socketOf: (server: string) => string;
  readonly #relays = new Map<string, ChildProcess>();
  readonly #clients = new Map<string, Client>();

  /**
   * `socketOf` returns the socket path of a server's current container. Methods also accept a
   * socket path in place of a server name.
   */
  constructor(folder: string, socketOf: (server: string) => string) {
    this.#folder = folder;
    this.#socketOf = socketOf;
  }

  /** Runs a statement and returns its rows. The session stays open for reuse. */
  async query(server: string, database: string, text: string): Promise<readonly Row[]> {
    const client = await this.#open(server, database);
    const { rows } = await client.query<Row>(text);
    return rows;
  }

  /** Closes all sessions, which would otherwise delay a shutdown or DROP DATABASE. */
  async close(): Promise<void> {
    const clients = [...this.#clients.values()];
    this.#clients.clear();
    await Promise.all(clients.map((client) => client.end().catch(() => undefined)));
  }

  async end(): Promise<void> {
    await this.close();
    for (const { pid } of this.#relays.values()) {
      if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    }
    this.#relays.clear();
  }

  async #open(server: string, database: string): Promise<Client> {
    const name = `${server} ${database}`;
    const known = this.#clients.get(name);
    if (known !== undefined) return known;
    const client = await this.#connect(server, database);
    const forget = (): void => {
      if (this.#clients.get(name) === client) this.#clients.delete(name);
    };
    client.on('error', forget).on('end', forget);
    this.#clients.set(name, client);
    return client;
  }

  async #connect(server: string, database: string): Promise<Client> {
    const host = await this.#relay(server);
    for (let attempt = 1; ; attempt += 1) {
      const client = new Client({
        ...{ host, port: PORT, database, user: 'postgres' },
        connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
        statement_timeout: STATEMENT_TIMEOUT_MS,
        application_name: 'life',
      });
      client.on('error', () => undefined);
      try {
        await client.connect();
        return client;
      } catch (error) {
        // The relay creates its socket shortly before it starts listening.
        const isEarly = (error as NodeJS.ErrnoException).code === 'ECONNREFUSED';
        if (!isEarly || attempt === RELAY_ATTEMPTS) throw error;
      }
      await pause(RETRY_MS);
    }
  }

  /** Starts the server's relay if necessary, and returns its socket directory. */
  async #relay(server: string): Promise<string> {
    const folder = join(this.#folder, server.replaceAll('/', '_').slice(-NAME_MAX));
    const socket = join(folder, SOCKET);
    if (!this.#relays.has(server)) {
      mkdirSync(folder, { recursive: true });
      chmodSync(folder, 0o777);
      const ways = [
        `UNIX-LISTEN:${socket},fork`,
        `UNIX-CONNECT:${server.startsWith('/') ? server : this.#socketOf(server)}`,
      ];
      const [program = '', ...options] = [...AS_POSTGRES, 'socat', ...ways];
      const relay = spawn(program, options, { stdio: 'ignore', detached: true });
      this.#relays.set(server, relay);
    }
    while (!existsSync(socket)) await pause(RETRY_MS);
    return folder;
  }
}
